/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps changes away from files that have lost their names. If a directory is locked, the library acknowledges another host's change
 * before the kernel has forgotten the name (client_notices.c). A path may then lead to the old file, or into the old directory.
 *
 * A request does not show its path. So we then refuse each change once, with ESTALE. The kernel repeats the call with LOOKUP_REVAL
 * (retry_estale, do_filp_open). That sends a LOOKUP for each name, and drops an old one without the directory's lock.
 * The kernel repeats a call only once, and some calls never. So we must recognise the repetition by its thread, and spare those calls.
 *
 * A refusal also uses up the repetition that the call needs if another host deletes its file just then. So we note where the
 * kernel's names lead. The old name of a file endangers only that file. That of a directory or symlink endangers every change.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "client/curvine.h"

#define CVFS_STALE_SETS  512
#define CVFS_STALE_WAYS  8
#define CVFS_STALE_NAMES 16384
#define CVFS_STALE_LOCKS 64

struct cvfs;
struct cvfs_request;
struct fuse_entry_out;

struct cvfs_stale {
    _Atomic uint64_t watches_until_ns; /* later requests need not come here */
    /* Until then a call may have used an old name: of a directory or symlink; of any file; of a file with this hash. */
    _Atomic uint64_t paths_old_until_ns, files_old_until_ns, file_old_until_ns[CVFS_STALE_NAMES];
    pthread_mutex_t name_locks[CVFS_STALE_LOCKS];
    struct cvfs_stale_name {
        _Atomic uint64_t changed_ns;    /* by another host */
        uint64_t hash, inode, until_ns; /* of the last file, and how long the kernel may have its name */
        uint64_t others_until_ns;       /* the same of the files that it has displaced */
        uint64_t paths_until_ns;        /* and of directories and symlinks */
    } names[CVFS_STALE_NAMES];          /* by hash of directory and name */
    pthread_mutex_t lock;               /* guards all below */
    uint64_t begun_ns, refuses_until_ns;
    uint64_t work; /* the last name that was acknowledged early (cvfs_forget.h) */
    struct cvfs_stale_thread {
        uint32_t tid;
        bool repeats;        /* its last call got ESTALE, and the kernel repeats it */
        bool walked;         /* it got that during the walk, so it may be no change */
        uint64_t refused_ns; /* when that was */
        uint64_t refused;    /* the subject of that call: a node, or the hash of a directory and a name. Or 0 */
        uint64_t looked_ns, name, node; /* of its last LOOKUP since. Node 0: that has failed */
        uint64_t clean_work; /* the kernel had forgotten the names up to this one before the thread's last call ended */
    } threads[CVFS_STALE_SETS][CVFS_STALE_WAYS];
};

void cvfs_stale_init(struct cvfs_stale *s);

/* The kernel may still have the names up to this number, and the other host goes on. Any thread, like all below. */
void cvfs_stale_begin(struct cvfs *fs, uint64_t work);

/* The kernel is about to get this name, which was current at asked_ns. attr NULL: it may lead to anything. */
void cvfs_stale_shown(struct cvfs *fs, uint64_t directory, struct curvine_text name, const struct curvine_attr *attr,
                      uint64_t asked_ns);
/* Another host has changed this name. */
void cvfs_stale_changed(struct cvfs *fs, uint64_t directory, struct curvine_text name);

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
