// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.security.PrivilegedExceptionAction;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.security.UserGroupInformation;

/** The cluster that tests/external/sdk/with-cluster has started. */
final class Cluster {
    static final URI ROOT = URI.create("cv:///");

    private Cluster() {
    }

    /** settings: keys and values in turn. */
    static Configuration conf(String... settings) {
        assertThat(System.getenv("CURVINE_LOCAL")).as("the tests need their cluster: make java-check, or -DskipTests").isNotNull();
        Configuration conf = new Configuration();
        conf.set("fs.AbstractFileSystem.cv.impl", "io.curvine.CurvineAbstractFileSystem");
        for (int i = 0; i < settings.length; i += 2) {
            conf.set(settings[i], settings[i + 1]);
        }
        return conf;
    }

    static CurvineFileSystem connect(String... settings) throws IOException {
        return (CurvineFileSystem) FileSystem.newInstance(ROOT, conf(settings));
    }

    static FileSystem connectAs(String user, String... settings) throws IOException, InterruptedException {
        Native.load();
        assumeTrue(Native.processIds()[0] == 0, "over a unix socket, only root may act for another user");
        return UserGroupInformation.createRemoteUser(user).doAs((PrivilegedExceptionAction<FileSystem>) () -> connect(settings));
    }

    /** With a session of its own, as on another host. */
    static CurvineFileSystem connectApart() throws IOException {
        return connect("fs.cv.cache_names", "false");
    }

    static String run(String... command) throws IOException, InterruptedException {
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        assertThat(process.waitFor()).as("%s: %s", String.join(" ", command), output).isZero();
        return output;
    }
}
