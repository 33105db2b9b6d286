// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.util.HashMap;
import java.util.Map;

import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.util.ShutdownHookManager;

/** A struct curvine_urls. It lasts as long as the JVM, so that no new file system waits for a cluster that is known to be down. */
final class UrlSession {
    private static final Map<Settings, UrlSession> OPEN = new HashMap<>();

    private final Gate users = new Gate();
    private final long handle;

    private UrlSession(Settings settings) throws IOException {
        long[] opened = new long[1];
        Errors.check(Native.openUrls(Native.string(settings.masters), Native.string(settings.config), Native.string(settings.key),
                Native.string(settings.keyFile), settings.fallbackMs, settings.memoryBytes, settings.features,
                Native.string(settings.fallbackUrls), opened), "connect to", settings.cluster());
        handle = opened[0];
        if (settings.closesAtExit && !ShutdownHookManager.get().isShutdownInProgress()) {
            ShutdownHookManager.get().addShutdownHook(this::end, FileSystem.SHUTDOWN_HOOK_PRIORITY - 1);
        }
    }

    static synchronized UrlSession of(Settings settings) throws IOException {
        Native.load();
        if (!OPEN.containsKey(settings)) {
            OPEN.put(settings, new UrlSession(settings));
        }
        return OPEN.get(settings);
    }

    /** Returns the handle, which is valid until leave. */
    long enter() throws IOException {
        if (!users.enter()) {
            throw new IOException("Filesystem closed");
        }
        return handle;
    }

    void leave() {
        if (users.leave()) {
            Native.closeUrls(handle);
        }
    }

    private void end() {
        if (users.shut()) {
            Native.closeUrls(handle);
        }
    }
}
