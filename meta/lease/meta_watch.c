/* SPDX-License-Identifier: Apache-2.0 */
#include "meta/lease/meta_watch.h"

#include <sys/stat.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/hash.h"
#include "wire/watch.h"

#define WAYS     8u
#define TERM_NS  (600 * NS_PER_S)
#define DRIFT_NS (LEASE_TERM_MS * NS_PER_MS / 10) /* a holder's clock may lose this within a lease */

struct watched {
    uint64_t key, state, until_ns;
    uint32_t attachment; /* whose state changes with it; 0: it lies above the attachments, so all do */
};

struct watches {
    uint64_t count;
    struct watched slots[];
};

/* ---- keys. Those of other leases lack the highest bit. ---- */

static uint64_t name_key(uint64_t directory, struct text name)
{
    return hash_bytes(hash_u64(directory), name.p, name.n) | 1ull << 63;
}

static uint64_t files_key(uint64_t directory)
{
    return name_key(directory, TEXT("/files"));
}

static uint64_t rights_key(uint64_t directory)
{
    return name_key(directory, TEXT("/rights"));
}

static uint64_t attachment_key(uint32_t attachment)
{
    return name_key(attachment, TEXT("/attachment"));
}

uint64_t rights_hash(const struct meta_inode *i)
{
    const uint32_t numbers[] = {i->mode, i->uid, i->gid};
    return hash_bytes(hash_bytes(0, numbers, sizeof(numbers)), i->acl.p, i->acl.n);
}

/* ---- the table ---- */

/* The key's slot, or else the one of its ways that ends first. */
static struct watched *slot_for(struct watches *w, uint64_t key)
{
    struct watched *first = &w->slots[key % w->count];
    for (unsigned way = 0; way < WAYS; way++) {
        struct watched *s = &w->slots[(key + way) % w->count];
        if (s->key == key)
            return s;
        first = s->until_ns < first->until_ns ? s : first;
    }
    return first;
}

static struct watched *find(const struct leases *t, uint64_t key)
{
    struct watched *s = slot_for(t->watches, key);
    return s->key == key ? s : NULL;
}

/* Returns its state, which is `state` unless that is 0. 0: there is no slot for it. */
static uint64_t keep(struct leases *t, const struct wire_watch *w, uint64_t key, uint32_t attachment, uint64_t state)
{
    struct watched *s = slot_for(t->watches, key);
    if (s->key != key && w->now_ns < s->until_ns)
        return 0;
    if (s->key != key)
        *s = (struct watched){.key = key};
    s->attachment = attachment;
    s->until_ns = max(s->until_ns, max(w->until_ns, w->now_ns) + DRIFT_NS);
    s->state = state ?: s->state ?: hash_u64(hash_u64(key + t->stamp) + w->now_ns);
    return s->state;
}

/* ---- starting ---- */

void watch_step(const struct run *u, struct watch_path *p, const struct meta_inode *directory, struct text name,
                uint64_t staleness_ns)
{
    /* Changes in own directories send no notices. A walk takes those of other sessions back. */
    if (p->count == WATCH_DEPTH_MAX || directory->own_session == u->q->caller.session)
        p->refused = true;
    if (!p->refused)
        p->steps[p->count++] = (struct watch_step){directory->id, rights_hash(directory), name_key(directory->id, name),
                                                   staleness_ns, directory->attachment};
}

/* Walks in the last fifth of max_staleness renew the listing of the file's directory. */
static uint64_t fresh_until_ns(const struct run *u, const struct watch_path *p)
{
    uint64_t until_ns = UINT64_MAX;
    for (uint32_t i = 0; i < p->count; i++) {
        const bool last = i + 1 == p->count;
        const uint64_t allowed_ns = p->steps[i].staleness_ns;
        const uint64_t looked_ns = last ? 0 : fresh_at(&u->m->looked, p->steps[i + 1].directory);
        const uint64_t at_ns = max(fresh_at(&u->m->listed, p->steps[i].directory), looked_ns);
        if (allowed_ns != UINT64_MAX)
            until_ns = min(until_ns, at_ns ? at_ns + (last ? allowed_ns / 5 * 4 : allowed_ns) : 0);
    }
    return until_ns;
}

static void start(struct leases *t, uint64_t session, const struct watch_path *p, struct wire_watch *w)
{
    const struct watch_step *last = &p->steps[p->count - 1];
    const uint32_t attachments[] = {0, last->attachment};
    struct lease_ticket lease = {0};
    uint64_t state = 0;
    for (size_t i = 0; i < array_size(attachments); i++) {
        const uint64_t key = attachment_key(attachments[i]), part = keep(t, w, key, attachments[i], 0);
        leases_grant(t, &lease, session, key, w->now_ns);
        lease.refused |= !part;
        state ^= part;
    }
    for (const struct watch_step *s = p->steps; s <= last; s++)
        lease.refused |= !keep(t, w, rights_key(s->directory), s->attachment, s->rights) ||
                         (s < last && !keep(t, w, s->name_key, s->attachment, 0));
    w->directory_state = keep(t, w, files_key(last->directory), last->attachment, 0);
    w->attachment_state = lease.refused || !w->directory_state ? 0 : state;
}

struct text watch_start(const struct run *u, const struct watch_path *p, const struct meta_inode *file)
{
    const struct meta_lease_lock *l = &u->m->leases;
    struct wire_watch w = {0};
    uint8_t bytes[WIRE_WATCH_SIZE];
    const bool can =
        !p->refused && p->count && l->lock && file->nlink == 1 && file->parent == p->steps[p->count - 1].directory;
    struct leases *t = can ? l->lock(l->arg, &w.now_ns) : NULL;
    if (!t)
        return TEXT("");
    const uint64_t slots = 8 * bound(meta_fresh);
    if (!t->watches && (t->watches = calloc(1, sizeof(*t->watches) + slots * sizeof(struct watched))))
        t->watches->count = slots;
    w.until_ns = min(fresh_until_ns(u, p), w.now_ns + TERM_NS);
    if (t->watches)
        start(t, u->q->caller.session, p, &w);
    l->unlock(l->arg);
    wire_watch_encode(&w, bytes);
    u->q->data.n = 0;
    return buf_append(&u->q->data, bytes, sizeof(bytes)) < 0 ? TEXT("") : key_of(u->q->data.p, sizeof(bytes));
}

/* ---- changes ---- */

/* The slot stays: a second change must also wait for holders that have not seen the first. Any notice ends a client's watches. */
static void changed(struct leases *t, const struct lease_change *cause, struct watched *s)
{
    if (!s)
        return;
    s->state = 0;
    if (cause->now_ns >= s->until_ns)
        return;
    struct watched *attachment = find(t, attachment_key(s->attachment));
    struct lease_change c = *cause;
    if (attachment)
        attachment->state = 0;
    c.notice = (struct rec_notice){.kind = NOTICE_INODE, .inode = META_ROOT};
    leases_changed(t, &c, attachment_key(s->attachment));
}

void watch_inode_changed(struct leases *t, const struct lease_change *cause, const struct meta_inode *i)
{
    struct watched *s = t->watches ? find(t, S_ISDIR(i->mode) ? rights_key(i->id) : files_key(i->parent)) : NULL;
    if (s && !(S_ISDIR(i->mode) && s->state == rights_hash(i)))
        changed(t, cause, s);
}

void watch_name_changed(struct leases *t, const struct lease_change *cause, uint64_t directory, struct text name)
{
    if (!t->watches)
        return;
    changed(t, cause, find(t, name_key(directory, name)));
    changed(t, cause, find(t, files_key(directory)));
}

void watch_all_changed(struct leases *t, bool files)
{
    struct watched *above = t->watches ? find(t, attachment_key(0)) : NULL;
    if (above)
        above->state = 0;
    for (uint64_t i = 0; files && t->watches && i < t->watches->count; i++)
        t->watches->slots[i].state = 0;
}
