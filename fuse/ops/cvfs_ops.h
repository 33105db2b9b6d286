/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the handlers of the kernel's FUSE requests.
 *
 *      cvfs_ops.c        opcode -> handler; checks what arrives
 *      cvfs_ops_*.c      names, inodes, files, reading, directories, locks
 *      cvfs_splice.c     responses from the pages of a worker's file
 *      cvfs_copy.c       copies from those pages
 */
#pragma once

#include "fuse/cvfs_internal.h"

/* ---- cvfs_ops.c ------------------------------------------------------------------------------------------------- */

/* Dispatches the request of n bytes that has arrived in the slot. */
void cvfs_dispatch(struct cvfs_request *r, size_t n);
/* Runs a request's handler. A write that was held back for a restart gets here when it is released. */
void cvfs_run(struct cvfs_request *r);

/* ---- cvfs_ops_lock.c -------------------------------------------------------------------------------------------- */

void cvfs_locks_stop(struct cvfs *fs);        /* ends all waits */
void cvfs_locks_wait(struct cvfs_request *w); /* continues a SETLK or SETLKW that has moved from its slot to the heap */

/* ---- cvfs_ops_file.c -------------------------------------------------------------------------------------------- */

/* Returns the open file of that number, and sets r->handle. NULL: there is none, and r has got its error. */
struct cvfs_handle *cvfs_file_handle(struct cvfs_request *r, uint64_t number);
/* Drops the pages of a WRITE that has moved from its slot to the heap, and responds. */
void cvfs_write_drop_pages(struct cvfs_request *w);

/* ---- handlers: named in cvfs_ops.def ---------------------------------------------------------------------------- */

#define CVFS_OP(name, argument, names, run) void cvfs_op_##run(struct cvfs_request *r);
#include "fuse/cvfs_ops.def"

/* As cvfs_reply_error(), for a request that may be an append and may have taken place. */
void cvfs_write_fail(struct cvfs_request *r, int code);

/* The mode after a write by a user other than root: without set-uid, and without set-gid if the group may execute. */
static inline uint32_t cvfs_without_setid(uint32_t mode)
{
    mode &= ~(uint32_t)S_ISUID;
    return mode & S_IXGRP ? mode & ~(uint32_t)S_ISGID : mode;
}
