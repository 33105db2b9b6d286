/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The handlers of the kernel's requests.
 *
 *      cvfs_ops.c        opcode -> handler; checks what arrives
 *      cvfs_ops_*.c      names, inodes, files, reading, directories, locks
 *      cvfs_splice.c     answers from the pages of a worker's file
 *      cvfs_copy.c       copies from those pages
 */
#pragma once

#include "fuse/cvfs_internal.h"

/* ---- cvfs_ops.c ---------------------------------------------------------------------------------------------------- */

/* A request of n bytes has arrived in the slot. */
void cvfs_dispatch(struct cvfs_request *r, size_t n);
/* Run its handler, now that it is held no longer. */
void cvfs_run(struct cvfs_request *r);

/* ---- cvfs_ops_lock.c ----------------------------------------------------------------------------------------------- */

void cvfs_locks_stop(struct cvfs *fs);        /* ends all waits */
void cvfs_locks_wait(struct cvfs_request *w); /* a waiter that is a SETLK or SETLKW */

/* ---- cvfs_ops_file.c ------------------------------------------------------------------------------------------------- */

/* The open file of that number, also as r->handle. NULL: there is none, and r has been answered. */
struct cvfs_handle *cvfs_file_handle(struct cvfs_request *r, uint64_t number);
void cvfs_write_drop_pages(struct cvfs_request *w); /* a waiter that is a WRITE */

/* ---- handlers: named in cvfs_ops.def ---------------------------------------------------------------------------------- */

#define CVFS_OP(name, argument, names, run) void cvfs_op_##run(struct cvfs_request *r);
#include "fuse/cvfs_ops.def"

/* As cvfs_reply_error(), for a request that may be an append and may have taken place. */
void cvfs_write_fail(struct cvfs_request *r, int code);

/* What a write by others than root takes away: set-uid, and set-gid where it means anything (group may execute). */
static inline uint32_t cvfs_without_setid(uint32_t mode)
{
    mode &= ~(uint32_t)S_ISUID;
    return mode & S_IXGRP ? mode & ~(uint32_t)S_ISGID : mode;
}
