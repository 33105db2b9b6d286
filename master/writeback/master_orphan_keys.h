/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts orphaned staging keys, for cv health. A leader searches each attachment once. It searches again, ever more
 * rarely, while it finds some or the store fails, because write-back may have deleted a key just after it was listed.
 * Owner: the thread sync.
 */
#pragma once

#include "base/thread.h"
#include "master/core/master_core.h"
#include "master/writeback/master_staged.h"

/* Zero the struct, and set its first three fields. */
struct master_orphan_keys {
    struct master_core *core;
    struct master_ufs *ufs;
    struct thread *thread; /* the thread to wake when the store has responded */

    /* The following fields are private to the implementation. */
    struct orphan_key_count {
        _Atomic uint32_t attachment; /* 0: unused */
        _Atomic uint64_t keys;
        uint64_t due_ns, pause_ns;
    } counts[META_ATTACHMENTS_MAX], *searched;
    uint64_t found;
    struct master_staged staged;
    struct loop_job job;
    struct buf after;
    _Atomic bool responded, outdated;
};

/* Advances the search without waiting for a store. attachments is a list of rec_writeback_attachment, which is empty on
 * a follower. q is reused for queries of the namespace. */
void master_orphan_keys_advance(struct master_orphan_keys *s, const struct wire_list *attachments,
                                struct meta_request *q);
/* Requests a new count, since keys may have been deleted. Any thread may call it. */
void master_orphan_keys_outdate(struct master_orphan_keys *s);
/* Returns the attachment's last count of orphaned keys. Any thread may call this. */
uint64_t master_orphan_keys_of(const struct master_orphan_keys *s, uint32_t attachment);
uint64_t master_orphan_keys_total(const struct master_orphan_keys *s); /* any thread may call this */
void master_orphan_keys_fini(struct master_orphan_keys *s);            /* call it after the thread ufs has ended */
