/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the kernel's table of mounts, and converts a path below a Curvine mount into its path in the namespace. Nothing
 * here touches a mounted file system. */
#pragma once

#include <stdbool.h>

#include "base/text.h"

#define MOUNT_TYPE "fuse.curvine"

struct host_mount {
    char point[4096];
    char type[64];     /* the type of the file system, such as "fuse.curvine" or "ext4" */
    char source[1024]; /* what is mounted, such as "curvine:/data" or "/dev/sda1" */
    char root[1024];   /* the directory of the source that appears at the point: "/", except in a bind mount */
    char options[256];
    unsigned minor; /* the minor device number, which names the connection below /sys/fs/fuse/connections */
    bool ours;
};

/* Calls each() for every mount in the kernel's order, in which an upper mount comes later. A non-zero result ends the
 * loop and is returned. Errors: errno. */
int mounts_each(int (*each)(const struct host_mount *m, void *arg), void *arg);
int mounts_each_in(const char *mountinfo, int (*each)(const struct host_mount *m, void *arg), void *arg);

/* The Curvine mounts of this process, and the other mounts that cover parts of them. */
struct mount_table {
    struct buf entries;
};

/* Reads the table anew. Errors: errno. */
int mount_table_load(struct mount_table *t);
void mount_table_fini(struct mount_table *t);

struct mounted_path {
    char path[4096];       /* in the namespace */
    uint32_t top_length;   /* so many bytes of `path` name the mounted directory; 0 for the root */
    uint32_t point_length; /* so many bytes of the local path name the mount point. The rest is the same in both */
    unsigned minor;        /* as in struct host_mount */
};

/* Returns 1 if an absolute local path lies at or below a Curvine mount, and otherwise 0. Errors: -ENAMETOOLONG. */
int mount_table_find(const struct mount_table *t, const char *local, struct mounted_path *ret);
