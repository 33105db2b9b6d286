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
import org.junit.After;
import org.junit.Before;
import org.junit.Rule;
import org.junit.rules.Timeout;

/** Gives each test a file system and a directory. */
public abstract class InDirectory {
    static final long SEED = Long.parseLong(System.getenv().getOrDefault("SEED", "1"));

    @Rule
    public final Timeout timeout = Timeout.seconds(120);

    final String home = "/" + UUID.randomUUID();
    CurvineFileSystem fs;

    @Before
    public void makeDirectory() throws IOException {
        fs = Cluster.connect();
        fs.mkdirs(new Path(home));
    }

    @After
    public void removeDirectory() throws IOException {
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
