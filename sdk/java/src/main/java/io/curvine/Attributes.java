// SPDX-License-Identifier: Apache-2.0
package io.curvine;

/** What Hadoop needs of a struct curvine_attr. native.c makes them. */
final class Attributes {
    private static final int TYPE = 0170000;
    private static final int DIRECTORY = 0040000;
    private static final int REGULAR = 0100000;
    private static final int SYMLINK = 0120000;
    private static final int BUCKET_FIRST = 0x08000000;

    /** Only in listings. */
    final byte[] name;
    final long inode;
    final long size;
    final long atimeNs;
    final long mtimeNs;
    final int mode;
    final int uid;
    final int gid;
    private final int flags;

    Attributes(byte[] name, long inode, long size, long atimeNs, long mtimeNs, int mode, int uid, int gid, int flags) {
        this.name = name;
        this.inode = inode;
        this.size = size;
        this.atimeNs = atimeNs;
        this.mtimeNs = mtimeNs;
        this.mode = mode;
        this.uid = uid;
        this.gid = gid;
        this.flags = flags;
    }

    boolean isDirectory() {
        return (mode & TYPE) == DIRECTORY;
    }

    boolean isRegular() {
        return (mode & TYPE) == REGULAR;
    }

    boolean isBucketFirst() {
        return (flags & BUCKET_FIRST) != 0;
    }

    boolean isSymlink() {
        return (mode & TYPE) == SYMLINK;
    }
}
