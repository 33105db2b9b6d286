/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the number of names in the master within its limit, by forgetting unused imported files. The leader does not
 * know what the workers have cached, so one worker drives this (worker/job/worker_forgetting.h):
 *
 *      forget_scan     the leader offers files that it could forget, in the order of their rows
 *                      the worker leaves out those that any worker has blocks of
 *      forget          the leader checks the others again, and forgets them
 *
 * A file stays
 * - unless it is just what a listing would bring back: its attachment has mode cache and is not frozen, and nobody has
 *   changed it here;
 * - while write-back has work in its attachment, because write-back relies on complete listings;
 * - while it is open, and for one to two periods after its last use (meta_used.h);
 * - while its directory is being listed, or is completely listed and in use. A program may be going through that
 *   listing;
 * - while a catalog has it, because a client may have it open. So `forget` first recalls it, and forgets it when the
 *   worker repeats the request;
 * - while the kernel of a mount holds it, because it may be a bind mount or a working directory. So `forget` also
 *   queries the mounts first (meta_mounted.h);
 * - while its directory is completely listed, if it has no content. No worker could report it as cached or pinned.
 *
 * An empty directory goes by the same rules, in a later pass than its files.
 */
#include "base/bytes.h"
#include "base/clock.h"
#include "meta/access/meta_reserved.h"
#include "meta/lease/meta_catalog.h"
#include "meta/lease/meta_delegation.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_forget.h"
#include "meta/step/meta_date.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"

#define LOW_TENTHS 9 /* forgetting stops at this many tenths of the bound */
/* The bitmap of recently used inodes has one bit for this many bytes of the name cache. A cached name takes about 180
 * bytes. */
#define MEMORY_A_BIT    32
#define RESPONSE_LEASES 3 /* the worker waits this many leases for the responses of mounts */

/* ---- the bound ---- */

static uint64_t excess_of(const struct meta *m)
{
    const uint64_t names = m->now.inodes - m->now.orphans, low = m->forgetting.names_max / 10 * LOW_TENTHS;
    return m->forgetting.is_due && names > low ? names - low : 0;
}

static bool count_mount(void *arg, struct session *s)
{
    struct mounted *t = arg;
    t->mounts += s->is_mount;
    if (s->is_mount)
        t->responded = min(t->responded, (uint64_t)s->held_stamp);
    return true;
}

static void collect_responses(struct meta *m, uint64_t now_ns)
{
    struct forgetting *f = &m->forgetting;
    struct mounted *t = &f->mounted;
    const uint64_t before = max(t->responded, (uint64_t)m->epoch << 32);
    t->responded = t->stamp = max(t->stamp, before);
    t->mounts = 0;
    session_each(&m->sessions, count_mount, t);
    t->responded = max(t->responded, before);
    if (t->responded > before || t->responded == t->stamp)
        f->responded_ns = now_ns;
    f->mounts_respond = now_ns - f->responded_ns < RESPONSE_LEASES * NS_PER_MS * m->options.lease_ms;
}

void meta_forget_tick(struct meta *m, uint64_t now_ns, uint64_t names_max, uint64_t period_ns)
{
    struct forgetting *f = &m->forgetting;
    if ((!f->used.current || now_ns >= f->period_began_ns + period_ns) &&
        used_next_period(&f->used, m->options.memory_bytes / MEMORY_A_BIT) == 0)
        f->period_began_ns = now_ns;
    if (!f->shown.previous)
        f->shown_below = m->next_id;
    while (!f->shown.previous && used_next_period(&f->shown, m->options.memory_bytes / MEMORY_A_BIT) == 0)
        ;
    f->names_max = names_max;
    f->is_due = excess_of(m) || m->now.inodes - m->now.orphans > names_max;
    if (f->is_due)
        collect_responses(m, now_ns);
}

bool meta_forget_is_due(const struct meta *m)
{
    return m->forgetting.used.previous && m->purge_allowed && excess_of(m);
}

uint64_t meta_forget_held_stamp(const struct meta *m)
{
    const struct mounted *t = &m->forgetting.mounted;
    return meta_forget_is_due(m) && t->responded < t->stamp ? t->stamp : 0;
}

/* ---- which files may be forgotten ---- */

/* Can the store bring forgotten names back? A web server cannot list all its files. The cached models of a hub must
 * stay complete while the hub is unreachable. */
static bool can_list_again(const struct run *u, uint32_t attachment)
{
    const struct meta_attachment_row *row = &registry_find(&u->m->attachments, attachment)->attachment;
    return !row->freeze_state && (attachment_is_bucket(row->uri) || attachment_has_directories(row->uri));
}

/* May files of this writable directory be forgotten? It must have no write-back work, delegation or quota. A quota
 * would lose the bytes of forgotten files, and let writers use them again. */
static bool is_at_rest(struct run *u, const struct meta_inode *dir)
{
    return writeback_is_idle(u, dir->attachment, UINT64_MAX) && !dir->quota && !delegation_may_exist(u, dir);
}

static bool is_being_listed(const struct run *u, uint64_t directory)
{
    return u->q->listings && u->q->listings[directory % META_LISTING_COUNTS];
}

static bool may_lose_files(struct run *u, const struct meta_inode *dir)
{
    if (!S_ISDIR(dir->mode) || !dir->nlink || !is_cached(u, dir->attachment) || !can_list_again(u, dir->attachment))
        return false;
    if (is_being_listed(u, dir->id) ||
        (!(dir->flags & ATTR_INCOMPLETE) && used_lately(&u->m->forgetting.used, dir->id)))
        return false;
    return read_only(u, dir->attachment) || is_at_rest(u, dir);
}

/* Would a new import restore this inode exactly? */
static bool is_as_imported(const struct run *u, const struct meta_inode *dir, const struct meta_inode *i)
{
    if (i->flags & ~(uint32_t)(INODE_UNCHECKED | ATTR_INCOMPLETE) || i->epoch || i->writeback_due_ns)
        return false;
    if (S_ISDIR(i->mode) ? i->entries || i->delegation_session || date_needs_row(u, i) : i->nlink != 1)
        return false;
    if (!i->ufs_at.n || i->ufs_at.p[0] == '/' || i->parent != dir->id)
        return false;
    const bool is_written = registry_find(&u->m->attachments, i->attachment)->attachment.written;
    return !forget_would_lose(dir, i) && (!is_written || (i->ctime_ns == i->btime_ns && !i->xattr_count));
}

/* Is this an empty file, a symlink, or a directory that is empty in the store too? */
static bool has_no_content(const struct meta_inode *i)
{
    return S_ISDIR(i->mode) ? !(i->flags & ATTR_INCOMPLETE) && !is_vacant(i) : !S_ISREG(i->mode) || !i->size;
}

/* Returns 1 if the inode may be forgotten. */
static int may_forget(struct run *u, const struct meta_inode *dir, const struct meta_inode *i)
{
    const struct forgetting *f = &u->m->forgetting;
    if (used_lately(&f->used, i->id) || handle_any(&u->m->sessions, i->id) || i->attachment != dir->attachment ||
        !is_as_imported(u, dir, i) || (has_no_content(i) && !(dir->flags & ATTR_INCOMPLETE)))
        return 0;
    if (!S_ISDIR(i->mode))
        return 1;
    if (is_being_listed(u, i->id))
        return 0;
    const int r = reserved_check(u, i);
    return r < 0 ? r : !r;
}

/* The state of forget_scan and forget, which both visit names directory by directory. */
struct visit {
    struct run *u;
    uint64_t id; /* the id of the last directory */
    struct meta_inode dir;
    bool may_lose_files;
    int missing; /* -CV_NOT_PREPARED once a row was missing. The visit goes on, to fetch all at once */
};

/* Returns 1 if the read has succeeded, and 0 if the row is absent or not fetched yet. */
static int outcome_of_read(struct visit *v, int r)
{
    if (r == -CV_NOT_PREPARED)
        v->missing = r;
    return r == -CV_NOT_PREPARED || r == -ENOENT ? 0 : r ?: 1;
}

static int enter_directory(struct visit *v, uint64_t directory)
{
    if (directory == v->id)
        return 0;
    texts_release(v->u, 0);
    const int r = outcome_of_read(v, read_inode(v->u, directory, &v->dir));
    v->id = directory;
    v->may_lose_files = r > 0 && may_lose_files(v->u, &v->dir);
    return min(r, 0);
}

/* Read a file of the current directory. Returns 1 if it may be forgotten. */
static int read_file(struct visit *v, uint64_t inode, struct meta_inode *ret)
{
    const int r = v->may_lose_files ? outcome_of_read(v, read_inode(v->u, inode, ret)) : 0;
    return r > 0 ? may_forget(v->u, &v->dir, ret) : r;
}

/* Returns an id of the current period of use tracking (meta_used.h) that is unique, also across leaders. */
static uint64_t period_of(const struct meta *m)
{
    return (uint64_t)m->epoch << 32 | (uint32_t)m->forgetting.used.period;
}

/* ---- forget_scan ---- */

static int offer_file(struct visit *v, struct text name, struct text value, uint32_t *count)
{
    struct meta_dentry d;
    struct meta_inode i;
    const uint32_t mark = texts_mark(v->u);
    int r = meta_dentry_decode(value, &d);
    if (r == 0)
        r = read_file(v, d.child, &i);
    texts_release(v->u, mark);
    if (r <= 0)
        return r;
    ++*count;
    return rec_file_name_append(&v->u->q->data, &(struct rec_file_name){v->id, name, d.child});
}

int op_forget_scan(struct run *u)
{
    const struct msg_forget_scan *msg = &u->q->message.forget_scan;
    struct msg_forget_scan_response *a = &u->q->response.forget_scan;
    struct visit v = {u};
    struct scan s;
    struct text k, value, last = {};
    uint8_t key[META_KEY_MAX];
    char name[META_NAME_MAX];
    uint32_t count = 0;
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (msg->after.n > META_NAME_MAX)
        return -EINVAL;
    if (!meta_forget_is_due(u->m))
        return 0;
    uint32_t n = meta_key_dentry(msg->directory, msg->after, key);
    key[n++] = 0; /* an appended zero byte gives the smallest following name */
    int r = scan_init(&s, u, META_TABLE_dentry, key_of(key, n), 0, FORGET_NAMES_MAX, false);
    for (uint32_t rows = 0; r == 0 && rows < FORGET_NAMES_MAX && (r = scan_next(&s, &k, &value)) == 0; rows++) {
        uint8_t row[16]; /* a copy, since a read may move the rows of the scan */
        if (k.n <= 8 || k.n > 8 + META_NAME_MAX || value.n > sizeof(row)) {
            r = -CV_BAD_FORMAT;
            break;
        }
        last = (struct text){memcpy(name, k.p + 8, k.n - 8), k.n - 8};
        value.p = memcpy(row, value.p, value.n);
        r = enter_directory(&v, get_be64(k.p)) ?: offer_file(&v, last, value, &count);
    }
    scan_fini(&s);
    if (r == -CV_NOT_PREPARED && last.n) /* return the rows so far as a page */
        r = 0;
    if ((r < 0 && r != -ENODATA) || v.missing)
        return v.missing ?: r;
    const size_t files_n = u->q->data.n;
    last.n = v.may_lose_files ? last.n : 0;
    if (last.n && buf_append(&u->q->data, last.p, last.n) < 0)
        return -ENOMEM;
    *a = (struct msg_forget_scan_response){
        .excess = excess_of(u->m),
        .period = period_of(u->m),
        .files = wire_list_of(&(struct buf){.p = u->q->data.p, .n = files_n}, count),
        .directory = r == -ENODATA ? 0 : v.id + !v.may_lose_files,
        .after = last.n ? key_of(u->q->data.p + files_n, last.n) : TEXT(""),
    };
    return 0;
}

/* ---- held_directories ---- */

/* An inode that a mount's kernel still references counts as used, so the mounts are not queried about it again for a
 * period. */
int op_held_directories(struct run *u)
{
    const struct msg_held_directories *msg = &u->q->message.held_directories;
    const struct forgetting *f = &u->m->forgetting;
    struct session *s = session_find(&u->m->sessions, u->q->caller.session);
    if (!s || !s->is_mount || msg->held.n % sizeof(uint64_t) || msg->stamp > f->mounted.stamp)
        return -EINVAL;
    for (uint32_t at = 0; at < msg->held.n; at += sizeof(uint64_t))
        if (mounted_cancel(&f->mounted, get_le64(msg->held.p + at)))
            used_note(&f->used, get_le64(msg->held.p + at));
    if (msg->stamp > s->held_stamp)
        s->held_stamp = msg->stamp;
    u->q->data.n = 0;
    const int r =
        msg->stamp ? 0 : mounted_list(&f->mounted, max((uint64_t)s->held_stamp, f->mounted.responded), &u->q->data);
    u->q->response.held_directories =
        (struct msg_held_directories_response){f->mounted.stamp, key_of(u->q->data.p, (uint32_t)u->q->data.n)};
    return r;
}

/* ---- forget ---- */

/* Returns 1 if the name still leads to this file, and the file may be forgotten. */
static int read_named_file(struct visit *v, const struct rec_file_name *f, struct meta_inode *ret)
{
    struct meta_dentry d;
    const bool may_exist = v->may_lose_files && check_name(f->name) == 0;
    const int named = may_exist ? outcome_of_read(v, read_name(v->u, f->directory, f->name, &d)) : 0;
    const int r = named < 0 ? named : read_file(v, f->inode, ret);
    return r > 0 ? named && d.child == f->inode : r;
}

struct plan {
    bool may_go[FORGET_NAMES_MAX];
    uint64_t bytes; /* an upper bound of the size of the rows to put; it counts a directory's row for each file */
};

static int read_all(struct run *u, struct plan *p)
{
    struct visit v = {u};
    struct meta_inode i;
    uint32_t k = 0;
    rec_for_each (file_name, f, &u->q->message.forget.files) {
        int r = enter_directory(&v, f.directory);
        const uint32_t mark = texts_mark(u);
        if (r < 0 || (r = read_named_file(&v, &f, &i)) < 0)
            return r;
        p->may_go[k++] = r;
        p->bytes += r ? 1024ull + 2 * META_NAME_MAX + inode_text_bytes(&i) + inode_text_bytes(&v.dir) : 0;
        texts_release(u, mark);
    }
    return v.missing;
}

/* Deletes the saved position of the directory's interrupted listing. Otherwise the listing would resume there, and
 * assume that the earlier names are still here. */
static void erase_bookmark(struct run *u, uint64_t directory)
{
    const char slot = (char)directory;
    struct rec_record record;
    struct rec_bookmark b;
    if (meta_record_newest(u->m, RECORD_BOOKMARK, (struct text){&slot, 1}, &record) &&
        rec_bookmark_decode(record.value.p, record.value.n, &b) >= 0 && b.directory == directory)
        record_erase(u, RECORD_BOOKMARK, (struct text){&slot, 1});
}

static void put_directory(struct visit *v, uint32_t files)
{
    struct run *u = v->u;
    struct forgetting *f = &u->m->forgetting;
    if (!files)
        return;
    date_forget(u, &v->dir);
    forget_listing(u, &v->dir);
    v->dir.change++;
    put_inode(u, &v->dir);
    put_op(u, REDO_sweep, v->id, files, 0);
    erase_bookmark(u, v->id);
    f->periods[v->id % array_size(f->periods)] = (uint16_t)f->used.period;
    f->files += files;
}

/* May a mount's kernel still reference the inode? The mounts are queried only if one of them was ever shown the
 * directory, or the file's directory. A speculative listing can import thousands of others for one lookup. */
static bool may_be_in_a_kernel(struct meta *m, const struct meta_inode *i)
{
    return forget_mount_may_have(m, S_ISDIR(i->mode) ? i->id : i->parent) &&
           !mounted_query(&m->forgetting.mounted, i->id);
}

int op_forget(struct run *u)
{
    const struct msg_forget *msg = &u->q->message.forget;
    struct msg_forget_response *a = &u->q->response.forget;
    struct visit v = {u};
    struct meta_inode i;
    struct plan p = {};
    uint32_t k = 0, in_directory = 0;
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (msg->files.count > FORGET_NAMES_MAX)
        return -E2BIG;
    if (!meta_forget_is_due(u->m))
        return 0;
    /* Refuse an old request. Workers have reported that they lack these files, and the leader must still know of each
     * use since then. */
    if (period_of(u->m) - msg->period > 1)
        return -ESTALE;
    int r = read_all(u, &p);
    if (r < 0 || u->dry)
        return r;
    r = put_reserve(u, (3 + DROP_LINK_ROWS) * msg->files.count, p.bytes) ?: put_reserve_ops(u, 2 * msg->files.count);
    if (r < 0)
        return r;
    rec_for_each (file_name, f, &msg->files) {
        if (f.directory != v.id) {
            put_directory(&v, in_directory);
            in_directory = 0;
        }
        r = enter_directory(&v, f.directory);
        const uint32_t mark = texts_mark(u);
        /* Check the file again, since the request may name it twice. */
        const bool may_go = p.may_go[k++] && r == 0 && read_named_file(&v, &f, &i) > 0;
        if (may_go && !catalog_withdraw(u, &i)) {
            /* The catalog may have given the file to a kernel since an earlier query. */
            mounted_cancel(&u->m->forgetting.mounted, i.id);
            a->recalled++;
        } else if (may_go && may_be_in_a_kernel(u->m, &i)) {
            a->recalled += u->m->forgetting.mounts_respond;
        } else if (may_go) {
            mounted_cancel(&u->m->forgetting.mounted, i.id);
            forget_without_drop(u, &i);
            drop_imported(u, &v.dir, f.name, &i);
            in_directory++;
            a->forgotten++;
        }
        texts_release(u, mark);
    }
    put_directory(&v, in_directory);
    return 0;
}
