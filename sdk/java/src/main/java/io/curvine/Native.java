// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;

/** The calls of libcurvine, by way of native.c. A negative result is an error code: see {@link Errors}. */
final class Native {
    private static boolean loaded;

    private Native() {
    }

    /** Not a static initializer: its failure would be explained once, and be a NoClassDefFoundError from then on. */
    static synchronized void load() throws IOException {
        if (!loaded) {
            NativeLoader.load();
            init(Request.class, Attributes.class);
            loaded = true;
        }
    }

    /** Refuses what would arrive as another text: C ends it at a zero, and UTF-8 has no half of a surrogate pair. */
    static byte[] bytes(String text) {
        for (int i = 0; i < text.length();) {
            int c = text.codePointAt(i);
            if (c == 0 || c >= Character.MIN_SURROGATE && c <= Character.MAX_SURROGATE) {
                throw new IllegalArgumentException(String.format("a name cannot contain the character U+%04X", c));
            }
            i += Character.charCount(c);
        }
        return text.getBytes(StandardCharsets.UTF_8);
    }

    /** With a final zero; null for null. */
    static byte[] string(String text) {
        if (text == null) {
            return null;
        }
        byte[] bytes = bytes(text);
        return Arrays.copyOf(bytes, bytes.length + 1);
    }

    static String text(byte[] bytes) {
        return new String(bytes, StandardCharsets.UTF_8);
    }

    private static native void init(Class<?> request, Class<?> attributes);

    /** After a failure, why[0] has what the library has logged about it. */
    static native int open(byte[] masters, byte[] config, byte[] key, byte[] keyFile, int timeoutMs, long memoryBytes,
            int features, long[] handle, byte[][] why);

    static native void close(long handle);

    static native int run(long handle, int[] caller, Request request);

    static native int counters(long handle, long[] counters);

    static native int removeTree(long handle, int[] caller, byte[] path);

    /** Fills in the numbers of files, directories and bytes. */
    static native int treeSize(long handle, int[] caller, byte[] path, long[] sums);

    /** Reads and writes may move fewer bytes than they are asked to. The length is above 0. */
    static native int read(long file, long offset, byte[] array, int from, int length);

    static native int readDirect(long file, long offset, ByteBuffer buffer, int from, int length);

    static native int append(long cv, long file, byte[] array, int from, int length);

    static native int release(long file);

    static native int hosts(long file, long offset, long length, Blocks blocks);

    static native int listHosts(long cv, int[] caller, byte[] path, byte[] after, byte[] last, PageHosts page);

    static native int attachments(long handle, List<byte[]> paths);

    static native int openUrls(byte[] masters, byte[] config, byte[] key, byte[] keyFile, int timeoutMs, long memoryBytes,
            int features, byte[] fallbackUrls, long[] urls);

    static native void closeUrls(long urls);

    static native int urlCounters(long urls, long[] counters);

    /** Fills in the attachment's directory, and the rest of the path. */
    static native int route(long urls, byte[] endpoint, byte[] url, byte[][] parts);

    static native int below(long urls, byte[] endpoint, byte[] url, byte[][] names);

    static native int openObject(long urls, int[] caller, byte[] path, byte[] tags, long size, long mtimeNs, long[] object);

    /** Into a direct buffer, or else into the array. */
    static native int readObject(long object, long offset, ByteBuffer buffer, byte[] array, int from, int length);

    static native void closeObject(long object);

    static native byte[] strerror(int code);

    static native int errnoOf(int code);

    /** The name of a user or group in the host's database, or null. */
    static native byte[] nameOf(boolean isGroup, int id);

    /** The id, the group and the other groups of a name in the host's database, or null. */
    static native int[] idsOf(boolean isGroup, byte[] name);

    static native int[] processIds();
}
