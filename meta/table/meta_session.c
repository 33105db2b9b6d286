/* SPDX-License-Identifier: Apache-2.0 */
/* The hash tables of sessions and open handles, and the slots of each session (meta_session.h). */
#include "meta/table/meta_session.h"

#include <assert.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "wire/meta_flags.h"
#include "wire/replica.h"

/* --- sessions ---------------------------------------------------------------------------------------------------- */

int session_table_init(struct session_table *t)
{
    *t = (struct session_table){};
    pool_init(&t->handle_pool, sizeof(struct handle), 64u << 10, 0);
    if (link_table_init(&t->sessions) < 0 || link_table_init(&t->handles) < 0 || link_table_init(&t->inodes) < 0) {
        session_table_fini(t);
        return -ENOMEM;
    }
    return 0;
}

static void session_free(struct session *s)
{
    for (uint32_t i = 0; s->slots && i < s->slot_count + SESSION_EXTRA_SLOTS; i++)
        free(s->slots[i]);
    free(s->slots);
    free(s->row);
    free(s);
}

void session_table_fini(struct session_table *t)
{
    for (uint32_t i = 0; t->sessions.buckets && i <= t->sessions.mask; i++)
        while (t->sessions.buckets[i]) {
            struct session *s = container_of(t->sessions.buckets[i], struct session, link);
            t->sessions.buckets[i] = s->link.next;
            session_free(s);
        }
    link_table_fini(&t->sessions);
    link_table_fini(&t->handles);
    link_table_fini(&t->inodes);
    pool_fini(&t->handle_pool);
    *t = (struct session_table){};
}

struct session *session_find(const struct session_table *t, uint64_t id)
{
    struct link *l = link_table_find(&t->sessions, id);
    return l ? container_of(l, struct session, link) : NULL;
}

int session_add(struct session_table *t, uint64_t id, struct text row, struct session **ret)
{
    struct meta_session_row decoded;
    int r = meta_session_decode(row, &decoded);
    if (r < 0)
        return r;
    assert(!session_find(t, id));
    struct session *s = calloc(1, sizeof(*s));
    if (!s)
        return -ENOMEM;
    s->slots = calloc(decoded.slots + SESSION_EXTRA_SLOTS, sizeof(*s->slots));
    s->row = malloc(row.n);
    if (!s->slots || !s->row) {
        session_free(s);
        return -ENOMEM;
    }
    memcpy(s->row, row.p, row.n);
    s->row_n = row.n;
    s->slot_count = decoded.slots;
    s->holder = decoded.holder;
    s->reported = true;
    s->is_mount = decoded.mount_point.n;
    s->takes_leases = decoded.mount_point.n || decoded.caches;
    list_init(&s->handles);
    link_table_add(&t->sessions, &s->link, id);
    *ret = s;
    return 0;
}

void session_settle(struct session_table *t, struct session *s)
{
    if (s->now_open || s->committed_open)
        return;
    assert(list_empty(&s->handles));
    session_mark_reported(t, s);
    session_set_replays(t, s, false);
    link_table_remove(&t->sessions, &s->link);
    session_free(s);
}

struct meta_session_row session_row(const struct session *s)
{
    struct meta_session_row row;
    int r = meta_session_decode((struct text){(const char *)s->row, s->row_n}, &row);
    assert(r == 0);
    row.uses_locks = s->now_uses_locks;
    row.silent = s->now_silent;
    return row;
}

void session_mark_reported(struct session_table *t, struct session *s)
{
    t->unreported -= !s->reported;
    s->reported = true;
    s->opens_again = false;
}

void session_set_replays(struct session_table *t, struct session *s, bool replays)
{
    t->replaying = t->replaying - s->replays + replays;
    s->replays = replays;
}

static bool forget_reported(void *arg, struct session *s)
{
    s->reported = false;
    return true;
}

void session_forget_reported(struct session_table *t)
{
    session_each(t, forget_reported, NULL);
    t->unreported = t->sessions.count;
}

void session_each(const struct session_table *t, bool (*each)(void *arg, struct session *s), void *arg)
{
    for (uint32_t i = 0; i <= t->sessions.mask; i++)
        for (struct link *l = t->sessions.buckets[i]; l; l = l->next)
            if (!each(arg, container_of(l, struct session, link)))
                return;
}

int session_slot(struct session *s, uint32_t slot, struct slot **ret)
{
    if (slot >= s->slot_count + SESSION_EXTRA_SLOTS)
        return -CV_SLOT_BAD;
    if (!s->slots[slot] && !(s->slots[slot] = calloc(1, sizeof(struct slot))))
        return -ENOMEM;
    *ret = s->slots[slot];
    return 0;
}

const struct slot *session_slot_peek(const struct session *s, uint32_t slot)
{
    return slot < s->slot_count + SESSION_EXTRA_SLOTS ? s->slots[slot] : NULL;
}

/* --- handles ----------------------------------------------------------------------------------------------------- */

int handle_add(struct session_table *t, struct session *s, uint64_t handle, uint64_t inode, uint32_t flags,
               struct handle **ret)
{
    if (s->handle_count >= SESSION_HANDLES_MAX)
        return -ENFILE;
    struct handle *h = pool_alloc(&t->handle_pool);
    if (!h)
        return -ENOMEM;
    *h = (struct handle){.session = s, .flags = flags};
    link_table_add(&t->handles, &h->by_id, handle);
    link_table_add(&t->inodes, &h->by_inode, inode);
    list_push_back(&s->handles, &h->of_session);
    s->handle_count++;
    *ret = h;
    return 0;
}

struct handle *handle_find(const struct session_table *t, uint64_t handle)
{
    struct link *l = link_table_find(&t->handles, handle);
    return l ? container_of(l, struct handle, by_id) : NULL;
}

bool handle_any(const struct session_table *t, uint64_t inode)
{
    return link_table_find(&t->inodes, inode) != NULL;
}

bool handle_of(const struct session_table *t, uint64_t inode, uint64_t session, bool writes)
{
    for (const struct link *l = link_table_find(&t->inodes, inode); l; l = link_table_next(l)) {
        const struct handle *h = container_of(l, struct handle, by_inode);
        if (h->session->link.key == session && (!writes || handle_writes(h)))
            return true;
    }
    return false;
}

/* Passes a closing handle's write grants to another writing handle of its session. Grants belong to the session and the
 * inode, so they last until the session's last writing handle is closed. */
static void pass_grants_on(const struct session_table *t, const struct handle *h)
{
    for (struct link *l = link_table_find(&t->inodes, h->by_inode.key); l; l = link_table_next(l)) {
        struct handle *heir = container_of(l, struct handle, by_inode);
        if (heir == h || heir->session != h->session || !handle_writes(heir))
            continue;
        heir->overwrites |= h->overwrites;
        heir->granted = min(heir->granted ?: h->granted, h->granted ?: heir->granted);
        heir->granted_to = max(heir->granted_to, h->granted_to);
        return;
    }
}

void handle_remove(struct session_table *t, struct handle *h)
{
    if (h->granted || h->overwrites)
        pass_grants_on(t, h);
    link_table_remove(&t->handles, &h->by_id);
    link_table_remove(&t->inodes, &h->by_inode);
    list_remove(&h->of_session);
    h->session->handle_count--;
    pool_release(&t->handle_pool, h);
}

void handle_set_orphan(struct session_table *t, uint64_t inode)
{
    for (struct link *l = link_table_find(&t->inodes, inode); l; l = l->next)
        if (l->key == inode)
            container_of(l, struct handle, by_inode)->orphan = true;
}

bool handle_may_link(const struct session_table *t, uint64_t inode, uint64_t session)
{
    for (struct link *l = link_table_find(&t->inodes, inode); l; l = link_table_next(l)) {
        const struct handle *h = container_of(l, struct handle, by_inode);
        if (h->session->link.key == session && (h->flags & (OPEN_UNNAMED | O_EXCL)) == OPEN_UNNAMED)
            return true;
    }
    return false;
}

const struct handle *handle_of_unnamed(const struct session_table *t, uint64_t inode)
{
    handle_for_each (h, t, inode)
        if (h->flags & OPEN_UNNAMED)
            return h;
    return NULL;
}

bool handle_has_made(const struct session_table *t, uint64_t inode, uint64_t session)
{
    for (struct link *l = link_table_find(&t->inodes, inode); l; l = link_table_next(l)) {
        const struct handle *h = container_of(l, struct handle, by_inode);
        if (h->session->link.key == session && h->made)
            return true;
    }
    return false;
}

bool handle_writes(const struct handle *h)
{
    return (h->flags & O_ACCMODE) != O_RDONLY;
}

const struct handle *handle_writer(const struct session_table *t, uint64_t inode, uint64_t session)
{
    for (struct link *l = link_table_find(&t->inodes, inode); l; l = l->next) {
        const struct handle *h = container_of(l, struct handle, by_inode);
        if (l->key == inode && h->session->link.key != session && handle_writes(h))
            return h;
    }
    return NULL;
}

bool handle_shared(const struct session_table *t, uint64_t inode, uint64_t session)
{
    return handle_writer(t, inode, session) != NULL;
}

uint64_t handle_granted(const struct session_table *t, uint64_t inode, uint64_t session)
{
    uint64_t from = 0;
    for (struct link *l = link_table_find(&t->inodes, inode); l; l = l->next) {
        const struct handle *h = container_of(l, struct handle, by_inode);
        if (l->key == inode && h->session->link.key == session && h->granted && (!from || h->granted < from))
            from = h->granted;
    }
    return from;
}

bool handle_others_granted(const struct session_table *t, uint64_t inode, uint64_t session)
{
    for (struct link *l = link_table_find(&t->inodes, inode); l; l = link_table_next(l)) {
        const struct handle *h = container_of(l, struct handle, by_inode);
        if (h->session->link.key != session && h->granted && !h->yielded)
            return true;
    }
    return false;
}

void handle_end_grants(struct session_table *t, uint64_t inode, uint64_t but_session)
{
    for (struct link *l = link_table_find(&t->inodes, inode); l; l = l->next) {
        struct handle *h = container_of(l, struct handle, by_inode);
        if (l->key == inode && h->session->link.key != but_session)
            h->granted = 0;
    }
}
