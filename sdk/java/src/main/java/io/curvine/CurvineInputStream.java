// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ReadOnlyBufferException;
import java.util.List;
import java.util.Locale;
import java.util.function.IntFunction;

import org.apache.hadoop.fs.ByteBufferPositionedReadable;
import org.apache.hadoop.fs.ByteBufferReadable;
import org.apache.hadoop.fs.CanSetReadahead;
import org.apache.hadoop.fs.CanUnbuffer;
import org.apache.hadoop.fs.FSExceptionMessages;
import org.apache.hadoop.fs.FSInputStream;
import org.apache.hadoop.fs.FileRange;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.StreamCapabilities;

/**
 * Reads a file up to the length that it had when it was opened. libcurvine reads ahead; the buffer here only spares small reads
 * a native call. Reads at a position take no lock.
 */
final class CurvineInputStream extends FSInputStream
        implements ByteBufferReadable, ByteBufferPositionedReadable, CanSetReadahead, CanUnbuffer, StreamCapabilities {
    /** Up to this length, opening a file reads it whole, in one call. */
    static final int SMALL_FILE_BYTES = 64 << 10;
    private static final int BUFFER_BYTES = 32 << 10;
    private static final int SMALL_READ_BYTES = 8 << 10;
    private static final byte[] NOTHING = new byte[0];

    final long length;

    private final String path;
    private final FileSystem.Statistics statistics;
    /** One of these two is null. */
    private final Content file;
    private final byte[] whole;
    private volatile boolean closed;

    // The monitor guards these.
    private long position;
    private byte[] buffer = NOTHING;
    private long bufferStart;
    private long bufferEnd;

    CurvineInputStream(String path, FileSystem.Statistics statistics, Content file, long length) {
        this.path = path;
        this.statistics = statistics;
        this.file = file;
        this.whole = null;
        this.length = length;
    }

    CurvineInputStream(String path, FileSystem.Statistics statistics, byte[] whole) {
        this.path = path;
        this.statistics = statistics;
        this.file = null;
        this.whole = whole;
        this.length = whole.length;
        this.buffer = whole;
        this.bufferEnd = whole.length;
    }

    private void checkOpen() throws IOException {
        if (closed) {
            throw new IOException(path + ": " + FSExceptionMessages.STREAM_IS_CLOSED);
        }
    }

    private int counted(int bytes) {
        if (bytes > 0) {
            statistics.incrementBytesRead(bytes);
        }
        return bytes;
    }

    /** Fills the buffer as far as the file reaches. Returns the number of bytes, or -1 at the end. */
    private int fetch(long offset, ByteBuffer to) throws IOException {
        checkOpen();
        if (to.isReadOnly()) {
            throw new ReadOnlyBufferException();
        }
        if (offset < 0) {
            throw new EOFException(path + ": " + FSExceptionMessages.NEGATIVE_SEEK);
        }
        if (!to.hasRemaining()) {
            return 0;
        }
        int wanted = (int) Math.min(to.remaining(), length - Math.min(offset, length));
        int done = 0;
        if (whole != null && wanted > 0) {
            to.put(whole, (int) offset, wanted);
            return wanted;
        }
        while (done < wanted) {
            int got = file.read(offset + done, to, wanted - done);
            if (got == 0) {
                break;
            }
            to.position(to.position() + got);
            done += got;
        }
        return done == 0 ? -1 : done;
    }

    void fetchFully(long offset, ByteBuffer to) throws IOException {
        int wanted = to.remaining();
        if (fetch(offset, to) < wanted) {
            throw pastTheEnd(offset, wanted);
        }
    }

    EOFException pastTheEnd(long offset, int wanted) {
        return new EOFException(path + ": " + wanted + " bytes at " + offset + ": " + FSExceptionMessages.EOF_IN_READ_FULLY);
    }

    private boolean isBuffered() {
        return position >= bufferStart && position < bufferEnd;
    }

    /** False at the end of the file. */
    private boolean refill() throws IOException {
        if (position >= length) {
            return false;
        }
        if (buffer == NOTHING) {
            buffer = new byte[BUFFER_BYTES];
        }
        bufferStart = position;
        bufferEnd = position;
        bufferEnd += Math.max(0, fetch(position, ByteBuffer.wrap(buffer)));
        return isBuffered();
    }

    @Override
    public synchronized int read() throws IOException {
        checkOpen();
        if (!isBuffered() && !refill()) {
            return -1;
        }
        counted(1);
        return buffer[(int) (position++ - bufferStart)] & 0xff;
    }

    @Override
    public int read(byte[] to, int from, int count) throws IOException {
        return read(ByteBuffer.wrap(to, from, count));
    }

    @Override
    public synchronized int read(ByteBuffer to) throws IOException {
        checkOpen();
        int done = 0;
        while (to.hasRemaining()) {
            int got;
            if (isBuffered() || to.remaining() < SMALL_READ_BYTES && refill()) {
                got = (int) Math.min(to.remaining(), bufferEnd - position);
                to.put(buffer, (int) (position - bufferStart), got);
            } else {
                got = fetch(position, to);
            }
            if (got < 0) {
                return done == 0 ? -1 : done;
            }
            position += counted(got);
            done += got;
        }
        return done;
    }

    @Override
    public int read(long offset, byte[] to, int from, int count) throws IOException {
        validatePositionedReadArgs(offset, to, from, count);
        return read(offset, ByteBuffer.wrap(to, from, count));
    }

    @Override
    public int read(long offset, ByteBuffer to) throws IOException {
        return counted(fetch(offset, to));
    }

    @Override
    public void readFully(long offset, ByteBuffer to) throws IOException {
        int wanted = to.remaining();
        fetchFully(offset, to);
        counted(wanted);
    }

    /** Only this method and VectoredRead name FileRange, which Hadoop has from 3.3.5 on. */
    @Override
    public void readVectored(List<? extends FileRange> ranges, IntFunction<ByteBuffer> allocate) throws IOException {
        checkOpen();
        statistics.incrementBytesRead(VectoredRead.start(this, ranges, allocate));
    }

    @Override
    public synchronized void seek(long offset) throws IOException {
        checkOpen();
        if (offset < 0 || offset > length) {
            throw new EOFException(path + ": " + offset + ": "
                    + (offset < 0 ? FSExceptionMessages.NEGATIVE_SEEK : FSExceptionMessages.CANNOT_SEEK_PAST_EOF));
        }
        position = offset;
    }

    @Override
    public synchronized long skip(long count) throws IOException {
        long skipped = Math.max(0, Math.min(count, length - position));
        seek(position + skipped);
        return skipped;
    }

    @Override
    public synchronized long getPos() {
        return position;
    }

    @Override
    public synchronized int available() throws IOException {
        checkOpen();
        return (int) Math.min(length - position, Integer.MAX_VALUE);
    }

    @Override
    public boolean seekToNewSource(long offset) {
        return false;
    }

    /** 0 turns read-ahead off. With any other value, libcurvine chooses how far it goes. */
    @Override
    public void setReadahead(Long bytes) throws IOException {
        checkOpen();
        if (file != null) {
            file.setReadAhead(bytes == null || bytes != 0);
        }
    }

    @Override
    public synchronized void unbuffer() {
        if (whole == null) {
            buffer = NOTHING;
            bufferEnd = bufferStart;
        }
    }

    @Override
    public boolean hasCapability(String capability) {
        switch (capability.toLowerCase(Locale.ROOT)) {
            case READAHEAD:
            case UNBUFFER:
            case READBYTEBUFFER:
            case PREADBYTEBUFFER:
            case VECTOREDIO:
                return true;
            default:
                return false;
        }
    }

    @Override
    public void close() throws IOException {
        closed = true;
        if (file != null) {
            file.close();
        }
    }

    @Override
    public String toString() {
        return "CurvineInputStream{" + path + "}";
    }
}
