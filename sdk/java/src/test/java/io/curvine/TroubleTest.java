// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.io.OutputStream;
import java.net.ConnectException;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.CreateFlag;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileContext;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.security.AccessControlException;
import org.junit.jupiter.api.Test;

class TroubleTest extends InDirectory {
    private static final String NOBODY = "unix:" + System.getenv("CURVINE_LOCAL") + "/nobody.sock";

    private static IOException refusal(String uri, String... settings) {
        return assertThrows(IOException.class, () -> FileSystem.newInstance(URI.create(uri), Cluster.conf(settings)));
    }

    /** For the steps that must succeed under a short deadline. A busy machine may need several tries. */
    private static <T> T inTime(Callable<T> step) throws Exception {
        while (true) {
            try {
                return step.call();
            } catch (SocketTimeoutException | ConnectException e) {
                if (Thread.interrupted()) { // by the test's timeout
                    throw e;
                }
            }
        }
    }

    private static FileSystem connectHastily() throws Exception {
        return inTime(() -> Cluster.connect("fs.cv.rpc_timeout_ms", "1000"));
    }

    @Test
    void theGuideQuotesTheErrorForTwoSlashes() throws Exception {
        String printed = System.getenv("CURVINE_LOCAL") + "/printed";
        Files.write(Paths.get(printed), List.of(refusal("cv://data/x").toString()));
        Cluster.run("bash", "-c", ". ../../tests/system/shown.bash && shown hadoop \"$0\"", printed);
    }

    @Test
    void wrongSettingsAreNamed() {
        assertThat(refusal("cv://data/x")).hasMessageContaining("fs.cv.data.master_addrs is not set").hasMessageContaining("cv:///data");
        assertThat(refusal("cv:///", "fs.cv.master_addrs", "127.0.0.1:port")).hasMessageContaining("'127.0.0.1:port'");
        assertThat(refusal("cv://default/", "fs.cv.master_addrs", "127.0.0.1:port")).hasMessageContaining("'127.0.0.1:port'");
        assertThat(refusal("cv://default/", "fs.cv.master_addrs", NOBODY, "fs.cv.default.master_addrs", "127.0.0.1:named"))
                .hasMessageContaining("'127.0.0.1:named'");
        assertThat(refusal("cv:///", "fs.cv.config", "/no/such.yaml")).hasMessageContaining("/no/such.yaml: No such file");
        assertThat(refusal("cv:///", "fs.cv.cache_names", "yes")).hasMessageContaining("fs.cv.cache_names is 'yes'");
        for (String wrong : new String[] {"0", "-1", "30s", "1m", "99999999999"}) {
            assertThat(refusal("cv:///", "fs.cv.rpc_timeout_ms", wrong)).hasMessageContaining("fs.cv.rpc_timeout_ms is '" + wrong);
        }
        assertThat(refusal("cv:///", "fs.cv.master_addrs", NOBODY, "fs.cv.rpc_timeout_ms", "200"))
                .isInstanceOf(ConnectException.class).hasMessageContaining(NOBODY);
    }

    @Test
    void theSettingsOfTheRustCurvineWork() throws Exception {
        put("file", noise(10));
        Matcher address = Pattern.compile("(?m)^master .*?(127\\.0\\.0\\.1:\\d+)").matcher(Cluster.run("cv", "node", "list"));
        List<String> masters = new ArrayList<>();
        while (address.find()) {
            masters.add(address.group(1));
        }
        Configuration conf = Cluster.conf("fs.cv.impl", "io.curvine.CurvineFileSystem", "fs.cv.master_addrs", NOBODY,
                "fs.cv.east.master_addrs", String.join(",", masters), "fs.cv.write_chunk_size", "128KB", "fs.cv.memory_bytes", "64m");
        assertThat(masters).hasSize(3);
        for (String cluster : new String[] {"east", masters.get(0)}) {
            Path path = new Path("cv://" + cluster + home + "/file");
            try (FileSystem named = FileSystem.newInstance(path.toUri(), conf)) {
                assertThat(named.listStatus(path.getParent())[0].getPath()).isEqualTo(path);
                assertThat(named.addDelegationTokens("renewer", null)).isEmpty();
            }
            assertThat(FileContext.getFileContext(path.toUri(), conf).getFileStatus(path).getLen()).isEqualTo(10);
        }
    }

    @Test
    void aKeyCountsWhereverItIsGiven() throws Exception {
        Path file = put("file", noise(10));
        String keyFile = System.getenv("CURVINE_LOCAL") + "/java.key";
        Cluster.run("cv", "auth", "add", "java", "--role", "read-only", "--file", keyFile);
        String key = Files.readAllLines(Paths.get(keyFile)).stream().filter(line -> line.matches("[^#].*:.*")).findFirst().get();
        for (String[] setting : new String[][] {{"fs.cv.key_file", keyFile}, {"fs.cv.key", key}}) {
            try (FileSystem reader = Cluster.connect(setting)) {
                assertArrayEquals(noise(10), get(reader, file));
                assertThat(assertThrows(AccessControlException.class, () -> reader.delete(file, false))).hasMessageContaining("key");
            }
        }
        assertThat(refusal("cv:///", "fs.cv.key", "hunter2").getMessage()).contains("key").doesNotContain("hunter2");
    }

    @Test
    void silentMastersEndACallAtItsDeadline() throws Exception {
        try (FileSystem hasty = connectHastily()) {
            Cluster.run("signal-daemon", "STOP", "cv-master");
            try {
                assertThat(assertThrows(SocketTimeoutException.class, () -> hasty.mkdirs(new Path(home))))
                        .hasMessageContaining("cv cluster status");
            } finally {
                Cluster.run("signal-daemon", "CONT", "cv-master");
            }
        }
    }

    @Test
    void theErrorOfAWriteComesAgainUpToClose() throws Exception {
        FileSystem hasty = connectHastily();
        FSDataOutputStream out = inTime(() -> hasty.create(at("file-" + UUID.randomUUID())));
        inTime(() -> hasty.create(at("forgotten-" + UUID.randomUUID()))).write(noise(100_000));
        Cluster.run("signal-daemon", "STOP", "cv-worker");
        try {
            out.write(noise(100_000));
            IOException first = assertThrows(IOException.class, out::hflush);
            assertThat(assertThrows(IOException.class, () -> out.write(1))).hasCause(first);
            assertThat(assertThrows(IOException.class, out::close)).hasCause(first);
            assertThat(assertThrows(IOException.class, hasty::close)).hasMessageContaining("forgotten");
        } finally {
            Cluster.run("signal-daemon", "CONT", "cv-worker");
        }
    }

    /** Leaves two files open when it ends. */
    public static void main(String[] paths) throws IOException {
        FileSystem.newInstance(Cluster.ROOT, Cluster.conf()).create(new Path(paths[0])).write(noise(9000));
        FileContext.getFileContext(Cluster.ROOT, Cluster.conf()).create(new Path(paths[1]), EnumSet.of(CreateFlag.OVERWRITE))
                .write(noise(9000));
    }

    private static String[] java(String... arguments) {
        List<String> command = new ArrayList<>(List.of(System.getProperty("java.home") + "/bin/java", "-XX:TieredStopAtLevel=1",
                "-cp", System.getProperty("java.class.path")));
        command.addAll(List.of(arguments));
        return command.toArray(String[]::new);
    }

    @Test
    void filesThatAreLeftOpenAreCompleteAfterTheExit() throws Exception {
        put("2", noise(1));
        Cluster.run(java(TroubleTest.class.getName(), home + "/1", home + "/2"));
        assertArrayEquals(noise(9000), get(fs, at("1")));
        assertArrayEquals(noise(9000), get(fs, at("2")));
    }

    @Test
    void aJobGoesOnWhenTheLeaderIsKilled() throws Exception {
        byte[] content = noise(70_000);
        AtomicBoolean stop = new AtomicBoolean();
        Semaphore steps = new Semaphore(0);
        ExecutorService threads = Executors.newFixedThreadPool(4);
        List<Future<Integer>> tasks = new ArrayList<>();
        try (FSDataInputStream in = fs.open(put("input", content)); OutputStream log = fs.create(at("log"))) {
            log.write(content);
            for (int i = 0; i < 4; i++) {
                String task = "task" + i + "/";
                tasks.add(threads.submit(() -> {
                    int count = 0;
                    try {
                        for (; !stop.get(); steps.release()) {
                            assertThat(fs.rename(put(task + "temporary", content), at(task + count))).isTrue();
                            assertArrayEquals(content, get(fs, at(task + count++)));
                        }
                    } finally {
                        steps.release(1000);
                    }
                    return count;
                }));
            }
            steps.acquire(20);
            Cluster.run("signal-daemon", "KILL", "leader");
            steps.drainPermits();
            steps.tryAcquire(40, 60, TimeUnit.SECONDS);
            stop.set(true);
            for (int i = 0; i < 4; i++) {
                int count = tasks.get(i).get();
                assertThat(fs.listStatus(at("task" + i))).hasSize(count);
            }
            in.readFully(new byte[content.length]);
            log.write(content);
        } finally {
            stop.set(true);
            threads.shutdown();
            Cluster.run("cv", "local", "up");
        }
        assertThat(fs.getFileStatus(at("log")).getLen()).isEqualTo(2L * content.length);
    }
}
