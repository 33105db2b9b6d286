// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.IntFunction;

import org.apache.hadoop.fs.FileRange;

/** Reads ranges side by side, each straight into its buffer. They are not joined: libcurvine fetches whole chunks anyway. */
final class VectoredRead {
    private static final int THREADS = Math.max(16, 2 * Runtime.getRuntime().availableProcessors());
    private static final ThreadPoolExecutor READERS = new ThreadPoolExecutor(THREADS, THREADS, 30, TimeUnit.SECONDS,
            new LinkedBlockingQueue<>(), task -> {
                Thread thread = new Thread(task, "curvine-vectored-read");
                thread.setDaemon(true);
                return thread;
            });

    static {
        READERS.allowCoreThreadTimeOut(true);
    }

    private VectoredRead() {
    }

    /** Returns the number of bytes that it is going to read. Only the caller's thread allocates. */
    static long start(CurvineInputStream stream, List<? extends FileRange> ranges, IntFunction<ByteBuffer> allocate)
            throws IOException {
        Objects.requireNonNull(allocate, "allocate");
        long total = 0;
        for (FileRange range : ranges) {
            if (range.getLength() < 0) {
                throw new IllegalArgumentException("the length is negative: " + range);
            }
            if (range.getOffset() < 0 || range.getOffset() > stream.length - range.getLength()) {
                throw stream.pastTheEnd(range.getOffset(), range.getLength());
            }
            total += range.getLength();
        }
        for (FileRange range : ranges) {
            ByteBuffer buffer = allocate.apply(range.getLength());
            buffer.clear().limit(range.getLength());
            CompletableFuture<ByteBuffer> data = new CompletableFuture<>();
            range.setData(data);
            READERS.execute(() -> read(stream, range.getOffset(), buffer, data));
        }
        return total;
    }

    private static void read(CurvineInputStream stream, long offset, ByteBuffer buffer, CompletableFuture<ByteBuffer> data) {
        try {
            if (!data.isCancelled()) {
                stream.fetchFully(offset, buffer);
                buffer.flip();
                data.complete(buffer);
            }
        } catch (IOException | RuntimeException | Error e) {
            data.completeExceptionally(e);
        }
    }
}
