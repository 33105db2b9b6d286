/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines the parts of the FUSE protocol that the build host's kernel header may lack. The kernel offers each newer
 * feature by a bit, so nothing here needs a newer kernel.
 */
#pragma once

#include <linux/fuse.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

/* Flags of fuse_open_out.open_flags. */
#define CVFS_FOPEN_DIRECT_IO              (1u << 0)
#define CVFS_FOPEN_KEEP_CACHE             (1u << 1)
#define CVFS_FOPEN_NOFLUSH                (1u << 5) /* no FLUSH at close(2); since Linux 5.16 */
#define CVFS_FOPEN_PARALLEL_DIRECT_WRITES (1u << 6) /* since Linux 6.2 */
#define CVFS_READ_AHEAD_BYTES             (512u << 10) /* how far we let the kernel read ahead, and so the usual size of a READ */

/* Since Linux 6.9; the last word of open_out is then the backing id. */
#define CVFS_FOPEN_PASSTHROUGH (1u << 7)

/* Flags of FUSE_INIT. Bits 32 and above travel in flags2, when the kernel offers INIT_EXT. */
#define CVFS_HANDLE_KILLPRIV_V2   (1ull << 28) /* since Linux 5.11 */
#define CVFS_INIT_EXT             (1ull << 30)
#define CVFS_DIRECT_IO_ALLOW_MMAP (1ull << 36) /* shared mappings of FOPEN_DIRECT_IO files; since Linux 6.6 */
#define CVFS_PASSTHROUGH          (1ull << 37) /* since Linux 6.9 */
#define CVFS_ALLOW_IDMAP                                                                                               \
    (1ull << 40) /* since Linux 6.12. Only requests that create something then name their user and group */
/* Our own flag: requests tell the master that the kernel has checked groups (GROUP_KERNEL_CHECKED). */
#define CVFS_CITES_KERNEL (1ull << 63)

struct cvfs_backing_map {
    int32_t fd;
    uint32_t flags;
    uint64_t padding;
};
#define CVFS_IOC_BACKING_OPEN  _IOW(229, 1, struct cvfs_backing_map)
#define CVFS_IOC_BACKING_CLOSE _IOW(229, 2, uint32_t)

/* The request FUSE_INIT as of Linux 5.17. We define it since older headers, perhaps Red Hat 9's, have flags2 among
 * the unused fields. */
struct cvfs_init_in {
    uint32_t major, minor;
    uint32_t max_readahead;
    uint32_t flags;
    uint32_t flags2; /* more feature flags; valid if `flags` has CVFS_INIT_EXT */
    uint32_t unused[11];
};

struct cvfs_init_out {
    uint32_t major, minor;
    uint32_t max_readahead;
    uint32_t flags;
    uint16_t max_background, congestion_threshold;
    uint32_t max_write;
    uint32_t time_gran;
    uint16_t max_pages, map_alignment;
    uint32_t flags2;
    uint32_t max_stack_depth;
    uint32_t unused[6];
};
_Static_assert(sizeof(struct cvfs_init_in) == 64 && sizeof(struct cvfs_init_out) == sizeof(struct fuse_init_out),
               "the kernel's");

#define FUSE_TMPFILE 51 /* since Linux 6.1 */

/* STATX, since 6.6: sent only when somebody wants the time of birth. The struct is that of statx(2). */
#define FUSE_STATX 52
struct cvfs_statx_in {
    uint32_t getattr_flags, reserved;
    uint64_t fh;
    uint32_t flags, mask;
};
struct cvfs_statx_out {
    uint64_t attr_valid;
    uint32_t attr_valid_nsec, flags;
    uint64_t spare[2];
    struct statx stat;
};
_Static_assert(sizeof(struct cvfs_statx_in) == 24 && sizeof(struct cvfs_statx_out) == 288, "the kernel's");

/* Flags of fuse_setattr_in.valid. */
#define CVFS_FATTR_FH           (1u << 6)
#define CVFS_FATTR_KILL_SUIDGID (1u << 11)

/* Flags of fuse_write_in.write_flags. */
#define CVFS_WRITE_CACHE        (1u << 0) /* the write comes from the page cache, so it has no particular caller */
#define CVFS_WRITE_KILL_SUIDGID (1u << 2)

/* Node id of the root: the directory that is mounted, whatever its inode number. */
#define CVFS_ROOT_NODE 1

/* Returns the length of the extensions after a request's arguments, in units of 8 bytes; since Linux 6.2. Older headers
 * have unused bytes in the field's place. */
static inline uint16_t cvfs_in_extlen(const struct fuse_in_header *in)
{
    _Static_assert(sizeof(*in) == 40, "pid is followed by total_extlen and padding");
    uint16_t n;
    memcpy(&n, (const char *)in + 36, sizeof(n));
    return n;
}

/* A request of the kernel without a name is at least this long in the buffer. */
#define CVFS_HEADER_BYTES ((uint32_t)sizeof(struct fuse_in_header))
