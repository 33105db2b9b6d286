// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.Closeable;
import java.io.IOException;
import java.net.URI;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.security.ProviderUtils;

/** What the file systems for the URLs of stores share: where a URL leads, and opening it. See curvine_urls.h. Any thread. */
final class Urls implements Closeable {
    private static final URI CLUSTER = URI.create("cv:///");
    private static final String[] COUNTERS = {"read_bytes", "missed_bytes", "master_requests", "fallbacks", "mismatches"};
    // enum curvine_route
    private static final int CACHE = 1;
    private static final int PATH = 2;

    private final FileSystem owner;
    private final FileSystem.Statistics statistics;
    private final Configuration conf;
    private final UrlSession session;
    private final int[] caller;
    /** The monitor guards it. */
    private final Map<List<String>, AttachedFileSystem> attached = new HashMap<>();

    /** The usual connector's way to open a file. */
    interface Opener {
        FSDataInputStream open(Path path) throws IOException;
    }

    Urls(FileSystem owner, FileSystem.Statistics statistics, Configuration given) throws IOException {
        this.owner = owner;
        this.statistics = statistics;
        conf = ProviderUtils.excludeIncompatibleCredentialProviders(given, owner.getClass());
        Settings settings = new Settings(CLUSTER, conf);
        session = UrlSession.of(settings);
        caller = Users.caller(settings.fallbackUser);
    }

    static String keyOf(Path qualified) {
        String key = qualified.toUri().getPath();
        return key.endsWith("/") ? key.substring(0, key.length() - 1) : key;
    }

    /** The attachment's directory and the rest of the path; null if the URL has another route. */
    private String[] find(Path path, int route) throws IOException {
        Path qualified = owner.makeQualified(path);
        URI uri = qualified.toUri();
        byte[] url = Native.string(uri.getScheme() + "://" + (uri.getAuthority() == null ? "" : uri.getAuthority()) + keyOf(qualified));
        byte[][] parts = new byte[2][];
        long handle = session.enter();
        try {
            boolean found = Errors.check(Native.route(handle, url, parts), "ask the cache for", path) == route;
            return found ? new String[] {Native.text(parts[0]), Native.text(parts[1])} : null;
        } finally {
            session.leave();
        }
    }

    /** The file system that takes the usual connector's place, or null. */
    CurvineFileSystem own(Path path) throws IOException {
        String[] place = find(path, PATH);
        if (place == null) {
            return null;
        }
        String key = keyOf(owner.makeQualified(path));
        return attachedAt(key.substring(0, key.length() - place[1].length()), place[0]);
    }

    CurvineFileSystem ownOfBoth(Path source, Path target) throws IOException {
        CurvineFileSystem own = own(source);
        if (own != own(target)) {
            throw new IOException("cannot rename " + source + " to " + target + ": only one is in an attachment in mode fs; copy instead");
        }
        return own;
    }

    private synchronized AttachedFileSystem attachedAt(String prefix, String directory) throws IOException {
        AttachedFileSystem own = attached.get(Arrays.asList(prefix, directory));
        if (own == null) {
            own = new AttachedFileSystem(owner, prefix, directory);
            own.initialize(CLUSTER, conf, caller);
            attached.put(Arrays.asList(prefix, directory), own);
        }
        return own;
    }

    boolean isAttached(Path path) throws IOException {
        return find(path, CACHE) != null || find(path, PATH) != null;
    }

    /** known may be null. If it has an ETag, the store is not asked. */
    FSDataInputStream open(Path path, FileStatus known, Opener usual) throws IOException {
        String[] place = find(path, CACHE);
        if (place == null) {
            FileSystem own = own(path);
            return own == null ? usual.open(path) : own.open(path);
        }
        boolean identifies = !StoreObject.tagOf(known).isEmpty() && known.getPath().equals(owner.makeQualified(path));
        FileStatus status = identifies ? known : owner.getFileStatus(path);
        if (!status.isFile()) {
            return usual.open(path);
        }
        Content object = new StoreObject(session, caller, place[0] + place[1], owner, status, usual);
        return new FSDataInputStream(new CurvineInputStream(path.toString(), statistics, object, status.getLen()));
    }

    Map<String, Long> counters() throws IOException {
        long[] values = new long[COUNTERS.length];
        int result = Native.urlCounters(session.enter(), values);
        session.leave();
        Errors.check(result, "count for", owner.getUri());
        return CurvineFileSystem.named(COUNTERS, values);
    }

    @Override
    public synchronized void close() throws IOException {
        for (FileSystem own : attached.values()) {
            own.close();
        }
    }
}
