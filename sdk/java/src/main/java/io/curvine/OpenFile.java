// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.lang.ref.PhantomReference;
import java.lang.ref.Reference;
import java.lang.ref.ReferenceQueue;
import java.nio.ByteBuffer;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.LongToIntFunction;

import org.apache.hadoop.fs.FSExceptionMessages;

/**
 * A struct curvine_file. Any thread; one may close it while others read. If a program forgets a file that it reads, a later open
 * closes it. Files that are written are never forgotten: {@link Session#writers}.
 */
final class OpenFile implements Content {
    private static final ReferenceQueue<Gate> FORGOTTEN = new ReferenceQueue<>();
    private static final Set<Handle> HANDLES = ConcurrentHashMap.newKeySet();

    /** A call touches it last, so the file cannot count as forgotten during one. */
    private final Gate calls = new Gate();
    private final Handle handle;
    private final int[] caller;
    private final String path;

    /** Takes over the file of a request that has opened one. */
    OpenFile(Session session, int[] caller, Request opened, String path) throws IOException {
        if (!session.hold()) {
            throw new IOException("Filesystem closed");
        }
        this.handle = new Handle(calls, session, opened.file);
        this.caller = caller;
        this.path = path;
        HANDLES.add(handle);
        for (Reference<?> other = FORGOTTEN.poll(); other != null; other = FORGOTTEN.poll()) {
            ((Handle) other).release();
        }
    }

    /** Returns the result, which is not negative. */
    int call(String verb, LongToIntFunction function) throws IOException {
        if (!calls.enter()) {
            throw new IOException(path + ": " + FSExceptionMessages.STREAM_IS_CLOSED);
        }
        try {
            handle.session.enter();
            try {
                return Errors.check(function.applyAsInt(handle.file), verb, path);
            } finally {
                handle.session.leave();
            }
        } finally {
            if (calls.leave()) {
                handle.release();
            }
        }
    }

    void run(String verb, Request request) throws IOException {
        call(verb, file -> {
            request.file = file;
            return Native.run(handle.session.handle, caller, request);
        });
    }

    /** Writes behind what any writer has written. Returns the number of bytes, which may be less than length. */
    int append(byte[] bytes, int from, int length) throws IOException {
        return call("write", file -> Native.append(handle.session.handle, file, bytes, from, length));
    }

    @Override
    public void setReadAhead(boolean on) throws IOException {
        Request request = new Request(Request.ADVISE);
        request.flags = on ? Request.ADVISE_NORMAL : Request.ADVISE_RANDOM;
        run("set the read-ahead of", request);
    }

    @Override
    public int read(long offset, ByteBuffer to, int length) throws IOException {
        if (to.isDirect()) {
            return call("read", file -> Native.readDirect(file, offset, to, to.position(), length));
        }
        return call("read", file -> Native.read(file, offset, to.array(), to.arrayOffset() + to.position(), length));
    }

    /** Throws the error of an earlier write. */
    @Override
    public void close() throws IOException {
        if (calls.shut()) {
            Errors.check(handle.release(), "close", path);
        }
    }

    private static final class Handle extends PhantomReference<Gate> {
        final Session session;
        final long file;

        Handle(Gate calls, Session session, long file) {
            super(calls, FORGOTTEN);
            this.session = session;
            this.file = file;
        }

        int release() {
            if (!HANDLES.remove(this)) {
                return 0;
            }
            try {
                return session.call(cv -> Native.release(file));
            } catch (IOException e) {
                return Errors.ESHUTDOWN;
            } finally {
                session.letGo();
            }
        }
    }
}
