/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when to search the dates of directories in buckets, and updates them (meta_date.h). */
#include "meta/step/meta_date.h"

#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

/* These ids keep the queries for directories' times apart from those for names, in has_response(). */
#define QUESTION_THIS_DATE      0x6f776e2064617465ull
#define QUESTION_CHILDREN_DATES 0x6368696c6472656eull

#define RETRY_NS       (60 * NS_PER_S)   /* the pause after a search has failed */
#define LARGE_PERIODS  60u               /* the date of a large directory lasts so many periods of max_staleness */
#define MARKER_LAG_NS  (3600 * NS_PER_S) /* the most that the objects of a copied tree may come after their marker */
#define SAME_UPLOAD_NS (2 * NS_PER_S)    /* a HEAD gives the time of an upload in whole seconds */
#define ORDER_STEP_NS  16                /* see estimate_ns() */

/* The stored values. A larger estimate has had a larger budget. */
enum date_state { EXACT, ESTIMATED_ONCE, ESTIMATED_READ_ONLY, ESTIMATED_WRITABLE, UNDATED };

/* ---- the state of a directory ---- */

static const struct meta_attachment_row *attachment_of(const struct run *u, const struct meta_inode *i)
{
    return &registry_find(&u->m->attachments, i->attachment)->attachment;
}

static bool is_top(const struct run *u, const struct meta_inode *i)
{
    return i->id == attachment_of(u, i)->inode;
}

static bool is_in_bucket(const struct run *u, const struct meta_inode *i)
{
    return S_ISDIR(i->mode) && i->nlink && !(i->flags & INODE_STAGED) && origin_is_bucket(u, i->attachment);
}

/* Has a program changed the directory's names or its time through Curvine? That makes mtime differ from btime. */
static bool has_own_time(const struct run *u, const struct meta_inode *i)
{
    return i->mtime_ns != i->btime_ns && (attachment_of(u, i)->written || i->flags & INODE_LOCAL_ATTRS);
}

/* Is the directory's time from the metadata of its marker, which a file system has written? */
static bool has_stored_time(const struct meta_inode *i)
{
    return i->ufs_flags & UFS_FLAG_SEARCHED ? i->ufs_flags & UFS_FLAG_STORED : text_equal(i->ufs_etag, TEXT("+"));
}

/* A directory without flags was created here, is the top, or has its time from its marker. */
static enum date_state state_of(const struct run *u, const struct meta_inode *i)
{
    if (has_own_time(u, i))
        return EXACT;
    if ((i->ufs_flags & UFS_FLAG_SEARCHED) == UFS_FLAG_SEARCHED)
        return (i->ufs_flags & UFS_ESTIMATE_MASK) >> UFS_ESTIMATE_SHIFT;
    const bool may_have_names = i->entries || i->flags & ATTR_INCOMPLETE;
    return i->ufs_flags & UFS_FLAG_SEARCHED || ((i->ufs_at.n || is_top(u, i)) && may_have_names) ? UNDATED : EXACT;
}

static void set_state(struct meta_inode *i, enum date_state state, uint32_t fingerprint)
{
    i->ufs_flags &= ~(UFS_FLAG_SEARCHED | UFS_ESTIMATE_MASK | UFS_FINGERPRINT_MASK);
    i->ufs_flags |= state == UNDATED ? UFS_FLAG_UNDATED : UFS_FLAG_SEARCHED | state << UFS_ESTIMATE_SHIFT | fingerprint;
}

static void set_flag(struct meta_inode *i, uint32_t flag, bool is_set)
{
    i->ufs_flags = is_set ? i->ufs_flags | flag : i->ufs_flags & ~flag;
}

static uint32_t fingerprint_of(const struct meta_inode *i)
{
    return (i->ufs_flags & UFS_FLAG_SEARCHED) == UFS_FLAG_SEARCHED ? i->ufs_flags & UFS_FINGERPRINT_MASK : 0;
}

/* The time of a directory's last search is kept with those of lookups, under an id that no inode has. */
static uint64_t search_id(const struct meta_inode *i)
{
    return ~i->id;
}

/* ---- requests that show times ---- */

static uint64_t call_began_ns(const struct run *u)
{
    return u->q->as_of_ns - min(meta_request_age_ns(u->q), u->q->as_of_ns);
}

static bool is_within(const struct run *u, uint64_t then_ns, uint64_t allowed_ns)
{
    return allowed_ns == UINT64_MAX || (then_ns && call_began_ns(u) - min(then_ns, call_began_ns(u)) <= allowed_ns);
}

/* A frozen directory keeps its time, and write-back may be moving the objects of an unsaved one. */
static bool can_search(const struct run *u, const struct meta_inode *i)
{
    return is_in_bucket(u, i) && !i->writeback_due_ns && !attachment_of(u, i)->freeze_state;
}

/* Jobs, the S3 gateway and the lookups before a write search nothing, since they show no time of a directory. */
static bool may_request(const struct run *u, const struct meta_inode *i)
{
    return u->q->as_of_ns && !(u->q->message.head.flags & (OP_KNOWN | OP_FRESH | OP_AS_OBJECT | OP_MAY_BE_OLD)) &&
           can_search(u, i);
}

static bool is_large(const struct meta_inode *i)
{
    return i->ufs_flags & UFS_FLAG_LARGE || i->entries >= DATE_LARGE_NAMES;
}

static bool has_expired(const struct run *u, const struct meta_inode *i)
{
    const uint64_t periods = is_large(i) ? LARGE_PERIODS : 1, allowed_ns = max_staleness_in(u, i);
    const uint64_t checked_ns = max(fresh_at(&u->m->looked_up, search_id(i)), fresh_at(&u->m->listed, i->id));
    return !is_within(u, checked_ns, allowed_ns > UINT64_MAX / periods ? UINT64_MAX : allowed_ns * periods);
}

bool date_is_lacking(const struct run *u, const struct meta_inode *i)
{
    return can_search(u, i) && state_of(u, i) == UNDATED;
}

/* The top directory of an attachment is never due here, because listing its parent must not wait for the store. */
bool date_is_due(const struct run *u, const struct meta_inode *parent, const struct meta_inode *child)
{
    if (parent->attachment != child->attachment || !may_request(u, child))
        return false;
    const bool is_read_only = read_only(u, child->attachment);
    const enum date_state state = state_of(u, child);
    if (state == EXACT)
        return !(is_read_only && is_large(child)) && has_expired(u, child);
    if (state == ESTIMATED_ONCE)
        return !is_within(u, fresh_at(&u->m->looked_up, search_id(child)), RETRY_NS);
    return state == UNDATED || (state == ESTIMATED_READ_ONLY && !is_read_only);
}

/* A path renews only a date that one page can confirm, and that require_times() leaves out. In a read-only attachment
 * it does so only for programs that may poll the time, because they have listed the directory. */
static bool is_due_on_path(const struct run *u, const struct meta_inode *i)
{
    const enum date_state state = state_of(u, i);
    const bool is_watched = i->ufs_flags & UFS_FLAG_FORGOTTEN || (!read_only(u, i->attachment) && !is_top(u, i));
    return state == UNDATED ||
           (state == EXACT && is_watched && i->flags & ATTR_INCOMPLETE && !is_large(i) && has_expired(u, i));
}

static int add_due(struct run *u, struct buf *due, const struct meta_inode *i, enum date_budget budget)
{
    char bytes[META_ORIGIN_KEY_MAX];
    struct text key;
    const bool is_renewal = state_of(u, i) == EXACT;
    const struct undated_directory one = {
        .inode = i->id,
        .shown_ns = is_renewal ? (uint64_t)max(i->mtime_ns, (int64_t)0) : 0,
        .fingerprint = is_renewal ? fingerprint_of(i) : 0,
        .budget = budget,
        .has_changed = (i->ufs_flags & UFS_FLAG_CHANGED) != 0,
        .needs_marker = !is_renewal && has_stored_time(i),
    };
    const int r = origin_key(u, i, bytes, &key);
    if (r < 0 || (!key.n && !is_top(u, i))) /* the directory has no key of its own */
        return r == -CV_NOT_PREPARED ? r : 0;
    return undated_append(due, &one, key);
}

int due_dates_add(struct run *u, struct buf *due, const struct meta_inode *child)
{
    return add_due(u, due, child, read_only(u, child->attachment) ? DATE_READ_LISTING : DATE_WRITE_LISTING);
}

static int request_dates(struct run *u, const struct meta_inode *dir, const struct buf *due, uint64_t question)
{
    struct meta_request *q = u->q;
    if (!due->n || has_response(q, question ^ dir->id, TEXT("")))
        return 0;
    const uint64_t began_ns = call_began_ns(u);
    q->data.n = 0;
    if (buf_append(&q->data, due->p, due->n) < 0)
        return -ENOMEM;
    q->unlisted = (struct meta_unlisted){
        .directory = dir->id,
        .attachment = dir->attachment,
        .oldest_ns = began_ns - min(max_staleness_ns(u, dir->attachment), began_ns),
        .known = true,
        .undated = key_of(q->data.p, (uint32_t)q->data.n),
        .question = question ^ dir->id,
    };
    return -CV_NOT_LISTED;
}

int require_dates(struct run *u, const struct meta_inode *parent, const struct buf *due)
{
    return request_dates(u, parent, due, QUESTION_CHILDREN_DATES);
}

int require_date(struct run *u, const struct meta_inode *i)
{
    if (!may_request(u, i) || !is_due_on_path(u, i))
        return 0;
    struct buf due cleanup(buf_fini) = {};
    const enum date_budget budget = read_only(u, i->attachment) || is_top(u, i) ? DATE_READ_PATH : DATE_WRITE_PATH;
    return add_due(u, &due, i, budget) ?: request_dates(u, i, &due, QUESTION_THIS_DATE);
}

/* ---- changing the time ---- */

/* Keeps a ctime that a rename or chmod has set, and the btime of a directory that has its own time. */
static void set_time(const struct run *u, struct meta_inode *dir, int64_t time_ns)
{
    dir->ctime_ns =
        dir->ctime_ns == dir->btime_ns || is_top(u, dir) ? time_ns : max(dir->ctime_ns + DATE_DIGEST_NS, time_ns);
    if (!has_own_time(u, dir))
        dir->atime_ns = dir->btime_ns = time_ns;
    dir->mtime_ns = time_ns;
    set_flag(dir, UFS_FLAG_NOTICED, false);
}

static bool is_newer(uint64_t object_ns, const struct meta_inode *dir)
{
    return (int64_t)(object_ns / NS_PER_MS) > dir->mtime_ns / (int64_t)NS_PER_MS;
}

/* Has another program uploaded this object, which the namespace lacks, after the directory's time? A forgotten object
 * may be our own copy, and a stored time may be older than the objects. */
static bool is_new_upload(uint64_t object_ns, const struct meta_inode *dir)
{
    return is_newer(object_ns, dir) && !(dir->ufs_flags & UFS_FLAG_FORGOTTEN && fingerprint_of(dir)) &&
           !has_stored_time(dir);
}

/* For a change whose time is not known. The store's clock may be ahead of ours. */
static void move_to_present(const struct run *u, struct meta_inode *dir)
{
    set_time(u, dir, max((int64_t)date_of(u), dir->mtime_ns + DATE_DIGEST_NS));
    set_flag(dir, UFS_FLAG_NOTICED, is_in_bucket(u, dir));
}

/* For a new object. Programs see another time even if it came within the same second as the last. */
static void move_to_object(const struct run *u, struct meta_inode *dir, uint64_t object_ns, uint32_t digest)
{
    set_time(u, dir, is_newer(object_ns, dir) ? directory_date_ns(object_ns, digest) : dir->mtime_ns + DATE_DIGEST_NS);
}

/* Returns the present time, less half a second for each year of age of the newest object that the search has seen. So
 * the estimates of one listing still sort as their directories were written. */
static int64_t estimate_ns(const struct run *u, uint64_t newest_ns)
{
    const uint64_t age_s = newest_ns ? (date_of(u) - min(newest_ns, date_of(u))) / NS_PER_S : 0;
    return (int64_t)max(date_of(u) - age_s * ORDER_STEP_NS, newest_ns);
}

/* Did the store have all names that were changed here? Otherwise its fingerprint would soon change by our own work. */
static bool is_saved(const struct run *u, const struct meta_inode *dir, uint64_t requested_ns)
{
    return !has_own_time(u, dir) || !writeback_is_on(u, dir->attachment) ||
           writeback_is_idle(u, dir->attachment, requested_ns);
}

static bool differs(const struct meta_inode *a, const struct meta_inode *b)
{
    return a->mtime_ns != b->mtime_ns || a->ufs_flags != b->ufs_flags;
}

/* ---- the results of searches ---- */

/* Does the time in the marker still hold? It does not if objects came after the marker. But a program that restores old
 * times may be done before the uploads of its files are. */
static bool marker_holds(const struct meta_inode *dir, const struct dated_directory *found)
{
    const uint64_t restored_ns = found->marker_ns - min((uint64_t)max(dir->mtime_ns, (int64_t)0), found->marker_ns);
    return !is_newer(found->date.newest_ns, dir) ||
           found->date.newest_ns <= found->marker_ns + min(restored_ns, MARKER_LAG_NS);
}

static void take_first(const struct run *u, struct meta_inode *dir, const struct dated_directory *found)
{
    const uint64_t newest_ns = found->date.newest_ns ?: found->marker_ns;
    const bool keeps_time = has_stored_time(dir) && state_of(u, dir) != EXACT && marker_holds(dir, found) &&
                            (found->is_exact || read_only(u, dir->attachment) || found->budget == DATE_READ_PATH);
    const bool is_exact = found->is_exact && (newest_ns || keeps_time);
    if (!keeps_time)
        set_time(u, dir, is_exact ? directory_date_ns(newest_ns, found->date.digest) : estimate_ns(u, newest_ns));
    const enum date_state estimate = found->has_failed                     ? ESTIMATED_ONCE
                                     : found->budget == DATE_READ_LISTING  ? ESTIMATED_READ_ONLY
                                     : found->budget == DATE_WRITE_LISTING ? ESTIMATED_WRITABLE
                                                                           : ESTIMATED_ONCE;
    set_flag(dir, UFS_FLAG_STORED, keeps_time);
    set_state(dir, is_exact ? EXACT : estimate, directory_date_fingerprint(&found->date));
}

/* Without a fingerprint, the names in the namespace tell our own changes from those of other programs. */
static void take_without_fingerprint(const struct run *u, struct meta_inode *dir, const struct dated_directory *found,
                                     bool knows_newest)
{
    const bool is_comparable = found->date.has_all_names && is_saved(u, dir, found->requested_ns);
    const bool has_all_here = !(dir->flags & ATTR_INCOMPLETE) && !(dir->ufs_flags & UFS_FLAG_HAD_VACANT);
    const bool has_new_name = !knows_newest && is_newer(found->date.newest_ns, dir);
    if (has_new_name && found->is_exact && has_all_here && found->date.names > dir->entries)
        move_to_object(u, dir, found->date.newest_ns, found->date.digest);
    else if (has_new_name || (is_comparable && has_all_here && found->date.names != dir->entries))
        move_to_present(u, dir);
    if (is_comparable)
        set_state(dir, EXACT, directory_date_fingerprint(&found->date));
}

static void take_renewal(const struct run *u, struct meta_inode *dir, const struct dated_directory *found,
                         bool knows_newest)
{
    const uint32_t fingerprint = directory_date_fingerprint(&found->date);
    if (fingerprint && fingerprint == fingerprint_of(dir)) {
        if (found->is_newest_direct && !knows_newest && is_new_upload(found->date.newest_ns, dir))
            move_to_object(u, dir, found->date.newest_ns, found->date.digest);
    } else if (!fingerprint && !has_own_time(u, dir)) {
        if (!found->has_failed || !read_only(u, dir->attachment))
            take_first(u, dir, found);
    } else if (!fingerprint || !fingerprint_of(dir)) {
        take_without_fingerprint(u, dir, found, knows_newest);
    } else {
        if (found->is_exact && found->has_only_grown)
            move_to_object(u, dir, found->date.newest_ns, found->date.digest);
        else
            move_to_present(u, dir);
        set_state(dir, EXACT, fingerprint);
    }
}

/* Returns 1 if the namespace has the subdirectory or the upload that has given the date. */
static int read_newest(struct run *u, const struct dated_directory *found)
{
    const struct text name = {found->newest, found->newest_n};
    struct meta_dentry d;
    struct meta_inode i;
    const int r = check_name(name) ?: read_name(u, found->inode, name, &d) ?: read_inode(u, d.child, &i);
    if (r < 0)
        return r == -CV_NOT_PREPARED ? r : 0;
    return S_ISDIR(i.mode) || !i.ufs_mtime_ns || i.writeback_due_ns ||
           found->date.newest_ns < i.ufs_mtime_ns + SAME_UPLOAD_NS;
}

/* Reads the directory. Returns the same as read_newest(). */
static int read_result(struct run *u, const struct dated_directory *found, struct meta_inode *ret)
{
    int r = read_inode(u, found->inode, ret);
    if (r < 0 || !can_search(u, ret) || state_of(u, ret) != EXACT || !is_newer(found->date.newest_ns, ret))
        return r;
    r = read_newest(u, found);
    return r < 0 ? r : read_inode(u, found->inode, ret) ?: r;
}

static void take_result(struct run *u, const struct dated_directory *found)
{
    struct meta_inode dir;
    const int knows_newest = read_result(u, found, &dir);
    if (knows_newest < 0 || !can_search(u, &dir))
        return;
    const struct meta_inode old = dir;
    if (state_of(u, &dir) != EXACT)
        take_first(u, &dir, found);
    else if (fresh_at(&u->m->listed, dir.id) <= found->requested_ns)
        take_renewal(u, &dir, found, knows_newest);
    if (state_of(u, &dir) == EXACT || found->has_failed)
        fresh_note(&u->m->looked_up, search_id(&dir), found->requested_ns);
    if (found->date.has_all_names)
        set_flag(&dir, UFS_FLAG_LARGE, found->date.names >= DATE_LARGE_NAMES);
    set_flag(&dir, UFS_FLAG_CHANGED, false);
    if (!differs(&dir, &old))
        return;
    put_inode(u, &dir);
    put_op(u, REDO_import, dir.id, 0, 0);
}

int date_import(struct run *u, struct text results)
{
    const uint32_t count = results.n / sizeof(struct dated_directory), mark = texts_mark(u);
    const struct dated_directory *all = (const void *)results.p;
    int missing = 0;
    for (uint32_t k = 0; k < count; k++, texts_release(u, mark))
        if (read_result(u, &all[k], &(struct meta_inode){}) == -CV_NOT_PREPARED)
            missing = -CV_NOT_PREPARED;
    if (missing || u->dry)
        return missing;
    const int r = put_reserve(u, count, (uint64_t)count * PUT_INODE_BYTES) ?: put_reserve_ops(u, count);
    for (uint32_t k = 0; r == 0 && k < count; k++, texts_release(u, mark))
        take_result(u, &all[k]);
    return r;
}

/* ---- imports of names ---- */

void date_restart(const struct run *u, struct meta_inode *dir)
{
    move_to_present(u, dir);
    if (!is_in_bucket(u, dir))
        return;
    const bool can_be_exact = state_of(u, dir) == EXACT || state_of(u, dir) == UNDATED;
    set_state(dir, can_be_exact && !has_own_time(u, dir) ? UNDATED : state_of(u, dir), 0);
    set_flag(dir, UFS_FLAG_STORED, false);
    set_flag(dir, UFS_FLAG_CHANGED, can_be_exact && !has_own_time(u, dir));
}

/* A listing of a directory that has only objects gives its date for free. */
static void follow_undated(const struct run *u, struct meta_inode *dir, const struct directory_date *listed)
{
    if (!listed->has_all_names || listed->directories || !listed->newest_ns || has_stored_time(dir))
        return;
    set_time(u, dir, directory_date_ns(listed->newest_ns, listed->digest));
    set_state(dir, EXACT, directory_date_fingerprint(listed));
}

static void follow_dated(const struct run *u, struct meta_inode *dir, struct date_news news,
                         const struct directory_date *listed)
{
    const enum date_state state = state_of(u, dir);
    const uint32_t before = fingerprint_of(dir), after = directory_date_fingerprint(listed);
    const bool has_other_names = before && after && before != after;
    /* A search may have seen the new names before this import. */
    const bool is_news = news.has_changed && (!before || before != after || is_newer(news.newest_ns, dir));
    if (is_news && news.has_new_directory && before != after)
        return date_restart(u, dir);
    if (is_news || is_new_upload(news.newest_ns, dir))
        move_to_object(u, dir, news.newest_ns, listed->digest);
    else if (has_other_names)
        move_to_present(u, dir);
    if (after && is_saved(u, dir, news.requested_ns))
        set_state(dir, state, after);
    else if (is_news || has_other_names)
        set_state(dir, state, 0);
}

bool date_follow(const struct run *u, struct meta_inode *dir, struct date_news news)
{
    const struct directory_date *listed = news.listed ?: &(const struct directory_date){};
    const struct meta_inode old = *dir;
    if (!is_in_bucket(u, dir)) {
        if (news.has_changed || (dir->ufs_flags & UFS_FLAG_FORGOTTEN && is_newer(news.newest_ns, dir)))
            move_to_present(u, dir);
    } else if (news.has_lost_name) {
        move_to_present(u, dir);
        set_state(dir, EXACT, is_saved(u, dir, news.requested_ns) ? directory_date_fingerprint(listed) : 0);
    } else if (state_of(u, dir) == UNDATED) {
        if (news.has_changed)
            date_restart(u, dir);
        follow_undated(u, dir, listed);
    } else {
        follow_dated(u, dir, news, listed);
    }
    if (news.listed)
        set_flag(dir, UFS_FLAG_FORGOTTEN, false);
    return differs(dir, &old);
}

bool date_needs_row(const struct run *u, const struct meta_inode *i)
{
    if (!is_in_bucket(u, i) || read_only(u, i->attachment) || state_of(u, i) == UNDATED)
        return false;
    return i->ufs_flags & UFS_FLAG_NOTICED || state_of(u, i) == ESTIMATED_WRITABLE;
}

void date_forget(const struct run *u, struct meta_inode *dir)
{
    if (dir->flags & ATTR_INCOMPLETE)
        return;
    dir->ufs_flags |= UFS_FLAG_FORGOTTEN;
    set_flag(dir, UFS_FLAG_LARGE, is_large(dir));
    fresh_forget(&u->m->looked_up, search_id(dir));
}
