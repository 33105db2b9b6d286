/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a change of names in the bucket first, and in the namespace afterwards. That applies below `cv mount --rw`,
 * where the bucket is authoritative.
 *
 *      the operation passes its checks --> its inodes get an *intent* --> the workers bring the store in line
 *                    ^                                                                   |
 *                    +------------------ the client retries -----------------------------+
 *
 * An intent is *met* once the store has made its change. Only the retry that finds all its intents met changes the
 * namespace. If a retry finds that the store has refused, it returns the error, and the intents are withdrawn
 * (writeback_intent.c). So are the intents of a caller that has stopped retrying. Intents are rows, so a new leader
 * continues.
 *
 * An intent also is a lock. Other changes wait for its inode, its new key, and everything below or above them.
 * A new directory or symlink waits as an inode without a name.
 *
 * An intent may have a condition, which the store evaluates. If the condition fails because of another program's
 * object, that object is imported before the caller gets the error. The condition of a directory applies to each file
 * below it.
 */
#include <dirent.h>

#include "meta/lease/meta_pause.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/writeback/task/writeback_first.h"
#include "meta/writeback/task/writeback_rewrite.h"
#include "meta/writeback/task/writeback_task.h"

#define INTENT_NS    (10000 * WRITEBACK_MS) /* an intent lasts this long without renewal, which outlasts a failover */
#define RENEW_NS     (500 * WRITEBACK_MS)
#define CHANGE_ROWS  64u /* the rows of two items and of the operation */
#define CHANGE_BYTES (12 * PUT_INODE_BYTES + 4 * META_WRITEBACK_MAX + CHANGE_ROWS * PUT_NAME_BYTES)

struct change {
    struct run *u;
    uint32_t attachment;
    uint64_t wish;
    struct text key; /* the new key */
    /* One item moves to the new key, and one leaves the namespace. Each may be NULL. */
    struct writeback_item *coming, *leaving;
    struct writeback_item *rival; /* an item whose intent is that of another change, or was refused */
    bool locked;                  /* an intent above or below blocks the change */
    struct writeback_tree tree;   /* the state of the names below `coming` */
    const struct meta_inode *dir; /* `dir` and `name` are the next component on the way to the new key */
    struct text name;
    enum key_condition condition;
    bool fails_here;                     /* the names that the master has cached already fail the condition */
    const struct writeback_draft *draft; /* NULL unless the change publishes a file */
    struct rec_writeback_object source;
    struct writeback_item items[3];
    char key_bytes[META_UFS_AT_MAX];
};

/* --- reading ----------------------------------------------------------------------------------------------------- */

static bool has_intent(const struct writeback_item *t)
{
    return t && t->inode.writeback_flags & MARK_INTENT;
}

static int read_item(struct change *c, uint64_t inode, struct writeback_item *t)
{
    int r = writeback_item_read_any(t, c->u, inode);
    if (r < 0)
        return r == -ENOENT ? -CV_BAD_FORMAT : r;
    if (!c->rival && has_intent(t) && (t->row.wish != c->wish || t->row.refused))
        c->rival = t;
    c->locked |= t->below_intent && !has_intent(t);
    return 0;
}

/*
 * Sets c->locked if another change is using one of the directories in the new key. Those from byte `from` of the key on
 * do not exist in the namespace, but can be in use in two ways. Another inode may be moving to that name. Or a
 * cancelled rename has left the directory in the store, and its children have not all reserved their keys yet.
 */
static int check_key_directories(struct change *c, uint32_t from)
{
    const bool spreading = writeback_counters(c->u, c->attachment).spreading;
    int failure = 0;
    for (uint32_t end = max(from, 1u); end <= c->key.n; end++) {
        const struct text above = {c->key.p, end};
        uint64_t heading = 0, holder = 0;
        if (end < c->key.n && c->key.p[end] != '/')
            continue;
        int r = end < c->key.n ? writeback_target_read(c->u, c->attachment, above, &heading) : 0;
        if (r == 0 && spreading)
            r = writeback_number_read(c->u, c->attachment, KEYSPACE_CLAIM, writeback_claim_place(above, true), &holder);
        failure = failure ?: r;
        c->locked |= heading || holder;
    }
    return failure;
}

/* Sets c->key, and c->wish, which identifies the change. *ret gets the inode that is moving to that key, or 0. */
static int read_new_key(struct change *c, const struct meta_inode *dir, struct text name, uint64_t what, uint64_t *ret)
{
    struct writeback_item *t = c->items;
    uint32_t mark = texts_mark(c->u);
    int r = writeback_item_read_any(t, c->u, dir->id);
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
    c->locked = t->below_intent || has_intent(t) || t->below_new_rights || writeback_has_new_rights(c->u, &t->inode);
    c->dir = dir;
    c->name = name;
    texts_release(c->u, mark);
    r = check_key_directories(c, c->key.n - name.n);
    int e = writeback_target_read(c->u, c->attachment, c->key, ret);
    return r < 0 ? r : e;
}

static int read_below(struct change *c, const struct writeback_item *t)
{
    if (!t || !S_ISDIR(t->inode.mode) || c->rival)
        return 0;
    int r = t == c->coming ? writeback_tree_read(t, &c->tree) : 0;
    if (r == 0 && !has_intent(t) && t->path.n)
        r = c->tree.locked ? 1 : writeback_any_below(c->u, c->attachment, KEYSPACE_TARGET, t->path, NULL);
    c->locked |= r > 0;
    return min(r, 0);
}

/* Checks for intents below the new key: a file that is being published may need a directory of that name. */
static int read_below_key(struct change *c)
{
    int r = c->key.n && !has_intent(c->coming) ? writeback_any_below(c->u, c->attachment, KEYSPACE_TARGET, c->key, NULL)
                                               : 0;
    c->locked |= r > 0;
    return min(r, 0);
}

static bool has_begun(const struct change *c)
{
    const struct writeback_item *t = c->coming ? c->coming : c->key.n ? NULL : c->leaving;
    return has_intent(t) && t->row.wish == c->wish && !t->row.refused;
}

/* --- putting ----------------------------------------------------------------------------------------------------- */

/*
 * Maps the store's error to the one that the program gets. Most errors become CV_UFS_FAILED. The store's ENOENT or
 * EEXIST would mislead the program. After ESTALE, the kernel would repeat the change, and so overwrite the object.
 */
static int map_store_error(uint32_t error)
{
    static const uint32_t plain[] = {EACCES, EPERM,     EROFS,       ENOSPC,           EFBIG,          ENAMETOOLONG,
                                     EILSEQ, ENOTEMPTY, CV_ARCHIVED, CV_NO_CONDITIONS, CV_WRITE_FAILED};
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

/*
 * Makes the change wait for another change's intent. If the store keeps that intent from being withdrawn, one waiting
 * change triggers a retry of the withdrawal, and returns its error.
 */
static int wait_for_rival(struct change *c)
{
    struct writeback_item *t = c->rival;
    uint32_t error = t->row.error;
    if (t->row.wish == c->wish && error && c->u->now_ns <= t->row.until_ns) {
        put_refused(t, 0);
        return map_store_error(error);
    }
    if (!t->row.wish || c->u->now_ns > t->row.until_ns)
        put_refused(t, c->wish);
    return writeback_is_fenced(t) || t->row.running ? -CV_STORE_WORKS : -CV_STORE_FIRST;
}

static void begin_draft(struct change *c, struct writeback_item *t)
{
    t->row.inherits = c->draft->inherits;
    t->row.source_key = c->source.key;
    t->row.source_etag = c->source.etag;
    /* Pause the writer now, so that it yields while this request is committed. */
    if (writeback_writers_read(t) == WRITERS_ACTIVE)
        pause_begin(c->u, t->inode.id, PAUSE_UPLOAD);
    writeback_mark(c->u, &t->inode, 0);
    const struct meta_inode before = t->inode;
    t->inode.writeback_bytes = c->source.key.n ? 0 : t->inode.size;
    writeback_account(c->u, &before, &t->inode);
}

/* Begins or renews the item's intent. Returns whether the store has made progress since the last renewal. */
static bool begin_or_renew_intent(struct change *c, struct writeback_item *t, enum writeback_intent intent)
{
    struct registry_row *k = registry_find(&c->u->m->attachments, c->attachment);
    /* A publish that waits for a worker's free slot counts the progress of other uploads as its own. */
    const uint64_t others = c->draft && !t->row.step ? k->hint_ns : 0;
    if (!c->u->dry)
        k->awaited_ns = c->u->now_ns;
    const uint64_t state[] = {t->row.done_bytes, t->row.obsolete_key.n, c->tree.progress, others};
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
    t->row.condition = intent == INTENT_YIELD ? 0 : (uint8_t)c->condition;
    t->row.publishes = c->draft;
    if (c->draft && intent == INTENT_MOVE)
        begin_draft(c, t);
    writeback_intent_begin(t);
    return false;
}

static void link_partners(struct change *c)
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

/* Returns 0 if the change may go on. While write-back is paused, a new change fails, and one that has begun waits. */
static int admit(struct change *c)
{
    bool begun = !c->rival && has_begun(c);
    uint32_t error = error_of(c);
    int r = !begun && writeback_is_paused(c->u, c->attachment) ? -CV_SYNC_PAUSED
                                                               : put_reserve(c->u, CHANGE_ROWS, CHANGE_BYTES);
    if (r == 0)
        r = put_reserve_ops(c->u, CHANGE_ROWS);
    if (r < 0 || c->rival)
        return r < 0 ? r : wait_for_rival(c);
    if (!error)
        return c->locked && !begun ? -CV_STORE_FIRST : 0;
    /* If the store has denied access, clear the change's condition, so that undoing the change deletes the object at
     * the new key. After other errors that object stays: it may be a conditional write that others have read. */
    if (c->coming && !c->draft && (error == EACCES || error == EPERM || error == EROFS))
        c->coming->row.condition = KEY_AS_KNOWN;
    put_refused(c->coming, 0);
    put_refused(c->leaving, 0);
    /* The store already had the new key of a file below the renamed directory. */
    if (error == CV_CONFLICT && c->condition == KEY_NOT_FOUND)
        return -EEXIST;
    if (error == CV_SYNC_CONFLICT && c->draft && c->draft->source)
        return -CV_SOURCE_CHANGED;
    return error == CV_SYNC_CONFLICT && !c->key.n && c->condition == KEY_SAME ? -CV_CONFLICT : map_store_error(error);
}

/* Begins or renews the intents of the change. Returns 0 if the store has the change, and 1 if the caller must first put
 * the published file in its final form. */
static int advance(struct change *c)
{
    struct writeback_item *coming = c->coming, *leaving = c->leaving;
    bool progress = leaving && begin_or_renew_intent(c, leaving, c->key.n ? INTENT_YIELD : INTENT_REMOVE);
    bool met = !leaving || writeback_intent_is_met(leaving);
    if (met && c->draft && !c->draft->complete && !has_intent(coming))
        return 1;
    if (coming && met && leaving && !has_intent(coming))
        link_partners(c);
    if (coming && (met || has_intent(coming))) {
        progress |= begin_or_renew_intent(c, coming, INTENT_MOVE);
        met &= writeback_intent_is_met(coming) && !c->tree.lags && !(coming->inode.writeback_flags & MARK_SPREADING);
    }
    return met ? 0 : progress ? -CV_STORE_WORKS : -CV_STORE_FIRST;
}

static void fulfil(struct writeback_item *t, struct meta_inode *ret)
{
    if (!t)
        return;
    writeback_intent_fulfil(t);
    int r = read_inode(t->u, t->inode.id, ret);
    assert(r == 0);
}

/*
 * Handles a condition that has failed in the store, and imports the other program's object. The caller retries while
 * the replaced file is queued, since a listing replaces only a file that has left the queue.
 */
static int handle_failed_condition(struct change *c)
{
    struct writeback_item *t = c->coming, *old = c->leaving;
    const bool yields = has_intent(old) && old->row.wish == c->wish && !old->row.refused;
    const bool settles = old && old->inode.writeback_due_ns && !old->row.error && !(old->inode.flags & INODE_DIRTY) &&
                         (old->row.refused || !has_intent(old));
    int r = yields || settles ? 0 : read_fresh_name(c->u, c->dir, c->name);
    if (r < 0 || c->u->dry || (r = put_reserve(c->u, CHANGE_ROWS, CHANGE_BYTES)) < 0)
        return r;
    if (yields) {
        t->row.partner = 0;
        writeback_item_put(t, t->inode.writeback_due_ns, false);
        put_refused(old, 0);
    }
    if (yields || settles)
        return -CV_STORE_FIRST;
    fresh_forget(&c->u->m->listed, c->dir->id); /* the other program may have written more names */
    put_refused(t, 0);
    return key_condition_error(c->condition);
}

/*
 * Fails a condition that the cached names do not meet. The cached names may be outdated, so the store is checked before
 * the caller is refused.
 */
static int fail_cached_condition(struct change *c)
{
    int r = read_fresh_name(c->u, c->dir, c->name);
    if (r < 0 || c->u->dry)
        return r;
    if (has_intent(c->leaving) && c->leaving->row.wish == c->wish && put_reserve(c->u, CHANGE_ROWS, CHANGE_BYTES) == 0)
        put_refused(c->leaving, 0);
    return key_condition_error(c->condition);
}

static int change_names(struct change *c, struct meta_inode *coming, struct meta_inode *leaving)
{
    if (c->coming && has_begun(c) && c->coming->row.error == CV_CONFLICT)
        return handle_failed_condition(c);
    if (c->fails_here && !has_begun(c))
        return fail_cached_condition(c);
    int r = read_below_key(c);
    if (r == 0)
        r = read_below(c, c->coming);
    if (r == 0)
        r = read_below(c, c->leaving);
    if (r < 0 || c->u->dry)
        return r;
    r = admit(c);
    if (r == 0)
        r = advance(c);
    if (r != 0)
        return r;
    fulfil(c->coming, coming);
    fulfil(c->leaving, leaving);
    return 0;
}

/* --- the operations ---------------------------------------------------------------------------------------------- */

int writeback_first_remove(struct run *u, struct meta_inode *i, enum key_condition condition)
{
    if (!writeback_has_place(u, i))
        return 0;
    struct change c = {.u = u, .attachment = i->attachment, .wish = i->id, .leaving = c.items};
    c.condition = writeback_goes_first(u, i->attachment) ? condition : KEY_AS_KNOWN;
    int r = read_item(&c, i->id, c.leaving);
    return r < 0 ? r : change_names(&c, NULL, i);
}

int writeback_first_not_empty(struct run *u, const struct meta_inode *dir)
{
    struct writeback_item t;
    if (!writeback_has_intent(dir) || !writeback_goes_first(u, dir->attachment))
        return -ENOTEMPTY;
    int r = writeback_item_read_any(&t, u, dir->id);
    if (r < 0 || u->dry || t.row.intent == INTENT_MOVE || t.row.partner || t.row.refused)
        return r < 0 ? r : -ENOTEMPTY;
    if (put_reserve(u, CHANGE_ROWS, CHANGE_BYTES) == 0)
        put_refused(&t, 0);
    return -ENOTEMPTY;
}

int writeback_first_rename(struct run *u, struct meta_inode *i, const struct meta_inode *dir, struct text name,
                           struct meta_inode *replaced, bool exclusive)
{
    if (!writeback_has_place(u, i))
        return replaced ? writeback_first_remove(u, replaced, KEY_AS_KNOWN) : 0;
    struct change c = {.u = u, .attachment = i->attachment, .coming = c.items};
    uint64_t heading;
    c.leaving = replaced && writeback_has_place(u, replaced) ? &c.items[1] : NULL;
    c.condition =
        exclusive && !S_ISLNK(i->mode) && writeback_goes_first(u, i->attachment) ? KEY_NOT_FOUND : KEY_AS_KNOWN;
    c.fails_here = exclusive && replaced;
    int r = read_new_key(&c, dir, name, i->id, &heading);
    if (r == 0)
        r = read_item(&c, i->id, c.coming);
    if (r == 0 && heading && heading != i->id)
        r = read_item(&c, heading, &c.items[2]);
    if (r == 0 && c.leaving)
        r = read_item(&c, replaced->id, c.leaving);
    if (r == 0 && !exclusive && S_ISREG(i->mode) && !writeback_has_intent(i) && !c.rival && !c.locked)
        r = writeback_rewrite_check_rename(u, dir, name, replaced);
    return r < 0 ? r : change_names(&c, i, replaced);
}

/* Returns the number that identifies a copy across retries (its `wish`). A copy has no inode at first, so the number
 * comes from the request's session, slot and sequence. */
static uint64_t wish_of_copy(const struct run *u)
{
    const struct rec_op_head *h = &u->q->message.head;
    return hash_u64(h->session) ^ hash_u64(h->sequence * META_SLOTS_MAX + h->slot);
}

int writeback_first_read_copy(struct run *u, const struct meta_inode *dir, struct text key, struct meta_inode *ret)
{
    struct change c = {.u = u, .attachment = dir->attachment};
    uint64_t heading;
    int r = read_new_key(&c, dir, key, wish_of_copy(u), &heading);
    if (r < 0 || !heading || (r = read_item(&c, heading, c.items)) < 0 || c.rival)
        return r;
    return read_inode(u, heading, ret);
}

int writeback_first_publish(struct run *u, const struct writeback_draft *d)
{
    struct change c = {
        .u = u, .attachment = d->dir->attachment, .condition = d->condition, .fails_here = !d->holds, .draft = d};
    char source_key[META_ORIGIN_KEY_MAX];
    uint64_t heading;
    c.coming = d->inode->id ? c.items : NULL;
    c.leaving = d->replaced && writeback_has_place(u, d->replaced) ? &c.items[1] : NULL;
    int r = read_new_key(&c, d->dir, d->key, d->source ? wish_of_copy(u) : d->inode->id * 8 + d->condition, &heading);
    c.name = d->name;
    if (r == 0 && c.coming)
        r = read_item(&c, d->inode->id, c.coming);
    if (r == 0 && heading && heading != d->inode->id)
        r = read_item(&c, heading, &c.items[2]);
    if (r == 0 && c.leaving)
        r = read_item(&c, d->replaced->id, c.leaving);
    if (r == 0 && d->source && !has_intent(c.coming)) {
        c.source.etag = d->source->ufs_etag;
        r = origin_key(u, d->source, source_key, &c.source.key);
    }
    if (r == 0 && c.source.key.n >= META_UFS_AT_MAX)
        r = -ENAMETOOLONG;
    return r < 0 ? r : change_names(&c, d->inode, d->replaced);
}

int writeback_first_admit_name(struct run *u, const struct meta_inode *dir, struct text name)
{
    if (!writeback_goes_first(u, dir->attachment) || dir->flags & INODE_STAGED ||
        !writeback_counters(u, dir->attachment).queued)
        return 0;
    struct change c = {.u = u, .attachment = dir->attachment};
    uint64_t heading;
    int r = read_new_key(&c, dir, name, 0, &heading);
    if (r < 0 || !heading || (r = read_item(&c, heading, c.items)) < 0)
        return r == -ENAMETOOLONG ? 0 : r;
    const struct meta_writeback_row *row = &c.items->row;
    if (u->dry || !row->condition || writeback_intent_is_over(u, row))
        return 0;
    return row->running ? -CV_STORE_WORKS : -CV_STORE_FIRST;
}

int writeback_first_fills(struct run *u, const struct meta_inode *dir)
{
    struct writeback_item t;
    if (!writeback_goes_first(u, dir->attachment) || writeback_has_intent(dir))
        return 0;
    int r = writeback_item_read_any(&t, u, dir->id);
    return r < 0 || !t.path.p ? r
           : t.below_intent   ? 1
                              : writeback_any_below(u, dir->attachment, KEYSPACE_TARGET, t.path, NULL);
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
    r = writeback_item_read(c->coming, c->u, i.id);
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

/* Revives a vacant directory for a mkdir: it takes over the object that was made for the new inode. The new inode stays
 * without a name, and leaves the queue. */
static void put_reused(struct change *c, struct meta_inode *dir, const struct new_node *n, struct meta_inode *i)
{
    struct writeback_item *t = c->coming;
    vacant_reuse(c->u, dir, n->name, n->vacant, i);
    writeback_unclaim(c->u, &t->inode, t->at.key);
    writeback_forget_object(&t->inode);
    writeback_item_hurry(t);
    *i = *n->vacant;
}

int writeback_first_make(struct run *u, struct meta_inode *dir, const struct new_node *n, struct meta_inode *ret)
{
    const uint64_t what[] = {dir->id, n->mode, u->q->caller.uid, u->q->caller.gid,
                             hash_bytes(0, n->target.p, n->target.n)};
    struct change c = {.u = u, .attachment = dir->attachment};
    uint64_t heading;
    int r = read_new_key(&c, dir, n->name, hash_bytes(0, what, sizeof(what)), &heading);
    if (r == 0 && !heading)
        r = read_below_key(&c);
    if (r < 0 || !heading)
        return r < 0 || u->dry ? r : put_unnamed(&c, dir, n);
    c.coming = c.items;
    r = read_item(&c, heading, c.coming);
    if (r == 0)
        r = change_names(&c, ret, NULL);
    if (r == 0 && !u->dry)
        n->vacant ? put_reused(&c, dir, n, ret) : put_named(u, dir, n->name, ret);
    return r;
}
