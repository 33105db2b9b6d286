// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.io.OutputStream;
import java.io.RandomAccessFile;
import java.net.URI;
import java.nio.file.Files;
import java.util.EnumSet;

import org.apache.hadoop.conf.ConfigRedactor;
import org.apache.hadoop.fs.CreateFlag;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FileContext;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Options;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.hadoop.fs.Trash;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** A local directory is the store, and Hadoop's local file system its usual connector. tests/external/sdk/unchanged.bats runs S3A. */
class AttachmentsTest extends InDirectory {
    private static final byte[] DATA = noise(1 << 20);

    @TempDir
    java.nio.file.Path store;

    private void attach(String mode) throws Exception {
        Files.write(store.resolve("a"), DATA);
        Files.write(store.resolve("b"), DATA);
        Cluster.run("cv", "mount", "--mode", mode, "file://" + store, ":" + home + "/s");
    }

    @AfterEach
    void detach() throws Exception {
        Cluster.run("cv", "umount", "-y", "--force", ":" + home + "/s");
    }

    private Path url(String name) {
        return new Path("file://" + store + "/" + name);
    }

    /** Each time gets a session of its own, which knows the new attachment. */
    private static CachedFileSystem cached(int fallbackMs) throws IOException {
        return (CachedFileSystem) FileSystem.newInstance(URI.create("file:///"), Cluster.conf("fs.cv.fallback_after_ms", "" + fallbackMs,
                "fs.cv.fallback_urls", "all", // a slow start is no error
                "fs.file.impl", CachedFileSystem.class.getName(), "fs.cv.file.connector", RawLocalFileSystem.class.getName()));
    }

    @Test
    void aJobReadsFromTheCacheWhatItHasJustWritten() throws Exception {
        attach("cache");
        CachedFileSystem cached = cached(60_000);
        assertThat(get(cached, url("a"))).isEqualTo(DATA);
        for (int turn = 0; turn < 3; turn++) {
            try (OutputStream out = cached.create(url("new"))) {
                out.write(turn);
            }
            cached.rename(url("new"), url("a"));
            try (FSDataInputStream in = cached.openFile(url("a")).build().get()) {
                assertThat(in.read()).isEqualTo(turn);
            }
        }
        assertThat(cached.getCounters()).containsEntry("read_bytes", DATA.length + 3L).containsEntry("fallbacks", 0L);
    }

    @Test
    void readsGoOnFromTheSameObjectWhileNoWorkerAnswers() throws Exception {
        attach("cache");
        CachedFileSystem cached = cached(1000);
        while (cached.getCounters().get("read_bytes") == 0) {
            get(cached, url("a"));
        }
        try (FSDataInputStream replaced = cached.open(url("a"))) {
            Cluster.run("signal-daemon", "STOP", "cv-worker");
            assertThat(get(cached, url("b"))).isEqualTo(DATA);
            Files.write(store.resolve("a"), noise(2 << 20));
            assertThatThrownBy(replaced::read).hasMessageContaining("has changed since it was opened");
        } finally {
            Cluster.run("signal-daemon", "CONT", "cv-worker");
        }
        assertThat(cached.getCounters().get("fallbacks")).isPositive();
        for (long before = cached.getCounters().get("read_bytes"); cached.getCounters().get("read_bytes") < before + DATA.length;) {
            assertThat(get(cached, url("b"))).isEqualTo(DATA);
        }
    }

    @Test
    void modeFsShowsWhatTheStoreLacks() throws Exception {
        attach("fs");
        Cluster.run("cv", "sync", "pause", ":" + home + "/s");
        put("s/a", noise(7));
        try (CachedFileSystem cached = cached(60_001)) {
            cached.createFile(url("d/x")).recursive().build().close();
            assertThat(cached.rename(url("d"), url("e"))).isTrue();
            assertThat(cached.listFiles(url("e"), true).next().getPath().toString()).isEqualTo(url("e/x").toString());
            assertThat(get(cached, url("a"))).isEqualTo(noise(7));
            cached.getConf().set("fs.AbstractFileSystem.file.impl", CachedAbstractFileSystem.class.getName());
            assertThat(FileContext.getFileContext(cached.getUri(), cached.getConf()).getFileStatus(url("a")).getLen()).isEqualTo(7);
        }
        assertThat(store.toFile().list()).containsOnly("a", "b");
    }

    @Test
    void aTreeThatContainsModeFsIsNotLeftToTheStore() throws Exception {
        try (CachedFileSystem cached = cached(60_002)) {
            assertThat(cached.mkdirs(url("top/in"))).isTrue();
            Cluster.run("cv", "mount", "--mode", "fs", "file://" + store + "/top/in", ":" + home + "/s");
            assertThat(cached.listStatus(url("top"))).hasSize(1);
            assertThatThrownBy(() -> cached.listFiles(url("top"), true)).hasMessageContaining("attached in mode fs");
            assertThatThrownBy(() -> cached.rename(url("top"), url("other"))).hasMessageContaining("attached in mode fs");
            assertThatThrownBy(() -> cached.delete(url("top"), true)).hasMessageContaining("attached in mode fs");
        }
    }

    @Test
    void noSaveMakesATopLevelDirectory() throws Exception {
        attach("fs");
        assertThatThrownBy(() -> fs.create(new Path("/mistyped/a"))).hasMessageContaining(home + "/s")
                .hasMessageContaining("cv fs mkdir :/mistyped");
        assertThat(fs.exists(new Path("/mistyped"))).isFalse();
        assertThatThrownBy(() -> fs.mkdirs(new Path("/tmp/presto-root/query")))
                .hasMessageContaining("hive.temporary-staging-directory-enabled=false");
    }

    @Test
    void hadoopsTrashWorks() throws Exception {
        attach("fs");
        Trash trash = new Trash(fs, Cluster.conf("fs.trash.interval", "60"));
        assertThat(trash.moveToTrash(at("s/a"))).isTrue();
        Path kept = Path.mergePaths(trash.getCurrentTrashDir(at("s/a")), at("s/a"));
        assertThat(get(fs, kept)).isEqualTo(DATA);
        trash.expungeImmediately();
        assertThat(fs.exists(kept)).isFalse();
    }

    @Test
    void aListingWithLocationsOpensNoFile() throws Exception {
        attach("fs");
        for (int i = 0; i < 30; i++) {
            put("s/" + i, noise(10_000));
        }
        try (CurvineFileSystem apart = Cluster.connect("fs.cv.memory_bytes", "33m")) {
            for (RemoteIterator<LocatedFileStatus> files = apart.listFiles(at("s"), true); files.hasNext();) {
                assertThat(files.next().getBlockLocations()).hasSize(1);
                fs.delete(at("s/b"), false);
            }
            assertThat(apart.getCounters().get("master_requests")).isLessThan(15);
        }
    }

    @Test
    void theHostsOfLargeFilesComeByThePage() throws Exception {
        for (int i = 0; i < 1100; i++) {
            try (RandomAccessFile file = new RandomAccessFile(store.resolve("large" + i).toFile(), "rw")) {
                file.setLength(16 << 20);
            }
        }
        attach("fs");
        Cluster.run("cv", "sync", "pause", ":" + home + "/s");
        for (int i = 0; i < 2; i++) {
            put("s/large" + i, new byte[16 << 20]);
        }
        try (CurvineFileSystem apart = Cluster.connect("fs.cv.memory_bytes", "34m")) {
            int hosts = 0;
            for (RemoteIterator<LocatedFileStatus> files = apart.listFiles(at("s"), true); files.hasNext();) {
                hosts += files.next().getBlockLocations()[0].getHosts().length;
            }
            assertThat(hosts).isEqualTo(1100);
            assertThat(apart.getCounters().get("master_requests")).isLessThan(30);
        }
    }

    @Test
    void aSecretIsRedactedAndAKeystoreMayLieInCurvine() throws Exception {
        attach("fs");
        assertThat(new ConfigRedactor(Cluster.conf()).redact("fs.cv.secret", "hush")).doesNotContain("hush");
        assertThat(new Settings(Cluster.ROOT, Cluster.conf("fs.cv.secret", "hush")).key).isEqualTo("hush");
        Cluster.connect("hadoop.security.credential.provider.path", "jceks://cv" + home + "/s/keys.jceks").close();
    }

    @Test
    void fileContextCommitsInModeFs() throws Exception {
        attach("fs");
        Cluster.run("cv", "sync", "pause", ":" + home + "/s");
        try (CachedFileSystem cached = cached(60_003)) {
            cached.getConf().set("fs.AbstractFileSystem.file.impl", CachedAbstractFileSystem.class.getName());
            FileContext context = FileContext.getFileContext(cached.getUri(), cached.getConf());
            context.mkdir(url("d"), FileContext.DIR_DEFAULT_PERM, false);
            context.create(url("d/.1"), EnumSet.of(CreateFlag.CREATE)).close();
            context.rename(url("d/.1"), url("d/1"));
            context.rename(url("d/1"), url("a"), Options.Rename.OVERWRITE);
            cached.appendFile(url("a")).build().close();
            cached.setXAttr(url("d"), "user.a", noise(3));
            assertThat(cached.getXAttr(url("d"), "user.a")).isEqualTo(noise(3));
            assertThat(context.resolvePath(url("d")).getName()).isEqualTo("d");
            assertThat(cached.hasPathCapability(url("d"), "fs.capability.paths.append")).isTrue();
            assertThat(cached.getTrashRoot(url("d")).toString()).startsWith(url(".Trash").toString());
            assertThat(get(fs, at("s/a"))).isEmpty();
        }
        assertThat(store.toFile().list()).containsOnly("a", "b");
        assertThat(store.resolve("a")).hasBinaryContent(DATA);
    }
}
