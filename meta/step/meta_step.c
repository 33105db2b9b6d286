/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The building blocks that the namespace's operations share. They resolve and check the names in a message, in Linux's
 * order, decide when a store must be queried, and create and unlink inodes. They call lower layers only, never an
 * operation.
 */
#include <dirent.h>

#include "base/clock.h"
#include "meta/access/meta_acl.h"
#include "meta/lease/meta_catalog.h"
#include "meta/lease/meta_delegation.h"
#include "meta/meta_path.h"
#include "meta/step/meta_quota.h"
#include "meta/access/meta_subtree.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_forget.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"
#include "wire/catalog.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"
#include "attachment/object_growth.h"

#define WITNESSES_MAX    8u /* A request tries at most this many HEADs to confirm a directory: a whole tree may be gone. */
#define OLD_FIXED_DATE_S 946684800u

/* --- reading inodes ---------------------------------------------------------------------------------------------- */

int check_name(struct text name)
{
    if (name.n == 0)
        return -ENOENT;
    if (name.n > META_NAME_MAX)
        return -ENAMETOOLONG;
    if (name.p[0] == '.' && (name.n == 1 || (name.n == 2 && name.p[1] == '.')))
        return -EINVAL;
    return memchr(name.p, '/', name.n) || memchr(name.p, 0, name.n) ? -EINVAL : 0;
}

/* Note that the request concerns this inode. The response follows the strictest ack mode among the attachments of such
 * inodes (master_ack.h). */
static void note_concerned(struct run *u, const struct meta_inode *i)
{
    const struct registry_row *k = i->attachment ? registry_find(&u->m->attachments, i->attachment) : NULL;
    u->q->attachment = i->attachment ? i->attachment : u->q->attachment;
    forget_note_use(u, i);
    u->q->acks |= (uint8_t)(1u << (k && k->now ? meta_attachment_ack(&k->attachment) : ATTACHMENT_ACK_CLUSTER));
}

/* Does this orphan count as gone for the caller? It does if nobody has a handle on it, and the caller has reported all
 * its handles. It then only waits for the purge, or for other sessions to report. A detached directory exists until it
 * is empty. */
static bool is_gone(const struct run *u, const struct meta_inode *i)
{
    if (!(i->flags & INODE_ORPHAN) || i->entries || handle_any(&u->m->sessions, i->id))
        return false;
    const bool opens_anew = u->q->type == MSG_open && !(u->q->message.head.flags & OP_WAS_OPEN);
    if (!opens_anew && catalog_may_be_open(u, i))
        return false;
    const struct session *s = session_find(&u->m->sessions, u->q->caller.session);
    return s && s->reported && !writeback_may_open_removed(s, i);
}

int read_target(struct run *u, uint64_t id, struct meta_inode *ret)
{
    int r = read_inode(u, id, ret);
    if (r == 0)
        note_concerned(u, ret);
    if (r == 0)
        r = delegation_enter(u, ret) ?: catalog_recall(u, ret);
    if (r == 0 && is_gone(u, ret))
        r = -ESTALE;
    return r == -ENOENT ? -ESTALE : r;
}

int read_directory(struct run *u, uint64_t id, struct meta_inode *ret)
{
    int r = read_target(u, id, ret);
    return r == 0 && !S_ISDIR(ret->mode) ? -ENOTDIR : r;
}

/* --- names that are missing or stale, and queries to the store --------------------------------------------------- */

/* Returns the id of a query to the store about this directory. The id changes when names are forgotten there, so that
 * the request queries again. That cannot repeat for ever: the request has marked the directory as used, so its names
 * stay for this period. */
static uint64_t question_of(const struct run *u, uint64_t directory)
{
    const struct meta *m = u->m;
    const uint64_t count = m->forgettings[directory % array_size(m->forgettings)] +
                           m->forgetting.periods[directory % array_size(m->forgetting.periods)];
    return u->q->type == MSG_compare ? directory : directory ^ count << 48;
}

bool has_response(const struct meta_request *q, uint64_t question, struct text name)
{
    uint64_t one = hash_bytes(question, name.p, name.n), all = hash_bytes(question, NULL, 0), hash;
    for (size_t at = 0; at < q->requested.n; at += sizeof(hash)) {
        memcpy(&hash, q->requested.p + at, sizeof(hash));
        if (hash == one || hash == all)
            return true;
    }
    return false;
}

/* Has this request already queried the store for the name? A query without a LIST counts too: its id is the bitwise
 * complement. */
static bool was_requested(const struct run *u, uint64_t directory, struct text name)
{
    const uint64_t question = question_of(u, directory);
    return has_response(u->q, question, name) || has_response(u->q, ~question, name);
}

/* Does the caller accept the current rows, however stale? */
static bool accepts_stale(const struct run *u)
{
    return u->q->op->has_head && u->q->message.head.flags & OP_KNOWN;
}

/* Returns the age of the calling job, or 0 for other callers. A job wants names that were fetched after it began. */
static uint64_t job_age_ns(const struct run *u)
{
    const uint32_t n = u->q->op->has_head ? (u->q->message.head.flags & OP_AGE_MASK) >> OP_AGE_SHIFT : 0;
    return n ? max(1ull << (n - 1), (unsigned long long)u->q->message.head.job_ms) * 1000000 : 0;
}

static bool may_be_old(const struct run *u, const struct meta_inode *dir)
{
    return u->q->op->has_head && (u->q->message.head.flags & OP_MAY_BE_OLD || u->q->type == MSG_publish) &&
           writeback_attr_flags(u, dir->attachment) & ATTR_IN_BUCKET;
}

static bool has_mostly_files(const struct meta_inode *dir)
{
    return (dir->nlink - 2ull) * 8 < dir->entries;
}

static bool is_in_tree(const struct run *u, const struct meta_inode *dir)
{
    return has_mostly_files(dir) && !(dir->flags & ATTR_INCOMPLETE) && is_cached(u, dir->attachment) &&
           origin_is_bucket(u, dir->attachment) && !(u->q->op->has_head && u->q->message.head.flags & OP_FRESH);
}

/* Does the request only pass through dir to a subdirectory? Renewing that one also confirms its name, so the listing of
 * dir need not be renewed. */
static bool only_passes_through(const struct run *u, const struct meta_inode *dir, uint64_t child)
{
    return child && !has_mostly_files(dir) && origin_is_plain(u, dir->attachment) &&
           (dir->entries >= META_IMPORT_NAMES || fresh_at(&u->m->listed, child));
}

static uint64_t began_ns(const struct run *u)
{
    return u->q->as_of_ns - min(meta_request_age_ns(u->q), u->q->as_of_ns);
}

/* Is the listing of dir, or the name of child unless that is 0, too stale to show? *oldest gets the earliest time of a
 * query that would do. It also shortens the response's lease, and sets q->expiring. */
static bool is_stale(struct run *u, const struct meta_inode *dir, uint64_t child, uint64_t *oldest)
{
    uint64_t allowed = max_staleness_in(u, dir);
    *oldest = 0;
    if (u->q->as_of_ns && u->q->op->has_head && u->q->message.head.flags & OP_FRESH && is_cached(u, dir->attachment))
        allowed = min(allowed, job_age_ns(u));
    if (!u->q->as_of_ns || allowed == UINT64_MAX || accepts_stale(u))
        return false;
    struct fresh_verdict v = judge_names(u, dir->id, 0, allowed);
    /* Report a listing that is about to expire, so that the daemon renews it. A slow listing is not renewed together
     * with others. */
    if (v.expiring && !job_age_ns(u) && !only_passes_through(u, dir, child))
        u->q->expiring = (struct meta_expiring){dir->id, fresh_at(&u->m->listed, dir->id), allowed, dir->entries,
                                                is_in_tree(u, dir) && !fresh_at(&u->m->took, dir->id)};
    if (child)
        v = judge_names(u, dir->id, child, allowed);
    const uint64_t lease = u->m->options.lease_ms;
    *oldest = v.oldest_ns;
    u->lease_reduction_ms = max(u->lease_reduction_ms, (uint32_t)(lease - min(v.left_ns / 1000000, lease)));
    return !v.fresh && !may_be_old(u, dir);
}

static bool is_listed(const struct run *u, const struct meta_inode *dir)
{
    return accepts_stale(u) || !(dir->flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN));
}

static bool is_lookup_or_walk(const struct run *u)
{
    return u->q->type == MSG_lookup || u->q->type == MSG_walk;
}

static bool walks_through(const struct run *u, struct text name)
{
    const struct text *path = &u->q->message.walk.path;
    return u->q->type == MSG_walk && name.p + name.n != path->p + path->n;
}

static enum meta_sought sought_of(const struct run *u, struct text name)
{
    const uint32_t flags = is_lookup_or_walk(u) ? u->q->message.head.flags : 0;
    if (!(flags & OP_WANTS_FILE) || walks_through(u, name))
        return SOUGHT_ANY;
    return flags & OP_AS_OBJECT ? SOUGHT_OBJECT : SOUGHT_FILE;
}

/* Limits the query that request_from_store() has prepared to what is sought, which may save a LIST. A query for a whole
 * listing stays as it is. */
static void narrow_query(struct meta_unlisted *unlisted, enum meta_sought sought)
{
    if (!unlisted->name.n || sought == SOUGHT_ANY)
        return;
    unlisted->sought = sought;
    unlisted->question = ~unlisted->question;
}

/*
 * May the store be queried for one name, and not for the whole listing? A removed name stays in the store for a while,
 * and writeback_hides() recognizes it reliably only in a directory that was listed before. So read_old_name() lists a
 * writable directory before its first change, which leaders of feature level 12 did not. A small, listed directory is
 * listed whole again, which takes one page.
 */
static bool may_request_one_name(const struct run *u, const struct meta_inode *dir)
{
    if (!writeback_is_on(u, dir->attachment))
        return !listed_whole(u, dir->attachment);
    return is_lookup_or_walk(u) && (!is_listed(u, dir) || dir->entries >= META_IMPORT_NAMES);
}

/* Is this a large, listed, writable directory? There, a change starts a new listing, which serves the next changes, but
 * does not wait for its end. */
static bool is_large_and_known(const struct run *u, const struct meta_inode *dir)
{
    return writeback_is_on(u, dir->attachment) && is_listed(u, dir) && dir->entries >= META_IMPORT_NAMES;
}

/* Prepare q->unlisted, and return -CV_NOT_LISTED. Errors: -ENOENT the directory has no key in the store. */
static int request_from_store(struct run *u, const struct meta_inode *dir, struct text name, uint64_t oldest,
                              bool known)
{
    struct meta_request *q = u->q;
    const bool alone = may_request_one_name(u, dir), wants_listing = !alone && name.n && is_large_and_known(u, dir);
    if (!alone && !wants_listing)
        name.n = 0;
    char key[META_ORIGIN_KEY_MAX];
    struct text at;
    int r = origin_key(u, dir, key, &at);
    q->data.n = 0;
    if (r == 0 && at.n)
        r = buf_append(&q->data, at.p, at.n);
    if (r == 0 && at.n)
        r = buf_append(&q->data, "/", 1);
    if (r < 0)
        return r == -CV_NOT_PREPARED || r == -ENOMEM ? r : -ENOENT;
    q->unlisted =
        (struct meta_unlisted){dir->id, dir->attachment, key_of(q->data.p, (uint32_t)q->data.n), name, oldest, known};
    q->unlisted.wants_listing = wants_listing;
    q->unlisted.in_tree = known && oldest < began_ns(u) && is_in_tree(u, dir);
    q->unlisted.question = question_of(u, dir->id);
    if (job_age_ns(u) && oldest < began_ns(u))
        q->unlisted.serves_ns = max_staleness_ns(u, dir->attachment);
    return -CV_NOT_LISTED;
}

/* Was the directory's last listing speculative? Such a listing proves that names exist, but not that they are absent: a
 * prefetch must not hide an object that was put after it. In mode fs any listing is final. */
static bool is_speculative(const struct run *u, const struct meta_inode *dir)
{
    return u->q->as_of_ns && !accepts_stale(u) && fresh_at(&u->m->guessed, dir->id) && !writes_back(u, dir->attachment);
}

/* Handles a name that the namespace lacks. Returns -ENOENT, or -CV_NOT_LISTED if the store may have the name. */
static int confirm_absent(struct run *u, const struct meta_inode *dir, struct text name)
{
    uint64_t oldest = 0;
    if (!dir->nlink || !has_ufs(u, dir->attachment))
        return -ENOENT;
    const bool is_fresh = !is_stale(u, dir, 0, &oldest) && is_listed(u, dir);
    if (is_fresh) {
        if (!is_speculative(u, dir))
            return -ENOENT;
        oldest = began_ns(u);
        u->lease_reduction_ms = u->m->options.lease_ms;
    }
    const enum meta_sought sought = origin_is_bucket(u, dir->attachment) ? sought_of(u, name) : SOUGHT_ANY;
    if (was_requested(u, dir->id, name)) {
        /* Grant no lease after a mere HEAD, since a directory may have the name. */
        u->q->barrier.refused |= sought == SOUGHT_OBJECT;
        return -ENOENT;
    }
    const int r = request_from_store(u, dir, name, oldest, is_listed(u, dir));
    if (r == -CV_NOT_LISTED) {
        narrow_query(&u->q->unlisted, sought);
        u->q->unlisted.guess_lacks_name = is_fresh;
    }
    return r;
}

/* Is the directory's listing renewed before its times are shown? Programs poll the time of a directory that they have
 * listed. */
bool is_dated(const struct run *u, const struct meta_inode *i)
{
    return S_ISDIR(i->mode) && i->entries < META_IMPORT_NAMES && is_listed(u, i) && is_cached(u, i->attachment) &&
           !(fresh_at(&u->m->guessed, i->id) == UINT64_MAX && origin_is_plain(u, i->attachment));
}

/* Queries the store for a name, or returns -ENOENT if the request has already done so. The directory is read again,
 * because a walk has freed its strings, and reading a child has overwritten them. */
static int request_again(struct run *u, uint64_t directory, struct text name, uint64_t oldest)
{
    struct meta_inode dir;
    return was_requested(u, directory, name) ? -ENOENT : read_inode(u, directory, &dir) ?: request_from_store(u, &dir, name, oldest, true);
}

static int request_object(struct run *u, uint64_t directory, struct text name, uint64_t oldest)
{
    struct meta_request *q = u->q;
    char copy[META_NAME_MAX]; /* a copy, since the name may point into the name cache, which a read may change */
    name.p = memcpy(copy, name.p, name.n);
    const int r = request_again(u, directory, name, oldest);
    if (r != -CV_NOT_LISTED)
        return r;
    if (buf_append(&q->data, name.p, name.n) < 0)
        return -ENOMEM;
    q->unlisted.key.p = (const char *)q->data.p;
    q->unlisted.name.p = q->unlisted.key.p + q->unlisted.key.n;
    narrow_query(&q->unlisted, SOUGHT_KNOWN_FILE);
    return r;
}

/* Confirms a stale name with a HEAD if it can, since a LIST costs as much as 12 HEADs. A HEAD confirms a file. A HEAD
 * of any file below a directory, its *witness*, confirms the directory. Errors: -ENOENT a full lookup is needed. */
static int request_head_or_list(struct run *u, const struct meta_inode *dir, struct text name, uint64_t child,
                                uint64_t oldest)
{
    struct meta_inode i;
    const bool plain = origin_is_plain(u, dir->attachment);
    if ((job_age_ns(u) || !plain) && sought_of(u, name) == SOUGHT_ANY)
        return -ENOENT;
    const int r = read_inode(u, child, &i);
    if (r < 0 || i.attachment != dir->attachment || (!plain && !(i.flags & INODE_UNCHECKED)))
        return r ?: -ENOENT;
    if (!S_ISDIR(i.mode))
        return walks_through(u, name) ? -ENOENT : request_object(u, dir->id, name, oldest);
    if (job_age_ns(u))
        return -ENOENT;
    for (bool on_way = u->q->type == MSG_lookup; on_way; on_way = meta_path_only_directory(u->m, &i))
        /* List this directory instead: all known paths lead to it, so it would be listed next anyway. */
        if (is_dated(u, &i))
            return request_again(u, i.id, TEXT(""), oldest);
    const struct text witness =
        u->q->requested.n < WITNESSES_MAX * sizeof(uint64_t) ? meta_path_any_file(u->m, &i) : TEXT("");
    return witness.n ? request_object(u, i.id, witness, oldest) : -ENOENT;
}

/* Handles a name that the namespace has. Returns 0, or -CV_NOT_LISTED if the name is stale, so that its object may be
 * gone or replaced. */
static int confirm_present(struct run *u, const struct meta_inode *dir, struct text name, uint64_t child)
{
    uint64_t oldest;
    if (!dir->attachment || !is_stale(u, dir, child, &oldest) || was_requested(u, dir->id, name))
        return 0;
    int r = request_head_or_list(u, dir, name, child, oldest);
    if (r == -ENOENT)
        r = request_again(u, dir->id, name, oldest);
    return r == -ENOENT ? 0 : r;
}

/* Checks a file with INODE_UNCHECKED. Returns 0, or -CV_NOT_LISTED if the request has to know whether a directory has
 * its name. */
static int check_file(struct run *u, uint64_t directory, struct text name, uint64_t child)
{
    struct meta_inode dir;
    uint64_t oldest;
    if (!u->q->as_of_ns || accepts_stale(u) || sought_of(u, name) != SOUGHT_ANY ||
        has_response(u->q, question_of(u, directory), name))
        return 0;
    int r = read_inode(u, directory, &dir);
    if (r < 0 || (writes_back(u, dir.attachment) && is_listed(u, &dir))) /* in mode fs a listing is final */
        return r;
    is_stale(u, &dir, child, &oldest);
    r = request_from_store(u, &dir, name, oldest, true);
    return r == -ENOENT ? 0 : r;
}

static int require_all_names(struct run *u, const struct meta_inode *dir, bool first, bool guess_will_do)
{
    uint64_t oldest = 0;
    if (!dir->nlink || !has_ufs(u, dir->attachment))
        return 0;
    const bool doubtful = is_stale(u, dir, 0, &oldest) || (!guess_will_do && is_speculative(u, dir));
    if ((!(doubtful && first) && is_listed(u, dir)) || was_requested(u, dir->id, (struct text){NULL, 0}))
        return 0;
    int r = request_from_store(u, dir, (struct text){NULL, 0}, oldest, is_listed(u, dir));
    return r == -ENOENT ? 0 : r;
}

int require_listing(struct run *u, const struct meta_inode *dir, bool first)
{
    return require_all_names(u, dir, first, false);
}

int read_fresh_name(struct run *u, const struct meta_inode *dir, struct text name)
{
    if (!u->q->as_of_ns || !dir->nlink || !writeback_goes_first(u, dir->attachment) || was_requested(u, dir->id, name))
        return 0;
    int r = request_from_store(u, dir, name, began_ns(u), is_listed(u, dir));
    /* Query the store only for this name, not for a whole listing. writeback_hides() filters out a name that write-back
     * is still removing. */
    if (r == -CV_NOT_LISTED && is_listed(u, dir)) {
        u->q->unlisted.name = name;
        u->q->unlisted.wants_listing = false;
    }
    return r == -ENOENT ? 0 : r;
}

int require_times(struct run *u, const struct meta_inode *i)
{
    return is_dated(u, i) ? require_all_names(u, i, true, true) : 0;
}

uint64_t fresh_left_ns(struct run *u, const struct meta_inode *dir, uint64_t child)
{
    const uint64_t allowed_ns = max_staleness_in(u, dir);
    uint64_t oldest;
    if (allowed_ns == UINT64_MAX)
        return UINT64_MAX;
    return !u->q->as_of_ns || is_stale(u, dir, child, &oldest) ? 0 : judge_names(u, dir->id, child, allowed_ns).left_ns;
}

int require_comparison(struct run *u, const struct meta_inode *dir, bool known_only)
{
    if (!dir->nlink || !has_ufs(u, dir->attachment))
        return -ENODATA;
    if (known_only && dir->flags & INODE_LISTING_UNKNOWN)
        return -ENOENT;
    return was_requested(u, dir->id, (struct text){NULL, 0})
               ? 0
               : request_from_store(u, dir, (struct text){NULL, 0}, began_ns(u), false);
}

/* --- existing and new names -------------------------------------------------------------------------------------- */

int read_old_name(struct run *u, const struct meta_inode *parent, struct text name, struct meta_inode *ret)
{
    struct meta_dentry d;
    int r = may(&u->q->caller, parent, MAY_EXEC);
    if (r == 0)
        r = check_name(name);
    if (r == 0 && !is_lookup_or_walk(u) && !is_listed(u, parent) && writeback_is_on(u, parent->attachment))
        r = require_listing(u, parent, false);
    if (r == 0)
        r = read_name(u, parent->id, name, &d);
    else
        return r;
    if (r < 0)
        return r == -ENOENT ? confirm_absent(u, parent, name) : r;
    /* The child counts as used even while the request waits for the store. */
    used_note(&u->m->forgetting.used, d.child);
    r = confirm_present(u, parent, name, d.child);
    if (r == 0)
        r = read_inode(u, d.child, ret);
    if (r == 0 && ret->flags & INODE_UNCHECKED)
        r = check_file(u, parent->id, name, d.child) ?: read_inode(u, d.child, ret);
    if (r == 0 && is_vacant(ret)) /* read the parent again, since reading the child may have overwritten its strings */
        return read_inode(u, parent->id, ret) ?: confirm_absent(u, ret, name);
    if (r == 0)
        note_concerned(u, ret);
    if (r == 0)
        subtree_reached(u, parent->id, ret);
    if (r == 0)
        r = delegation_check(u, ret) ?: catalog_recall(u, ret);
    return r == -ENOENT ? -CV_BAD_FORMAT : r; /* a name without an inode is damage */
}

int read_vacant(struct run *u, const struct meta_inode *dir, struct text name, struct meta_inode *ret)
{
    struct meta_dentry d;
    const uint32_t mark = texts_mark(u);
    int r = dir->nlink > 2 && has_ufs(u, dir->attachment) ? read_name(u, dir->id, name, &d) : -ENOENT;
    if (r == 0)
        r = d.type == DT_DIR ? read_inode(u, d.child, ret) : -ENOENT;
    if (r == 0 && is_vacant(ret))
        return 1;
    texts_release(u, mark);
    ret->id = 0;
    return r == -ENOENT ? 0 : r;
}

int read_new_name(struct run *u, uint64_t parent, struct text name, struct meta_inode *ret)
{
    struct meta_dentry d;
    int r = read_directory(u, parent, ret);
    if (r == 0)
        r = may(&u->q->caller, ret, MAY_EXEC);
    if (r == 0)
        r = check_name(name);
    if (r < 0)
        return r;
    r = read_name(u, parent, name, &d);
    if (r == 0)
        r = read_vacant(u, ret, name, &(struct meta_inode){});
    if (r == -ENOENT || r > 0)
        r = confirm_absent(u, ret, name);
    if (r != -ENOENT)
        return r == 0 ? -EEXIST : r;
    if (ret->nlink == 0)
        return -ENOENT; /* the directory was removed while somebody had it open */
    if (read_only(u, ret->attachment))
        return -CV_READ_ONLY_MOUNT;
    r = may(&u->q->caller, ret, MAY_WRITE | MAY_EXEC);
    return r < 0 ? r : writeback_read_doomed(u, ret);
}

/* --- writing rows ------------------------------------------------------------------------------------------------ */

void directory_changed(struct run *u, struct meta_inode *d, int entries, int links)
{
    d->entries += (uint64_t)entries;
    d->nlink += (uint32_t)links;
    d->change++;
    d->mtime_ns = d->ctime_ns = inode_time(u);
    if (!d->attachment)
        return;
    attachment_written(u, d->attachment); /* the store lacks this change of names, too */
    /* One request can create a directory and its first name. With equal times, the directory would count as unchanged,
     * and its time would be fetched from the bucket (meta_date.c). */
    d->btime_ns -= d->btime_ns == d->mtime_ns;
    d->ufs_flags &= ~UFS_FINGERPRINT_MASK;
}

_Static_assert(INODE_STAGED == ATTR_STAGED && INODE_UNCHECKED == ATTR_UNCHECKED, "clients see the flags of the row");

/* A mkdir of STAGING_NAME from a delegation's log does not get INODE_STAGED, since its mount has already shown the
 * inode without that flag. */
bool new_node_is_staged(const struct run *u, const struct meta_inode *parent, const struct new_node *n)
{
    return parent->flags & INODE_STAGED || (S_ISDIR(n->mode) && text_equal(n->name, TEXT(STAGING_NAME)) && !u->logged);
}

struct meta_inode new_node_inode(const struct run *u, const struct meta_inode *parent, const struct new_node *n)
{
    const struct meta_caller *c = &u->q->caller;
    bool directory = S_ISDIR(n->mode);
    uint32_t shift = u->logged     ? u->logged->block_shift
                     : u->replayed ? u->replayed->block_shift
                                   : u->m->options.block_shift;
    struct meta_inode i = {
        .mode = n->mode,
        .uid = c->uid,
        .gid = parent->mode & S_ISGID ? parent->gid : c->gid,
        .nlink = directory ? 2 : 1,
        .parent = parent->id,
        .attachment = parent->attachment,
        .quota = quota_within(u, parent),
        .change = 1,
        .flags = new_node_is_staged(u, parent, n) ? INODE_STAGED : 0,
        .size = n->target.n,
        .rdev = n->rdev,
        .target = n->target,
        .block_shift = S_ISREG(n->mode) && shift != META_BLOCK_SHIFT ? (uint8_t)shift : 0,
    };
    i.mtime_ns = i.atime_ns = i.ctime_ns = i.btime_ns = inode_time(u);
    if (parent->mode & S_ISGID && directory)
        i.mode |= S_ISGID;
    else if ((n->mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP) && !is_root(c) && !in_group(c, i.gid))
        i.mode &= ~(uint32_t)S_ISGID; /* only members of a group may create its set-gid programs */
    acl_inherit(parent, n->masked, &i);
    i.ufs_at = n->prefix;
    i.ufs_etag = n->prefix.n ? TEXT(TAG_IMPLICIT) : TEXT(""); /* the directory is known to have no object */
    return i;
}

int put_new_node(struct run *u, struct meta_inode *parent, const struct new_node *n, struct meta_inode *ret)
{
    const bool directory = S_ISDIR(n->mode);
    *ret = new_node_inode(u, parent, n);
    ret->id = id_take(u);
    if (u->logged)
        delegation_inherit(u, parent, ret);
    if (u->may_provide) /* mark the first epoch as used: a provisional grant may be lost after workers acted on it */
        ret->epoch = next_epoch(u, ret);
    if (!n->prefix.n)
        writeback_made(u, ret, n->name);
    else if (fresh_at(&u->m->listed, parent->id) && !fresh_at(&u->m->guessed, parent->id))
        /* The new directory counts as listed with its parent, since no key lay below it then. */
        fresh_note(&u->m->listed, ret->id, fresh_at(&u->m->listed, parent->id));
    if (S_ISREG(ret->mode) && !n->opened)
        writeback_finalize(u, ret, FINALIZER_PATH, 0);
    put_inode(u, ret);
    if (directory)
        tree_set_complete(&u->m->tree, ret->id, true);
    if (n->name.n) {
        directory_changed(u, parent, 1, directory);
        put_inode(u, parent);
        put_name(u, parent->id, n->name, ret->id, (uint8_t)IFTODT(ret->mode));
    }
    u->m->now.inodes++;
    u->m->now.directories += directory;
    u->m->now.bytes += ret->size;
    u->result.inode = ret->id;
    u->result.other = parent->id;
    return 0;
}

void put_orphan(struct run *u, struct meta_inode *i, bool held)
{
    struct meta *m = u->m;
    uint8_t key[META_KEY_MAX], value[16];
    i->flags |= INODE_ORPHAN;
    put_inode(u, i);
    put_row(u, META_TABLE_orphan, key_of(key, meta_key_id(META_TABLE_orphan, i->id, key)),
            key_of(value, meta_u64_encode(u->now_ns, value)));
    m->now.orphans++;
    if (held)
        handle_set_orphan(&m->sessions, i->id); /* the last close purges the orphan, or else the scan of orphans */
    else
        purge_wanted(m, i->id);
}

int drop_link(struct run *u, struct meta_inode *i)
{
    struct meta *m = u->m;
    bool directory = S_ISDIR(i->mode), held = handle_any(&m->sessions, i->id) || eviction_leaves_to_silent(m, i);
    i->ctime_ns = inode_time(u);
    i->nlink = directory ? 0 : i->nlink - 1;
    if (i->nlink) {
        put_inode(u, i);
        return LINK_LEFT;
    }
    if (!held && !i->writeback_due_ns && !i->xattr_count && !i->entries && !(i->flags & INODE_HAS_EXTENTS) &&
        !catalog_may_be_open(u, i)) {
        if (i->flags & INODE_HAS_INLINE)
            inline_drop(u, i);
        put_no_inode(u, i);
        m->now.inodes--;
        m->now.directories -= directory;
        m->now.bytes -= i->size;
        return i->base_version || i->epoch ? LINK_GONE : LINK_NEVER;
    }
    put_orphan(u, i, held);
    return LINK_ORPHAN;
}

void drop_imported(struct run *u, struct meta_inode *dir, struct text name, struct meta_inode *i)
{
    const bool directory = S_ISDIR(i->mode);
    put_name(u, dir->id, name, 0, 0);
    notice_name_removed(u, dir->id, name, i->id);
    const int left = drop_link(u, i);
    put_op(u, directory ? REDO_rmdir : REDO_unlink, i->id, dir->id, (uint64_t)left);
    dir->entries--;
    dir->nlink -= directory;
}

void orphan_adopt(struct run *u, struct meta_inode *i, const struct meta_inode *parent)
{
    uint8_t key[META_KEY_MAX];
    notice_inode(u, i);
    put_no_row(u, META_TABLE_orphan, key_of(key, meta_key_id(META_TABLE_orphan, i->id, key)));
    u->m->now.orphans--;
    i->flags &= ~(uint32_t)INODE_ORPHAN;
    i->parent = parent->id;
    quota_follow(u, i, parent);
}

/* --- responses --------------------------------------------------------------------------------------------------- */

/* Only a caller who may read a directory gets its lease, because the notices carry names. */
void lease_cover(const struct run *u, const struct meta_inode *i)
{
    struct lease_barrier *barrier = &u->q->barrier;
    if (barrier->refused)
        return;
    barrier->refused = u->q->replayed || (u->q->op->has_head && u->q->message.head.flags & OP_FOR_TICKET) ||
                       (S_ISDIR(i->mode) && may(&u->q->caller, i, MAY_READ) < 0);
    barrier->mark.of_store |= max_staleness_ns(u, i->attachment) != UINT64_MAX;
    notice_shown(u, i);
}

/* Version 0.7 has stored 2000-01-01 for directories whose time it did not know. A search replaces that, but a frozen
 * attachment gets none, and a store may be down. */
static void hide_fixed_date(const struct run *u, struct rec_attr *a, const struct meta_inode *i)
{
    const bool is_searched = (i->ufs_flags & UFS_FLAG_SEARCHED) == UFS_FLAG_SEARCHED;
    if (!S_ISDIR(i->mode) || a->mtime_ns / NS_PER_S != OLD_FIXED_DATE_S || i->mtime_ns != i->btime_ns || is_searched ||
        !has_ufs(u, i->attachment))
        return;
    const uint64_t attached_ns = registry_find(&u->m->attachments, i->attachment)->attachment.created_ns;
    a->atime_ns = a->mtime_ns = a->btime_ns = attached_ns;
    a->ctime_ns = max(a->ctime_ns, attached_ns);
}

void attr_fill(const struct run *u, struct rec_attr *a, const struct meta_inode *i)
{
    const bool never_changes = read_only(u, i->attachment) && !object_grows(i->ufs_version);
    lease_cover(u, i);
    forget_note_shown(u, i);
    *a = (struct rec_attr){
        .inode = i->id,
        .mode = i->mode,
        .nlink = i->nlink,
        .uid = id_shown(&u->q->rights, ID_USER, i->uid),
        .gid = id_shown(&u->q->rights, ID_GROUP, i->gid),
        .rdev = i->rdev,
        .size = i->size,
        .blocks = S_ISREG(i->mode) ? (content_allocated(i) + 511) / 512 : 0,
        .atime_ns = (uint64_t)i->atime_ns,
        .mtime_ns = (uint64_t)i->mtime_ns,
        .ctime_ns = (uint64_t)i->ctime_ns,
        .btime_ns = (uint64_t)i->btime_ns,
        .version = i->change,
        .flags = i->flags | (i->xattr_count ? INODE_HAS_XATTR : 0) | (i->acl.n ? INODE_ACL : 0) |
                 (i->default_acl.n ? INODE_DEFAULT_ACL : 0) | (never_changes ? ATTR_READ_ONLY : 0) |
                 writeback_attr_flags(u, i->attachment),
    };
    hide_fixed_date(u, a, i);
}
