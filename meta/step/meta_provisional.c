/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which changes may be provisional, and makes requests wait for replays (meta_provisional.h). A provisional
 * change goes to the journals within 25 ms, or when another client reads it. */
#include "meta/step/meta_provisional.h"

#include <errno.h>
#include <fcntl.h>

#include "base/bound.h"
#include "base/error.h"
#include "meta/writeback/writeback.h"
#include "wire/meta_flags.h"

/* A read waits this long for other sessions to resend their provisional changes. A running mount needs a few
 * milliseconds. */
#define READS_WAIT_MS 500u
/* The size of a session's first range of inode ids. Each later range is IDS_GROWTH times larger, so short sessions use
 * up few ids. */
#define FIRST_IDS  64u
#define IDS_GROWTH 16u

static uint32_t head_flags(const struct run *u)
{
    return u->q->op->has_head ? u->q->message.head.flags : 0;
}

/* --- the state --- */

struct meta_slot_row provisional_state(struct run *u, const struct session *s)
{
    const struct slot *slot = session_slot_peek(s, session_provisional_slot(s));
    if (slot)
        depend_on_batch(u, slot->batch);
    return slot && s->now_open ? slot->now : (struct meta_slot_row){};
}

void provisional_put_state(struct run *u, const struct session *s, const struct meta_slot_row *state)
{
    uint8_t key[META_KEY_MAX], value[META_SLOT_MAX];
    put_row(u, META_TABLE_slot, key_of(key, meta_key_slot(s->link.key, session_provisional_slot(s), key)),
            key_of(value, meta_slot_encode(state, value)));
}

/*
 * Has the session ids for new files? A range from an earlier leader is unusable: that leader may have given its ids to
 * files that nobody replays.
 */
static bool has_ids(const struct meta *m, const struct meta_slot_row *state)
{
    return state->ids_from < state->ids_to && state->ids_from >= m->replays.ids_from;
}

static bool renew_ids(struct run *u, struct meta_slot_row *state)
{
    struct meta *m = u->m;
    if (has_ids(m, state) || m->next_id >= m->id_limit)
        return false;
    state->other = min(max(state->other * IDS_GROWTH, (uint64_t)FIRST_IDS), bound(meta_own_ids));
    state->ids_from = m->next_id;
    state->ids_to = m->next_id += min(state->other, m->id_limit - m->next_id);
    state->type = MSG_replay;
    state->uid = u->q->caller.uid;
    return true;
}

/* --- waiting for replays --- */

static bool await_session(void *table, struct session *s)
{
    const struct slot *slot = session_slot_peek(s, session_provisional_slot(s));
    session_set_replays(table, s, slot && slot->now.ids_to);
    return true;
}

void meta_await_replays(struct meta *m, uint64_t now_ns)
{
    session_each(&m->sessions, await_session, &m->sessions);
    m->replays.since_ns = now_ns;
    m->replays.ids_from = m->next_id;
}

/* How long a request of this type waits for the replays of other sessions. */
static uint32_t wait_ms(const struct run *u)
{
    uint32_t lease_ms = u->m->options.lease_ms;
    switch (u->q->type) {
    case MSG_lookup:
    case MSG_walk:
    case MSG_readdir:
    case MSG_getattr: return min(READS_WAIT_MS, lease_ms);
    case MSG_open: return u->q->message.open.flags & (O_ACCMODE | O_TRUNC) ? lease_ms : min(READS_WAIT_MS, lease_ms);
    case MSG_write_grant:
    case MSG_write_commit:
    case MSG_create:
    case MSG_mkdir:
    case MSG_mknod:
    case MSG_symlink:
    case MSG_link:
    case MSG_publish:
    case MSG_unlink:
    case MSG_unlink_same:
    case MSG_rmdir:
    case MSG_remove_below:
    case MSG_rename:
    case MSG_setattr:
    case MSG_setxattr:
    case MSG_removexattr:
    case MSG_trash_restore:
    case MSG_attachment_add:
    case MSG_attachment_remove: return lease_ms;
    default: return 0;
    }
}

int provisional_admit(struct run *u, const struct session *s)
{
    const struct meta *m = u->m;
    if (!m->sessions.replaying)
        return 0;
    if (s && s->replays && head_flags(u) & OP_KEEPS)
        return -CV_REPLAY_FIRST;
    uint64_t wait_ns = wait_ms(u) * 1000000ull;
    return wait_ns && u->q->as_of_ns && u->q->as_of_ns < m->replays.since_ns + wait_ns ? -CV_REPLAYS_AWAITED : 0;
}

/* --- which changes may be provisional --- */

/*
 * Changes are not acknowledged early in three kinds of attachment: those whose store is authoritative, those in which
 * calls may wait for the store, and those that demand the ack mode `quorum`.
 */
bool attachment_allows_early(const struct run *u, uint32_t attachment)
{
    const struct registry_row *k = registry_find(&u->m->attachments, attachment);
    return !read_only(u, attachment) && !(k && meta_attachment_ack(&k->attachment) == ATTACHMENT_ACK_QUORUM) &&
           max_staleness_ns(u, attachment) == UINT64_MAX && !is_cached(u, attachment) &&
           !(writeback_attr_flags(u, attachment) & (ATTR_CLOSE_SAVES | ATTR_FSYNC_SAVES)) &&
           !writeback_may_delay(u, attachment);
}

bool is_newborn(const struct run *u, const struct meta_inode *i)
{
    return S_ISREG(i->mode) && i->change == 1 && i->epoch == next_epoch(u, &(struct meta_inode){}) &&
           i->epoch > i->base_version && !i->delegation_session;
}

/*
 * Has the caller just created this file (is_newborn())? A resent change arrives before the client has reported its
 * handles. So its caller needs the rights that such a report would check.
 */
static bool is_our_newborn(const struct run *u, const struct meta_inode *i)
{
    const struct meta_caller *c = &u->q->caller;
    if (!is_newborn(u, i))
        return false;
    return u->replayed ? c->uid == i->uid || may(c, i, MAY_WRITE) == 0
                       : handle_has_made(&u->m->sessions, i->id, c->session);
}

/* Is this setattr sure to leave the access rights as they are? Only then may it be provisional: if a failover lost the
 * change, revoked rights would come back. So it may change only times. */
static bool keeps_rights(const struct msg_setattr *m, const struct meta_inode *i)
{
    return (S_ISDIR(i->mode) || !(i->mode & (S_ISUID | S_ISGID))) && (S_ISDIR(i->mode) || !i->xattr_count) &&
           (!(m->valid & SETATTR_MODE) || (m->mode & 07777) == (i->mode & 07777)) &&
           (!(m->valid & SETATTR_UID) || m->uid == i->uid) && (!(m->valid & SETATTR_GID) || m->gid == i->gid);
}

/* Is this change at least as new as the inode's last one? A late replay must not undo what another host has done to the
 * inode since. */
static bool is_last_change(const struct run *u, const struct meta_inode *i)
{
    return i->ctime_ns <= inode_time(u);
}

static bool fits_inode(const struct run *u, uint16_t type, const struct meta_inode *i)
{
    const union meta_message *m = &u->q->message;
    switch (type) {
    case MSG_unlink: return !S_ISDIR(i->mode) && is_last_change(u, i);
    case MSG_setxattr: return is_our_newborn(u, i) && is_last_change(u, i);
    case MSG_setattr:
        return !(m->setattr.valid & (SETATTR_SIZE | SETATTR_FLAGS)) && is_last_change(u, i) &&
               (is_our_newborn(u, i) || keeps_rights(&m->setattr, i));
    case MSG_write_grant:
        return m->write_grant.first_block == 0 && m->write_grant.count == 1 && !(i->flags & INODE_HAS_EXTENTS) &&
               is_our_newborn(u, i);
    default: return is_our_newborn(u, i);
    }
}

/* The inode, or the name in a directory, that a change concerns. */
struct subject {
    struct meta_inode at; /* the inode or the directory */
    struct text name;
    uint64_t inode; /* 0: the change creates the inode */
};

static int read_subject(struct run *u, uint16_t type, struct subject *ret)
{
    const union meta_message *m = &u->q->message;
    bool by_name = type == MSG_create || type == MSG_unlink;
    struct meta_dentry d;
    struct meta_inode i;
    if (!by_name && type != MSG_setattr && type != MSG_setxattr && type != MSG_write_grant && type != MSG_write_commit)
        return 0;
    /*
     * All these messages begin with the same fields as a lookup or a getattr, so those members of the union read them.
     */
    *ret = (struct subject){.name = by_name ? m->lookup.name : TEXT("")};
    int r = read_inode(u, m->getattr.inode, &ret->at);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    if (!by_name) {
        ret->inode = ret->at.id;
        return fits_inode(u, type, &ret->at);
    }
    if (!S_ISDIR(ret->at.mode) || !ret->name.n || ret->name.n > META_NAME_MAX)
        return 0;
    r = read_name(u, ret->at.id, ret->name, &d);
    if (type == MSG_create)
        return r == -ENOENT ? (m->create.flags & O_ACCMODE) != O_RDONLY : min(r, 0);
    if (r == 0)
        r = read_inode(u, ret->inode = d.child, &i);
    return r == 0 ? fits_inode(u, type, &i) : r == -ENOENT ? 0 : r;
}

int provisional_fits(struct run *u, uint16_t type, uint64_t *ret_inode)
{
    struct subject s = {};
    uint32_t mark = texts_mark(u);
    int r = read_subject(u, type, &s);
    texts_release(u, mark);
    *ret_inode = s.inode;
    return r;
}

/* --- dependencies of a change or a read --- */

/* Is the last change of this inode or name committed, or a provisional change of the caller? The caller's replay after
 * a failover would restore no other. */
static bool is_ours(const struct run *u, uint64_t key)
{
    const struct last_change *c = &u->m->last_changes[key % LAST_CHANGES];
    return c->batch <= u->m->batch_committed || c->session == u->q->caller.session;
}

static bool name_is_ours(const struct run *u, uint64_t directory, struct text name)
{
    return is_ours(u, key_of_rights(directory)) && is_ours(u, key_of_name(directory, name));
}

void provisional_read(struct run *u)
{
    struct meta_request *q = u->q;
    const union meta_message *m = &q->message;
    bool ours = false;
    if (!(head_flags(u) & OP_KEEPS) || !q->caller.session || !q->depends || q->barrier.mark.of_store)
        return;
    if (q->type == MSG_lookup)
        ours = name_is_ours(u, m->lookup.parent, m->lookup.name) &&
               (q->error || is_ours(u, key_of_inode(q->response.lookup.attr.inode)));
    else if (q->type == MSG_getattr || q->type == MSG_getxattr || q->type == MSG_listxattr)
        ours = is_ours(u, key_of_inode(m->getattr.inode));
    if (ours && (q->error == 0 || q->error == -ENOENT || q->error == -ENODATA))
        q->depends = 0;
}

/* --- one change --- */

/* Would the response wait for a majority? Weaker ack modes respond early anyway. */
static bool waits_for_majority(const struct run *u, uint32_t attachment)
{
    const struct registry_row *k = registry_find(&u->m->attachments, attachment);
    return u->q->quorum && !(k && meta_attachment_ack(&k->attachment) != ATTACHMENT_ACK_CLUSTER);
}

/* Is the session's range of inode ids committed? It must be before a change is provisional, because that row makes the
 * next leader wait for this session's replay. */
static bool range_is_committed(const struct run *u, const struct slot *slot)
{
    return has_ids(u->m, &slot->now) && slot->now.ids_to == slot->committed.ids_to;
}

int provisional_begin(struct run *u, struct session *s)
{
    struct subject subject;
    struct slot *slot;
    uint32_t mark = texts_mark(u);
    if ((head_flags(u) & (OP_KEEPS | OP_PROVISIONAL | OP_DURABLE)) != (OP_KEEPS | OP_PROVISIONAL))
        return 0;
    int r = session_slot(s, session_provisional_slot(s), &slot);
    if (r < 0)
        return r;
    u->may_provide = read_subject(u, u->q->type, &subject) == 1 && waits_for_majority(u, subject.at.attachment) &&
                     attachment_allows_early(u, subject.at.attachment);
    texts_release(u, mark);
    u->provisional = u->may_provide && range_is_committed(u, slot) &&
                     (!subject.name.n || name_is_ours(u, subject.at.id, subject.name)) &&
                     (!subject.inode || is_ours(u, key_of_inode(subject.inode)));
    if (u->provisional && !subject.inode)
        u->new_id = slot->now.ids_from;
    return 0;
}

static void fill_provision(struct run *u, uint64_t number)
{
    struct meta_request *q = u->q;
    struct rec_provision *p = &q->provision;
    struct wire_list extents = q->response.write_grant.layout.extents;
    struct rec_extent granted;
    *p = (struct rec_provision){.number = number, .time_ns = date_of(u), .inode = u->result.inode};
    if (q->type == MSG_create) {
        p->handle = u->result.handle;
        p->block_shift = q->response.create.layout.block_shift;
    } else if (q->type == MSG_write_grant && wire_list_next(rec_extent_desc(), &extents, &granted)) {
        p->replicas = granted.replicas;
    }
    u->m->replays.batch = u->m->open.number;
}

/* A response that waits for its batch also confirms that a majority has all earlier provisional changes. */
void provisional_end(struct run *u, const struct session *s)
{
    struct meta_request *q = u->q;
    const struct slot *slot = session_slot_peek(s, session_provisional_slot(s));
    if (!slot || !q->changed || !(head_flags(u) & OP_KEEPS))
        return;
    struct meta_slot_row state = slot->now;
    state.ids_from += u->new_id != 0;
    if (u->provisional)
        fill_provision(u, ++state.sequence);
    q->provision.done = u->provisional ? slot->committed.sequence : state.sequence;
    if ((u->may_provide && renew_ids(u, &state)) || u->provisional)
        provisional_put_state(u, s, &state);
}

bool meta_undoes_provisional(const struct meta *m, uint64_t from)
{
    return m->replays.batch >= from;
}
