// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.lang.reflect.Method;
import java.net.URI;
import java.util.Optional;
import java.util.stream.Collectors;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.s3a.S3AFileSystem;
import org.apache.hadoop.fs.s3a.S3AInternals;

/**
 * Which service a usual connector talks to, as curvine_urls_route_at() takes it. Finding that out sends no request.
 * Empty: the job has named none.
 */
final class Endpoints {
    private static final String REGION = "?region=";

    private Endpoints() {
    }

    static String of(FileSystem usual) throws IOException {
        URI store = usual.getUri();
        Configuration conf = usual.getConf();
        String named = inSettings(store, conf);
        if (named.startsWith("arn:")) {
            return named;
        }
        Optional<?> endpoint = askS3Client(usual, "endpointOverride");
        if (endpoint.isPresent()) {
            return endpoint.get().toString();
        }
        boolean sdkFindsRegion = ofBucket(store, conf, "s3a", "endpoint.region", "unset").isEmpty();
        return sdkFindsRegion ? named + askS3Client(usual, "region").map(region -> REGION + region).orElse("") : named;
    }

    /** Null for other connectors, and before Hadoop 3.4, whose SDK has only the endpoint of the settings. */
    private static Object internalsOf(FileSystem usual) {
        try {
            return usual instanceof S3AFileSystem ? ((S3AFileSystem) usual).getS3AInternals() : null;
        } catch (NoClassDefFoundError | NoSuchMethodError e) {
            return null;
        }
    }

    /**
     * Some versions of Amazon's SDK also find an endpoint in the environment, the JVM's properties and the profile. So only
     * S3A's client knows. We ask by reflection, because a build with that SDK would fetch half a gigabyte.
     */
    private static Optional<?> askS3Client(FileSystem usual, String setting) throws IOException {
        Object internals = internalsOf(usual);
        if (internals == null) {
            return Optional.empty();
        }
        try {
            Method client = S3AInternals.class.getMethod("getAmazonS3Client", String.class);
            Method settings = client.getReturnType().getMethod("serviceClientConfiguration");
            Method getter = settings.getReturnType().getMethod(setting);
            Object value = getter.invoke(settings.invoke(client.invoke(internals, "find the endpoint")));
            return value instanceof Optional ? (Optional<?>) value : Optional.ofNullable(value);
        } catch (ReflectiveOperationException e) {
            if (e.getCause() instanceof UnsupportedOperationException) { // the client of a job's own factory
                return Optional.empty();
            }
            throw new IOException("cannot ask S3A for the endpoint of " + usual.getUri(), e);
        }
    }

    static String inSettings(URI store, Configuration conf) {
        switch (store.getScheme()) {
            case "s3":
            case "s3a":
            case "s3n":
                return ofS3a(store, conf);
            case "gs":
                String universe = conf.getTrimmed("fs.gs.universe.domain", "");
                return either(conf.getTrimmed("fs.gs.storage.root.url"),
                        universe.isEmpty() ? "" : "storage." + universe);
            case "oss":
                return ofBucket(store, conf, "oss", "endpoint", "");
            case "cosn":
                return either(conf.getTrimmed("fs.cosn.customer.domain"),
                        conf.getTrimmed("fs.cosn.bucket.endpoint_suffix", ""));
            case "abfs":
            case "abfss":
                return ofAbfs(hostOf(store), conf);
            case "wasb":
            case "wasbs":
                boolean emulated = hostOf(store).equalsIgnoreCase(conf.get("fs.azure.storage.emulator.account.name"));
                return emulated ? "127.0.0.1:10000/devstoreaccount1" : "";
            case "hdfs":
                return ofNameservice(store.getHost(), conf, "rpc");
            case "webhdfs":
                return ofNameservice(store.getHost(), conf, "http");
            case "swebhdfs":
                return ofNameservice(store.getHost(), conf, "https");
            default:
                return "";
        }
    }

    private static String either(String first, String second) {
        return first == null || first.isEmpty() ? second : first;
    }

    private static String hostOf(URI store) {
        return store.getAuthority().replaceFirst(".*@", "");
    }

    private static String ofBucket(URI store, Configuration conf, String connector, String name, String unset) {
        return conf.getTrimmed("fs." + connector + ".bucket." + store.getAuthority() + "." + name,
                conf.getTrimmed("fs." + connector + "." + name, unset));
    }

    /** An access point takes the bucket's place, whatever the endpoint. S3A has no such setting for all buckets. */
    private static String ofS3a(URI store, Configuration conf) {
        String region = ofBucket(store, conf, "s3a", "endpoint.region", "");
        return either(conf.getTrimmed("fs.s3a.bucket." + store.getAuthority() + ".accesspoint.arn"),
                ofBucket(store, conf, "s3a", "endpoint", "") + (region.isEmpty() ? "" : REGION + region));
    }

    private static String ofNameservice(String name, Configuration conf, String protocol) {
        return conf.getTrimmedStringCollection("dfs.ha.namenodes." + name).stream()
                .map(id -> conf.getTrimmed("dfs.namenode." + protocol + "-address." + name + "." + id, ""))
                .filter(address -> !address.isEmpty()).collect(Collectors.joining(","));
    }

    /** ABFS takes only HOST:PORT, and adds the account as a path. */
    private static String ofAbfs(String host, Configuration conf) {
        String given = conf.getTrimmed("fs.azure.abfs.endpoint." + host, conf.getTrimmed("fs.azure.abfs.endpoint", ""));
        return given.contains(":") ? given + "/" + host.replaceFirst("\\..*", "") : "";
    }
}
