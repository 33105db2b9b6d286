/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a file's object before a program rewrites the file with --rw (writeback_rewrite.h). */
#include "meta/writeback/task/writeback_rewrite.h"

#include <fcntl.h>

#include "meta/lease/meta_catalog.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback_item.h"

#define ONE_UPDATE_NS (1500 * WRITEBACK_MS)  /* a write this soon after a read may belong to it */
#define SKEW_NS       (1000 * WRITEBACK_MS)  /* a store's clock may be this far ahead of ours */
#define CHECK_NS      (30000 * WRITEBACK_MS) /* a check whose caller has gone counts for this long */
#define BURST_NS      (1000 * WRITEBACK_MS)

static struct rewrite_slot *slot_of(const struct run *u, uint64_t inode)
{
    return &u->m->rewrites[hash_u64(inode) % REWRITE_SLOTS];
}

static bool applies(const struct run *u, const struct meta_inode *i)
{
    return writeback_goes_first(u, i->attachment) && !read_only(u, i->attachment) && !(i->flags & INODE_STAGED) &&
           u->q->as_of_ns && !u->replayed;
}

/* --- reads --- */

/* Does the handle read content that it has not written itself? A worker that uploads the file does not count. */
static bool is_reader(const struct handle *h)
{
    struct meta_session_row who;
    return (h->flags & O_ACCMODE) != O_WRONLY && !(h->flags & (O_TRUNC | O_PATH)) && !h->wrote &&
           !(meta_session_decode(key_of(h->session->row, h->session->row_n), &who) == 0 &&
             text_equal(who.program, TEXT(WRITEBACK_PROGRAM)));
}

void writeback_rewrite_note_open(struct run *u, const struct meta_inode *i, struct handle *h)
{
    if (!S_ISREG(i->mode) || !applies(u, i) || !is_reader(h))
        return;
    fresh_note(&u->m->opened, i->id, u->q->as_of_ns);
    if (slot_of(u, i->id)->fetched == i->id)
        slot_of(u, i->id)->fetched = 0;
}

void writeback_rewrite_note_close(struct run *u, const struct handle *h)
{
    if (fresh_at(&u->m->opened, h->by_inode.key) && is_reader(h))
        fresh_note(&u->m->opened, h->by_inode.key, u->q->as_of_ns);
}

/* The fetch is conditional, and the file is replaced if it fails. So the object was current for all earlier opens. */
void writeback_rewrite_note_fetch(struct run *u, const struct meta_inode *i)
{
    if (writeback_goes_first(u, i->attachment))
        slot_of(u, i->id)->fetched = i->id;
}

/* Case 1. A client with a catalog or a ticket reads without telling the leader. */
static bool may_be_in_update(const struct run *u, const struct meta_inode *i)
{
    handle_for_each (h, &u->m->sessions, i->id)
        if (is_reader(h))
            return true;
    const uint64_t read_ns = fresh_at(&u->m->opened, i->id);
    return (read_ns && u->q->as_of_ns < read_ns + ONE_UPDATE_NS) || catalog_is_in_data_set(u, i);
}

bool writeback_rewrite_keeps_object(const struct run *u, const struct meta_inode *i, uint64_t requested_ns,
                                    uint64_t mtime_ns)
{
    const struct rewrite_slot *s = slot_of(u, i->id);
    const uint64_t read_ns = fresh_at(&u->m->opened, i->id);
    if (!read_ns || s->checked != i->id || requested_ns > s->checked_ns + CHECK_NS || s->fetched == i->id)
        return false;
    const uint64_t age_ns = requested_ns - min(requested_ns, read_ns);
    return mtime_ns + age_ns <= date_of(u) + SKEW_NS;
}

/* --- checks --- */

/* Asks the store for the object of this name. In a bucket that takes one HEAD. */
static int request_object(struct run *u, const struct meta_inode *dir, struct text name)
{
    struct meta_unlisted *query = &u->q->unlisted;
    struct buf *data = &u->q->data;
    const int r = read_fresh_name(u, dir, name);
    if (r != -CV_NOT_LISTED)
        return r;
    if (buf_append(data, name.p, name.n) < 0)
        return -ENOMEM;
    query->key.p = (const char *)data->p;
    query->name = (struct text){query->key.p + query->key.n, name.n};
    query->wants_listing = false;
    query->only_name = true;
    if (origin_is_bucket(u, dir->attachment)) {
        query->sought = SOUGHT_OBJECT;
        query->question = ~query->question;
    }
    return r;
}

/* Checks the object of a file that has this name. An import never replaces a file that is queued or has a writer. */
static int check_file(struct run *u, const struct meta_inode *dir, struct text name, const struct meta_inode *i,
                      bool overwrites)
{
    struct rewrite_slot *s = slot_of(u, i->id);
    const bool protects = overwrites && !registry_find(&u->m->attachments, i->attachment)->writeback.last_wins;
    if (!S_ISREG(i->mode) || i->writeback_due_ns || writeback_has_writers(u, i) || (protects && may_be_in_update(u, i)))
        return 0;
    const int r = request_object(u, dir, name);
    if (r == -CV_NOT_LISTED && protects) {
        s->checked_ns = u->q->as_of_ns;
        s->checked = i->id;
    } else if (s->checked == i->id) {
        s->checked = 0;
    }
    return r;
}

int writeback_rewrite_settle(struct run *u, const struct handle *h)
{
    struct meta_inode i;
    if (!handle_writes(h) || !u->m->counter_rows.count)
        return 0;
    const int r = read_inode(u, h->by_inode.key, &i);
    if (r < 0 || u->dry || !(i.writeback_flags & MARK_SAVED) || !applies(u, &i) ||
        put_reserve(u, 1, PUT_INODE_BYTES) < 0)
        return r == -CV_NOT_PREPARED ? r : 0;
    const uint64_t due_ns = i.writeback_due_ns;
    writeback_bring_forward(u, &i, u->now_ns);
    if (i.writeback_due_ns != due_ns)
        put_inode_without_notice(u, &i);
    return 0;
}

/* Has an import removed the file? It then still names its object, which write-back takes from a file that a user
 * removes. */
static bool was_replaced(const struct meta_inode *i)
{
    return !i->nlink && !i->writeback_due_ns && i->ufs_at.n && !writeback_is_staging_key(writeback_object_of(i).key);
}

int writeback_rewrite_check_open(struct run *u, const struct meta_inode *i, uint32_t flags)
{
    struct meta_inode dir;
    struct meta_dentry d;
    if (!(flags & (O_ACCMODE | O_TRUNC)) || !S_ISREG(i->mode) || !applies(u, i))
        return 0;
    if (!i->nlink)
        return was_replaced(i) ? -ESTALE : 0;
    const struct text name = writeback_name_of(i);
    int r = read_inode(u, i->parent, &dir) ?: read_name(u, dir.id, name, &d);
    if (r < 0 || d.child != i->id) /* an odd key has another name */
        return r == -ENOENT ? 0 : r;
    return check_file(u, &dir, name, i, (flags & (O_APPEND | O_TRUNC)) != O_APPEND);
}

/* A kernel locks a directory during each create, so the checks would make parallel writers take turns. They get none,
 * and conflict if the object exists. */
int writeback_rewrite_check_create(struct run *u, const struct meta_inode *dir, struct text name)
{
    if (!applies(u, dir))
        return 0;
    const uint64_t created_ns = fresh_at(&u->m->opened, dir->id);
    const bool is_burst =
        created_ns && u->q->as_of_ns < created_ns + BURST_NS && writeback_has_pending(u, dir->attachment);
    const int r = is_burst ? 0 : request_object(u, dir, name);
    if (r == 0 && !u->dry)
        fresh_note(&u->m->opened, dir->id, u->q->as_of_ns);
    return r;
}

int writeback_rewrite_check_rename(struct run *u, const struct meta_inode *dir, struct text name,
                                   const struct meta_inode *old)
{
    return !applies(u, dir) ? 0 : old ? check_file(u, dir, name, old, true) : request_object(u, dir, name);
}
