// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ReadOnlyBufferException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.BlockLocation;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileRange;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.junit.jupiter.api.Test;

class StreamsTest extends InDirectory {
    private static int anyLength(Random random, int max) {
        return Math.min(max, random.nextInt(2 << random.nextInt(23)));
    }

    @Test
    void everyWayToWriteAndReadGivesTheSameBytes() throws Exception {
        Random random = new Random(SEED);
        for (int size : new int[] {1, 4097, 65_536, 65_537, 13_000_001}) {
            byte[] content = noise(size);
            try (FSDataOutputStream out = fs.create(at("file"))) {
                for (int done = 0; done < size;) {
                    out.write(content[done++]);
                    int count = anyLength(random, size - done);
                    out.write(content, done, count);
                    done += count;
                }
            }
            try (FSDataInputStream in = fs.open(at("file"))) {
                for (int round = 0; round < 150; round++) {
                    if (in.getPos() == size || random.nextBoolean()) {
                        in.seek(random.nextInt(size));
                    }
                    checkRead(in, content, random);
                }
                in.seek(size);
                assertThat(in.read(ByteBuffer.allocateDirect(1))).isEqualTo(-1);
                assertThat(in.read(Long.MAX_VALUE, ByteBuffer.allocate(1))).isEqualTo(-1);
                assertThrows(EOFException.class, () -> in.readFully(size - 1, ByteBuffer.allocate(2)));
                assertThrows(ReadOnlyBufferException.class, () -> in.read(0, ByteBuffer.allocateDirect(9).asReadOnlyBuffer()));
            }
        }
    }

    private static void checkRead(FSDataInputStream in, byte[] content, Random random) throws Exception {
        int start = (int) in.getPos();
        int count = anyLength(random, content.length - start);
        ByteBuffer around = random.nextBoolean() ? ByteBuffer.allocate(count + 7) : ByteBuffer.allocateDirect(count + 7);
        around.position(3);
        ByteBuffer buffer = around.slice();
        buffer.position(2).limit(2 + count);
        int way = random.nextInt(4);
        if (way == 0) {
            assertThat(in.read(buffer)).isEqualTo(count);
        } else if (way == 1) {
            in.readFully(start, buffer);
        } else if (way == 2) {
            FileRange range = FileRange.createFileRange(start, count);
            in.readVectored(Arrays.asList(range), length -> ByteBuffer.allocateDirect(length + 5));
            buffer.put(range.getData().get());
        } else {
            while (buffer.hasRemaining() && buffer.position() < 40_000) {
                buffer.put((byte) in.read());
            }
            count = buffer.position() - 2;
        }
        buffer.flip().position(2);
        String what = "seed " + SEED + ", way " + way + ", " + count + " bytes at " + start;
        assertThat(buffer.equals(ByteBuffer.wrap(content, start, count))).as(what).isTrue();
        assertThat(in.getPos()).as(what).isEqualTo(way == 0 || way == 3 ? start + count : start);
    }

    @Test
    void anotherHostSeesWhatIsFlushed() throws IOException {
        try (FileSystem other = Cluster.connectApart(); FSDataOutputStream out = fs.create(at("log"))) {
            byte[] content = noise(300_000);
            out.write(content, 0, 10);
            out.hflush();
            assertArrayEquals(Arrays.copyOf(content, 10), get(other, at("log")));
            out.write(content, 10, 99_990);
            out.hflush();
            assertArrayEquals(Arrays.copyOf(content, 100_000), get(other, at("log")));
            assertArrayEquals(Arrays.copyOf(content, 100_000), get(fs, at("log")));
            out.write(content, 100_000, 200_000);
            out.hsync();
            assertArrayEquals(content, get(other, at("log")));
        }
    }

    @Test
    void theCreatorDoesNotOverwriteWhatAnotherTaskHasAppended() throws IOException {
        for (int size : new int[] {10, 300_000}) {
            Path path = at("log" + size);
            byte[] content = noise(3 * size);
            try (FSDataOutputStream first = fs.create(path)) {
                first.write(content, 0, size);
                first.hsync();
                try (FileSystem other = Cluster.connectApart(); FSDataOutputStream second = other.append(path)) {
                    second.write(content, size, size);
                }
                first.write(content, 2 * size, size);
            }
            assertArrayEquals(content, get(fs, path));
        }
    }

    @Test
    void overwritingLeavesTheOldFileToItsReadersAndWriters() throws IOException {
        Path path = put("file", noise(200_000));
        try (FSDataInputStream reader = fs.open(path); FSDataOutputStream late = fs.append(path)) {
            put("file", noise(100_000));
            late.write(noise(5000));
            byte[] old = new byte[200_000];
            reader.readFully(old);
            assertArrayEquals(noise(200_000), old);
        }
        assertArrayEquals(noise(100_000), get(fs, path));
        assertThat(fs.listStatus(new Path(home))).hasSize(1);
    }

    @Test
    void aStreamMayBeClosedWhileOthersRead() throws Exception {
        FSDataInputStream in = fs.open(put("file", noise(3_000_000)));
        ExecutorService threads = Executors.newFixedThreadPool(4);
        CountDownLatch reading = new CountDownLatch(40);
        List<Future<?>> readers = new ArrayList<>();
        for (int i = 0; i < 4; i++) {
            readers.add(threads.submit(() -> {
                while (in.read(1, new byte[1_000_000], 0, 1_000_000) > 0) {
                    reading.countDown();
                }
                return null;
            }));
        }
        reading.await();
        in.close();
        for (Future<?> reader : readers) {
            assertThat(assertThrows(ExecutionException.class, reader::get)).hasMessageContaining("Stream is closed");
        }
        threads.shutdown();
    }

    @Test
    void closingTheFileSystemCompletesItsWritersAndLeavesItsReaders() throws IOException {
        put("old", noise(100_000));
        FileSystem other = Cluster.connectApart();
        other.create(at("new")).write(noise(9000));
        try (FSDataInputStream in = other.open(at("old"))) {
            other.close();
            assertThat(assertThrows(IOException.class, () -> other.exists(at("old")))).hasMessage("Filesystem closed");
            in.readFully(new byte[100_000]);
        }
        assertArrayEquals(noise(9000), get(fs, at("new")));
    }

    @Test
    void aForgottenReaderGivesItsSessionBack() throws IOException {
        Path path = put("file", noise(100_000));
        Configuration conf = Cluster.conf("fs.cv.rpc_timeout_ms", "30001");
        Session session = Session.of(new Settings(Cluster.ROOT, conf));
        try (FileSystem other = FileSystem.newInstance(Cluster.ROOT, conf)) {
            other.open(path);
        }
        assertThat(session.hold()).isTrue();
        session.letGo();
        do {
            session.letGo();
            System.gc();
            fs.open(path).close();
        } while (session.hold());
    }

    @Test
    void blockLocationsNameHostsAndCoverHoles() throws Exception {
        long block = fs.getDefaultBlockSize(at("file"));
        Path path = put("file", noise(100_000));
        Namespace namespace = new Namespace(Session.of(new Settings(Cluster.ROOT, Cluster.conf())), Native.processIds());
        Request grow = new Request(Request.SETATTR);
        grow.valid = Request.SET_SIZE;
        grow.size = 2 * block;
        namespace.on("grow", home + "/file", grow);
        namespace.session.letGo();
        try (FSDataOutputStream out = fs.append(path)) {
            out.write(noise(5000));
        }
        BlockLocation[] all = fs.listLocatedStatus(path).next().getBlockLocations();
        assertThat(all).extracting(BlockLocation::getOffset).containsExactly(0L, block, 2 * block);
        assertThat(all).extracting(BlockLocation::getLength).containsExactly(block, block, 5000L);
        assertThat(all[0].getHosts()).hasSize(1).isEqualTo(all[2].getHosts());
        assertThat(all[1].getHosts()).isEmpty();
        assertThat(fs.getFileBlockLocations(path, 2 * block + 1, Long.MAX_VALUE)).extracting(BlockLocation::getOffset)
                .containsExactly(2 * block);
    }
}
