/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the *resident* tables, which are always in memory, in step with their rows (sessions, slots, attachments,
 * workers, quotas, grants, orphans): row_now() when a row is executed, undone or applied, row_committed() when it is
 * committed or applied.
 */
#include "base/log.h"
#include "meta/meta_core.h"

/* --- orphans ----------------------------------------------------------------------------------------------------- */

void purge_wanted(struct meta *m, uint64_t inode)
{
    if (m->purge_count == PURGE_RING) { /* the ring is full, so a scan of all orphans has to find the inode */
        m->purge_cursor = m->purge_scan ? min(m->purge_cursor, inode) : inode;
        m->purge_scan = true;
        return;
    }
    m->purge_ring[(m->purge_first + m->purge_count++) % PURGE_RING] = inode;
}

/* --- sessions, slots, handles ------------------------------------------------------------------------------------ */

/* The session of a slot row or session row. */
static struct session *key_session(const struct meta *m, const struct row *r)
{
    return session_find(&m->sessions, get_be64(r->key + 1));
}

static struct meta_session_row session_decoded(const struct row *r)
{
    struct meta_session_row row;
    return !r->deleted && meta_session_decode(row_value(r), &row) == 0 ? row : (struct meta_session_row){};
}

/* Sets the session's current state, which includes uncommitted changes, from its newest row. If `top` is NULL, it uses
 * the committed state. */
static void session_now(struct meta *m, struct session *s, const struct row *top)
{
    const bool open = top ? !top->deleted : s->committed_open;
    if (open != s->now_open)
        m->sessions.open_sessions += open ? 1 : (uint64_t)-1;
    s->now_open = open;
    s->now_uses_locks = top ? session_decoded(top).uses_locks : s->uses_locks;
    s->now_silent = top ? session_decoded(top).silent : s->committed_silent;
    s->batch = top ? top->batch : 0;
}

/* Sets the slot's current result, which may be uncommitted, from its newest row. If r is NULL, it uses the committed
 * result. */
static void slot_restore(struct slot *slot, const struct row *r)
{
    slot->error = 0;
    slot->batch = r ? r->batch : 0;
    slot->now = slot->committed;
    if (r && (r->deleted || meta_slot_decode(row_value(r), &slot->now) < 0))
        slot->now = (struct meta_slot_row){};
}

static bool slots_forget(void *arg, struct session *s)
{
    struct meta *m = arg;
    uint8_t key[META_KEY_MAX];
    for (uint32_t i = 0; i < s->slot_count + SESSION_EXTRA_SLOTS; i++) {
        struct text k = key_of(key, meta_key_slot(s->link.key, i, key));
        if (s->slots[i])
            slot_restore(s->slots[i], layers_find(m, META_TABLE_slot, k, row_hash(META_TABLE_slot, k)));
    }
    return true;
}

void slots_forget_all(struct meta *m)
{
    session_each(&m->sessions, slots_forget, m);
}

/* Workers learn of the revocation without waiting for a commit. That is harmless: a writer that they refuse only has to
 * request a new grant. */
void grants_fence(struct meta *m, const struct handle *h)
{
    struct meta_fence f = {.inode = h->by_inode.key, .from = UINT64_MAX};
    for (struct link *l = link_table_find(&m->sessions.inodes, f.inode); l; l = link_table_next(l)) {
        struct handle *own = container_of(l, struct handle, by_inode);
        if (own->session != h->session || !own->granted)
            continue;
        f.from = min(f.from, own->granted);
        f.to = max(f.to, own->granted_to);
        own->granted = 0;
    }
    if (!f.to)
        return;
    if (buf_append(&m->fences, &f, sizeof(f)) < 0)
        log_warn(-ENOMEM, "take back what an ended session may write");
    if (m->effect)
        m->effect(m->effect_arg,
                  &(struct meta_effect){.kind = META_EFFECT_FENCED, .inode = f.inode, .a = f.from, .epoch = f.to});
}

static void session_close_handles(struct meta *m, struct session *s)
{
    locker_end(&m->locks, s->link.key);
    while (!list_empty(&s->handles)) {
        struct handle *h = list_entry(s->handles.next, struct handle, of_session);
        uint64_t inode = h->by_inode.key;
        bool orphan = h->orphan;
        if (h->granted && m->leading)
            grants_fence(m, h);
        handle_remove(&m->sessions, h);
        if (orphan)
            purge_wanted(m, inode);
    }
}

static void session_committed(struct meta *m, struct session *s, const struct row *r)
{
    const struct meta_session_row row = session_decoded(r);
    if (row.silent && !s->committed_silent && m->leases.lock && m->leases.lock(m->leases.arg, &s->silent_ns))
        m->leases.unlock(m->leases.arg);
    s->committed_open = !r->deleted;
    s->committed_silent = row.silent;
    s->uses_locks = row.uses_locks;
    if (r->deleted)
        session_close_handles(m, s);
    session_settle(&m->sessions, s);
}

int meta_reassert(struct meta *m, uint64_t session, uint64_t inode, uint64_t handle, uint32_t flags)
{
    struct session *s = session_find(&m->sessions, session);
    struct handle *h;
    if (!s || !s->now_open)
        return -CV_SESSION_ENDED;
    if (handle_find(&m->sessions, handle))
        return -EEXIST;
    int r = handle_add(&m->sessions, s, handle, inode, flags, &h);
    if (r < 0)
        return r;
    h->orphan = true; /* assume that the inode is an orphan; the purge checks whether it is */
    h->inherited = true;
    h->overwrites = handle_writes(h); /* assume that the previous leader has allowed overwrites */
    return 0;
}

/* --- attachments and workers ------------------------------------------------------------------------------------- */

static struct registry *registry_of(struct meta *m, const struct row *r, uint64_t *id)
{
    *id = r->table == META_TABLE_attachment ? get_be32(r->key + 1) : get_be64(r->key + 1);
    return r->table == META_TABLE_attachment ? &m->attachments
           : r->table == META_TABLE_counters ? &m->counter_rows
                                             : &m->workers;
}

static struct text value_or_none(const struct row *r)
{
    return r->deleted ? (struct text){NULL, 0} : row_value(r);
}

static int registry_row_now(struct meta *m, const struct row *r, const struct row *top)
{
    uint64_t id;
    struct registry *k = registry_of(m, r, &id);
    return top ? registry_now(k, id, value_or_none(top), top->batch) : registry_undone(k, id);
}

static void registry_row_committed(struct meta *m, const struct row *r)
{
    uint64_t id;
    struct registry *k = registry_of(m, r, &id);
    if (registry_committed(k, id, value_or_none(r)) < 0)
        log_fatal(-ENOMEM, "keep an attachment or worker");
}

/* --- any row ----------------------------------------------------------------------------------------------------- */

void row_now(struct meta *m, const struct row *r, const struct row *top)
{
    struct session *s;
    struct slot *slot;
    uint64_t limit;
    switch (r->table) {
    case META_TABLE_session:
        s = key_session(m, r);
        if (!s && top && !top->deleted && session_add(&m->sessions, get_be64(r->key + 1), row_value(top), &s) < 0)
            log_fatal(-ENOMEM, "keep a session");
        if (!s)
            break;
        session_now(m, s, top);
        if (!s->now_open && !s->committed_open)
            session_close_handles(m, s);
        session_settle(&m->sessions, s);
        break;
    case META_TABLE_slot:
        s = key_session(m, r);
        if (s && session_slot(s, get_be16(r->key + 9), &slot) == 0)
            slot_restore(slot, top);
        break;
    case META_TABLE_grant:
        if (!top || meta_limit_decode(row_value(top), &limit) < 0)
            limit = r->key[1] ? m->attachment_limit : m->id_limit;
        if (r->key[1])
            m->attachment_next = (uint32_t)limit;
        else
            m->id_requested = limit;
        break;
    case META_TABLE_attachment:
    case META_TABLE_counters:
    case META_TABLE_worker:
        if (registry_row_now(m, r, top) < 0)
            log_fatal(-ENOMEM, "keep an attachment or worker");
        break;
    case META_TABLE_quota: quota_row_now(m, r, top); break;
    case META_TABLE_quota_walk: m->quotas.walking = true; break;
    default: break;
    }
}

void row_committed(struct meta *m, const struct row *r)
{
    struct session *s;
    struct slot *slot;
    uint64_t limit;
    switch (r->table) {
    case META_TABLE_inode:
        if (get_be64(r->key) == META_ROOT)
            m->root_committed = true;
        break;
    case META_TABLE_session:
        s = key_session(m, r);
        if (s)
            session_committed(m, s, r);
        break;
    case META_TABLE_slot:
        s = key_session(m, r);
        if (!s || session_slot(s, get_be16(r->key + 9), &slot) < 0)
            break;
        if (r->deleted || meta_slot_decode(row_value(r), &slot->committed) < 0)
            slot->committed = (struct meta_slot_row){};
        break;
    case META_TABLE_grant:
        if (meta_limit_decode(row_value(r), &limit) < 0)
            log_fatal(-CV_BAD_FORMAT, "read a committed grant of ids");
        if (r->key[1])
            m->attachment_limit = (uint32_t)limit;
        else
            m->id_limit = limit;
        break;
    case META_TABLE_attachment:
    case META_TABLE_counters:
    case META_TABLE_worker: registry_row_committed(m, r); break;
    case META_TABLE_quota: quota_row_committed(m, r); break;
    case META_TABLE_record:
        if (records_commit(m, r) < 0)
            log_fatal(-ENOMEM, "keep a record");
        break;
    default: break;
    }
}

void row_loaded(struct meta *m, const struct row *r)
{
    row_now(m, r, r);
    row_committed(m, r);
}
