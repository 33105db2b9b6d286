/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the bytes of scratch space that evicts, and makes writers wait for the worker that deletes old files
 * (meta_eviction.h). */
#include "meta/step/meta_eviction.h"

/* Writers wait this long for an eviction that makes no progress. That is less than a client's timeout, so that they get
 * the real error. */
#define PATIENCE_NS   5000000000ull
#define ATIME_STEP_NS 60000000000ll /* an open stores a new atime if the old one is this old */
#define ATIME_STEPS   16            /* an open also stores an atime older than the file's age divided by this */
#define LARGE_PARTS   4             /* a large file has more than the limit divided by this */

uint64_t eviction_limit(const struct meta *m, uint32_t attachment)
{
    const struct registry_row *k = attachment ? registry_find(&m->attachments, attachment) : NULL;
    return k && k->now ? eviction_limit_of(&k->attachment) : 0;
}

bool eviction_is_used(const struct meta *m)
{
    for (uint32_t n = 0; n < m->attachments.count; n++)
        if (m->attachments.rows[n]->now && eviction_limit_of(&m->attachments.rows[n]->attachment))
            return true;
    return false;
}

bool eviction_leaves_to_silent(const struct meta *m, const struct meta_inode *i)
{
    return is_kept_for_silent(m, i->id) && !eviction_limit(m, i->attachment);
}

void eviction_attach(struct run *u, uint64_t directory)
{
    struct meta_inode dir;
    const int r = read_inode(u, directory, &dir);
    assert(r == 0);
    if (quota_on(u->m, &dir))
        return;
    const struct meta_quota_row row = {.directory = dir.id, .parent = quota_id(quota_find(u->m, dir.quota))};
    quota_assign(u->m, &dir, quota_id(quota_add(u->m, id_take(u), &row)));
    put_inode_without_notice(u, &dir);
}

void eviction_resized(struct run *u, const struct meta_inode *i)
{
    const uint64_t limit = eviction_limit(u->m, i->attachment);
    struct registry_row *k = limit ? registry_find(&u->m->attachments, i->attachment) : NULL;
    if (!k || (i->id != k->eviction.large && i->size <= limit / LARGE_PARTS))
        return;
    if (i->id == k->eviction.large || i->size > k->eviction.large_bytes ||
        !handle_any(&u->m->sessions, k->eviction.large)) {
        k->eviction.large = i->id;
        k->eviction.large_bytes = i->size;
    }
}

uint64_t eviction_counted(const struct meta *m, uint32_t attachment, uint64_t used)
{
    const uint64_t limit = eviction_limit(m, attachment);
    const struct registry_row *k = limit ? registry_find(&m->attachments, attachment) : NULL;
    if (!k || !handle_any(&m->sessions, k->eviction.large))
        return used;
    const uint64_t size = min(k->eviction.large_bytes, used);
    if (size > limit)
        return used - size;
    return handle_shared(&m->sessions, k->eviction.large, 0) ? used - size + min(size, limit / LARGE_PARTS) : used;
}

/* Records that a request is about to wait for eviction. Returns false if eviction has made no progress for too long. */
static bool is_worth_waiting(const struct run *u, struct registry_row *k)
{
    if (u->now_ns > k->eviction.waited_ns + PATIENCE_NS)
        k->eviction.progress_ns = u->now_ns;
    k->eviction.waited_ns = u->now_ns;
    return u->now_ns < k->eviction.progress_ns + PATIENCE_NS;
}

int eviction_check_new(struct run *u, const struct meta_inode *dir)
{
    const uint64_t limit = u->dry || u->logged || u->replayed ? 0 : eviction_limit(u->m, dir->attachment);
    if (!limit)
        return 0;
    struct registry_row *k = registry_find(&u->m->attachments, dir->attachment);
    quota_for_each_up (q, u->m, dir->quota)
        if (q->now.directory == k->attachment.inode)
            return eviction_counted(u->m, dir->attachment, q->now.bytes) >= limit && is_worth_waiting(u, k) ? -CV_BUSY
                                                                                                            : 0;
    return 0;
}

/* The new atime is not announced to lease holders. Otherwise all readers of a file would end each other's leases. */
void eviction_opened(struct run *u, struct meta_inode *i)
{
    if (u->logged || u->replayed || !S_ISREG(i->mode) || !i->nlink || !eviction_limit(u->m, i->attachment))
        return;
    const int64_t now_ns = (int64_t)date_of(u),
                  step_ns = min((now_ns - i->btime_ns) / ATIME_STEPS, (int64_t)ATIME_STEP_NS);
    if ((i->atime_ns <= now_ns && i->atime_ns >= now_ns - step_ns) || u->m->full ||
        put_reserve(u, 1, PUT_INODE_BYTES) < 0)
        return;
    i->atime_ns = now_ns;
    put_inode_without_notice(u, i);
    put_op(u, REDO_setattr, i->id, SETATTR_ATIME, 0);
}

void eviction_deleted(struct run *u, uint32_t attachment)
{
    if (eviction_limit(u->m, attachment))
        registry_find(&u->m->attachments, attachment)->eviction.progress_ns = u->now_ns;
}

bool eviction_want_space(struct run *u, uint64_t bytes)
{
    bool comes = false;
    for (uint32_t n = 0; n < u->m->attachments.count; n++) {
        struct registry_row *k = u->m->attachments.rows[n];
        const uint64_t limit = k->now ? eviction_limit_of(&k->attachment) : 0;
        k->eviction.wanted_bytes += min(bytes, limit);
        comes |= limit && is_worth_waiting(u, k);
    }
    return comes;
}

uint64_t eviction_wanted(const struct meta *m, uint32_t attachment)
{
    return eviction_limit(m, attachment) ? registry_find(&m->attachments, attachment)->eviction.wanted_bytes : 0;
}
