/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a request is answered here, waits, or goes to the leader. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/clock.h"
#include "client/delegation/own_internal.h"
#include "client/rpc/client_codec.h"

#define WINDOW_SHARE 4 /* of the log. The rest is for giving back, which applications must not starve */

union message {
#define OP(name, logs) struct msg_##name name;
    OWN_OPS_(OP)
#undef OP
    struct msg_lock lock;
    struct msg_reassert reassert;
    struct msg_accessed accessed;
};

/* 0: the leader may have ended the session by now. */
static uint32_t terms_left_ms(const struct own *o, uint64_t now_ns)
{
    uint64_t until_ns = o->terms_sent.at_ns + o->terms.lease_ms * NS_PER_MS;
    return now_ns < until_ns ? (uint32_t)min((until_ns - now_ns) / NS_PER_MS, (uint64_t)OWN_SHOWN_MS) : 0;
}

/* Our clock, as far as the leader's agrees with it. */
static uint64_t next_time(struct own *o, const struct own_request *q)
{
    uint64_t earliest = o->terms.time_ns + (q->now_ns - o->terms_ns),
             latest = earliest + (o->terms_ns - o->terms_sent.at_ns);
    return o->time_ns = max(o->time_ns + 1, max(earliest, min(q->wall_ns, latest)));
}

static void note_use(struct own *o, struct own_tree *t, uint64_t now_ns)
{
    t->used_ns = now_ns;
    list_remove(&t->by_use);
    list_push_back(&o->trees, &t->by_use);
}

static bool log_is_long(const struct own *o)
{
    return o->logged - o->committed >= bound(own_changes) || own_log_used(o->log) > o->log->capacity / WINDOW_SHARE;
}

static int run(struct own *o, struct own_request *q, const union message *m, struct own_node *node)
{
    struct own_run u = {o, q, node, &m->getattr.head, next_time(o, q), terms_left_ms(o, q->now_ns)};
    if (q->body.n > OWN_BODY_MAX || (!o->terms.any_user && (u.head->uid != o->self.uid || u.head->gid != o->self.gid)))
        return OWN_CANNOT;
    if (!u.lease_ms)
        return OWN_LATER;
    q->response->n = 0;
    if (buf_reserve(q->response, OWN_BODY_MAX) < 0)
        return OWN_CANNOT;
    note_use(o, node->tree, q->now_ns);
    switch (q->type) {
#define OP(name, logs)                                                                                                 \
    case MSG_##name: return (logs) && log_is_long(o) ? OWN_LATER : own_op_##name(&u, &m->name);
        OWN_OPS_(OP)
#undef OP
    default: return OWN_CANNOT;
    }
}

static enum own_verdict claim_for(struct own *o, uint16_t type, uint64_t directory)
{
    bool makes = type == MSG_create || type == MSG_mkdir || type == MSG_mknod || type == MSG_symlink;
    if (!makes || !directory || o->candidates[directory % OWN_CANDIDATES] != directory)
        return OWN_PASS;
    if (!o->claim)
        o->claim = directory;
    return OWN_WAIT;
}

static enum own_verdict handle_for_inode(struct own *o, struct own_request *q, const union message *m, uint64_t inode)
{
    struct own_node *node = own_node_find(o, inode);
    if (!node)
        return claim_for(o, q->type, inode);
    q->result = run(o, q, m, node);
    if (q->result <= 0)
        return DELEGATION_SERVED;
    return q->result == OWN_CANNOT && own_give_back(o, node->tree->root->attr.inode) ? OWN_PASS : OWN_WAIT;
}

/* ---- requests that the leader takes without a call ---- */

/* Their closing has to be logged from now on. */
static enum own_verdict note_handles(struct own *o, const struct msg_reassert *m)
{
    rec_for_each (held_handle, h, &m->handles) {
        struct own_node *n = own_node_find(o, h.inode);
        if (n && !delegation_log_handles(o, n))
            return OWN_WAIT;
    }
    return OWN_PASS;
}

static enum own_verdict note_access_times(struct own *o, const struct msg_accessed *m)
{
    rec_for_each (access_time, t, &m->times) {
        struct own_node *n = own_node_find(o, t.inode);
        if (n && read_moves_atime(own_times(&n->attr), (int64_t)t.atime_ns, m->strict))
            n->attr.atime_ns = t.atime_ns;
    }
    return OWN_PASS;
}

/* ---- any request ---- */

static bool concerns_us(uint16_t type)
{
#define OP(name, logs) type == MSG_##name ||
    return OWN_OPS_(OP) type == MSG_lock || type == MSG_reassert || type == MSG_accessed;
#undef OP
}

/* It changes nothing and is about one inode, so only what was given back has to be at the leader. */
static bool may_overtake(uint16_t type, const union message *m)
{
    return type == MSG_lookup || type == MSG_getattr || type == MSG_readdir || type == MSG_readlink ||
           type == MSG_getxattr || type == MSG_layout || type == MSG_close ||
           (type == MSG_open && !(m->open.flags & O_TRUNC));
}

static enum own_verdict decide(struct own *o, struct own_request *q, const union message *m)
{
    while (o->bytes > bound(own_bytes))
        if (!own_give_back(o, list_entry(o->trees.next, struct own_tree, by_use)->root->attr.inode))
            break;
    switch (q->type) {
    case MSG_reassert: return note_handles(o, &m->reassert);
    case MSG_accessed: return note_access_times(o, &m->accessed);
    case MSG_lock: return handle_for_inode(o, q, m, m->lock.lock.inode);
    default: return handle_for_inode(o, q, m, m->getattr.inode);
    }
}

enum own_verdict delegation_handle_request(struct own *o, struct own_request *q)
{
    union message m;
    bool known = concerns_us(q->type) && wire_decode(message_desc(q->type), q->body.p, q->body.n, &m) == 0;
    enum own_verdict verdict = known ? decide(o, q, &m) : OWN_PASS;
    q->after = known && may_overtake(q->type, &m) ? o->last_give_back : o->logged;
    return verdict;
}

enum own_verdict delegation_lookup(struct own *o, struct curvine_request *q, uint64_t now_ns)
{
    const struct own_node *n = own_node_find(o, q->inode);
    if (!n)
        return OWN_PASS;
    note_use(o, n->tree, now_ns);
    if (q->op == CURVINE_LOOKUP) {
        const struct own_name *e = own_names_find(n->names, (struct text){q->name.p, q->name.n});
        n = e ? e->node : NULL;
    }
    if (!terms_left_ms(o, now_ns) || (n && n->writing)) /* only the loop knows what was written and not committed */
        return OWN_WAIT;
    q->result = n ? 0 : -ENOENT;
    q->lease_ms = n ? terms_left_ms(o, now_ns) : 0;
    if (n)
        q->attr = client_attr_of(&n->attr);
    return DELEGATION_SERVED;
}

void own_patch(struct own *o, struct curvine_attr *attr)
{
    const struct own_node *n = S_ISDIR(attr->mode) ? own_node_find(o, attr->inode) : NULL;
    if (n)
        *attr = client_attr_of(&n->attr);
}
