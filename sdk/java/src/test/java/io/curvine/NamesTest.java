// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Files;
import java.util.EnumSet;

import org.apache.hadoop.HadoopIllegalArgumentException;
import org.apache.hadoop.fs.ContentSummary;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileAlreadyExistsException;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.XAttrSetFlag;
import org.apache.hadoop.fs.permission.FsAction;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.security.AccessControlException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class NamesTest extends InDirectory {
    @TempDir
    java.nio.file.Path store;

    @Test
    void oddNamesArriveAsTheyAre() throws Exception {
        String[] names = {"%20 #?", "12:30", "a\\b*", "\u00e9\ud83d\ude00"};
        for (String name : names) {
            put(name, noise(3));
        }
        FileStatus[] listed = fs.listStatus(new Path(home));
        assertThat(listed).extracting(status -> status.getPath().getName()).containsExactly(names);
        for (FileStatus status : listed) {
            assertArrayEquals(noise(3), get(fs, status.getPath()));
        }
        assertThat(Cluster.run("cv", "fs", "ls", ":" + home, "-o", "json")).contains(names[3]);
        assertThrows(IllegalArgumentException.class, () -> fs.delete(at("12:30\0more"), false));
        assertThrows(IllegalArgumentException.class, () -> fs.create(at("\ud83d")));
        assertThat(assertThrows(IOException.class, () -> fs.create(at(String.format("%0256d", 0))))).hasMessageContaining("too long");
    }

    @Test
    void aListingHasManyPages() throws IOException {
        try (FileSystem quick = Cluster.connect("fs.cv.own_directories", "true")) {
            for (int i = 0; i < 2100; i++) {
                quick.create(at("many/" + (10_000 + i))).close();
            }
        }
        assertThat(fs.listStatus(at("many"))).hasSize(2100).isSorted().doesNotHaveDuplicates();
        ContentSummary summary = fs.getContentSummary(new Path(home));
        assertThat(new long[] {summary.getFileCount(), summary.getDirectoryCount()}).containsExactly(2100, 2);
    }

    @Test
    void aKnownPathCostsNoRequestAndStillShowsChanges() throws IOException {
        Path path = put("file", noise(10));
        fs.getFileStatus(path);
        long hits = fs.getCounters().get("name_hits");
        for (int i = 0; i < 100; i++) {
            fs.getFileStatus(path);
        }
        assertThat(fs.getCounters().get("name_hits") - hits).isGreaterThan(100);
        try (FileSystem other = Cluster.connectApart()) {
            other.delete(path, false);
        }
        assertThat(fs.exists(path)).isFalse();
    }

    @Test
    void eachFileSystemActsForItsUser() throws Exception {
        Path secret = put("secret", noise(10));
        fs.setPermission(secret, new FsPermission("600"));
        fs.mkdirs(at("open"));
        fs.setPermission(at("open"), new FsPermission("1777"));
        assertArrayEquals(noise(10), get(fs, secret));
        try (FileSystem daemon = Cluster.connectAs("daemon"); FileSystem unknown = Cluster.connectAs("no-such-user");
                FileSystem mapped = Cluster.connectAs("no-such-user", "fs.cv.fallback_user", "54321")) {
            assertThat(assertThrows(AccessControlException.class, () -> daemon.open(secret))).hasMessageContaining(home + "/secret");
            assertThrows(AccessControlException.class, () -> daemon.access(secret, FsAction.READ));
            assertThrows(AccessControlException.class, () -> daemon.create(secret));
            assertThrows(AccessControlException.class, () -> daemon.mkdirs(at("a/b")));
            assertThrows(AccessControlException.class, () -> daemon.delete(secret, true));
            assertThrows(AccessControlException.class, () -> daemon.rename(secret, at("open")));
            assertThat(daemon.mkdirs(new Path(home))).isTrue();
            daemon.mkdirs(at("open/1/below"), new FsPermission("500"));
            mapped.create(at("open/2")).close();
            unknown.create(at("open/3")).close();
        }
        assertThat(fs.listStatus(at("open"))).extracting(FileStatus::getOwner).containsExactly("daemon", "54321", "nobody");
        assertThat(assertThrows(IOException.class, () -> fs.setOwner(secret, "no-such-user", null))).hasMessageContaining("no user");
        fs.setOwner(secret, null, fs.getFileStatus(new Path(home)).getGroup());
        try (FileSystem daemon = Cluster.connectAs("daemon")) {
            daemon.delete(at("open/1"), true);
        }
    }

    @Test
    void truncateOnlyShortens() throws IOException {
        Path path = put("file", noise(100_000));
        assertThrows(HadoopIllegalArgumentException.class, () -> fs.truncate(path, 100_001));
        assertThrows(FileNotFoundException.class, () -> fs.truncate(new Path(home), 0));
        assertThat(fs.truncate(path, 70_000)).isTrue();
        assertThat(get(fs, path)).hasSize(70_000);
        assertThat(fs.getStatus().getCapacity()).isPositive();
    }

    @Test
    void extendedAttributesAreKept() throws IOException {
        Path path = put("file", noise(1));
        assertThat(fs.listXAttrs(path)).isEmpty();
        fs.setXAttr(path, "user.a", noise(20));
        fs.setXAttr(path, "user.empty", null);
        assertThrows(IOException.class, () -> fs.setXAttr(path, "user.a", noise(1), EnumSet.of(XAttrSetFlag.CREATE)));
        assertThrows(IOException.class, () -> fs.setXAttr(path, "user.b", noise(1), EnumSet.of(XAttrSetFlag.REPLACE)));
        assertArrayEquals(noise(20), fs.getXAttrs(path).get("user.a"));
        fs.removeXAttr(path, "user.a");
        assertThat(fs.listXAttrs(path)).containsExactly("user.empty");
    }

    @Test
    void anAttachmentIsReadAndIsSafeFromADeleteAroundIt() throws Exception {
        Files.write(store.resolve("data"), noise(3_000_000));
        Files.createSymbolicLink(store.resolve("link"), store.getFileSystem().getPath("data"));
        Files.createSymbolicLink(store.resolve("nowhere"), store.getFileSystem().getPath("missing"));
        Cluster.run("cv", "mount", "file://" + store, ":" + home + "/store");
        try {
            long missed = fs.getCounters().get("missed_bytes");
            assertThat(fs.listStatus(at("store"))).extracting(FileStatus::getLen).containsExactly(3_000_000L, 3_000_000L);
            assertThat(fs.getFileBlockLocations(at("store/data"), 0, 1)[0].getHosts()).hasSize(1);
            assertThat(fs.getCounters()).containsEntry("missed_bytes", missed);
            assertArrayEquals(noise(3_000_000), get(fs, at("store/link")));
            assertThat(assertThrows(AccessControlException.class, () -> fs.create(at("store/new")))).hasMessageContaining("only");
            assertThat(assertThrows(IOException.class, () -> fs.delete(new Path(home), true))).hasMessageContaining("attachment");
        } finally {
            Cluster.run("cv", "umount", ":" + home + "/store");
        }
    }

    @Test
    void theStoreGetsTheFileOfOneAttempt() throws Exception {
        Cluster.run("cv", "mount", "--rw", "file://" + store, ":" + home + "/store");
        try {
            try (FSDataOutputStream first = fs.create(at("store/part"))) {
                first.writeBytes("AAAA");
                fs.setPermission(at("store/part"), new FsPermission("600"));
                assertThat(fs.listStatus(at("store"))).isEmpty();
                first.hflush();
                assertThat(store.resolve("part")).hasContent("AAAA");
                put("store/part", noise(12));
                first.writeBytes("AAAA");
            }
            assertArrayEquals(noise(12), Files.readAllBytes(store.resolve("part")));
            assertThat(fs.getFileStatus(at("store/part")).getPermission()).isEqualTo(new FsPermission("600"));
            OutputStream late = fs.create(at("store/commit"), false);
            Files.write(store.resolve("commit"), noise(7));
            assertThrows(FileAlreadyExistsException.class, late::close);
            assertThat(fs.getFileStatus(at("store/commit")).getLen()).isEqualTo(7);
        } finally {
            Cluster.run("cv", "umount", "--wait", ":" + home + "/store");
        }
    }

    @Test
    void aWritableAttachmentHasAFileWhenItIsClosed() throws Exception {
        Files.write(store.resolve("data"), noise(9000));
        Cluster.run("cv", "mount", "--rw", "file://" + store, ":" + home + "/store");
        try {
            try (OutputStream out = fs.create(at("store/data"))) {
                out.write(noise(200_000));
                assertArrayEquals(noise(9000), Files.readAllBytes(store.resolve("data")));
            }
            assertArrayEquals(noise(200_000), Files.readAllBytes(store.resolve("data")));
            put("store/task/part", noise(10));
            assertThat(fs.rename(at("store/task"), at("store/done"))).isTrue();
            assertArrayEquals(noise(10), Files.readAllBytes(store.resolve("done/part")));
            Path outside = put("outside", noise(1));
            assertThat(assertThrows(IOException.class, () -> fs.rename(outside, at("store")))).hasMessageContaining("one attachment");
        } finally {
            Cluster.run("cv", "umount", ":" + home + "/store");
        }
    }
}
