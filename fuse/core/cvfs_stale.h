/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps changes away from files that have lost their names. If a directory is locked, the library acknowledges another host's change
 * before the kernel has forgotten the name (client_notices.c). A path may then lead to the old file, or into the old directory.
 *
 * A request does not show its path. So we then refuse each change once, with ESTALE. The kernel repeats the call with LOOKUP_REVAL
 * (retry_estale, do_filp_open). That sends a LOOKUP for each name, and drops an old one without the directory's lock.
 * The kernel repeats a call only once, and some calls never. So we must recognise the repetition by its thread, and spare those calls.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define CVFS_STALE_SETS 512
#define CVFS_STALE_WAYS 8

struct cvfs;
struct cvfs_request;
struct fuse_entry_out;

struct cvfs_stale {
    _Atomic uint64_t watches_until_ns; /* later requests need not come here */
    pthread_mutex_t lock;              /* guards all below */
    uint64_t begun_ns, refuses_until_ns;
    uint64_t work; /* the last name that was acknowledged early (cvfs_forget.h) */
    struct cvfs_stale_thread {
        uint32_t tid;
        bool repeats;        /* its last call got ESTALE, and the kernel repeats it */
        uint64_t refused_ns; /* when that was */
        uint64_t refused;    /* the subject of that call: a node, or the hash of a directory and a name. Or 0 */
        uint64_t looked_ns, name, node; /* of its last LOOKUP since. Node 0: that has failed */
        uint64_t clean_work; /* the kernel had forgotten the names up to this one before the thread's last call ended */
    } threads[CVFS_STALE_SETS][CVFS_STALE_WAYS];
};

/* The kernel may still have the names up to this number, and the other host goes on. Any thread, like all below. */
void cvfs_stale_begin(struct cvfs *fs, uint64_t work);

static inline bool cvfs_stale_watches(struct cvfs_stale *s, uint64_t now_ns)
{
    return now_ns < atomic_load_explicit(&s->watches_until_ns, memory_order_relaxed);
}

/* While it watches: must this new request get ESTALE? */
bool cvfs_stale_refuses(const struct cvfs_request *r);
/* While it watches: this LOOKUP is about to be answered. entry NULL: with an error. */
void cvfs_stale_looked_up(const struct cvfs_request *r, const struct fuse_entry_out *entry);
/* At any time: this request is about to get ESTALE, for whatever reason. */
void cvfs_stale_refused(const struct cvfs_request *r);
