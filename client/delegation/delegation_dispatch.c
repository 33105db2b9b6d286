/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a request is served by a delegation, waits, or goes to the leader. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/clock.h"
#include "client/delegation/delegation_internal.h"
#include "client/rpc/client_codec.h"

#define WINDOW_SHARE 4 /* requests may fill 1/WINDOW_SHARE of the log; the rest is kept for giving trees back */

union message {
#define OP(name, logs) struct msg_##name name;
    DELEGATION_OPS_(OP)
#undef OP
    struct msg_lock lock;
    struct msg_reassert reassert;
    struct msg_accessed accessed;
};

/* Returns for how many ms our lease for delegations lasts, up to DELEGATION_SHOWN_MS. 0: the leader may have ended
 * the session by now. */
static uint32_t terms_left_ms(const struct delegations *o, uint64_t now_ns)
{
    uint64_t until_ns = o->terms_sent.at_ns + o->terms.lease_ms * NS_PER_MS;
    return now_ns < until_ns ? (uint32_t)min((until_ns - now_ns) / NS_PER_MS, (uint64_t)DELEGATION_SHOWN_MS) : 0;
}

/* Returns the timestamp for a change: our wall clock, clamped to the range in which the leader's clock can be now. */
static uint64_t next_time(struct delegations *o, const struct delegation_request *q)
{
    uint64_t earliest = o->terms.time_ns + (q->now_ns - o->terms_ns),
             latest = earliest + (o->terms_ns - o->terms_sent.at_ns);
    return o->time_ns = max(o->time_ns + 1, max(earliest, min(q->wall_ns, latest)));
}

static void note_use(struct delegations *o, struct delegation_tree *t, uint64_t now_ns)
{
    t->used_ns = now_ns;
    list_remove(&t->by_use);
    list_push_back(&o->trees, &t->by_use);
}

static bool log_is_long(const struct delegations *o)
{
    return o->logged - o->committed >= bound(own_changes) || change_log_used(o->log) > o->log->capacity / WINDOW_SHARE;
}

static int run(struct delegations *o, struct delegation_request *q, const union message *m,
               struct delegation_node *node)
{
    struct delegation_run u = {o, q, node, &m->getattr.head, next_time(o, q), terms_left_ms(o, q->now_ns)};
    if (q->body.n > DELEGATION_BODY_MAX ||
        (!o->terms.any_user && (u.head->uid != o->self.uid || u.head->gid != o->self.gid)))
        return DELEGATION_CANNOT;
    if (!u.lease_ms)
        return DELEGATION_LATER;
    q->response->n = 0;
    if (buf_reserve(q->response, DELEGATION_BODY_MAX) < 0)
        return DELEGATION_CANNOT;
    note_use(o, node->tree, q->now_ns);
    switch (q->type) {
#define OP(name, logs)                                                                                                 \
    case MSG_##name: return (logs) && log_is_long(o) ? DELEGATION_LATER : delegation_op_##name(&u, &m->name);
        DELEGATION_OPS_(OP)
#undef OP
    default: return DELEGATION_CANNOT;
    }
}

static enum delegation_verdict claim_for(struct delegations *o, uint16_t type, uint64_t directory)
{
    bool makes = type == MSG_create || type == MSG_mkdir || type == MSG_mknod || type == MSG_symlink;
    if (!makes || !directory || o->candidates[directory % DELEGATION_CANDIDATES] != directory)
        return DELEGATION_PASS;
    if (!o->claim)
        o->claim = directory;
    return DELEGATION_WAIT;
}

static enum delegation_verdict handle_for_inode(struct delegations *o, struct delegation_request *q,
                                                const union message *m, uint64_t inode)
{
    struct delegation_node *node = delegation_node_find(o, inode);
    if (!node)
        return claim_for(o, q->type, inode);
    q->result = run(o, q, m, node);
    if (q->result <= 0)
        return DELEGATION_SERVED;
    return q->result == DELEGATION_CANNOT && delegation_return(o, node->tree->root->attr.inode) ? DELEGATION_PASS
                                                                                                : DELEGATION_WAIT;
}

/* ---- requests that the leader takes without a recall ---- */

/* Logs the open handles of delegated files that MSG reassert is about to report to the leader. Once the leader knows a
 * handle, the log has to tell it of the close too. */
static enum delegation_verdict note_handles(struct delegations *o, const struct msg_reassert *m)
{
    rec_for_each (held_handle, h, &m->handles) {
        struct delegation_node *n = delegation_node_find(o, h.inode);
        if (n && !delegation_log_handles(o, n))
            return DELEGATION_WAIT;
    }
    return DELEGATION_PASS;
}

static enum delegation_verdict note_access_times(struct delegations *o, const struct msg_accessed *m)
{
    rec_for_each (access_time, t, &m->times) {
        struct delegation_node *n = delegation_node_find(o, t.inode);
        if (n && read_moves_atime(delegation_times(&n->attr), (int64_t)t.atime_ns, m->strict))
            n->attr.atime_ns = t.atime_ns;
    }
    return DELEGATION_PASS;
}

/* ---- any request ---- */

static bool concerns_us(uint16_t type)
{
#define OP(name, logs) type == MSG_##name ||
    return DELEGATION_OPS_(OP) type == MSG_lock || type == MSG_reassert || type == MSG_accessed;
#undef OP
}

/* Returns whether a request may be sent before all logged changes have reached the leader. Such a request changes
 * nothing and is about one inode. So it waits only for the log up to the last entry that gives a delegation back. */
static bool may_overtake(uint16_t type, const union message *m)
{
    return type == MSG_lookup || type == MSG_getattr || type == MSG_readdir || type == MSG_readlink ||
           type == MSG_getxattr || type == MSG_layout || type == MSG_close ||
           (type == MSG_open && !(m->open.flags & O_TRUNC));
}

static enum delegation_verdict decide(struct delegations *o, struct delegation_request *q, const union message *m)
{
    while (o->bytes > bound(own_bytes))
        if (!delegation_return(o, list_entry(o->trees.next, struct delegation_tree, by_use)->root->attr.inode))
            break;
    switch (q->type) {
    case MSG_reassert: return note_handles(o, &m->reassert);
    case MSG_accessed: return note_access_times(o, &m->accessed);
    case MSG_lock: return handle_for_inode(o, q, m, m->lock.lock.inode);
    default: return handle_for_inode(o, q, m, m->getattr.inode);
    }
}

enum delegation_verdict delegation_handle_request(struct delegations *o, struct delegation_request *q)
{
    union message m;
    bool known = concerns_us(q->type) && wire_decode(message_desc(q->type), q->body.p, q->body.n, &m) == 0;
    enum delegation_verdict verdict = known ? decide(o, q, &m) : DELEGATION_PASS;
    q->after = known && may_overtake(q->type, &m) ? o->last_give_back : o->logged;
    return verdict;
}

enum delegation_verdict delegation_lookup(struct delegations *o, struct curvine_request *q, uint64_t now_ns)
{
    const struct delegation_node *n = delegation_node_find(o, q->inode);
    if (!n)
        return DELEGATION_PASS;
    note_use(o, n->tree, now_ns);
    if (q->op == CURVINE_LOOKUP) {
        const struct delegation_name *e = delegation_names_find(n->names, (struct text){q->name.p, q->name.n});
        n = e ? e->node : NULL;
    }
    if (!terms_left_ms(o, now_ns) || (n && n->writing)) /* only the loop knows what was written and not committed */
        return DELEGATION_WAIT;
    q->result = n ? 0 : -ENOENT;
    q->lease_ms = n ? terms_left_ms(o, now_ns) : 0;
    if (n)
        q->attr = client_attr_of(&n->attr);
    return DELEGATION_SERVED;
}

void delegation_patch(struct delegations *o, struct curvine_attr *attr)
{
    const struct delegation_node *n = S_ISDIR(attr->mode) ? delegation_node_find(o, attr->inode) : NULL;
    if (n)
        *attr = client_attr_of(&n->attr);
}
