/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maps the kernel's file handles to open files and directories. The kernel gets generation << 32 | index, so the number
 * of a closed handle finds nothing. Chunks of handles are never freed, so looking one up takes no lock.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "fuse/caller/cvfs_closer.h"

#define CVFS_HANDLE_CHUNK  256u
#define CVFS_HANDLE_CHUNKS 4096u /* enough chunks for 1 Mi handles */

struct curvine_file;
struct cvfs_dir;

struct cvfs_handle {
    /* The file's version at the open, if that open makes the kernel drop the file's pages. The handle's first request
     * proves that the pages are gone, and sets this to 0. */
    _Atomic uint64_t opening;
    _Atomic uint32_t generation; /* the generation is odd while the handle is open */
    /* For an open with O_TRUNC: the id under which cvfs_node.h tracks that truncation. 0 from the handle's first
     * request on, and for other opens. */
    _Atomic uint32_t truncator;
    uint32_t next_free;
    uint64_t inode;
    uint32_t flags;                    /* the flags of open(2) */
    uint32_t place;                    /* for a directory: 1 + the index of its pair of cvfs_state.places; 0: none */
    int32_t backing;                   /* the id of the backing file from which the kernel reads by itself; 0: none */
    bool read_only;                    /* the handle's file never changes */
    bool around_pages;                 /* the handle bypasses the page cache, though the program did not request that */
    _Atomic bool is_unread;            /* the handle has created a temporary file, and has had no READ */
    _Atomic bool moves_atime;          /* the next read moves the atime */
    struct curvine_file *_Atomic file; /* the open file; NULL for a directory, and from the RELEASE on */
    struct cvfs_dir *dir;              /* the open directory, if the handle is one */
    struct cvfs_closer closer;
    struct { /* the last reads that have failed after a long wait: see cvfs_ops_read.c */
        _Atomic uint64_t at_ns, from, end;
        _Atomic int error;
    } given_up;
};

struct cvfs_handles {
    struct cvfs_handle *_Atomic chunks[CVFS_HANDLE_CHUNKS];
    pthread_mutex_t lock; /* guards the fields below, and each handle's next_free */
    uint32_t free, made, open;
};

void cvfs_handles_init(struct cvfs_handles *h);
void cvfs_handles_fini(struct cvfs_handles *h); /* the caller frees the files and directories of the handles */

/* Allocates a handle, which is all zero but its number. Any thread. Errors: -ENFILE, -ENOMEM. */
int cvfs_handle_new(struct cvfs_handles *h, uint64_t *ret_number, struct cvfs_handle **ret);
/* Returns the open handle with this number, or NULL. Any thread. */
struct cvfs_handle *cvfs_handle_get(struct cvfs_handles *h, uint64_t number);
/* Frees a handle, whose number is invalid from now on. Any thread. */
void cvfs_handle_release(struct cvfs_handles *h, uint64_t number);

/* Restores the next handle of the previous daemon. Call it for each index from 0 on, before any other use. An odd
 * generation means that the handle is open; with an even one, *ret is NULL. Errors: -ENOMEM. */
int cvfs_handle_restore(struct cvfs_handles *h, uint32_t generation, struct cvfs_handle **ret);

uint32_t cvfs_handles_open(struct cvfs_handles *h);
/* The number of the next open handle at or after *position, which moves on; false: there are no more. */
bool cvfs_handle_next(struct cvfs_handles *h, uint32_t *position, uint64_t *ret_number);
