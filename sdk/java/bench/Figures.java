// SPDX-License-Identifier: Apache-2.0
import java.io.File;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.hdfs.MiniDFSCluster;

/** tests/bench/figures-java runs this, and says what it measures. Arguments: DIRECTORY MOUNT ROUNDS ROW... */
public final class Figures {
    private static final int READ_BYTES = 256 << 10;
    private static final int FILE_MIB = 256;
    private static final int SMALL_FILES = 2000;
    private static final int NAMES = 8000;
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();
    private static int rounds;

    private interface Step {
        void run(int number) throws IOException;
    }

    private interface Reader {
        int read() throws IOException;
    }

    private Figures() {
    }

    public static void main(String[] args) throws Exception {
        rounds = Integer.parseInt(args[2]);
        List<String> rows = Arrays.asList(args).subList(3, args.length);
        try (FileSystem fs = FileSystem.get(URI.create("cv:///"), new Configuration())) {
            if (rows.contains("read")) {
                read(fs, new File(args[0], "large"));
            }
            if (rows.contains("small")) {
                small(fs, args[1]);
            }
            if (rows.contains("names")) {
                names(fs, new File(args[0], "hdfs"));
            }
        } finally {
            THREADS.shutdown();
        }
    }

    /** Steps a second. */
    private static double rate(int threads, int steps, Step step) throws Exception {
        List<Callable<Void>> shares = new ArrayList<>();
        for (int i = 0; i < threads; i++) {
            int first = i;
            shares.add(() -> {
                for (int number = first; number < steps; number += threads) {
                    step.run(number);
                }
                return null;
            });
        }
        long began = System.nanoTime();
        for (Future<Void> share : THREADS.invokeAll(shares)) {
            share.get();
        }
        return steps * 1e9 / (System.nanoTime() - began);
    }

    /** The first round warms caches and the compiler, and does not count. */
    private static void note(int round, String row, String column, double value) {
        if (round > 0) {
            System.out.println("figure|" + row + "|" + column + "|" + value);
        }
    }

    private static void compare(String row, String other, int threads, int steps, int unit, Step ours, Step theirs) throws Exception {
        for (int round = 0; round <= rounds; round++) {
            note(round, row, "curvine", unit * rate(threads, steps, ours));
            note(round, row, other, unit * rate(threads, steps, theirs));
        }
    }

    private static void require(boolean condition) throws IOException {
        if (!condition) {
            throw new IOException("a step gave a wrong result");
        }
    }

    private static void drain(long expected, Reader reader) throws IOException {
        long total = 0;
        for (int got = reader.read(); got >= 0; got = reader.read()) {
            total += got;
        }
        require(total == expected);
    }

    private static void read(FileSystem fs, File local) throws Exception {
        Path path = new Path("/large");
        byte[] array = new byte[READ_BYTES];
        ByteBuffer direct = ByteBuffer.allocateDirect(READ_BYTES);
        long size = (long) FILE_MIB << 20;
        new Random(1).nextBytes(array);
        try (OutputStream ours = fs.create(path); OutputStream theirs = Files.newOutputStream(local.toPath())) {
            for (long done = 0; done < size; done += array.length) {
                ours.write(array);
                theirs.write(array);
            }
        }
        compare("256 KiB into an array, MiB/s", "the page cache", 1, 12, FILE_MIB, number -> {
            try (InputStream in = fs.open(path)) {
                drain(size, () -> in.read(array));
            }
        }, number -> {
            try (InputStream in = new FileInputStream(local)) {
                drain(size, () -> in.read(array));
            }
        });
        compare("256 KiB into a direct buffer, MiB/s", "the page cache", 1, 12, FILE_MIB, number -> {
            try (FSDataInputStream in = fs.open(path)) {
                drain(size, () -> in.read(direct.clear()));
            }
        }, number -> {
            try (FileChannel in = FileChannel.open(local.toPath())) {
                drain(size, () -> in.read(direct.clear()));
            }
        });
    }

    private static void small(FileSystem fs, String mount) throws Exception {
        byte[] content = new byte[16 << 10];
        new Random(1).nextBytes(content);
        rate(8, SMALL_FILES, number -> {
            try (OutputStream out = fs.create(new Path("/small/" + number))) {
                out.write(content);
            }
        });
        for (int threads : new int[] {1, 8}) {
            compare("files of 16 KiB, " + threads + " at a time, files/s", "the mount", threads, 5 * SMALL_FILES, 1, number -> {
                try (InputStream in = fs.open(new Path("/small/" + number % SMALL_FILES))) {
                    require(in.read(new byte[content.length]) == content.length);
                }
            }, number -> {
                try (InputStream in = new FileInputStream(mount + "/small/" + number % SMALL_FILES)) {
                    require(in.read(new byte[content.length]) == content.length);
                }
            });
        }
    }

    private static Path name(int number, String ending) {
        return new Path("/names/" + number % 40 + "/" + number + ending);
    }

    private static void names(FileSystem curvine, File directory) throws Exception {
        Configuration conf = new Configuration();
        conf.set("dfs.namenode.handler.count", "40");
        try (MiniDFSCluster cluster = new MiniDFSCluster.Builder(conf, directory).build()) {
            String[] labels = {"create", "open", "rename", "delete"};
            FileSystem[] systems = {curvine, cluster.getFileSystem()};
            for (int round = 0; round <= rounds; round++) {
                for (int system = 0; system < 2; system++) {
                    FileSystem fs = systems[system];
                    Step[] steps = {
                        number -> fs.create(name(number, "")).close(),
                        number -> fs.open(name(number, "")).close(),
                        number -> require(fs.rename(name(number, ""), name(number, ".new"))),
                        number -> require(fs.delete(name(number, ".new"), false)),
                    };
                    for (int step = 0; step < steps.length; step++) {
                        note(round, labels[step] + ", 40 threads, files/s", system == 0 ? "curvine" : "HDFS", rate(40, NAMES, steps[step]));
                    }
                }
            }
        }
    }
}
