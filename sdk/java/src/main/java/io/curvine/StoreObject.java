// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.concurrent.TimeUnit;

import org.apache.hadoop.fs.EtagSource;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSExceptionMessages;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.io.IOUtils;

/** One object of a store. Each read goes to the cache, or else through the usual connector. */
final class StoreObject implements Content {
    private static final int EREMOTE = -66;
    private static final int COPY_BYTES = 1 << 20;

    private final Gate calls = new Gate();
    private final UrlSession session;
    private final FileSystem owner;
    private final FileStatus status;
    private final Urls.Opener opener;
    private final long handle;
    /** The monitor guards it. */
    private FSDataInputStream direct;

    StoreObject(UrlSession session, int[] caller, String path, FileSystem owner, FileStatus status, Urls.Opener opener) throws IOException {
        this.session = session;
        this.owner = owner;
        this.status = status;
        this.opener = opener;
        long[] opened = new long[1];
        int result = Native.openObject(session.enter(), caller, Native.string(path), Native.string(tagOf(status)), status.getLen(),
                TimeUnit.MILLISECONDS.toNanos(status.getModificationTime()), opened);
        if (result < 0) {
            session.leave();
            throw Errors.of(result, "open", status.getPath());
        }
        handle = opened[0];
    }

    static String tagOf(FileStatus status) {
        String tag = status instanceof EtagSource ? ((EtagSource) status).getEtag() : null;
        return tag == null ? "" : tag.replace("\"", "");
    }

    @Override
    public int read(long offset, ByteBuffer to, int length) throws IOException {
        if (!calls.enter()) {
            throw new IOException(status.getPath() + ": " + FSExceptionMessages.STREAM_IS_CLOSED);
        }
        try {
            int result = to.isDirect() ? Native.readObject(handle, offset, to, null, to.position(), length)
                    : Native.readObject(handle, offset, null, to.array(), to.arrayOffset() + to.position(), length);
            return result == EREMOTE ? readFromStore(offset, to, length) : Errors.check(result, "read", status.getPath());
        } finally {
            if (calls.leave()) {
                release();
            }
        }
    }

    /** A connector's stream stays with the object that it has begun to read. So we look once, after its first bytes. */
    private synchronized int readFromStore(long offset, ByteBuffer to, int length) throws IOException {
        byte[] bytes = new byte[Math.min(length, COPY_BYTES)];
        FSDataInputStream in = direct == null ? opener.open(status.getPath()) : direct;
        try {
            in.seek(offset);
            in.readFully(bytes);
            if (direct == null && !isSame(owner.getFileStatus(status.getPath()))) {
                throw new IOException(status.getPath() + " has changed since it was opened: open it again");
            }
            direct = in;
        } finally {
            if (direct == null) {
                IOUtils.closeStream(in);
            }
        }
        to.duplicate().put(bytes);
        return bytes.length;
    }

    private boolean isSame(FileStatus now) {
        return now.getLen() == status.getLen() && tagOf(now).equals(tagOf(status))
                && (!tagOf(now).isEmpty() || now.getModificationTime() == status.getModificationTime());
    }

    private synchronized void release() {
        IOUtils.closeStream(direct);
        Native.closeObject(handle);
        session.leave();
    }

    @Override
    public void close() {
        if (calls.shut()) {
            release();
        }
    }
}
