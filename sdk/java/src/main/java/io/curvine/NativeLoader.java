// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;

/**
 * Loads the native library out of the jar. Each class loader unpacks a copy of its own, since a JVM gives a library to one
 * class loader only. The copy is deleted as soon as it is loaded.
 */
final class NativeLoader {
    /** In the name of the resources, so that another version's jar on the class path cannot supply them. */
    private static final String VERSION = "0.8.0";
    private static final String LIBRARY = "libcurvine-jni.so";
    private static final String DIRECTORY_PROPERTY = "curvine.native.dir";

    private NativeLoader() {
    }

    static void load() throws IOException {
        String platform = platform();
        String resources = "/META-INF/native/curvine-" + VERSION + "-" + platform + "/";
        InputStream index = NativeLoader.class.getResourceAsStream(resources + "index");
        if (index == null) {
            throw new IOException("this jar of Curvine has no native library for " + platform
                    + ": build the jar on Linux, on this kind of processor");
        }
        Path parent = Paths.get(System.getProperty(DIRECTORY_PROPERTY, System.getProperty("java.io.tmpdir")));
        List<Path> made = new ArrayList<>();
        try (BufferedReader names = new BufferedReader(new InputStreamReader(index, StandardCharsets.UTF_8))) {
            Path directory = Files.createTempDirectory(parent, "curvine").toAbsolutePath();
            made.add(directory);
            for (String name = names.readLine(); name != null; name = names.readLine()) {
                made.add(0, directory.resolve(name));
                try (InputStream content = NativeLoader.class.getResourceAsStream(resources + name)) {
                    Files.copy(content, directory.resolve(name));
                }
            }
            System.load(directory.resolve(LIBRARY).toString());
        } catch (IOException | UnsatisfiedLinkError e) {
            throw new IOException("cannot load Curvine's native library by way of " + parent + ": " + e + ". If programs cannot be"
                    + " written or run there, name another directory with -D" + DIRECTORY_PROPERTY + "=DIR", e);
        } finally {
            made.forEach(path -> path.toFile().delete());
        }
    }

    /** As uname names it. */
    private static String platform() {
        String processor = System.getProperty("os.arch");
        return System.getProperty("os.name").toLowerCase(Locale.ROOT) + "-" + ("amd64".equals(processor) ? "x86_64" : processor);
    }
}
