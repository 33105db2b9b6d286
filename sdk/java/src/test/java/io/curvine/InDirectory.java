// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.util.Random;
import java.util.UUID;

import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.io.IOUtils;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;

/** Gives each test a file system and a directory. */
abstract class InDirectory {
    static final long SEED = Long.parseLong(System.getenv().getOrDefault("SEED", "1"));

    final String home = "/" + UUID.randomUUID();
    CurvineFileSystem fs;

    @BeforeEach
    void makeDirectory() throws IOException {
        fs = Cluster.connect();
        fs.mkdirs(new Path(home));
    }

    @AfterEach
    void removeDirectory() throws IOException {
        try (FileSystem closing = fs) {
            closing.delete(new Path(home), true);
        }
    }

    Path at(String name) {
        return new Path(home + "/" + name);
    }

    static byte[] noise(int length) {
        byte[] bytes = new byte[length];
        new Random(SEED + length).nextBytes(bytes);
        return bytes;
    }

    Path put(String name, byte[] content) throws IOException {
        try (OutputStream out = fs.create(at(name))) {
            out.write(content);
        }
        return at(name);
    }

    static byte[] get(FileSystem from, Path path) throws IOException {
        ByteArrayOutputStream content = new ByteArrayOutputStream();
        IOUtils.copyBytes(from.open(path), content, 100_000, true);
        return content.toByteArray();
    }
}
