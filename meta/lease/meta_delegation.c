/* SPDX-License-Identifier: Apache-2.0 */
/* Checks requests against delegations, and recalls those that are in the way (meta_delegation.h). */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/error.h"
#include "meta/lease/meta_delegation.h"

#define NO_CLAIMS_NS    1000000000ull
#define KERNEL_KEEPS_NS (2ull * DELEGATION_SHOWN_MS * 1000000)

static struct meta_slot_row log_of(const struct session *s)
{
    const struct slot *slot = session_slot_peek(s, s->slot_count);
    return slot && s->now_open ? slot->now : (struct meta_slot_row){};
}

struct meta_slot_row delegation_log_state(struct run *u, const struct session *s)
{
    const struct slot *slot = session_slot_peek(s, s->slot_count);
    if (slot)
        depend_on_batch(u, slot->batch);
    return log_of(s);
}

enum meta_owner meta_session_delegations(const struct meta *m, uint64_t session)
{
    const struct session *s = session_find(&m->sessions, session);
    return !s || s->uses_locks || !log_of(s).delegation_count ? META_DELEGATIONS_NONE
           : s->awaited                                       ? META_DELEGATIONS_RECALLED
                                                              : META_DELEGATIONS_HELD;
}

/* --- one inode --- */

static void call_owner(struct run *u, struct session *s, uint64_t root)
{
    s->awaited = true;
    if (u->called_root != root || !root)
        notice_give_back(u, root, s->link.key);
    u->called_root = root;
}

/* Is the inode still delegated to the session that its row names? 1 or 0. */
static int is_delegated(struct run *u, const struct meta_inode *i, const struct session *s)
{
    struct meta_inode root;
    depend_on_batch(u, s->batch);
    if (!s->now_open || !i->delegation_root)
        return 0;
    if (i->delegation_root == i->id)
        return 1;
    uint32_t mark = texts_mark(u);
    int r = read_inode(u, i->delegation_root, &root);
    texts_release(u, mark);
    return r == 0 ? root.delegation_root != 0 : r == -ENOENT ? 0 : r;
}

/*
 * May the request use a delegated inode without a recall? It may if it changes nothing that the holder's log of changes
 * depends on. The holder sends such requests after its log.
 */
static bool may_pass(const struct run *u, const struct meta_inode *i)
{
    const struct meta_request *q = u->q;
    return !q->type || q->type == MSG_accessed || q->type == MSG_reassert ||
           (q->op_class == META_READ && q->caller.session == i->delegation_session);
}

/* Returns 1 for a delegated inode that the request may use, and 0 for an inode that is not delegated. */
static int admit(struct run *u, const struct meta_inode *i)
{
    struct session *s = i->delegation_session ? session_find(&u->m->sessions, i->delegation_session) : NULL;
    int delegated = s ? is_delegated(u, i, s) : 0;
    if (delegated < 0)
        return delegated;
    if (u->logged)
        return delegated && i->delegation_session == u->q->caller.session ? 1 : -EPERM;
    if (delegated && !may_pass(u, i)) {
        call_owner(u, s, i->delegation_root);
        return -CV_OWNED;
    }
    /* The former owner's kernel may still cache the inode without a lease, so it needs the next notices. */
    if (s && !delegated && !u->dry && u->now_ns < s->gave_back_ns + KERNEL_KEEPS_NS)
        notice_shown_by(u, i, i->delegation_session);
    return delegated;
}

int delegation_check(struct run *u, const struct meta_inode *i)
{
    int r = admit(u, i);
    return min(r, 0);
}

int delegation_prepare(struct run *u, const struct meta_inode *i)
{
    const struct session *s = i->delegation_session ? session_find(&u->m->sessions, i->delegation_session) : NULL;
    int r = s ? is_delegated(u, i, s) : 0;
    return min(r, 0);
}

int delegation_enter(struct run *u, const struct meta_inode *i)
{
    int r = admit(u, i);
    u->q->barrier.refused |= r == 1; /* grant no lease, since delegated changes send no notices */
    return min(r, 0);
}

bool delegation_may_exist(struct run *u, const struct meta_inode *i)
{
    const struct session *s = i->delegation_session ? session_find(&u->m->sessions, i->delegation_session) : NULL;
    return s && delegation_log_state(u, s).delegation_count;
}

void delegation_listed(struct run *u, const struct meta_inode *i)
{
    if (i->delegation_root != i->id || i->delegation_session == u->q->caller.session ||
        !session_find(&u->m->sessions, i->delegation_session))
        return;
    u->q->barrier.refused = true;
    u->lease_reduction_ms = u->m->options.lease_ms;
}

bool delegation_may_refuse(struct run *u, const struct meta_inode *i)
{
    if (u->logged)
        notice_give_back(u, i->delegation_root, i->delegation_session);
    return !was_acknowledged(u);
}

/* The new file's first write epoch counts as used, because the mount may send blocks to workers under that epoch
 * without telling the leader. So the next writer gets a later one. */
void delegation_inherit(const struct run *u, const struct meta_inode *parent, struct meta_inode *i)
{
    i->delegation_session = parent->delegation_session;
    i->delegation_root = parent->delegation_root;
    if (S_ISREG(i->mode))
        i->epoch = next_epoch(u, i);
}

/* --- all owners --- */

struct owners_walk {
    struct run *u;
    struct buf *ranges;
    int result;
};

static bool call_if_owner(void *arg, struct session *s)
{
    struct owners_walk *w = arg;
    if (delegation_log_state(w->u, s).delegation_count) {
        call_owner(w->u, s, 0);
        w->result = -CV_OWNED;
    }
    return true;
}

static bool is_about_all(const struct run *u)
{
    const struct meta_request *q = u->q;
    switch (q->type) {
    case MSG_attachment_remove:
    case MSG_attachment_set:
    case MSG_worker_duty:
    case MSG_evict:
    case MSG_fsck_repair:
    case MSG_trash_keep: return true;
    /* An --rw attachment has no delegations, and the leader lists its trash every second. */
    case MSG_trash_list: return !is_cached(u, q->message.trash_list.attachment);
    case MSG_writeback_status: return q->message.writeback_status.calls_in;
    default: return false;
    }
}

bool delegation_must_wait_for_all(struct run *u)
{
    struct owners_walk w = {.u = u};
    if (!is_about_all(u))
        return false;
    session_each(&u->m->sessions, call_if_owner, &w);
    if (w.result)
        u->m->no_claims_until_ns = u->m->time_ns + NO_CLAIMS_NS;
    return w.result != 0;
}

static bool add_range(void *arg, struct session *s)
{
    struct owners_walk *w = arg;
    const struct meta_slot_row log = delegation_log_state(w->u, s);
    const uint64_t range[] = {log.ids_from, log.ids_to};
    if (log.delegation_count)
        w->result = buf_append(w->ranges, range, sizeof(range));
    const struct slot *provisional = s->replays ? session_slot_peek(s, session_provisional_slot(s)) : NULL;
    if (provisional && w->result == 0)
        w->result =
            buf_append(w->ranges, (uint64_t[]){provisional->now.ids_from, provisional->now.ids_to}, sizeof(range));
    return w->result == 0;
}

int delegation_unreported_ids(struct run *u, struct buf *ranges)
{
    struct owners_walk w = {.u = u, .ranges = ranges};
    session_each(&u->m->sessions, add_range, &w);
    return w.result;
}

bool delegation_is_unreported(const struct buf *ranges, uint64_t inode)
{
    uint64_t range[2];
    for (size_t at = 0; at < ranges->n; at += sizeof(range)) {
        memcpy(range, ranges->p + at, sizeof(range));
        if (inode >= range[0] && inode < range[1])
            return true;
    }
    return false;
}
