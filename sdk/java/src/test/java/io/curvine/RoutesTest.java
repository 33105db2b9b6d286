// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.BufferedReader;
import java.io.IOException;
import java.net.URI;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

import org.apache.hadoop.conf.Configuration;
import org.junit.jupiter.api.Test;

/** A method of a parent class that takes a path would pass mode fs, unless we override it. */
class RoutesTest {
    private static final Pattern WITH_PATH = Pattern.compile("\\w+\\(.*fs\\.(Path|FileStatus)\\b.*\\)");
    private static final String ONLY_TEXT = "checkPath|makeQualified|setWorkingDirectory";

    /** Reflection would need Amazon's whole SDK. */
    private static Set<String> methodsOf(String name) throws IOException {
        String classPath = System.getProperty("java.class.path");
        Process javap = new ProcessBuilder("javap", "-protected", "-cp", classPath, name).start();
        try (BufferedReader out = javap.inputReader()) {
            return out.lines().map(WITH_PATH::matcher).filter(Matcher::find).map(Matcher::group)
                    .collect(Collectors.toSet());
        }
    }

    private static Set<String> unrouted(String parent, String ours, String... harmless) throws IOException {
        Set<String> methods = methodsOf("org.apache.hadoop.fs." + parent);
        assertThat(methods.size()).isGreaterThan(30);
        methods.removeAll(methodsOf("io.curvine." + ours));
        methods.removeIf(method -> method.matches("(" + String.join("|", harmless) + ")\\(.*"));
        return methods;
    }

    @Test
    void theFilterRoutesEachCall() throws IOException {
        String ofTheWholeStore = "getDefault(BlockSize|Replication)|getEnclosingRoot|getServerDefaults|getStatus";
        String administerTheStore =
                "(create|delete|rename)Snapshot|(get|set|unset|satisfy)StoragePolicy|listCorruptFileBlocks";
        String onlyAfterAnErrorOfTheStore = "resolveLink";
        assertThat(unrouted("FilterFileSystem", "CachedFileSystem", ONLY_TEXT, ofTheWholeStore, administerTheStore,
                onlyAfterAnErrorOfTheStore)).isEmpty();
    }

    @Test
    void s3aRoutesEachCall() throws IOException {
        String ofSettings = "allowAuthoritative|hasPathCapability|isMagicCommitPath|pathToKey|qualify";
        String builtOnRouted = "cancelDeleteOnExit|deleteOnExit|globStatus|listLocatedStatus";
        String internal = "createBulkDeleteCallbacks|createReadContext|entryPoint|getObjectMetadata"
                + "|listFilesAndEmptyDirectories|maybeCreateFakeParentDirectory";
        assertThat(unrouted("s3a.S3AFileSystem", "CachedS3AFileSystem", ONLY_TEXT, ofSettings, builtOnRouted, internal))
                .isEmpty();
    }

    @Test
    void aBucketsOwnEndpointComesFirst() {
        Configuration conf = Cluster.conf("fs.s3a.endpoint", "all:9000", "fs.s3a.bucket.b.endpoint", "own:9000");
        assertThat(Endpoints.inSettings(URI.create("s3a://a"), conf)).isEqualTo("all:9000");
        assertThat(Endpoints.inSettings(URI.create("s3a://b"), conf)).isEqualTo("own:9000");
        assertThat(Endpoints.inSettings(URI.create("gs://b"), conf)).isEmpty();
    }

    private static String endpointOf(String url, String... settings) {
        return Endpoints.inSettings(URI.create(url), Cluster.conf(settings));
    }

    @Test
    void otherSettingsChooseTheStoreToo() {
        assertThat(endpointOf("s3a://b", "fs.s3a.endpoint", "all", "fs.s3a.bucket.b.accesspoint.arn", "arn:p"))
                .isEqualTo("arn:p");
        assertThat(endpointOf("s3a://b", "fs.s3a.endpoint.region", "cn-north-1")).isEqualTo("?region=cn-north-1");
        assertThat(endpointOf("gs://b", "fs.gs.universe.domain", "x")).isEqualTo("storage.x");
        assertThat(endpointOf("oss://b", "fs.oss.endpoint", "all", "fs.oss.bucket.b.endpoint", "own")).isEqualTo("own");
        assertThat(endpointOf("cosn://b", "fs.cosn.customer.domain", "own")).isEqualTo("own");
        assertThat(endpointOf("wasb://b@a.x", "fs.azure.storage.emulator.account.name", "a.x")).contains(":10000/");
        assertThat(endpointOf("wasb://b@a.x")).isEmpty();
        assertThat(endpointOf("hdfs://s", "dfs.ha.namenodes.s", "1, 2", "dfs.namenode.rpc-address.s.1", "a:1",
                "dfs.namenode.rpc-address.s.2", "b:1")).isEqualTo("a:1,b:1");
        assertThat(endpointOf("hdfs://host:8020")).isEmpty();
    }

    @Test
    void anAccountsOwnEndpointComesFirst() {
        Configuration conf = Cluster.conf("fs.azure.abfs.endpoint", "all:1", "fs.azure.abfs.endpoint.b.x", "own:1",
                "fs.azure.abfs.endpoint.c.x", "without-port");
        assertThat(Endpoints.inSettings(URI.create("abfs://data@a.x"), conf)).isEqualTo("all:1/a");
        assertThat(Endpoints.inSettings(URI.create("abfs://data@b.x"), conf)).isEqualTo("own:1/b");
        assertThat(Endpoints.inSettings(URI.create("abfs://data@c.x"), conf)).isEmpty();
    }
}
