// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.io.OutputStream;
import java.util.Arrays;

import org.apache.hadoop.fs.FSExceptionMessages;
import org.apache.hadoop.fs.StreamCapabilities;
import org.apache.hadoop.fs.Syncable;

/** Writes at the end of a file. After an error the file lacks some bytes, so each later call throws it again, up to close. */
final class CurvineOutputStream extends OutputStream implements Syncable, StreamCapabilities {
    private static final int BUFFER_BYTES = 256 << 10;

    final CurvineFileSystem owner;

    private final Session session;
    private final OpenFile file;
    private final String path;
    private final boolean syncsAtClose;
    /** Null if the file had its name from the start. */
    private final Draft draft;

    // The monitor guards these.
    private byte[] buffer = new byte[0];
    private int buffered;
    private IOException failure;
    private boolean closed;

    CurvineOutputStream(CurvineFileSystem owner, Session session, OpenFile file, String path, boolean syncsAtClose, Draft draft) {
        this.draft = draft;
        this.owner = owner;
        this.session = session;
        this.file = file;
        this.path = path;
        this.syncsAtClose = syncsAtClose;
    }

    private void checkWritable() throws IOException {
        if (closed) {
            throw new IOException(path + ": " + FSExceptionMessages.STREAM_IS_CLOSED);
        }
        checkFailure();
    }

    /** A new exception each time: try-with-resources cannot add one to itself. */
    private void checkFailure() throws IOException {
        if (failure != null) {
            throw new IOException(failure.getMessage(), failure);
        }
    }

    private void send(byte[] bytes, int from, int count) throws IOException {
        try {
            for (int done = 0; done < count;) {
                done += file.append(bytes, from + done, count - done);
            }
        } catch (IOException e) {
            failure = e;
            throw e;
        }
    }

    private void drain() throws IOException {
        send(buffer, 0, buffered);
        buffered = 0;
    }

    private void publish() throws IOException {
        if (draft != null) {
            draft.publish();
        }
    }

    private void drainAnd(int op, String verb) throws IOException {
        drain();
        try {
            publish();
            file.run(verb, new Request(op));
        } catch (IOException e) {
            failure = e;
            throw e;
        }
    }

    /** The buffer grows with its use: most files are small, and a job may have thousands open. */
    private void reserve(int count) throws IOException {
        if (count > BUFFER_BYTES - buffered) {
            drain();
        }
        if (count > buffer.length - buffered) {
            buffer = Arrays.copyOf(buffer, Math.min(BUFFER_BYTES, Math.max(buffered + count, 2 * buffer.length + 256)));
        }
    }

    @Override
    public synchronized void write(int value) throws IOException {
        checkWritable();
        reserve(1);
        buffer[buffered++] = (byte) value;
    }

    @Override
    public synchronized void write(byte[] bytes, int from, int count) throws IOException {
        if (from < 0 || count < 0 || count > bytes.length - from) {
            throw new IndexOutOfBoundsException(count + " bytes from " + from + " in an array of " + bytes.length);
        }
        checkWritable();
        if (count >= BUFFER_BYTES) {
            drain();
            send(bytes, from, count);
        } else {
            reserve(count);
            System.arraycopy(bytes, from, buffer, buffered, count);
            buffered += count;
        }
    }

    /** Promises nothing, as in HDFS. */
    @Override
    public synchronized void flush() throws IOException {
        if (!closed) {
            checkFailure();
        }
    }

    @Override
    public synchronized void hflush() throws IOException {
        checkWritable();
        drainAnd(Request.FLUSH, "flush");
    }

    @Override
    public synchronized void hsync() throws IOException {
        checkWritable();
        drainAnd(Request.FSYNC, "sync");
    }

    @Override
    public boolean hasCapability(String capability) {
        return "hflush".equalsIgnoreCase(capability) || HSYNC.equalsIgnoreCase(capability);
    }

    @Override
    public synchronized void close() throws IOException {
        if (closed) {
            if (draft != null && !draft.isPublished()) {
                checkFailure();
            }
            return;
        }
        closed = true;
        try (OpenFile closing = file) {
            checkFailure();
            drain();
            publish();
            if (syncsAtClose) {
                closing.run("sync", new Request(Request.FSYNC));
            }
        } finally {
            buffer = null;
            session.writers.remove(this);
            if (draft != null) {
                draft.forget();
            }
        }
    }

    /** The program has left it open, so it may be a fragment. */
    synchronized void abandon() throws IOException {
        if (failure == null && draft != null && !draft.isPublished()) {
            failure = new IOException(path + " was not closed, so it is not created");
        }
        close();
    }

    @Override
    public String toString() {
        return "CurvineOutputStream{" + path + "}";
    }
}
