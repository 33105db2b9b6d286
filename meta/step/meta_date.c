/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches and updates the times of directories in buckets (meta_date.h). */
#include "meta/step/meta_date.h"

#include "meta/meta_path.h"
#include "meta/step/meta_step.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

#define DATE_FLAGS (UFS_FLAG_UNDATED | UFS_FLAG_DATED | UFS_FLAG_LARGE | UFS_FLAG_CROWDED)

/* These ids keep the queries for directories' times apart from those for names, in has_response(). */
#define QUESTION_THIS_DATE      0x6f776e2064617465ull
#define QUESTION_CHILDREN_DATES 0x6368696c6472656eull

static const struct meta_attachment_row *attachment_of(const struct run *u, const struct meta_inode *i)
{
    return &registry_find(&u->m->attachments, i->attachment)->attachment;
}

/*
 * Does the directory take its time from the bucket? Not after a local change of names, which makes mtime differ from
 * btime. A directory with neither UFS_FLAG_UNDATED nor UFS_FLAG_DATED may have been created here, or may have its time
 * from the metadata of its own object. In the second case its ufs_etag is "+".
 */
static bool follows_bucket(const struct run *u, const struct meta_inode *i)
{
    if (!S_ISDIR(i->mode) || !i->nlink || i->flags & (INODE_LOCAL_ATTRS | INODE_STAGED) ||
        !origin_is_bucket(u, i->attachment) || (!read_only(u, i->attachment) && i->mtime_ns != i->btime_ns))
        return false;
    if (i->ufs_flags & (UFS_FLAG_UNDATED | UFS_FLAG_DATED))
        return true;
    return (i->ufs_at.n || i->id == attachment_of(u, i)->inode) && !text_equal(i->ufs_etag, TEXT("+")) &&
           (read_only(u, i->attachment) || i->entries || i->flags & ATTR_INCOMPLETE);
}

static bool is_undated(const struct run *u, const struct meta_inode *i)
{
    return !(i->ufs_flags & UFS_FLAG_DATED) && follows_bucket(u, i) && !i->writeback_due_ns;
}

static bool has_many_siblings(const struct meta_inode *parent, const struct meta_inode *child)
{
    return parent->attachment == child->attachment &&
           (parent->nlink > 2 + DATE_SIBLINGS_MAX ||
            (parent->flags & ATTR_INCOMPLETE && parent->ufs_flags & (UFS_FLAG_LARGE | UFS_FLAG_CROWDED)));
}

bool date_is_lacking(const struct run *u, const struct meta_inode *i)
{
    struct meta_inode parent;
    return is_undated(u, i) && meta_path_inode(u->m, i->parent, &parent) && !has_many_siblings(&parent, i);
}

/* ---- requests that show times ---- */

/* May this request fetch the directory's time from the bucket? Jobs, the S3 gateway and the lookups before a write do
 * not, since they show no time of a directory. */
static bool may_request(const struct run *u, const struct meta_inode *i)
{
    return is_undated(u, i) && u->q->as_of_ns &&
           !(u->q->message.head.flags & (OP_KNOWN | OP_FRESH | OP_AS_OBJECT | OP_MAY_BE_OLD)) &&
           !attachment_of(u, i)->freeze_state;
}

/* The top directory of an attachment is never due here, because listing its parent must not wait for the store. */
bool date_is_due(const struct run *u, const struct meta_inode *parent, const struct meta_inode *child)
{
    return may_request(u, child) && parent->attachment == child->attachment && !has_many_siblings(parent, child);
}

int due_dates_add(struct run *u, struct due_dates *due, const struct meta_inode *child)
{
    char bytes[META_ORIGIN_KEY_MAX];
    struct text key;
    const int r = origin_key(u, child, bytes, &key);
    if (r < 0 || (!key.n && child->id != attachment_of(u, child)->inode)) /* the directory has no key of its own */
        return r == -CV_NOT_PREPARED ? r : 0;
    due->is_renewal |= child->ufs_flags & UFS_FLAG_UNDATED && (uint64_t)child->mtime_ns != DATE_FIXED_NS;
    return undated_append(&due->list, child->id, key);
}

/*
 * Prepares the query for the directories' times. A time that is fetched again follows a known change, which older pages
 * of a listing may lack. So it needs a query from after the call began.
 */
static int request_dates(struct run *u, const struct meta_inode *dir, const struct due_dates *due, uint64_t question)
{
    struct meta_request *q = u->q;
    if (!due->list.n || has_response(q, question ^ dir->id, TEXT("")))
        return 0;
    const uint64_t began_ns = q->as_of_ns - min(meta_request_age_ns(q), q->as_of_ns);
    q->data.n = 0;
    if (buf_append(&q->data, due->list.p, due->list.n) < 0)
        return -ENOMEM;
    q->unlisted = (struct meta_unlisted){
        .directory = dir->id,
        .attachment = dir->attachment,
        .oldest_ns = due->is_renewal ? began_ns : began_ns - min(max_staleness_ns(u, dir->attachment), began_ns),
        .known = true,
        .undated = key_of(q->data.p, (uint32_t)q->data.n),
        .question = question ^ dir->id,
    };
    return -CV_NOT_LISTED;
}

int require_dates(struct run *u, const struct meta_inode *parent, const struct due_dates *due)
{
    return request_dates(u, parent, due, QUESTION_CHILDREN_DATES);
}

int require_date(struct run *u, const struct meta_inode *i)
{
    struct meta_inode parent;
    struct due_dates due = {0};
    if (!may_request(u, i))
        return 0;
    const uint32_t mark = texts_mark(u);
    int r = read_inode(u, i->parent, &parent);
    texts_release(u, mark);
    if (r < 0 || has_many_siblings(&parent, i))
        return r == -ENOENT ? 0 : r;
    r = due_dates_add(u, &due, i) ?: request_dates(u, i, &due, QUESTION_THIS_DATE);
    buf_fini(&due.list);
    return r;
}

/* ---- imports ---- */

static bool set_date(struct meta_inode *dir, int64_t time_ns, uint32_t flags)
{
    flags |= dir->ufs_flags & ~DATE_FLAGS;
    if (dir->mtime_ns == time_ns && dir->ufs_flags == flags)
        return false;
    set_all_times(dir, time_ns);
    dir->ufs_flags = flags;
    return true;
}

static uint32_t flags_of(const struct directory_date *date)
{
    return UFS_FLAG_DATED | (date->is_large ? UFS_FLAG_LARGE : 0) |
           (date->directories > DATE_SIBLINGS_MAX ? UFS_FLAG_CROWDED : 0);
}

bool date_take(const struct run *u, struct meta_inode *dir, const struct directory_date *date)
{
    return is_undated(u, dir) && !attachment_of(u, dir)->freeze_state &&
           set_date(dir, directory_date_ns(date), flags_of(date));
}

/* Advances the directory's time by a minimal step, after a change whose time is not known. Programs then see a new
 * time, and directories keep their order by time. */
static bool advance_date(struct meta_inode *dir, uint32_t flags)
{
    return set_date(dir, dir->mtime_ns + DATE_DIGEST_NS, flags & UFS_FLAG_DATED ? flags : flags | UFS_FLAG_UNDATED);
}

bool date_follow(const struct run *u, struct meta_inode *dir, const struct directory_date *listed, bool changed)
{
    const uint32_t flags = dir->ufs_flags & DATE_FLAGS;
    if (!follows_bucket(u, dir)) {
        if (changed)
            dir->mtime_ns = dir->ctime_ns = (int64_t)date_of(u);
        return changed;
    }
    const bool is_dated = flags & UFS_FLAG_DATED;
    if (!listed || !listed->is_known || (flags & UFS_FLAG_LARGE && !changed) || (!is_dated && !date_is_lacking(u, dir)))
        return changed && advance_date(dir, flags);
    const int64_t time_ns = directory_date_ns(listed);
    /* A directory with only subdirectories takes its time from them, and only a request can fetch that again. So just
     * advance the time if the names have changed. */
    if (listed->names == listed->directories) {
        const bool is_same = dir->mtime_ns % (int64_t)NS_PER_MS / DATE_DIGEST_NS == listed->digest;
        return (changed || (is_dated && !is_same)) && advance_date(dir, 0);
    }
    if (dir->flags & ATTR_INCOMPLETE && dir->mtime_ns / DATE_DIGEST_NS == time_ns / DATE_DIGEST_NS)
        return false; /* keep the offset that date_forget() has added, until the next listing */
    return set_date(dir, time_ns, flags_of(listed));
}

/* Once names are forgotten, the leader no longer notices when the store changes the directory. So programs that cache
 * its listing must see another time. Half a microsecond is enough, even for a time in floating point. */
void date_forget(const struct run *u, struct meta_inode *dir)
{
    const int64_t half_ns = DATE_DIGEST_NS / 2;
    if (!follows_bucket(u, dir))
        dir->mtime_ns = dir->ctime_ns = (int64_t)date_of(u);
    else if (!(dir->flags & ATTR_INCOMPLETE))
        set_all_times(dir, dir->mtime_ns + (dir->mtime_ns % DATE_DIGEST_NS < half_ns ? half_ns : -half_ns));
}

bool date_replace_invented(const struct run *u, const struct meta_inode *parent, struct meta_inode *child)
{
    return !(child->ufs_flags & DATE_FLAGS) && is_undated(u, child) && has_many_siblings(parent, child) &&
           set_date(child, DATE_FIXED_NS, UFS_FLAG_UNDATED);
}

void date_outdate_above(struct run *u, const struct meta_inode *dir)
{
    struct meta_inode i = *dir;
    for (unsigned depth = 0; depth < DATE_DEPTH_MAX; depth++) {
        const uint32_t mark = texts_mark(u);
        const bool is_resident = meta_path_inode(u->m, i.parent, &(struct meta_inode){0});
        const bool borrows = is_resident && read_inode(u, i.parent, &i) == 0 && i.attachment == dir->attachment &&
                             follows_bucket(u, &i) && i.id != attachment_of(u, &i)->inode &&
                             i.entries == i.nlink - 2ull && !(i.ufs_flags & (UFS_FLAG_LARGE | UFS_FLAG_CROWDED));
        if (borrows && i.ufs_flags & UFS_FLAG_DATED) {
            set_date(&i, i.mtime_ns, UFS_FLAG_UNDATED);
            put_inode(u, &i);
        }
        texts_release(u, mark);
        if (!borrows)
            return;
    }
}
