/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Below `cv mount --rw` the bucket is the truth, so a change of names goes there first.
 *
 *      the operation passes its checks --> its inodes get an *intent* --> the workers bring the store in line
 *                    ^                                                                   |
 *                    +------------------ the client asks again --------------------------+
 *
 * Only the request that finds the intents met changes the names. If it finds an error instead, it returns that, and the intents are
 * withdrawn. So are those whose caller has stopped asking. Intents are rows, so a new leader continues.
 *
 * An intent also is a lock. Other changes wait for its inode, its new key, and everything below or above them.
 * A new directory or symlink waits as an inode without a name.
 */
#include <dirent.h>

#include "meta/writeback/writeback_item.h"

#define INTENT_NS    (10000 * WRITEBACK_MS) /* outlasts a failover */
#define RENEW_NS     (500 * WRITEBACK_MS)
#define CHANGE_ROWS  64u /* of two items and the operation */
#define CHANGE_BYTES (12 * PUT_INODE_BYTES + 4 * META_WRITEBACK_MAX + CHANGE_ROWS * PUT_NAME_BYTES)

struct change {
    struct run *u;
    uint32_t attachment;
    uint64_t wish;
    struct text key;                         /* the new one */
    struct writeback_item *coming, *leaving; /* to that key; from the namespace. Each may be NULL */
    struct writeback_item *rival;            /* has the intent of another change, or one that is over */
    bool locked;                             /* by an intent above or below */
    struct writeback_tree tree;              /* below `coming` */
    struct writeback_item items[3];
    char key_bytes[META_UFS_AT_MAX];
};

/* --- seeing --------------------------------------------------------------------------------------------------------- */

static bool has_intent(const struct writeback_item *t)
{
    return t && t->inode.writeback_flags & MARK_INTENT;
}

static int see_item(struct change *c, uint64_t inode, struct writeback_item *t)
{
    int r = writeback_item_see_any(t, c->u, inode);
    if (r < 0)
        return r == -ENOENT ? -CV_BAD_FORMAT : r;
    if (!c->rival && has_intent(t) && (t->row.wish != c->wish || t->row.refused))
        c->rival = t;
    c->locked |= t->below_intent && !has_intent(t);
    return 0;
}

/* Sets key and wish. *ret: the inode that is on its way to that key, or 0. */
static int see_new_key(struct change *c, const struct meta_inode *dir, struct text name, uint64_t what, uint64_t *ret)
{
    struct writeback_item *t = c->items;
    uint32_t mark = see_mark(c->u);
    int r = writeback_item_see_any(t, c->u, dir->id);
    if (r < 0)
        return r;
    char *end = c->key_bytes;
    if (dir->id != t->attachment->attachment.inode) {
        if (!t->path.p || t->path.n + 1 + name.n >= sizeof(c->key_bytes))
            return -ENAMETOOLONG;
        end = mempcpy(end, t->path.p, t->path.n);
        *end++ = '/';
    }
    end = mempcpy(end, name.p, name.n);
    c->key = (struct text){c->key_bytes, (uint32_t)(end - c->key_bytes)};
    c->wish = hash_bytes(what, c->key.p, c->key.n) | 1;
    c->locked = t->below_intent || has_intent(t);
    see_release(c->u, mark);
    return writeback_target_see(c->u, c->attachment, c->key, ret);
}

static int see_below(struct change *c, const struct writeback_item *t)
{
    if (!t || !S_ISDIR(t->inode.mode) || c->rival)
        return 0;
    int r = t == c->coming ? writeback_tree_see(c->u, t->inode.id, has_intent(t), &c->tree) : 0;
    if (r == 0 && !has_intent(t) && t->path.n)
        r = c->tree.intents ? 1 : writeback_any_below(c->u, c->attachment, LANE_TARGET, t->path, NULL);
    c->locked |= r > 0;
    if (t == c->coming && t->inode.entries &&
        writeback_tally(c->u, c->attachment).spreading) /* its names may not know yet */
        c->tree = (struct writeback_tree){.lags = true};
    return min(r, 0);
}

/* --- putting -------------------------------------------------------------------------------------------------------- */

/* The store's ENOENT or EEXIST would mislead the caller. After ESTALE the kernel would repeat the change, and overwrite. */
static int refusal(uint32_t error)
{
    static const uint32_t plain[] = {EACCES, EPERM, EROFS, ENOSPC, EFBIG, ENAMETOOLONG, EILSEQ, ENOTEMPTY, CV_ARCHIVED};
    for (size_t n = 0; n < array_size(plain); n++)
        if (error == plain[n])
            return -(int)error;
    return -CV_UFS_FAILED;
}

static void put_refused(struct writeback_item *t, uint64_t wish)
{
    if (!has_intent(t))
        return;
    t->row.refused = true;
    t->row.wish = wish;
    t->row.until_ns = t->u->now_ns + INTENT_NS;
    writeback_item_hurry(t);
}

/* If the store keeps an intent from being withdrawn, one waiting change has it tried again and takes the outcome. */
static int wait_for_rival(struct change *c)
{
    struct writeback_item *t = c->rival;
    uint32_t error = t->row.error;
    if (t->row.wish == c->wish && error && c->u->now_ns <= t->row.until_ns) {
        put_refused(t, 0);
        return refusal(error);
    }
    if (!t->row.wish || c->u->now_ns > t->row.until_ns)
        put_refused(t, c->wish);
    return writeback_is_fenced(t) ? -CV_STORE_WORKS : -CV_STORE_FIRST;
}

/* Begins or renews its intent. Returns whether the store has made progress since the last renewal. */
static bool pursue(struct change *c, struct writeback_item *t, enum writeback_intent intent)
{
    const uint64_t state[] = {t->row.done_bytes, t->row.spare_key.n, c->tree.queued, c->tree.done_bytes};
    uint64_t before = t->row.progress, until_ns = c->u->now_ns + INTENT_NS;
    if (t->row.until_ns + RENEW_NS > until_ns)
        return false;
    t->row.until_ns = until_ns;
    t->row.progress = hash_bytes(0, state, sizeof(state));
    if (has_intent(t)) {
        writeback_item_put(t, t->inode.writeback_due_ns, false);
        return t->row.progress != before || writeback_is_fenced(t);
    }
    t->row.intent = (uint8_t)intent;
    t->row.wish = c->wish;
    t->row.new_key = t->wanted = c->key;
    writeback_intent_begin(t);
    return false;
}

static void pair(struct change *c)
{
    struct writeback_item *t = c->leaving;
    if (writeback_item_object_at(t, c->key).key.n) {
        t->row.partner = c->coming->inode.id;
        c->coming->row.partner = t->inode.id;
    }
    t->row.doomed = true;
    writeback_item_put(t, t->inode.writeback_due_ns, false);
}

static uint32_t error_of(const struct change *c)
{
    if (has_intent(c->leaving) && c->leaving->row.error)
        return c->leaving->row.error;
    return !has_intent(c->coming) ? 0 : c->coming->row.error ? c->coming->row.error : c->tree.error;
}

static bool is_paused(const struct change *c)
{
    const struct meta_writeback_tally tally = writeback_tally(c->u, c->attachment);
    return writeback_paused(c->u, &tally);
}

/* Returns 0 if the change may take its next step. One that has begun waits while write-back is paused. */
static int admit(struct change *c)
{
    bool begun = !c->rival && has_intent(c->coming ? c->coming : c->leaving);
    uint32_t error = error_of(c);
    int r = !begun && is_paused(c) ? -CV_SYNC_PAUSED : put_reserve(c->u, CHANGE_ROWS, CHANGE_BYTES);
    if (r == 0)
        r = put_reserve_ops(c->u, CHANGE_ROWS);
    if (r < 0 || c->rival)
        return r < 0 ? r : wait_for_rival(c);
    if (!error)
        return c->locked && !begun ? -CV_STORE_FIRST : 0;
    put_refused(c->coming, 0);
    put_refused(c->leaving, 0);
    return refusal(error);
}

/* Returns 0 if the store has the change. */
static int advance(struct change *c)
{
    struct writeback_item *coming = c->coming, *leaving = c->leaving;
    bool progress = leaving && pursue(c, leaving, coming ? INTENT_YIELD : INTENT_REMOVE);
    bool met = !leaving || writeback_intent_is_met(leaving);
    if (coming && met && leaving && !has_intent(coming))
        pair(c);
    if (coming && (met || has_intent(coming))) {
        progress |= pursue(c, coming, INTENT_MOVE);
        met &= writeback_intent_is_met(coming) && !c->tree.lags && !(coming->inode.writeback_flags & MARK_SPREADING);
    }
    return met ? 0 : progress ? -CV_STORE_WORKS : -CV_STORE_FIRST;
}

static void fulfil(struct writeback_item *t, struct meta_inode *ret)
{
    if (!t)
        return;
    writeback_intent_fulfil(t);
    int r = see_inode(t->u, t->inode.id, ret);
    assert(r == 0);
}

static int change_names(struct change *c, struct meta_inode *coming, struct meta_inode *leaving)
{
    int r = see_below(c, c->coming);
    if (r == 0)
        r = see_below(c, c->leaving);
    if (r < 0 || c->u->dry)
        return r;
    r = admit(c);
    if (r == 0)
        r = advance(c);
    if (r < 0)
        return r;
    fulfil(c->coming, coming);
    fulfil(c->leaving, leaving);
    return 0;
}

/* --- the operations ------------------------------------------------------------------------------------------------- */

int writeback_first_remove(struct run *u, struct meta_inode *i)
{
    if (!writeback_has_place(u, i))
        return 0;
    struct change c = {.u = u, .attachment = i->attachment, .wish = i->id, .leaving = c.items};
    int r = see_item(&c, i->id, c.leaving);
    return r < 0 ? r : change_names(&c, NULL, i);
}

int writeback_first_rename(struct run *u, struct meta_inode *i, const struct meta_inode *dir, struct text name,
                           struct meta_inode *replaced)
{
    if (!writeback_has_place(u, i))
        return replaced ? writeback_first_remove(u, replaced) : 0;
    struct change c = {.u = u, .attachment = i->attachment, .coming = c.items};
    uint64_t heading;
    c.leaving = replaced && writeback_has_place(u, replaced) ? &c.items[1] : NULL;
    int r = see_new_key(&c, dir, name, i->id, &heading);
    if (r == 0)
        r = see_item(&c, i->id, c.coming);
    if (r == 0 && heading && heading != i->id)
        r = see_item(&c, heading, &c.items[2]);
    if (r == 0 && c.leaving)
        r = see_item(&c, replaced->id, c.leaving);
    return r < 0 ? r : change_names(&c, i, replaced);
}

static int put_unnamed(struct change *c, struct meta_inode *dir, const struct new_node *n)
{
    struct new_node unnamed = *n;
    struct meta_inode i;
    int r = ids_left(c->u, 1);
    if (r == 0)
        r = admit(c);
    if (r < 0)
        return r;
    unnamed.name = TEXT("");
    put_new_node(c->u, dir, &unnamed, &i);
    writeback_made(c->u, &i, n->name);
    i.nlink = 0;
    put_orphan(c->u, &i, false);
    c->coming = c->items;
    r = writeback_item_see(c->coming, c->u, i.id);
    return r < 0 ? r : advance(c);
}

static void put_named(struct run *u, struct meta_inode *dir, struct text name, struct meta_inode *i)
{
    orphan_adopt(u, i, dir);
    i->nlink = S_ISDIR(i->mode) ? 2 : 1;
    directory_changed(u, dir, 1, S_ISDIR(i->mode));
    put_inode(u, i);
    put_inode(u, dir);
    put_name(u, dir->id, name, i->id, (uint8_t)IFTODT(i->mode));
    u->result.inode = i->id;
    u->result.other = dir->id;
}

int writeback_first_make(struct run *u, struct meta_inode *dir, const struct new_node *n, struct meta_inode *ret)
{
    const uint64_t what[] = {dir->id, n->mode, u->q->caller.uid, u->q->caller.gid,
                             hash_bytes(0, n->target.p, n->target.n)};
    struct change c = {.u = u, .attachment = dir->attachment};
    uint64_t heading;
    int r = see_new_key(&c, dir, n->name, hash_bytes(0, what, sizeof(what)), &heading);
    if (r < 0 || !heading)
        return r < 0 || u->dry ? r : put_unnamed(&c, dir, n);
    c.coming = c.items;
    r = see_item(&c, heading, c.coming);
    if (r == 0)
        r = change_names(&c, ret, NULL);
    if (r == 0 && !u->dry)
        put_named(u, dir, n->name, ret);
    return r;
}
