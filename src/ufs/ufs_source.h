/* SPDX-License-Identifier: Apache-2.0 */
/* The interface through which a write to a store reads its bytes, with implementations for memory, a file and an
 * object. Owner: the loop of the ufs that writes. */
#pragma once

#include "ufs/ufs.h"

/* One request to a source. Several may run at once, and a retry may request the same range again. */
struct ufs_read {
    uint64_t offset;
    size_t n; /* the bytes to read: never 0, 16 MiB at most */
    void *p;
    /* If a request's body is read in several calls: its bytes before and after this read. A store does not accept the
     * request until it has the last one. */
    size_t before, after;
    /* The source calls done() exactly once, on the loop, inside read() or later: 0 when all n bytes are at p, or a
     * negative code, which ends the write. A cancelled write waits for it. */
    void (*done)(struct ufs_read *rd, int result);
    /* The source may set this; it then calls done() soon, but not from inside cancel(). */
    void (*cancel)(struct ufs_read *rd);
    /* A source that has read all n bytes on another thread may call this there, which saves a change of threads. It
     * then sets is_summed, unless it reads them again. May be NULL. */
    void (*sum)(struct ufs_read *rd);
    bool is_summed;
    struct ufs_watch *watch; /* the watch for ufs_object_read(); may be NULL */
    void *state;             /* the source's private state */
    char message[400];       /* the source may give the reason of a failure */
};

/* The provider of the bytes embeds this struct. */
struct ufs_source {
    void (*read)(struct ufs_source *source, struct ufs_read *rd);
    bool is_near; /* reads are local, so many small ones cost no more than a large one */
};

struct ufs_memory_source {
    struct ufs_source source;
    const void *p;
};
struct ufs_source *ufs_memory_source_init(struct ufs_memory_source *s, const void *p);

struct ufs_fd_source {
    struct ufs_source source;
    struct loop *loop;
    int fd;
};
struct ufs_source *ufs_fd_source_init(struct ufs_fd_source *s, struct loop *loop, int fd);

/* Reads an object of a store on the same loop, as long as it has this identity. key is borrowed. The source follows
 * ufs_replace(), and ufs_close() waits for ufs_object_source_fini(). */
struct ufs_object_source {
    struct ufs_source source;
    struct ufs *ufs;
    struct text key;
    struct ufs_identity identity;
};
struct ufs_source *ufs_object_source_init(struct ufs_object_source *s, struct ufs *u, struct text key,
                                          const struct ufs_identity *identity);
void ufs_object_source_fini(struct ufs_object_source *s);
/* Makes one read of an object with this identity, for a caller that keeps u open itself. */
void ufs_object_read(struct ufs *u, struct text key, const struct ufs_identity *identity, struct ufs_read *rd);
