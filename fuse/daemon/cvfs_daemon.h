/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the parts of the daemon that serves a mount. Each file calls only those below it.
 *
 *      cvfs_link.c       its link to the supervisor           cvfs_finish.c     the last changes of a mount that has ended
 *      cvfs_report.c     counters for cv stats
 *      cvfs.c            starting, stopping
 *      cvfs_resume.c     continuing after another daemon; leaving for one
 *      cvfs_closes.c     whether all closes up to some moment have been served
 *      cvfs_init.c       FUSE_INIT: which features, from an allow-list
 *      cvfs_channel.c    the descriptor: threads, slots
 */
#pragma once

#include "fuse/ops/cvfs_ops.h"

/* ---- cvfs_channel.c --------------------------------------------------------------------------------------------- */

int cvfs_channel_init(struct cvfs *fs);
int cvfs_channel_start(struct cvfs *fs);
void cvfs_channel_halt(struct cvfs *fs); /* ends the threads */
void cvfs_channel_stop(struct cvfs *fs); /* ends the threads, and waits until every request has a response */
void cvfs_channel_fini(struct cvfs *fs);
/* Interrupts the thread's read(2). The thread must have begun to run, and may have ended. */
void cvfs_channel_kick(const struct cvfs_thread *t);
/* Dispatches the request of n bytes in r's slot, and drops the caller's reference. */
void cvfs_channel_serve(struct cvfs_request *r, size_t n);

/* ---- cvfs_resume.c ---------------------------------------------------------------------------------------------- */

/* Rebuilds the predecessor's state. Its requests without a response go to *pending. Errors: -ENOMEM. */
int cvfs_restore(struct cvfs *fs, bool fault, struct list *pending);
/* Serves the predecessor's pending requests, and has the kernel forget what may have changed during the restart. */
void cvfs_repeat(struct cvfs *fs, struct list *pending);

/* ---- cvfs_closes.c ---- */

void cvfs_closes_start(struct cvfs *fs);
void cvfs_closes_stop(struct cvfs *fs);

/* ---- cvfs_init.c ------------------------------------------------------------------------------------------------ */

/* How many background requests, for which no program waits, the kernel may send at once. */
uint32_t cvfs_background_max(const struct cvfs_options *options, uint32_t write_max);
/* Composes the response to FUSE_INIT. possible: CVFS_CITES_KERNEL and CVFS_ALLOW_IDMAP, as far as cluster and host
 * allow them. Errors: -EPROTO. */
int cvfs_negotiate(const struct cvfs_options *options, const struct cvfs_init_in *in, uint32_t in_bytes,
                   uint64_t possible, struct cvfs_init_out *out, uint64_t *ret_features);
bool cvfs_may_pass_through(const struct cvfs *fs);
int cvfs_init_respond(struct cvfs *fs); /* waits for FUSE_INIT and responds */
