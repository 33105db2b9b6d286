// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.net.URI;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.security.ProviderUtils;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The keys fs.cv.* for one cluster. File systems with equal settings share a session. docs/guides/hadoop.md explains each key. */
final class Settings {
    private static final Logger LOG = LoggerFactory.getLogger(CurvineFileSystem.class);
    private static final String PREFIX = "fs.cv.";
    private static final List<String> KEYS = Arrays.asList("impl", "impl.disable.cache", "master_addrs", "config", "key", "key_file",
            "rpc_timeout_ms", "memory_bytes", "cache_names", "own_directories", "fallback_user", "secret", "fallback_after_ms",
            "fallback_urls", "connector");
    private static final Set<String> REPORTED = ConcurrentHashMap.newKeySet();

    // enum curvine_feature
    private static final int CACHE_NAMES = 1;
    private static final int GATHER_WRITES = 2;
    private static final int GUARD_TOP = 16;
    private static final int OWN_DIRECTORIES = 4;

    final String masters;
    final String config;
    final String key;
    final String keyFile;
    final int timeoutMs;
    final int fallbackMs;
    final String fallbackUrls;
    final long memoryBytes;
    final int features;
    final boolean closesAtExit;
    final String fallbackUser;

    Settings(URI uri, Configuration conf) throws IOException {
        Keys keys = new Keys(conf, clusterOf(uri, conf));
        String named = keys.own("master_addrs");
        config = keys.own("config");
        masters = named == null && config == null && keys.cluster != null ? addressIn(uri) : named;
        key = keys.secret();
        keyFile = keys.text("key_file");
        timeoutMs = (int) keys.number("rpc_timeout_ms", 30_000, Integer.MAX_VALUE);
        fallbackMs = (int) keys.number("fallback_after_ms", 1800, Integer.MAX_VALUE);
        fallbackUrls = keys.text("fallback_urls");
        memoryBytes = keys.number("memory_bytes", 128L << 20, Long.MAX_VALUE);
        features = GATHER_WRITES | GUARD_TOP | (keys.flag("cache_names", true) ? CACHE_NAMES : 0)
                | (keys.flag("own_directories", false) ? OWN_DIRECTORIES : 0);
        closesAtExit = conf.getBoolean("fs.automatic.close", true);
        fallbackUser = keys.text("fallback_user");
        reportIgnored(conf);
    }

    /** cv://default/ means cv:///, unless a cluster has that name. */
    private static String clusterOf(URI uri, Configuration conf) {
        Keys named = new Keys(conf, uri.getAuthority());
        boolean unknown = named.own("master_addrs") == null && named.own("config") == null;
        return unknown && "default".equals(named.cluster) ? null : named.cluster;
    }

    private static String addressIn(URI uri) throws IOException {
        if (uri.getPort() < 0) {
            String name = uri.getAuthority();
            throw new IOException(PREFIX + name + ".master_addrs is not set: cv://" + name + "/ names a cluster. For the directory /"
                    + name + ", write cv:///" + name);
        }
        return uri.getAuthority();
    }

    private static void reportIgnored(Configuration conf) {
        Set<String> ignored = new TreeSet<>();
        conf.forEach(entry -> {
            String name = entry.getKey();
            if (name.startsWith(PREFIX) && KEYS.stream().noneMatch(known -> name.endsWith("." + known)) && REPORTED.add(name)) {
                ignored.add(name);
            }
        });
        if (!ignored.isEmpty()) {
            LOG.warn("Curvine ignores these settings: {}", String.join(", ", ignored));
        }
    }

    /** For messages. */
    String cluster() {
        if (masters != null) {
            return "the masters '" + masters + "'";
        }
        return config != null ? "the masters in " + config : "the cluster that cv finds, as " + PREFIX + "master_addrs is not set";
    }

    private List<Object> ofSession() {
        return Arrays.asList(masters, config, key, keyFile, timeoutMs, fallbackMs, fallbackUrls, memoryBytes, features, closesAtExit);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Settings && ofSession().equals(((Settings) other).ofSession());
    }

    @Override
    public int hashCode() {
        return ofSession().hashCode();
    }

    /** Finds fs.cv.CLUSTER.KEY before fs.cv.KEY. */
    private static final class Keys {
        final Configuration conf;
        final String cluster;

        Keys(Configuration conf, String cluster) {
            this.conf = conf;
            this.cluster = cluster;
        }

        private String ownName(String key) {
            return cluster == null ? PREFIX + key : PREFIX + cluster + "." + key;
        }

        private String name(String key) {
            return own(key) != null ? ownName(key) : PREFIX + key;
        }

        private String value(String name) {
            String value = conf.getTrimmed(name, "");
            return value.isEmpty() ? null : value;
        }

        /** Never that of another cluster. */
        String own(String key) {
            return value(ownName(key));
        }

        String text(String key) {
            return value(name(key));
        }

        /** Also from Hadoop's credential providers, except those that need this file system. */
        String secret() throws IOException {
            Configuration usable = ProviderUtils.excludeIncompatibleCredentialProviders(conf, CurvineFileSystem.class);
            for (String name : Arrays.asList(ownName("secret"), ownName("key"), PREFIX + "secret", PREFIX + "key")) {
                if (name.endsWith(".key") && value(name) != null && REPORTED.add(name)) {
                    LOG.warn("Hadoop and Spark show {} in their pages and logs: name it {}", name, name.replaceAll("key$", "secret"));
                }
                char[] secret = usable.getPassword(name);
                if (secret != null) {
                    return secret.length == 0 ? null : new String(secret).trim();
                }
            }
            return null;
        }

        long number(String key, long usual, long max) throws IOException {
            String wrong = name(key) + " is '" + text(key) + "': it must be a number from 1 to " + max;
            try {
                long number = text(key) == null ? usual : conf.getLongBytes(name(key), usual);
                if (number < 1 || number > max || key.endsWith("_ms") && text(key) != null && !text(key).matches("\\d+")) {
                    throw new IOException(wrong);
                }
                return number;
            } catch (IllegalArgumentException e) {
                throw new IOException(wrong, e);
            }
        }

        boolean flag(String key, boolean usual) throws IOException {
            String text = text(key);
            if (text != null && !text.matches("(?i)true|false")) {
                throw new IOException(name(key) + " is '" + text + "': it must be true or false");
            }
            return text == null ? usual : Boolean.parseBoolean(text);
        }
    }
}
