/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Grants leases, queues notices, and decides when a change may respond (meta_leases.h). A notice may overtake a
 * response. Both carry the leader's sequence number of changes, its *stamp*, so the holder keeps no response that is
 * older than a notice.
 *
 * Leases are not replicated: under a new leader, changes wait until every holder has reconnected or its lease has run
 * out.
 *
 * After a failover, the new leader waits for the leases of clients that do not reconnect. It does not wait again if a
 * second failover follows.
 */
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/data/search.h"
#include "meta/table/meta_leases.h"

#define DRIFT     10 /* a holder's clock may be slower by a tenth */
#define SWEEP     4  /* each new lease frees up to this many leases that have ended */
#define ALL_NAMES 1  /* this hash stands for all names of a directory */

struct grant {
    uint64_t session;
    uint64_t until_ns; /* 0: a notice has ended this name lease, and may not have arrived yet */
};

struct lease {
    struct link link; /* the key is the lease's key, xor `name` */
    struct list of_age;
    uint64_t name; /* the hash of a name lease; otherwise 0 */
    /* The sequence number at which the lease's name was created, or 0. For ALL_NAMES: that of the last grant. */
    uint64_t since;
    uint64_t until_ns; /* when the last grant ends, or when the lease is granted again after being shared-hot */
    /* If nobody gets the lease because too many clients shared it (shared-hot): the sequence number of the NOTICE_ALL
     * that ended its grants. */
    uint64_t hot_stamp;
    struct grant *grants; /* sorted by session */
    uint32_t count, capacity;
    uint64_t notices; /* how many notices a lease on ALL_NAMES has cost */
};

struct lease_call {
    uint64_t session, stamp;
};

static uint64_t with_drift(uint64_t ms)
{
    return ms * NS_PER_MS / DRIFT * (DRIFT + 1);
}

/* ---- holders ---- */

struct lease_holder *leases_holder(const struct leases *t, uint64_t session)
{
    struct link *l = link_table_find(&t->holders, session);
    return l ? container_of(l, struct lease_holder, link) : NULL;
}

static struct lease_holder *living_holder(const struct leases *t, uint64_t session, uint64_t now_ns)
{
    struct lease_holder *h = leases_holder(t, session);
    return h && now_ns < h->until_ns ? h : NULL;
}

/* May an earlier change still wait for this holder? */
static bool is_awaited(const struct lease_holder *h, uint64_t now_ns)
{
    return h->seen < h->awaited || now_ns < h->untracked_until_ns;
}

static struct lease_holder *holder_get(struct leases *t, uint64_t session)
{
    struct lease_holder *h = leases_holder(t, session);
    if (h || !(h = calloc(1, sizeof(*h))))
        return h;
    link_table_add(&t->holders, &h->link, session);
    list_push_back(&t->all_holders, &h->of_all);
    return h;
}

static void holder_free(struct leases *t, struct lease_holder *h)
{
    if (h->inherited)
        h->inherited->count--;
    link_table_remove(&t->holders, &h->link);
    list_remove(&h->of_all);
    buf_fini(&h->queue);
    free(h);
}

uint64_t leases_renew(struct leases *t, uint64_t session, enum listens listens, void *line, uint64_t now_ns)
{
    struct lease_holder *h = holder_get(t, session);
    if (!h)
        return 0;
    if (h->line != line || now_ns >= h->until_ns) {
        /* Begin a new stream of notices. A mount's kernel still has pages of open files, so the mount checks them
         * first, and then acknowledges the stream's number. */
        bool checks =
            listens == LISTENS_LEASES && now_ns >= h->shown_until_ns && (h->inherited || now_ns < h->until_ns);
        h->lost = h->awaited;
        h->number = h->notified = ++t->stamp;
        h->seen = checks ? h->seen : h->number;
        h->queue.n = h->queued = 0;
        h->line = line;
    }
    h->listens = (uint8_t)listens;
    h->until_ns = now_ns + t->session_ns;
    return h->number;
}

void leases_end(struct leases *t, uint64_t session)
{
    struct lease_holder *h = leases_holder(t, session);
    if (h)
        holder_free(t, h);
}

void leases_untracked(struct leases *t, struct lease_holder *h, uint32_t untracked_ms, uint64_t now_ns)
{
    const uint64_t until_ns = now_ns + min(with_drift(untracked_ms), t->session_ns);
    /* Make removals wait for the holder's kernel only if the holder has lost notices or had catalogs. Otherwise the
     * leader knows which names that kernel caches. */
    if (h->seen < h->lost || h->catalogs)
        h->untracked_until_ns = max(h->untracked_until_ns, until_ns);
    if (!h->inherited)
        return;
    t->untracked_session = now_ns >= t->untracked_until_ns || t->untracked_session == h->link.key ? h->link.key : 0;
    t->untracked_until_ns = max(t->untracked_until_ns, until_ns);
}

void leases_missed(struct leases *t, uint64_t session, uint32_t shown_ms, uint64_t now_ns)
{
    struct lease_holder *h = leases_holder(t, session);
    if (h)
        h->shown_until_ns = now_ns + shown_ms * NS_PER_MS;
    if (h && shown_ms)
        leases_untracked(t, h, shown_ms, now_ns);
}

void leases_inherit(struct leases *t, uint64_t session, uint64_t silent_ns)
{
    struct lease_holder *h = holder_get(t, session);
    struct lease_absent *absent = silent_ns ? &t->silent : &t->inherited;
    absent->count++; /* count the session even if no holder was allocated: changes then wait for the whole lease */
    absent->until_ns = max(absent->until_ns, silent_ns + t->session_ns);
    if (h)
        h->inherited = absent;
}

static void end_inheritance(struct lease_holder *h)
{
    if (!h->inherited || !h->came_back || h->seen < h->number)
        return;
    h->inherited->count--;
    h->inherited = NULL;
}

void leases_came_back(struct leases *t, uint64_t session)
{
    struct lease_holder *h = leases_holder(t, session);
    if (!h)
        return;
    h->came_back = true;
    end_inheritance(h);
}

bool leases_inheriting(const struct leases *t, uint64_t now_ns)
{
    return (t->inherited.count && now_ns < t->inherited.until_ns) || (t->silent.count && now_ns < t->silent.until_ns);
}

/* A client renews three times per lease, and at once when it finds a new leader. So it is silent if it has missed one
 * renewal. */
bool leases_is_silent(const struct leases *t, uint64_t session, uint64_t now_ns)
{
    const struct lease_holder *h = leases_holder(t, session);
    const uint64_t renewal_ns = t->session_ns / 3;
    if (h && h->number)
        return now_ns + renewal_ns > h->until_ns;
    return h && (h->inherited == &t->silent || now_ns + 2 * renewal_ns > t->inherited.until_ns);
}

/* ---- granting ---- */

static struct lease_pool *pool_of(struct leases *t, uint64_t name)
{
    return name ? &t->names : &t->directories;
}

static void lease_free(struct leases *t, struct lease *l)
{
    pool_of(t, l->name)->bytes -= sizeof(*l) + l->capacity * sizeof(*l->grants);
    link_table_remove(&t->keys, &l->link);
    list_remove(&l->of_age);
    free(l->grants);
    free(l);
}

static struct lease *lease_find(struct leases *t, uint64_t key, uint64_t name, uint64_t now_ns)
{
    struct link *link = link_table_find(&t->keys, key ^ name);
    while (link && container_of(link, struct lease, link)->name != name)
        link = link_table_next(link);
    struct lease *l = link ? container_of(link, struct lease, link) : NULL;
    if (!l || now_ns < l->until_ns)
        return l;
    lease_free(t, l);
    return NULL;
}

static void lease_prolong(struct leases *t, struct lease *l, uint64_t now_ns)
{
    l->until_ns = now_ns + pool_of(t, l->name)->term_ns;
    list_remove(&l->of_age);
    list_push_back(&pool_of(t, l->name)->by_age, &l->of_age);
}

static bool make_space(struct leases *t, struct lease_pool *p, size_t bytes, uint64_t bytes_max, uint64_t now_ns)
{
    int swept = 0;
    list_for_each_safe (e, &p->by_age) {
        struct lease *oldest = list_entry(e, struct lease, of_age);
        if (now_ns < oldest->until_ns || swept++ == SWEEP)
            break;
        lease_free(t, oldest);
    }
    return p->bytes + bytes <= bytes_max;
}

static struct lease *lease_get(struct leases *t, uint64_t key, uint64_t name, uint64_t bytes_max, uint64_t now_ns)
{
    struct lease *l = lease_find(t, key, name, now_ns);
    if (l || !make_space(t, pool_of(t, name), sizeof(*l), bytes_max, now_ns) || !(l = calloc(1, sizeof(*l))))
        return l;
    l->name = name;
    pool_of(t, name)->bytes += sizeof(*l);
    link_table_add(&t->keys, &l->link, key ^ name);
    list_init(&l->of_age);
    lease_prolong(t, l, now_ns);
    return l;
}

/* Keep only the grants whose holders may still use them. */
static void lease_prune(const struct leases *t, struct lease *l, uint64_t now_ns)
{
    uint32_t remaining = 0;
    for (uint32_t i = 0; i < l->count; i++) {
        const struct lease_holder *h = living_holder(t, l->grants[i].session, now_ns);
        const uint64_t until_ns = l->grants[i].until_ns;
        if (h && (until_ns ? now_ns < until_ns : is_awaited(h, now_ns)) && !(l->hot_stamp && h->seen >= l->hot_stamp))
            l->grants[remaining++] = l->grants[i];
    }
    l->count = remaining;
}

static bool lease_grow(struct leases *t, struct lease *l, uint64_t bytes_max, uint64_t now_ns)
{
    uint32_t more = max(l->capacity, 1u);
    if (!make_space(t, pool_of(t, l->name), more * sizeof(*l->grants), bytes_max, now_ns))
        return false;
    struct grant *grants = reallocarray(l->grants, l->capacity + more, sizeof(*grants));
    if (!grants)
        return false;
    l->grants = grants;
    l->capacity += more;
    pool_of(t, l->name)->bytes += more * sizeof(*grants);
    return true;
}

static uint32_t grant_place(const struct lease *l, uint64_t session)
{
    return search_first(i, l->count, l->grants[i].session >= session);
}

static bool grant(struct leases *t, struct lease *l, uint64_t session, uint64_t bytes_max, uint64_t now_ns)
{
    if (!l || l->hot_stamp)
        return false;
    uint32_t at = grant_place(l, session);
    if (at == l->count || l->grants[at].session != session) {
        if (l->count == l->capacity)
            lease_prune(t, l, now_ns);
        if (l->count == l->capacity && !lease_grow(t, l, bytes_max, now_ns))
            return false;
        at = grant_place(l, session);
        memmove(&l->grants[at + 1], &l->grants[at], (l->count++ - at) * sizeof(*l->grants));
    }
    lease_prolong(t, l, now_ns);
    l->grants[at] = (struct grant){session, l->until_ns};
    return true;
}

static bool takes_leases(const struct leases *t, uint64_t session, uint64_t now_ns)
{
    const struct lease_holder *h = living_holder(t, session, now_ns);
    return h && h->listens == LISTENS_LEASES;
}

void leases_grant(struct leases *t, struct lease_barrier *barrier, uint64_t session, uint64_t key, uint64_t now_ns)
{
    const uint64_t bytes_max = bound(meta_lease_bytes);
    if (!takes_leases(t, session, now_ns) ||
        !grant(t, lease_get(t, key, 0, bytes_max, now_ns), session, bytes_max, now_ns))
        barrier->refused = true;
    barrier->last_key = key;
    barrier->mark.stamp = t->stamp;
}

static uint64_t hash_of_name(struct text name)
{
    return name.n ? hash_bytes(0, name.p, name.n) | 1ull << 63 : ALL_NAMES;
}

bool leases_grant_name(struct leases *t, uint64_t session, uint64_t directory, struct text name, enum name_use use,
                       uint64_t now_ns)
{
    if (!takes_leases(t, session, now_ns))
        return true; /* the client is no mount, or gives its kernel no names now */
    const uint64_t bytes_max =
        use == NAME_MOVED ? UINT64_MAX : bound(meta_name_lease_bytes) / (use == NAME_IN_BULK ? 2 : 1);
    struct lease *l = lease_get(t, lease_on_names(directory), hash_of_name(name), bytes_max, now_ns);
    if (l && (use == NAME_CREATED || !name.n))
        l->since = t->stamp;
    const bool fits = grant(t, l, session, bytes_max, now_ns);
    if (!fits)
        t->unleased_until_ns = now_ns + t->session_ns;
    return fits;
}

bool leases_held_by_others(struct leases *t, uint64_t key, uint64_t session, uint64_t now_ns)
{
    struct lease *l = lease_find(t, key, 0, now_ns);
    if (l)
        lease_prune(t, l, now_ns);
    return leases_inheriting(t, now_ns) || (l && (l->count > 1 || (l->count && l->grants[0].session != session)));
}

/* ---- changes ---- */

static void enqueue(struct leases *t, struct lease_holder *h, const struct rec_notice *notice)
{
    bool fits = h->queue.n < bound(meta_notice_bytes) && rec_notice_append(&h->queue, notice) == 0;
    if (!fits) {
        h->lost = notice->stamp;
        h->queue.n = h->queued = 0;
        if (rec_notice_append(&h->queue, &(struct rec_notice){.kind = NOTICE_ALL, .stamp = notice->stamp}) < 0) {
            h->line = NULL; /* treat the holder as if its connection were lost */
            return;
        }
    }
    h->queued++;
    t->due(h, !notice->own);
}

static void wait_for(struct lease_barrier *barrier, struct lease_holder *h, uint64_t stamp)
{
    h->awaited = stamp;
    const struct lease_call call = {h->link.key, stamp};
    barrier->deadline_ns = max(barrier->deadline_ns, h->until_ns);
    if (buf_append(&barrier->called, &call, sizeof(call)) < 0)
        barrier->blind = true;
}

void leases_notify(struct leases *t, struct lease_change *c, uint64_t session)
{
    struct lease_holder *h = living_holder(t, session, c->now_ns);
    if (!h || h->notified == c->notice.stamp)
        return;
    h->notified = c->notice.stamp;
    c->notice.own = session == c->session && c->notice.kind != NOTICE_GIVE_BACK && c->notice.kind != NOTICE_WRITE_LEASE;
    if (h->line)
        enqueue(t, h, &c->notice);
    if (!c->notice.own && c->notice.kind != NOTICE_WRITE_LEASE && c->notice.kind != NOTICE_GIVE_BACK &&
        c->notice.kind != NOTICE_CATALOG_ATIMES)
        wait_for(c->barrier, h, c->notice.stamp);
}

static void take_stamp(struct leases *t, struct lease_change *c)
{
    c->barrier->mark.stamp = c->notice.stamp = ++t->stamp;
}

static void notify_grants(struct leases *t, struct lease_change *c, const struct lease *l)
{
    for (uint32_t i = 0; i < l->count; i++)
        leases_notify(t, c, l->grants[i].session);
}

/*
 * Stops granting a lease that too many clients share (shared-hot: meta_leases.h), since each change would notify all of
 * them. This notifies them one last time. Their kernels keep the names for a while.
 */
static void make_hot(struct leases *t, const struct lease_change *cause, struct lease *l)
{
    struct lease_change last = *cause;
    last.notice = (struct rec_notice){.kind = NOTICE_ALL, .version = 1};
    take_stamp(t, &last);
    notify_grants(t, &last, l);
    l->hot_stamp = t->stamp;
    lease_prolong(t, l, cause->now_ns);
    const uint64_t directory = l->link.key / 2;
    for (uint32_t i = 0; l->link.key == lease_on_names(directory) && i < l->count; i++)
        leases_grant_name(t, l->grants[i].session, directory, TEXT(""), NAME_MOVED, cause->now_ns);
}

/*
 * Must a removal wait for the kernel caches that an earlier leader has filled? A new leader does not know which kernel
 * has which name, so a removal waits for all but the remover's own.
 */
static bool waits_for_kernels(const struct leases *t, const struct lease_barrier *barrier, uint64_t now_ns)
{
    return barrier->removes_inherited && now_ns < t->untracked_until_ns &&
           (!barrier->session || barrier->session != t->untracked_session);
}

void leases_changed(struct leases *t, struct lease_change *c, uint64_t key)
{
    struct lease *l = key ? lease_find(t, key, 0, c->now_ns) : NULL;
    if (l)
        lease_prune(t, l, c->now_ns);
    if (l && !l->hot_stamp && l->count > bound(meta_lease_holders))
        make_hot(t, c, l);
    take_stamp(t, c);
    if (l)
        notify_grants(t, c, l);
    if (c->notice.kind == NOTICE_ALL)
        list_for_each (e, &t->all_holders)
            leases_notify(t, c, list_entry(e, struct lease_holder, of_all)->link.key);
    if (c->notice.kind == NOTICE_ALL && c->notice.attachment)
        t->writable_until_ns = t->unleased_until_ns;
    c->barrier->session = c->session;
    if (leases_inheriting(t, c->now_ns) || waits_for_kernels(t, c->barrier, c->now_ns))
        c->barrier->deadline_ns = max(c->barrier->deadline_ns, t->inherited.until_ns);
}

static void wait_until(struct leases *t, struct lease_barrier *barrier, uint64_t until_ns)
{
    t->blind_until_ns = max(t->blind_until_ns, until_ns);
    barrier->blind = true;
    barrier->deadline_ns = max(barrier->deadline_ns, until_ns);
}

/* Notifies the former holders of a shared-hot directory of a removal. Once that has cost too many notices, removals
 * wait for the lease to end instead. That is cheaper if thousands of holders each remove a name. */
static void notify_former_holders(struct leases *t, struct lease_change *c, struct lease *all)
{
    all->notices += all->count;
    if (all->notices <= bound(meta_hot_notices))
        return notify_grants(t, c, all);
    wait_until(t, c->barrier, all->until_ns);
}

static void end_name_lease(struct leases *t, struct lease_change *c, struct lease *l)
{
    lease_prune(t, l, c->now_ns);
    for (uint32_t i = 0; i < l->count; i++) {
        struct grant *g = &l->grants[i];
        struct lease_holder *h = leases_holder(t, g->session);
        if (g->until_ns)
            leases_notify(t, c, g->session);
        else if (g->session != c->session)
            wait_for(c->barrier, h, h->awaited);
        g->until_ns = 0;
    }
}

void leases_name_removed(struct leases *t, struct lease_change *c)
{
    const uint64_t key = lease_on_names(c->notice.inode);
    struct lease *all = lease_find(t, key, ALL_NAMES, c->now_ns);
    struct lease *one = lease_find(t, key, hash_of_name(c->notice.name), c->now_ns);
    c->barrier->removes = true;
    if (c->now_ns < t->writable_until_ns)
        wait_until(t, c->barrier, t->writable_until_ns);
    if (all && !(one && one->since > all->since))
        notify_former_holders(t, c, all);
    if (one)
        end_name_lease(t, c, one);
}

void leases_wait_for_all(struct leases *t, struct lease_change *c)
{
    if (c->barrier->removes && c->now_ns < t->blind_until_ns)
        wait_until(t, c->barrier, t->blind_until_ns);
    list_for_each (e, &t->all_holders) {
        struct lease_holder *h = list_entry(e, struct lease_holder, of_all);
        if (is_awaited(h, c->now_ns))
            wait_for(c->barrier, h, h->awaited);
    }
}

void leases_acknowledge(struct leases *t, struct lease_holder *h, uint64_t stamp)
{
    h->seen = max(h->seen, min(stamp, h->notified));
    end_inheritance(h);
}

/* Has the holder acknowledged the notice, or need it not? A holder without leases caches nothing once its connection is
 * lost, so it counts as having responded. */
static bool has_responded(const struct leases *t, const struct lease_call *call, bool removes, uint64_t now_ns)
{
    const struct lease_holder *h = living_holder(t, call->session, now_ns);
    if (h && call->stamp < h->number && now_ns < h->shown_until_ns)
        return false;
    if (h && removes && now_ns < h->untracked_until_ns)
        return false;
    return !h || h->seen >= call->stamp || (!h->line && h->listens != LISTENS_LEASES);
}

bool leases_settled(const struct leases *t, struct lease_barrier *barrier, uint64_t now_ns)
{
    if (now_ns >= barrier->deadline_ns)
        return true;
    for (struct lease_call call; barrier->called.n; barrier->called.n -= sizeof(call)) {
        memcpy(&call, barrier->called.p + barrier->called.n - sizeof(call), sizeof(call));
        if (!has_responded(t, &call, barrier->removes, now_ns))
            return false;
    }
    return !barrier->blind && !leases_inheriting(t, now_ns) && !waits_for_kernels(t, barrier, now_ns);
}

/* ---- init and fini ---- */

int leases_init(struct leases *t, uint32_t lease_ms, void (*due)(struct lease_holder *h, bool urgent))
{
    *t = (struct leases){.session_ns = with_drift(lease_ms), .due = due};
    list_init(&t->all_holders);
    list_init(&t->directories.by_age);
    list_init(&t->names.by_age);
    t->directories.term_ns = with_drift(LEASE_TERM_MS);
    t->names.term_ns = t->session_ns;
    list_init(&t->recalls);
    int r = link_table_init(&t->holders) ?: link_table_init(&t->keys) ?: link_table_init(&t->groups);
    return r ?: readable_init(&t->readable);
}

void leases_group_free(struct leases *t, struct catalog_group *g)
{
    if (g->recall) {
        list_remove(&g->recall->of_age);
        buf_fini(&g->recall->barrier.called);
        free(g->recall);
    }
    link_table_remove(&t->groups, &g->link);
    free(g);
}

void leases_reset(struct leases *t, uint64_t now_ns)
{
    list_for_each_safe (e, &t->all_holders)
        holder_free(t, list_entry(e, struct lease_holder, of_all));
    list_for_each_safe (e, &t->directories.by_age)
        lease_free(t, list_entry(e, struct lease, of_age));
    list_for_each_safe (e, &t->names.by_age)
        lease_free(t, list_entry(e, struct lease, of_age));
    memset(&t->states, 0, sizeof(t->states));
    readable_clear(&t->readable);
    t->inherited = (struct lease_absent){.until_ns = now_ns + t->session_ns};
    t->silent = (struct lease_absent){};
    for (uint32_t i = 0; t->groups.count; i++)
        for (struct link *l = t->groups.buckets[i], *next; l; l = next) {
            next = l->next;
            leases_group_free(t, container_of(l, struct catalog_group, link));
        }
}

void leases_fini(struct leases *t)
{
    leases_reset(t, 0);
    link_table_fini(&t->holders);
    link_table_fini(&t->keys);
    link_table_fini(&t->groups);
    readable_fini(&t->readable);
}
