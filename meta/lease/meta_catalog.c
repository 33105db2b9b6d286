/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Grants, recalls and invalidates the entries of catalogs (meta_catalog.h). A change recalls the group of 64 inodes
 * around each one that it touches. New files recall only their directory's group. If a holder is silent, the change
 * waits until its lease ends. A removed file then counts as open for master.session_timeout_ms, so its object gets a
 * staging copy. New access times are sent without waiting.
 *
 * A client's catalog keeps the usual promises:
 * - Coherence. The leader remembers each inode that it has given out, and announces its changes. A client that misses
 *   such a notice drops its catalog.
 * - max_staleness. An entry is valid only while its directory's listing is fresh. One request renews 1,024 directories.
 * - Permissions. The leader checks a caller's first open of a file. For 30 s, the client reuses that result for all
 *   files with the same mode, owner, group and ACL.
 * - An open file keeps its content. A client reports the files that stay open for a second, and the leader keeps a
 *   removed file for at least master.session_timeout_ms.
 */
#include "meta/lease/meta_catalog.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/hash.h"
#include "meta/meta_path.h"
#include "meta/meta_staleness.h"
#include "wire/catalog.h"
#include "wire/meta_flags.h"

#define GROUPS_MAX (1u << 24) /* the most groups of 64 inodes, enough for a billion inodes */
#define REST_NS    (LEASE_TERM_MS * NS_PER_MS)
/*
 * The lease on a ticket's path lasts at most this long, because the ticket may have been made with another access key.
 */
#define PATH_NS (600 * NS_PER_S)
#define SWEEP   4 /* each new recall frees up to this many recalls that have ended */

static_assert(CATALOG_GROUP_INODES == 64, "a group has a word of bits");

/* The state of an inode's catalog lease. */
enum standing { NOT_GIVEN, GIVEN, RECALLED, NO_RESPONSE };

static uint64_t bit_of(uint64_t id)
{
    return 1ull << id % 64;
}

/* Lock the table of leases. NULL: there is none. */
static struct leases *lock(const struct run *u, uint64_t *ret_now_ns)
{
    const struct meta_lease_lock *l = &u->m->leases;
    return l->lock ? l->lock(l->arg, ret_now_ns) : NULL;
}

static void unlock(const struct run *u)
{
    u->m->leases.unlock(u->m->leases.arg);
}

bool catalog_covers(const struct run *u, uint32_t attachment)
{
    return has_ufs(u, attachment);
}

uint64_t rights_hash(const struct meta_inode *i)
{
    const uint32_t numbers[] = {i->mode, i->uid, i->gid};
    return hash_bytes(hash_bytes(0, numbers, sizeof(numbers)), i->acl.p, i->acl.n);
}

static uint64_t silence_ns(const struct run *u)
{
    return ((uint64_t)u->m->options.session_ms + u->m->options.lease_ms + CATALOG_REGISTER_MS) * NS_PER_MS;
}

/*
 * Notifies the sessions that have catalogs or paths of these attachments. Holders of paths get an ordinary notice,
 * which clients of all releases know.
 */
static void notify_holders(struct leases *t, struct lease_change *c, uint64_t attachments)
{
    leases_changed(t, c, 0);
    list_for_each (e, &t->all_holders) {
        const struct lease_holder *h = list_entry(e, struct lease_holder, of_all);
        if ((c->notice.kind == NOTICE_INODE ? h->paths : h->catalogs | h->singles) & attachments)
            leases_notify(t, c, h->link.key);
    }
}

/* ---- groups ---- */

/* Has any lease holder missed the recall of this group of inodes? That includes a holder that has begun a new stream of
 * notices since the recall, because it has lost the notices that were on their way. */
static bool any_has_missed(const struct leases *t, const struct catalog_group *g, uint64_t now_ns)
{
    const uint64_t stamp = g->recall->barrier.mark.stamp;
    list_for_each (e, &t->all_holders) {
        const struct lease_holder *h = list_entry(e, struct lease_holder, of_all);
        if ((h->catalogs | h->singles) & bit_of(g->attachment) &&
            (h->number > stamp || (h->seen < stamp && (h->awaited >= stamp || now_ns >= h->until_ns))))
            return true;
    }
    return false;
}

static struct catalog_group *keep_if_used(struct leases *t, struct catalog_group *g)
{
    if (g->recall || g->given || g->passed || g->reached || g->outdated)
        return g;
    leases_group_free(t, g);
    return NULL;
}

/* Updates the state of the group's recall to the present time. Returns the group, or NULL if it was freed. After the
 * recall, kernels may keep catalog entries for one more lease. */
static struct catalog_group *advance_recall(const struct run *u, struct leases *t, struct catalog_group *g,
                                            uint64_t now_ns)
{
    struct catalog_recall *r = g->recall;
    if (r && !r->shown_until_ns && leases_settled(t, &r->barrier, now_ns)) {
        buf_fini(&r->barrier.called);
        r->no_response = any_has_missed(t, g, now_ns);
        r->shown_until_ns = now_ns + (r->no_response ? silence_ns(u) : t->session_ns);
    }
    if (!r || !r->shown_until_ns || now_ns < r->shown_until_ns)
        return g;
    g->given = 0;
    if (now_ns < r->changed_ns + REST_NS)
        return g;
    list_remove(&r->of_age);
    free(take(g->recall));
    return keep_if_used(t, g);
}

static struct catalog_group *group_of(const struct run *u, struct leases *t, uint32_t attachment, uint64_t inode,
                                      uint64_t now_ns)
{
    for (struct link *l = link_table_find(&t->groups, inode / CATALOG_GROUP_INODES); l; l = link_table_next(l)) {
        struct catalog_group *g = container_of(l, struct catalog_group, link);
        if (g->attachment == attachment)
            return advance_recall(u, t, g, now_ns);
    }
    return NULL;
}

static enum standing standing_in(const struct run *u, struct leases *t, const struct meta_inode *i, uint64_t now_ns)
{
    const struct catalog_group *g = group_of(u, t, i->attachment, i->id, now_ns);
    if (!g || !(g->given & bit_of(i->id)))
        return NOT_GIVEN;
    return !g->recall || !g->recall->shown_until_ns ? GIVEN : g->recall->no_response ? NO_RESPONSE : RECALLED;
}

static enum standing standing_of(const struct run *u, const struct meta_inode *i)
{
    uint64_t now_ns;
    struct leases *t = catalog_covers(u, i->attachment) ? lock(u, &now_ns) : NULL;
    if (!t)
        return NOT_GIVEN;
    const enum standing s = standing_in(u, t, i, now_ns);
    unlock(u);
    return s;
}

bool catalog_has(const struct run *u, const struct meta_inode *i)
{
    return standing_of(u, i) != NOT_GIVEN;
}

bool catalog_is_in_data_set(const struct run *u, const struct meta_inode *i)
{
    uint64_t now_ns;
    struct leases *t = catalog_covers(u, i->attachment) ? lock(u, &now_ns) : NULL;
    if (!t)
        return false;
    const struct catalog_group *g = group_of(u, t, i->attachment, i->parent, now_ns);
    const bool has = (g && g->reached & bit_of(i->parent)) || standing_in(u, t, i, now_ns) != NOT_GIVEN;
    unlock(u);
    return has;
}

bool catalog_is_recalled(const struct run *u, const struct meta_inode *i)
{
    uint64_t now_ns;
    struct leases *t = lock(u, &now_ns);
    if (!t)
        return false;
    const struct catalog_group *g = group_of(u, t, i->attachment, i->id, now_ns);
    const bool is_recalled = g && g->recall;
    unlock(u);
    return is_recalled;
}

void catalog_inode_ended(const struct run *u, const struct meta_inode *i)
{
    uint64_t now_ns;
    struct leases *t = i->ufs_at.n || S_ISDIR(i->mode) ? lock(u, &now_ns) : NULL;
    if (!t)
        return;
    struct catalog_group *g = group_of(u, t, i->attachment, i->id, now_ns);
    if (g) {
        g->given &= ~bit_of(i->id);
        g->reached &= ~bit_of(i->id);
        g->outdated &= ~bit_of(i->id);
        keep_if_used(t, g);
    }
    unlock(u);
}

/* ---- granting ---- */

/* Find or create a group. NULL: the table is full. */
static struct catalog_group *group_get(const struct run *u, struct leases *t, uint32_t attachment, uint64_t inode,
                                       uint64_t now_ns)
{
    struct catalog_group *g = group_of(u, t, attachment, inode, now_ns);
    if (!g && t->groups.count < GROUPS_MAX && (g = calloc(1, sizeof(*g)))) {
        g->attachment = attachment;
        link_table_add(&t->groups, &g->link, inode / CATALOG_GROUP_INODES);
    }
    return g;
}

/* Returns the caller as a holder of leases, or NULL if it gets none. */
static struct lease_holder *holder_of(const struct run *u, const struct leases *t, uint64_t now_ns)
{
    struct lease_holder *h = leases_holder(t, u->q->caller.session);
    return h && now_ns < h->until_ns && h->listens == LISTENS_LEASES ? h : NULL;
}

static bool lease_inode(const struct run *u, struct leases *t, uint32_t attachment, uint64_t inode, uint64_t now_ns)
{
    struct catalog_group *g = group_get(u, t, attachment, inode, now_ns);
    if (!g || g->recall)
        return false;
    g->given |= bit_of(inode);
    return true;
}

/* The entries' parent directories are leased only in a read-only attachment, so that creating a file does not recall
 * its siblings from catalogs. */
void catalog_grant(const struct run *u, struct msg_catalog_page_response *a)
{
    uint64_t now_ns;
    const bool with_parents = read_only(u, a->attachment);
    struct leases *t = lock(u, &now_ns);
    if (!t)
        return;
    struct lease_holder *h = holder_of(u, t, now_ns);
    if (h) {
        h->catalogs |= a->entries.count ? bit_of(a->attachment) : 0;
        rec_for_each (catalog_entry, e, &a->entries)
            if (!lease_inode(u, t, a->attachment, e.attr.inode, now_ns) ||
                (with_parents && !lease_inode(u, t, a->attachment, e.parent, now_ns)))
                a->recalled |= catalog_group_bit(e.attr.inode);
        a->holder = h->number;
        a->stamp = t->stamp;
    }
    unlock(u);
}

bool catalog_grant_single(const struct run *u, struct rec_catalog_single *single)
{
    uint64_t now_ns;
    struct leases *t = lock(u, &now_ns);
    if (!t)
        return false;
    struct lease_holder *h = holder_of(u, t, now_ns);
    const bool is_given = h && lease_inode(u, t, single->attachment, single->entry.attr.inode, now_ns);
    if (is_given) {
        h->singles |= bit_of(single->attachment);
        single->holder = h->number;
        single->stamp = t->stamp;
    }
    unlock(u);
    return is_given;
}

/* A path through one of the caller's delegated directories gets no lease, because changes there send no notices. The
 * delegations of other sessions were recalled by the walk. */
void catalog_path_add(const struct run *u, struct catalog_path *p, const struct meta_inode *directory,
                      uint64_t staleness_ns)
{
    p->refused |= p->count == array_size(p->steps) || directory->delegation_session == u->q->caller.session;
    if (!p->refused)
        p->steps[p->count++] = (struct catalog_step){directory->id, staleness_ns, directory->attachment};
}

/*
 * Returns until when one component of a path is within max_staleness. For a walk, the file's own directory expires a
 * margin earlier, so that a walk within that margin renews its listing.
 */
static uint64_t fresh_until_ns(const struct run *u, const struct catalog_step *s, bool is_last, bool by_walk)
{
    if (s->staleness_ns == UINT64_MAX)
        return UINT64_MAX;
    const uint64_t checked_ns = is_last ? 0 : fresh_at(&u->m->looked_up, s[1].directory);
    const uint64_t at_ns = max(fresh_at(&u->m->listed, s->directory), checked_ns);
    const uint64_t margin_ns = is_last && by_walk ? judge_names(u, s->directory, 0, s->staleness_ns).margin_ns : 0;
    return at_ns ? at_ns + s->staleness_ns - margin_ns : 0;
}

static uint64_t *directory_state(struct leases *t, uint64_t directory)
{
    return &t->states.directories[directory % array_size(t->states.directories)];
}

static uint64_t state_for(const struct leases *t, uint64_t *shared, uint64_t id, uint64_t now_ns)
{
    *shared = *shared ?: hash_u64(hash_u64(t->stamp) + now_ns);
    return hash_u64(*shared + id);
}

static void give_path(const struct run *u, struct leases *t, const struct catalog_path *p, struct catalog_state *s)
{
    const struct catalog_step *last = &p->steps[p->count - 1];
    struct lease_holder *h = holder_of(u, t, s->now_ns);
    s->until_ns = s->now_ns + PATH_NS;
    for (const struct catalog_step *step = p->steps; step <= last; step++) {
        struct catalog_group *g = group_get(u, t, step->attachment, step->directory, s->now_ns);
        if (!g)
            return;
        g->passed |= bit_of(step->directory);
        g->reached |= step == last ? bit_of(step->directory) : 0;
        s->until_ns = min(s->until_ns, fresh_until_ns(u, step, step == last, !s->renew_ms));
    }
    s->directory_state = state_for(t, directory_state(t, last->directory), last->directory, s->now_ns);
    if (!h)
        return;
    h->paths |= bit_of(last->attachment);
    s->attachment_state = state_for(t, &t->states.attachments[last->attachment % 64], last->attachment, s->now_ns);
}

struct text catalog_grant_path(const struct run *u, const struct catalog_path *p, const struct meta_inode *file)
{
    struct catalog_state s = {.directory = file->parent};
    uint8_t bytes[CATALOG_STATE_SIZE];
    const bool is_only_path = p->count && file->nlink == 1 && file->parent == p->steps[p->count - 1].directory;
    struct leases *t = is_only_path && catalog_covers(u, file->attachment) ? lock(u, &s.now_ns) : NULL;
    if (!t)
        return TEXT("");
    give_path(u, t, p, &s);
    unlock(u);
    catalog_state_encode(&s, bytes);
    u->q->data.n = 0;
    return buf_append(&u->q->data, bytes, sizeof(bytes)) < 0 ? TEXT("") : key_of(u->q->data.p, sizeof(bytes));
}

struct catalog_state catalog_grant_directory(const struct run *u, const struct catalog_path *p)
{
    const struct catalog_step *last = &p->steps[p->count - 1];
    struct catalog_state s = {
        .directory = last->directory,
        .renew_ms =
            (uint32_t)(judge_names(u, last->directory, 0, min(last->staleness_ns, PATH_NS)).margin_ns / NS_PER_MS)};
    struct leases *t = catalog_covers(u, last->attachment) ? lock(u, &s.now_ns) : NULL;
    if (t) {
        give_path(u, t, p, &s);
        unlock(u);
    }
    return s;
}

static bool mark_passed(const struct run *u, struct leases *t, const struct meta_inode *directory, uint64_t now_ns)
{
    struct catalog_group *g = group_get(u, t, directory->attachment, directory->id, now_ns);
    if (g)
        g->passed |= bit_of(directory->id);
    return g;
}

bool catalog_grant_step(const struct run *u, const struct meta_inode *parent, const struct meta_inode *child)
{
    uint64_t now_ns;
    struct leases *t = lock(u, &now_ns);
    if (!t)
        return false;
    struct lease_holder *h = holder_of(u, t, now_ns);
    const bool is_given = h && mark_passed(u, t, parent, now_ns) && mark_passed(u, t, child, now_ns);
    if (is_given)
        h->paths |= bit_of(parent->attachment) | bit_of(child->attachment);
    unlock(u);
    return is_given;
}

/* ---- rights for workers ---- */

static uint64_t spans_max(const struct run *u)
{
    return min(u->m->options.memory_bytes / 64 / READABLE_SPAN_BYTES, bound(meta_readable_spans));
}

uint64_t catalog_readable_begin(const struct run *u)
{
    uint64_t now_ns;
    const struct leases *t = lock(u, &now_ns);
    if (!t)
        return 0;
    const uint64_t begun = t->readable.clears;
    unlock(u);
    return begun;
}

bool catalog_readable_add(const struct run *u, uint64_t begun, struct text reader, uint64_t inode)
{
    uint64_t now_ns;
    struct leases *t = lock(u, &now_ns);
    if (!t)
        return false;
    const bool added = t->readable.clears == begun && readable_add(&t->readable, reader, inode, spans_max(u));
    if (!added)
        readable_make_space(&t->readable, spans_max(u), now_ns);
    unlock(u);
    return added;
}

int catalog_append_readable(const struct run *u, struct text reader, uint64_t inode)
{
    uint64_t now_ns;
    const struct leases *t = lock(u, &now_ns);
    if (!t)
        return 0;
    const uint8_t *bits = readable_span(&t->readable, reader, inode);
    const int r = bits ? buf_append(&u->q->data, bits, READABLE_SPAN_BYTES) ?: 1 : 0;
    unlock(u);
    return r;
}

/*
 * Drops the cached read rights that a change of the inode affects. A directory that moves may take any number of files
 * out of a subtree.
 */
static void outdate_rights(const struct run *u, struct leases *t, const struct meta_inode *i)
{
    struct meta_inode old;
    if (!S_ISDIR(i->mode))
        readable_forget(&t->readable, i->id);
    else if (readable_span(&t->readable, READABLE_WAYS, i->id) &&
             (meta_path_inode(u->m, i->id, &old) ? old.parent != i->parent : i->nlink > 0))
        readable_clear(&t->readable);
}

/* ---- recalling ---- */

static bool is_change(const struct meta_request *q)
{
    return q->type == MSG_open ? q->message.open.flags & (O_ACCMODE | O_TRUNC) : q->type && q->op->once == META_ONCE;
}

static void sweep_recalls(const struct run *u, struct leases *t, uint64_t now_ns)
{
    unsigned left = SWEEP;
    list_for_each_safe (e, &t->recalls) {
        const struct catalog_group *g =
            advance_recall(u, t, list_entry(e, struct catalog_recall, of_age)->group, now_ns);
        if (!--left || (g && g->recall))
            break;
    }
}

/* Recalls a group from all catalogs. The session that wants the change gets the recall like any other. */
static void begin_recall(const struct run *u, struct leases *t, struct catalog_group *g, uint64_t now_ns)
{
    sweep_recalls(u, t, now_ns);
    if (!(g->recall = calloc(1, sizeof(*g->recall))))
        return;
    g->recall->group = g;
    list_init(&g->recall->of_age);
    struct lease_change c = {
        .notice = {.kind = NOTICE_CATALOG_RECALL, .inode = g->link.key * CATALOG_GROUP_INODES, .version = g->given},
        .barrier = &g->recall->barrier,
        .now_ns = now_ns};
    notify_holders(t, &c, bit_of(g->attachment));
}

/* Begins or prolongs the recall of the inode's group, if catalogs have the inode. Returns the state of the inode's
 * lease after that. */
static enum standing recall(const struct run *u, const struct meta_inode *i)
{
    uint64_t now_ns;
    struct leases *t = lock(u, &now_ns);
    if (!t)
        return NOT_GIVEN;
    struct catalog_group *g = group_of(u, t, i->attachment, i->id, now_ns);
    const bool is_given = g && g->given & bit_of(i->id);
    if (is_given && !g->recall)
        begin_recall(u, t, g, now_ns);
    if (g && g->recall) {
        g->recall->changed_ns = now_ns;
        list_remove(&g->recall->of_age);
        list_push_back(&t->recalls, &g->recall->of_age);
    }
    const enum standing standing = is_given ? standing_in(u, t, i, now_ns) : NOT_GIVEN;
    unlock(u);
    return standing;
}

int catalog_recall(const struct run *u, const struct meta_inode *i)
{
    const bool changes = is_change(u->q) && catalog_covers(u, i->attachment) && !read_only(u, i->attachment);
    return changes && recall(u, i) == GIVEN ? -CV_OWNED : 0;
}

bool catalog_withdraw(const struct run *u, const struct meta_inode *i)
{
    return recall(u, i) == NOT_GIVEN;
}

/* ---- notices: they have no names, since they also go to clients that may not read the directory ---- */

static bool may_lose_name(const struct meta_request *q, const struct meta_inode *i)
{
    if (!i->nlink)
        return true;
    if (q->type == MSG_rename)
        return i->id != q->message.rename.parent && i->id != q->message.rename.new_parent;
    return !S_ISDIR(i->mode) && (q->type == MSG_unlink || q->type == MSG_unlink_same || q->type == MSG_remove_below ||
                                 q->type == MSG_publish);
}

static bool stays_passable(const struct run *u, const struct lease_change *cause, const struct meta_inode *dir)
{
    struct meta_inode old;
    return !cause->notice.name.n && !may_lose_name(u->q, dir) && meta_path_inode(u->m, dir->id, &old) &&
           old.parent == dir->parent && rights_hash(&old) == rights_hash(dir);
}

/* Invalidates the tickets that this change affects, and returns whether their holders need a notice. For the length of
 * one lease, a further change waits for the holders as the first one does. */
static bool outdate_paths(const struct run *u, struct leases *t, const struct lease_change *cause,
                          const struct meta_inode *i)
{
    const uint64_t directory = S_ISDIR(i->mode) ? i->id : i->parent, bit = bit_of(directory);
    struct catalog_group *g = group_of(u, t, i->attachment, directory, cause->now_ns);
    if (!g)
        return false;
    if (cause->now_ns >= g->outdated_ns + t->session_ns)
        g->outdated = 0;
    uint64_t *given = S_ISDIR(i->mode) ? &g->passed : &g->reached;
    if (!((*given | g->outdated) & bit) || (S_ISDIR(i->mode) && stays_passable(u, cause, i)))
        return false;
    if (!(*given & bit))
        return true;
    *given &= ~bit;
    g->outdated |= bit;
    g->outdated_ns = cause->now_ns;
    if (!S_ISDIR(i->mode))
        *directory_state(t, directory) = 0;
    if (catalog_covers(u, i->attachment))
        t->states.attachments[i->attachment % 64] = 0;
    else
        catalog_all_changed(t, false);
    return true;
}

void catalog_all_changed(struct leases *t, bool files)
{
    memset(t->states.attachments, 0, sizeof(t->states.attachments));
    if (!files)
        return;
    memset(t->states.directories, 0, sizeof(t->states.directories));
    readable_clear(&t->readable);
}

/* The holders of tickets get a notice about the root, which makes a client validate all its tickets again. */
void catalog_inode_changed(const struct run *u, struct leases *t, const struct lease_change *cause,
                           const struct meta_inode *i)
{
    const bool is_covered = catalog_covers(u, i->attachment);
    struct lease_change c = *cause;
    outdate_rights(u, t, i);
    if ((is_covered || S_ISDIR(i->mode)) && outdate_paths(u, t, cause, i)) {
        c.notice = (struct rec_notice){.kind = NOTICE_INODE, .inode = META_ROOT};
        notify_holders(t, &c, is_covered ? bit_of(i->attachment) : UINT64_MAX);
    }
    struct catalog_group *g = is_covered ? group_of(u, t, i->attachment, i->id, cause->now_ns) : NULL;
    if (!g || !(g->given & bit_of(i->id)))
        return;
    c = *cause;
    c.notice.kind = may_lose_name(u->q, i) ? NOTICE_CATALOG_NAME : NOTICE_CATALOG;
    notify_holders(t, &c, bit_of(i->attachment));
}

void catalog_atimes_add(const struct run *u, struct catalog_atimes *a, const struct meta_inode *i)
{
    uint8_t pair[CATALOG_ATIME_SIZE];
    put_le64(pair, i->id);
    put_le64(pair + 8, (uint64_t)i->atime_ns);
    if (standing_of(u, i) == GIVEN && buf_append(&a->times, pair, sizeof(pair)) == 0)
        a->attachments |= bit_of(i->attachment);
}

void catalog_atimes_send(const struct run *u, struct catalog_atimes *a)
{
    struct lease_change c = {
        .notice = {.kind = NOTICE_CATALOG_ATIMES, .name = key_of(a->times.p, (uint32_t)a->times.n)},
        .barrier = &u->q->barrier};
    struct leases *t = a->attachments ? lock(u, &c.now_ns) : NULL;
    if (t) {
        notify_holders(t, &c, a->attachments);
        unlock(u);
    }
    buf_fini(&a->times);
}

/* ---- files that are open without a handle ---- */

bool catalog_may_be_open(const struct run *u, const struct meta_inode *i)
{
    const enum standing s = S_ISREG(i->mode) ? standing_of(u, i) : NOT_GIVEN;
    return s == GIVEN || s == NO_RESPONSE;
}

bool catalog_recall_failed(const struct run *u, const struct meta_inode *i)
{
    return S_ISREG(i->mode) && standing_of(u, i) == NO_RESPONSE;
}

/* An orphan's ctime says when it lost its name. */
bool catalog_keeps_orphan(struct run *u, const struct meta_inode *i)
{
    if (u->dry || age_of(u, i->ctime_ns) >= silence_ns(u) || !catalog_may_be_open(u, i))
        return false;
    if (!u->m->purge_again_ns)
        u->m->purge_again_ns = u->now_ns + silence_ns(u);
    return true;
}

void meta_catalog_tick(struct meta *m, uint64_t wall_ns)
{
    if (!m->purge_again_ns || wall_ns < m->purge_again_ns)
        return;
    m->purge_again_ns = m->purge_cursor = 0;
    m->purge_scan = true;
}
