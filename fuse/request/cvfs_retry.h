/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles calls whose inode is removed after the kernel has resolved it. A local disk keeps such an inode until the
 * call ends. The master deletes it at once, and responds with ESTALE. The kernel then repeats a call by path, and looks
 * up each of its names again (LOOKUP_REVAL). It does so only once, and never for a call on a descriptor. So calls
 * without a race cost nothing, and these rules hide the ESTALE:
 *
 *   - A thread that has got ESTALE is *retrying*. Its lookups keep (*pin*) what they find, so the repeated call cannot
 *     lose the race again. The pin of a file is a handle. The pin of a symlink is a copy of its target.
 *   - A change in a removed directory gets ESTALE, because its path may lead to a new directory by now. The retry gets
 *     ENOENT. A lookup gets ENOENT at once: the kernel does not repeat a mkdir whose lookup has failed (do_mkdirat).
 *     That result is right, because the removal returns only when our kernel has dropped the directory's entry
 *     (cvfs_entries.h). So the call began before that.
 *   - A removed directory has its last attributes, no links, no names and no extended attributes. Changing its
 *     attributes succeeds. Symlinks and special files follow this rule too, but a call other than stat first gets its
 *     ESTALE.
 *
 * The kernel does not mark a retry, or the end of a call. So a retry ends with the response that completes its call, or
 * after ten seconds. Threads that we cannot tell apart share their state, and only the time ends it. That is so if the
 * daemon runs in a container. Any thread.
 */
#pragma once

#include "base/list.h"
#include "base/text.h"
#include "base/thread.h"

#define CVFS_RETRIES 4096u

struct cvfs;
struct cvfs_request;

struct cvfs_retries {
    pthread_mutex_t lock; /* guards all but the atomic fields */
    struct cvfs_retry {
        _Atomic uint64_t until_ns;
        uint64_t file_name; /* the hash of the name whose files the retry keeps open; 0: none yet */
        uint32_t tid;       /* the retrying thread; 0: the row is shared by all threads that hash to it */
    } rows[CVFS_RETRIES];
    struct list pins; /* the files and symlinks kept for retried calls, oldest first */
    uint32_t pin_count;
    _Atomic uint32_t closing; /* how many of the kept files are being closed */
    struct thread expirer;
};

void cvfs_retries_init(struct cvfs_retries *t); /* t must be all zero */
void cvfs_retries_fini(struct cvfs_retries *t);
int cvfs_retries_start(struct cvfs *fs);
void cvfs_retries_stop(struct cvfs *fs); /* call when no request runs; waits until all kept files are closed */

/* Notes that the kernel is about to get this result of r, which is 0 or a negative errno. */
void cvfs_retry_note_reply(const struct cvfs_request *r, int error);
bool cvfs_retry_is_active(const struct cvfs_request *r);

/* Replaces the -ESTALE of r->q, whose inode was removed during the call, by the result that a local disk would give,
 * such as ENOENT or a removed directory's last attributes. The head of this file lists the cases. */
void cvfs_retry_replace_stale(struct cvfs_request *r);

/* Returns whether the lookup r has to keep the inode that it has found (r->q.attr) alive for a retried call. */
bool cvfs_retry_needs_pin(const struct cvfs_request *r);
/* Keeps the file that r->q has opened, or the target of the symlink that it has read, for a retried call. Takes
 * r->q.file. Errors: -ENOMEM. */
int cvfs_retry_pin(struct cvfs_request *r);
