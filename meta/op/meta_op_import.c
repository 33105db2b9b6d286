/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Imports the names of an under file system, up to META_IMPORT_NAMES at a time, and removes (sweeps) those that the
 * store has lost. Below, "here" is the namespace, and "there" is the store.
 *
 *   not here                          created: base_version 1, base_bytes its size, ufs_at its name in the key
 *   here, the same object             left alone
 *   here, and has only grown there    the inode gets the new length (attachment/object_growth.h)
 *   here, another object              a new inode takes the name, and the old one is unlinked
 *   changed or created here           left alone and counted: an import does not decide whose content wins
 *   open for writing, another object  the same, or else the later writes would go to a file without a name
 *   here, confirmed by a later query  left alone: this result is outdated
 *   here as a directory               left alone by a query that has only looked for an object
 *   here, gone there (a sweep)        removed, if it came from there and was not changed here
 *
 * In mode fs, names are only added, and only until the directory is completely listed. A name that was removed here
 * stays there for a while, and a file that was lost there must not be lost here. Only cv refresh treats such an
 * attachment like any other, if it has write-back.
 *
 * A directory that is replaced or removed goes with its whole tree, unless its attachment was ever written here. Then
 * it stays, since searching its tree for changes has no bound. cv sync removes it if nothing at all is unsaved.
 *
 * A directory that a mount may have becomes *vacant* instead of being removed. It loses its names, and lookups and
 * listings hide it. But it keeps its inode, so mounts of it, bind mounts and working directories show the objects that
 * come later, in mode fs too. No kernel reports which directories it needs. So a vacant one goes only after a week,
 * and only if it was not used lately. meta_vacant.h says what changes do to it.
 *
 * A directory with a quota or a key stays, with its parents. With over 1,024 quotas or keys, any directory stays until
 * its subdirectories were listed again.
 */
#include <dirent.h>

#include "base/syntax/xattr_list.h"
#include "base/log.h"
#include "meta/attachment/meta_changes.h"
#include "meta/attachment/meta_freeze.h"
#include "meta/meta_path.h"
#include "meta/step/meta_quota.h"
#include "meta/access/meta_reserved.h"
#include "meta/access/meta_restriction.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_forget.h"
#include "meta/step/meta_date.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/writeback/task/writeback_rewrite.h"
#include "meta/writeback/writeback_item.h"
#include "attachment/store_time.h"
#include "attachment/change_stamp.h"
#include "attachment/object_growth.h"

#define REWRITTEN_NS 2000000000ull
#define VACANT_NS    (NS_PER_S * 7 * 24 * 3600)

/* KEEP: the store's name differs, but ours was changed here. REVIVE: a vacant directory is in the store again.
 * UPDATE_ATTRS: only owner, permissions or time differ. CHECK: the file only loses INODE_UNCHECKED. */
enum action { LEAVE, KEEP, CREATE, REPLACE, REMOVE, GROW, REVIVE, UPDATE_ATTRS, CHECK };

struct import {
    struct run *u;
    struct meta_import *what;
    struct meta_inode dir;
    bool written; /* the attachment was ever written to */
    const struct attachment_owner *owner;
    bool truth; /* mode fs: a completely listed directory ignores the store, unless a user runs cv refresh */
    bool was_unlisted, is_bucket;
    bool follows_growth, is_freezing;
    uint64_t bytes;
    uint32_t made; /* the number of names to create */
    uint32_t unsaved, skipped, xattrs;
    uint64_t newest_ns; /* the time of the newest object that the import adds or replaces */
    bool has_new_directory;
    uint64_t children[META_IMPORT_NAMES];
    uint8_t actions[META_IMPORT_NAMES];
    bool was_checked[META_IMPORT_NAMES]; /* the child is not INODE_UNCHECKED */
};

static struct text etag_of(const struct meta_import_name *n)
{
    /* An ETag that is too long is dropped. Then times and sizes are compared. */
    return n->etag.n <= META_ETAG_MAX ? n->etag : (struct text){NULL, 0};
}

static bool same_object(const struct meta_inode *i, const struct meta_import_name *n)
{
    struct text etag = etag_of(n);
    /* Compare the size even if the ETag is the same, since the ETag may date from the middle of a change. */
    if (i->ufs_length != n->size)
        return false;
    /* A later time counts as a change for a file with xattrs: the same bytes were written again, perhaps with other
     * headers. The margin allows for a HEAD, which gives whole seconds. */
    if (i->xattr_count && i->ufs_mtime_ns && n->mtime_ns >= i->ufs_mtime_ns + REWRITTEN_NS)
        return false;
    if (i->ufs_etag.n && etag.n)
        return text_equal(i->ufs_etag, etag);
    return i->ufs_mtime_ns == n->mtime_ns;
}

/* Are both directories, both files, or both symlinks with one target? */
static bool same_kind(const struct meta_inode *i, const struct meta_import_name *n)
{
    if (S_ISDIR(i->mode) || n->directory)
        return S_ISDIR(i->mode) && n->directory;
    if (S_ISLNK(i->mode) && i->flags & INODE_LOCAL_ATTRS && !n->target.n) /* a bucket lists our symlink as a file */
        return true;
    return S_ISLNK(i->mode) ? text_equal(i->target, n->target) : n->target.n == 0;
}

/* Must the file be replaced by the store's directory of the same name? It must if only a HEAD has found the file, which
 * cannot show such a directory. That holds even in mode fs, and even if the directory was seen before the file. */
static bool yields_to_directory(const struct meta_inode *i, const struct meta_import_name *n)
{
    return n->directory && (i->flags & (INODE_UNCHECKED | INODE_LOCAL_ATTRS)) == INODE_UNCHECKED;
}

/* May the import remove or replace i? n: the store's entry, or NULL if it has none. */
static bool may_go(const struct import *m, const struct meta_inode *i, const struct meta_import_name *n)
{
    const bool is_truth = m->truth && !(n && yields_to_directory(i, n));
    const bool has_writer = n && !n->gone && writeback_has_writers(m->u, i);
    return i->ufs_at.n && !(i->flags & INODE_DIRTY) && !is_truth && !has_writer &&
           writeback_is_settled(m->u, i, m->what->requested_ns);
}

/* Returns 1 if the directory i must not be removed, because unsaved changes, a quota or a key's subtree may lie below
 * it. */
static int check_tree(const struct import *m, const struct meta_inode *i)
{
    const bool is_saved = !m->written || ((m->what->changes || is_vacant(&m->dir)) &&
                                          writeback_is_idle(m->u, i->attachment, m->what->requested_ns));
    if (!S_ISDIR(i->mode) || is_saved || (is_vacant(i) && i->entries == i->nlink - 2ull))
        return reserved_check(m->u, i);
    const int r = i->entries > VACANT_PAGE ? -ENOTEMPTY : vacant_check_empty(m->u, i);
    return r == -ENOTEMPTY ? 1 : r ?: reserved_check(m->u, i);
}

static bool stays_vacant(const struct import *m, const struct meta_inode *i)
{
    const struct meta *meta = m->u->m;
    if (!S_ISDIR(i->mode) || !m->what->vacated || !forget_mount_may_have(meta, i->id))
        return false;
    return !is_vacant(i) || date_of(m->u) < i->ufs_mtime_ns + VACANT_NS || used_lately(&meta->forgetting.used, i->id);
}

static int import_read_dir(struct import *m, uint64_t id)
{
    int r = read_directory(m->u, id, &m->dir);
    if (r < 0)
        return r;
    const struct registry_row *k = registry_find(&m->u->m->attachments, m->dir.attachment);
    m->truth = writes_back(m->u, m->dir.attachment) && !is_vacant(&m->dir) &&
               !(m->what->changes && writeback_is_on(m->u, m->dir.attachment));
    if (m->dir.nlink == 0 || !has_ufs(m->u, m->dir.attachment))
        return -ESTALE;
    m->was_unlisted = m->dir.flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN);
    m->is_bucket = origin_is_bucket(m->u, m->dir.attachment);
    m->written = k->attachment.written;
    m->owner = &k->owner;
    m->follows_growth = !k->attachment.freeze_state;
    m->is_freezing = k->attachment.freeze_state;
    return freeze_admits(m->u, &m->dir, m->what);
}

/* Look up all names of the import. Their inodes are read afterwards, so each table is fetched in one pass. */
static int import_read_names(struct import *m)
{
    const struct meta_import *w = m->what;
    struct meta_dentry d;
    int missing = 0;
    for (uint32_t k = 0; k < w->count; k++) {
        const struct meta_import_name *n = &w->names[k];
        m->children[k] = 0;
        m->actions[k] = LEAVE;
        if (check_name(n->name) < 0 || n->key.n > META_NAME_MAX || (n->key.n > 1 && memchr(n->key.p, '/', n->key.n)) ||
            n->size > FILE_BYTES_MAX || n->target.n > META_TARGET_MAX) {
            m->skipped++;
            continue;
        }
        int r = m->dir.entries ? read_name(m->u, m->dir.id, n->name, &d) : -ENOENT;
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r == 0)
            m->children[k] = d.child;
        else if (r == -ENOENT)
            m->actions[k] = n->gone ? LEAVE : CREATE;
        else
            return r;
    }
    return missing;
}

/* Has a later query than this import's confirmed the child's name? */
static bool seen_later(const struct import *m, uint64_t child)
{
    return fresh_at(&m->u->m->looked_up, child) > m->what->requested_ns;
}

/* In a bucket, a directory has a time only if a file system has written its object. */
static bool lacks_time(const struct import *m, const struct meta_import_name *n)
{
    return n->directory && m->is_bucket ? !n->time_ns || !n->mode : !n->time_ns && !n->mtime_ns;
}

/* Returns the modification time of an imported name, or the present if the store gives none. A time from the object's
 * metadata stays exact. The bucket's own time is cut to whole seconds, as a HEAD gives it, so that it does not depend
 * on whether a HEAD or a listing found the object. */
static int64_t time_of(const struct import *m, const struct meta_import_name *n)
{
    if (lacks_time(m, n))
        return (int64_t)date_of(m->u);
    if (n->time_ns)
        return store_time_ns(n->time_ns);
    return m->is_bucket ? (int64_t)(n->mtime_ns / NS_PER_S * NS_PER_S) : store_time_ns(n->mtime_ns);
}

/* Was the object uploaded again with the same bytes, while the file still shows the time of the earlier upload? */
static bool is_uploaded_again(const struct import *m, const struct meta_import_name *n, const struct meta_inode *i)
{
    const uint64_t known_s = i->ufs_mtime_ns / NS_PER_S;
    return m->is_bucket && !n->directory && known_s && n->mtime_ns / NS_PER_S > known_s && i->mtime_ns == i->btime_ns &&
           (uint64_t)i->mtime_ns / NS_PER_S == known_s;
}

/* Does the store supply this entry's time? For a directory, only a store that is no bucket does. Write-back changes the
 * times of directories there, so a writable one follows the store only until it is listed. */
static bool has_time(const struct import *m, const struct meta_import_name *n, const struct meta_inode *i)
{
    if (!n->directory)
        return n->time_ns;
    const bool is_untouched = i->flags & ATTR_INCOMPLETE && i->mtime_ns == i->btime_ns;
    return !m->is_bucket && !lacks_time(m, n) && (read_only(m->u, m->dir.attachment) || is_untouched);
}

/* Apply the owner, permissions and time that the attachment or the store sets. Returns whether *i has changed. */
static bool take_owner(const struct import *m, const struct meta_import_name *n, struct meta_inode *i)
{
    const struct attachment_owner *o = m->owner;
    uint32_t uid = i->uid, gid = i->gid, mode = i->mode;
    int64_t time = i->mtime_ns;
    if (has_time(m, n, i) || is_uploaded_again(m, n, i))
        i->mtime_ns = time_of(m, n);
    if (n->mode || o->has_uid)
        i->uid = o->has_uid ? o->uid : n->uid;
    if (n->mode || o->has_gid)
        i->gid = o->has_gid ? o->gid : n->gid;
    if ((n->mode || o->has_umask || o->file_mode || o->dir_mode) && !S_ISLNK(i->mode))
        i->mode = (i->mode & S_IFMT) | attachment_owner_mode(o, n->mode, S_ISDIR(i->mode));
    return i->uid != uid || i->gid != gid || i->mode != mode || i->mtime_ns != time;
}

/* Must the storage class or the object's time be updated? A lifecycle rule changes only the class. The time of an
 * object that a gateway has put is unknown at first. */
static bool has_new_facts(const struct import *m, const struct meta_import_name *n, const struct meta_inode *i)
{
    return S_ISREG(i->mode) &&
           (i->ufs_flags != n->storage_class || (i->xattr_count && !i->ufs_mtime_ns && n->mtime_ns)) &&
           writeback_is_settled(m->u, i, m->what->requested_ns);
}

/*
 * Returns the ufs_etag of a directory, which says whether the directory has an object of its own. "+" marks an object
 * with a mode: a file system has written that, and the gateway does not list it.
 */
static struct text marker_of(const struct import *m, const struct meta_import_name *n)
{
    const uint32_t attachment = m->dir.attachment;
    if (n->mode && origin_is_bucket(m->u, attachment))
        return TEXT("+");
    const bool counts =
        writeback_attr_flags(m->u, attachment) & ATTR_IN_BUCKET && !writeback_keeps_parents(m->u, attachment);
    return counts && n->etag.n ? TEXT(TAG_MARKED) : TEXT("");
}

static bool has_new_marker(const struct import *m, const struct meta_import_name *n, const struct meta_inode *i)
{
    return S_ISDIR(i->mode) && i->ufs_at.n && !m->truth &&
           text_equal(i->ufs_etag, TEXT(TAG_MARKED)) != text_equal(marker_of(m, n), TEXT(TAG_MARKED)) &&
           writeback_is_settled(m->u, i, m->what->requested_ns);
}

/* Returns the ufs_version for inode i, or for a new inode if i is NULL. Some values mark an object as one that may grow
 * in place (object_grows()). An existing inode may keep such a value but not gain it, since mounts may believe that the
 * file never changes. */
static struct text version_for(const struct import *m, const struct meta_import_name *n, const struct meta_inode *i)
{
    /* Keep the change stamp of the last freeze, which the next freeze compares. */
    if (is_change_stamp(n->version) && !m->is_freezing)
        return i && read_only(m->u, i->attachment) ? i->ufs_version : TEXT("");
    const bool may_grow = m->follows_growth && (!i || text_equal(i->ufs_version, n->version));
    return may_grow || !object_grows(n->version) ? n->version : TEXT("");
}

static bool has_grown(const struct import *m, const struct meta_import_name *n, const struct meta_inode *i)
{
    return S_ISREG(i->mode) && same_kind(i, n) && object_grows(version_for(m, n, i)) && n->size > i->size &&
           read_only(m->u, i->attachment) && !m->written;
}

static int import_choose_action(struct import *m, uint32_t k)
{
    const struct meta_import_name *n = &m->what->names[k];
    struct meta_inode i;
    uint32_t mark = texts_mark(m->u);
    int r = read_inode(m->u, m->children[k], &i);
    if (r < 0)
        return r == -ENOENT ? -CV_BAD_FORMAT : r;
    m->was_checked[k] = !(i.flags & INODE_UNCHECKED);
    const bool checks = !m->was_checked[k] && !n->unchecked;
    bool same = !n->gone && same_kind(&i, n) && (n->directory || (i.ufs_at.n && same_object(&i, n)));
    const bool vacant = is_vacant(&i);
    if (seen_later(m, i.id) ? !yields_to_directory(&i, n) && !(checks && same)
                            : n->unchecked && S_ISDIR(i.mode) && (n->gone || !vacant)) {
        m->children[k] = 0; /* skip the inode, since the store's response does not apply to it */
        texts_release(m->u, mark);
        return 0;
    }
    if (!same && !n->gone && !m->what->changes &&
        writeback_rewrite_keeps_object(m->u, &i, m->what->requested_ns, n->mtime_ns)) {
        m->children[k] = 0; /* skip the inode, so that it does not count as confirmed */
        texts_release(m->u, mark);
        return 0;
    }
    if (vacant && n->gone && stays_vacant(m, &i)) {
        texts_release(m->u, mark);
        return 0;
    }
    const struct text version = version_for(m, n, &i);
    const bool other_version = !text_equal(i.ufs_version, version);
    same &= !other_version || !version.n || !(freeze_is_closed(m->u, i.attachment) || is_change_stamp(version));
    if (!same)
        m->actions[k] = KEEP;
    else if (vacant)
        m->actions[k] = REVIVE;
    else if (!(i.flags & INODE_LOCAL_ATTRS) && !m->truth && writeback_is_settled(m->u, &i, m->what->requested_ns) &&
             take_owner(m, n, &i))
        m->actions[k] = UPDATE_ATTRS;
    if (same && m->actions[k] == LEAVE && (other_version || has_new_facts(m, n, &i) || has_new_marker(m, n, &i)))
        m->actions[k] = UPDATE_ATTRS;
    if (checks && m->actions[k] == LEAVE)
        m->actions[k] = CHECK;
    m->bytes += m->actions[k] >= REVIVE ? inode_text_bytes(&i) : 0;
    r = !same && may_go(m, &i, n) ? check_tree(m, &i) : 1;
    if (r == 0) {
        m->actions[k] = n->gone ? REMOVE : has_grown(m, n, &i) ? GROW : REPLACE;
        m->bytes += 512 + inode_text_bytes(&i) + i.acl.n;
    }
    m->unsaved += m->actions[k] == KEEP;
    texts_release(m->u, mark);
    return min(r, 0);
}

static int import_read(struct import *m)
{
    int missing = 0, r = import_read_names(m);
    if (r < 0)
        return r;
    for (uint32_t k = 0; k < m->what->count; k++) {
        r = m->children[k] ? import_choose_action(m, k) : 0;
        bool is_news = r == 0 && (m->actions[k] == CREATE || m->actions[k] == REVIVE ||
                                  (m->actions[k] == KEEP && m->what->changes));
        if (is_news && (r = writeback_hides(m->u, &m->dir, &m->what->names[k], m->what->requested_ns)) > 0)
            m->actions[k] = LEAVE;
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0)
            return r;
        if (m->actions[k] <= KEEP)
            continue;
        const struct meta_import_name *n = &m->what->names[k];
        m->made++;
        m->bytes += 512ull + 3 * n->name.n + n->key.n + n->etag.n + n->version.n + n->target.n;
        for (struct text rest = n->xattrs, name, value; xattr_list_next(&rest, &name, &value); m->xattrs++)
            m->bytes += PUT_NAME_BYTES + value.n;
    }
    return missing;
}

static void import_xattrs(struct run *u, struct meta_inode *i, struct text list)
{
    uint8_t key[META_KEY_MAX], row[1 + UINT16_MAX];
    row[0] = META_ROW_VERSION;
    for (struct text name, value; xattr_list_next(&list, &name, &value); i->xattr_count++) {
        memcpy(row + 1, value.p, value.n);
        put_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, name, key)), key_of(row, 1 + value.n));
        i->xattr_name_bytes += name.n + 1;
    }
}

/* May the old version's rights be narrower on purpose, while the store says nothing new about them? A writable
 * attachment has stored its own, so a mode in the store is a later decision. */
static bool may_inherit(const struct import *m, const struct meta_import_name *n, const struct meta_inode *old)
{
    const bool is_local = old->flags & INODE_LOCAL_ATTRS;
    return n->mode ? is_local && read_only(m->u, old->attachment) : is_local || !origin_is_plain(m->u, old->attachment);
}

/* old: the inode that had the name, or a zeroed one. */
static void import_make(struct import *m, const struct meta_import_name *n, bool unchecked,
                        const struct meta_inode *old)
{
    struct run *u = m->u;
    bool directory = n->directory, link = n->target.n, file = !directory && !link;
    const int64_t time = time_of(m, n);
    uint32_t shift = u->m->options.block_shift;
    struct meta_inode i = {
        .id = id_take(u),
        .mode = link ? S_IFLNK | 0777
                     : (directory ? S_IFDIR : S_IFREG) | attachment_owner_mode(m->owner, n->mode, directory),
        .uid = m->dir.uid,
        .gid = m->dir.gid,
        .nlink = directory ? 2 : 1,
        .parent = m->dir.id,
        .attachment = m->dir.attachment,
        .quota = quota_within(u, &m->dir),
        .change = 1,
        .flags = directory   ? INODE_LISTING_UNKNOWN
                 : unchecked ? INODE_UNCHECKED
                             : 0,
        .size = link        ? n->target.n
                : directory ? 0
                            : n->size,
        .target = n->target,
        .base_version = file,
        .base_bytes = file ? n->size : 0,
        .block_shift = file && shift != META_BLOCK_SHIFT ? (uint8_t)shift : 0,
        .mtime_ns = time,
        .atime_ns = time,
        .ctime_ns = time,
        .btime_ns = time,
        .ufs_version = version_for(m, n, NULL),
        .ufs_at = n->key.n ? n->key : n->name,
    };
    import_xattrs(u, &i, n->xattrs);
    take_owner(m, n, &i);
    if (file && S_ISREG(old->mode) && may_inherit(m, n, old))
        restriction_inherit(old, &i);
    if (!directory) {
        i.ufs_mtime_ns = n->mtime_ns;
        i.ufs_length = n->size;
        i.ufs_etag = etag_of(n);
        i.ufs_flags = n->storage_class;
    } else {
        i.ufs_etag = marker_of(m, n);
        i.ufs_flags = text_equal(n->etag, TEXT(FINAL_ETAG)) ? UFS_FLAG_FINAL : 0;
        i.ufs_flags |= m->is_bucket && lacks_time(m, n) ? UFS_FLAG_UNDATED : 0;
    }
    put_inode(u, &i);
    fresh_note(&u->m->looked_up, i.id, m->what->requested_ns);
    forget_note_use(u, &i);
    if (directory)
        tree_set_complete(&u->m->tree, i.id, true);
    put_name(u, m->dir.id, n->name, i.id, directory ? DT_DIR : link ? DT_LNK : DT_REG);
    m->dir.entries++;
    m->dir.nlink += directory;
    u->m->now.inodes++;
    u->m->now.directories += directory;
    u->m->now.bytes += i.size;
}

/* Make a directory vacant. Clients get the same notices as for a removal. */
static void vacate(struct import *m, struct text name, struct meta_inode *dir)
{
    m->dir.ufs_flags |= UFS_FLAG_HAD_VACANT;
    dir->ufs_flags |= UFS_FLAG_VACANT;
    dir->ufs_mtime_ns = date_of(m->u);
    /* Keep only the directory's own name as its key: its object has gone, and its parent may be renamed. */
    if (writeback_is_on(m->u, dir->attachment)) {
        dir->ufs_at = writeback_name_of(dir);
        dir->ufs_etag = TEXT("");
    }
    put_name(m->u, m->dir.id, name, dir->id, DT_DIR);
    notice_name_removed(m->u, m->dir.id, name, dir->id);
    put_inode(m->u, dir);
    fresh_note(&m->u->m->looked_up, dir->id, m->what->requested_ns);
}

/* Removes a name, and its inode if that was the last name. With is_gone, nothing takes the name's place. */
static void import_drop(struct import *m, struct text name, uint64_t child, bool is_gone)
{
    struct run *u = m->u;
    struct meta_inode i;
    uint32_t mark = texts_mark(u);
    int r = read_inode(u, child, &i);
    assert(r == 0);
    if (m->what->forgets)
        forget_without_drop(u, &i);
    if (is_gone && stays_vacant(m, &i) && buf_append(m->what->vacated, &child, sizeof(child)) == 0)
        vacate(m, name, &i);
    else
        drop_imported(u, &m->dir, name, &i);
    texts_release(u, mark);
}

static void take_length(const struct import *m, const struct meta_import_name *n, struct meta_inode *i)
{
    struct run *u = m->u;
    u->m->now.bytes += n->size - i->size;
    i->size = i->base_bytes = i->ufs_length = n->size;
    i->base_version = next_epoch(u, i);
    i->ufs_etag = etag_of(n);
    i->ufs_mtime_ns = n->mtime_ns;
    i->mtime_ns = time_of(m, n);
    i->change++;
}

/* Updates an inode in place, which keeps its cached content. The action CHECK notifies no client: one that still sees
 * INODE_UNCHECKED just sends a request. */
static void import_update(struct import *m, const struct meta_import_name *n, uint64_t child, enum action action)
{
    struct meta_inode i;
    uint32_t mark = texts_mark(m->u);
    int r = read_inode(m->u, child, &i);
    assert(r == 0);
    i.ufs_version = version_for(m, n, &i);
    if (!n->unchecked)
        i.flags &= ~(uint32_t)INODE_UNCHECKED;
    if (action == CHECK) {
        put_inode_without_notice(m->u, &i);
        return texts_release(m->u, mark);
    }
    const struct meta_inode old = i;
    if (action == GROW)
        take_length(m, n, &i);
    if (action == REVIVE) {
        i.ufs_flags &= ~UFS_FLAG_VACANT;
        i.ufs_mtime_ns = 0;
        date_restart(m->u, &i);
        put_name(m->u, m->dir.id, n->name, i.id, DT_DIR);
        /* Discard an older listing of the revived directory, which may have found it empty. */
        if (fresh_at(&m->u->m->listed, i.id) < m->what->requested_ns) {
            forget_listing(m->u, &i);
            i.change++;
        }
    }
    if (has_new_marker(m, n, &i))
        i.ufs_etag = marker_of(m, n);
    if (has_new_facts(m, n, &i)) {
        i.ufs_flags = n->storage_class;
        i.ufs_mtime_ns = i.ufs_mtime_ns ?: n->mtime_ns;
    }
    if (!(i.flags & INODE_LOCAL_ATTRS) && !m->truth)
        take_owner(m, n, &i);
    if (i.mtime_ns != old.mtime_ns && is_uploaded_again(m, n, &old)) {
        i.ufs_mtime_ns = n->mtime_ns;
        m->newest_ns = max(m->newest_ns, n->mtime_ns);
    }
    if (i.mtime_ns != old.mtime_ns && (old.mtime_ns == old.btime_ns || read_only(m->u, i.attachment)))
        set_all_times(&i, i.mtime_ns); /* set all times, as a new import would */
    else if (!S_ISDIR(i.mode) || i.mode != old.mode || i.uid != old.uid || i.gid != old.gid ||
             !(i.ufs_flags & UFS_FLAG_SEARCHED))
        i.ctime_ns = (int64_t)date_of(m->u);
    else
        i.change += has_new_marker(m, n, &old); /* gateways cache a directory's object by `change` and the ctime */
    put_inode(m->u, &i);
    texts_release(m->u, mark);
}

static bool adds_names(const struct import *m)
{
    for (uint32_t k = 0; k < m->what->count; k++)
        if (m->actions[k] == CREATE || m->actions[k] == REPLACE || m->actions[k] == REVIVE)
            return !m->what->compare_only;
    return false;
}

static bool is_here(struct import *m, struct text name)
{
    struct meta_dentry d;
    return read_name(m->u, m->dir.id, name, &d) == 0;
}

static void import_put(struct import *m)
{
    struct meta_import *w = m->what;
    for (uint32_t k = 0; k < w->count; k++) {
        const struct meta_import_name *n = &w->names[k];
        if (m->actions[k] <= KEEP || (m->actions[k] == CREATE && k && is_here(m, n->name)))
            continue; /* skip a name that needs no change, or that this import has already created */
        w->replaced += m->actions[k] == REVIVE;
        if (m->actions[k] == CREATE || m->actions[k] == REPLACE || m->actions[k] == REVIVE) {
            m->has_new_directory |= n->directory;
            m->newest_ns = max(m->newest_ns, n->directory ? 0 : n->mtime_ns);
        }
        if (m->actions[k] >= GROW) {
            import_update(m, n, m->children[k], m->actions[k]);
            continue;
        }
        struct meta_inode old = {};
        const uint32_t mark = texts_mark(m->u);
        if (m->actions[k] == REPLACE || m->actions[k] == REMOVE) {
            struct meta_dentry d;
            int r = read_name(m->u, m->dir.id, n->name, &d);
            assert(r == 0);
            if (d.child != m->children[k])
                continue;
            r = read_inode(m->u, d.child, &old);
            assert(r == 0);
            import_drop(m, n->name, d.child, m->actions[k] == REMOVE);
        }
        w->created += m->actions[k] == CREATE;
        w->replaced += m->actions[k] == REPLACE;
        w->removed += m->actions[k] == REMOVE;
        if (m->actions[k] != REMOVE)
            import_make(m, n, n->unchecked && !m->was_checked[k], &old);
        texts_release(m->u, mark);
    }
}

/* Records whether the listing was speculative: a prefetch that no request needed. One that renews a requested listing
 * within max_staleness does not count as speculative. */
static void note_speculative(const struct import *m)
{
    const struct meta_import *w = m->what;
    const uint64_t before_ns = fresh_at(&m->u->m->listed, w->directory);
    if (!w->guess)
        fresh_forget(&m->u->m->guessed, w->directory);
    else if (!before_ns || w->requested_ns - before_ns > max_staleness_ns(m->u, m->dir.attachment))
        fresh_note(&m->u->m->guessed, w->directory, m->was_unlisted ? UINT64_MAX : w->requested_ns);
}

/* Record the listing's time. Warn when the table is three quarters full, since it then evicts many entries. */
static void note_listed(struct meta *m, const struct meta_import *w)
{
    const uint32_t crowded = m->listed.sets_max * FRESH_WAYS / 4 * 3, before = m->listed.count;
    fresh_note(&m->listed, w->directory, w->requested_ns);
    if (before < crowded && m->listed.count >= crowded)
        log_warn(0,
                 "the leader remembers the listings of about %u directories. If more are in use, it lists them more "
                 "often than max_staleness asks. Raise master.memory_bytes",
                 crowded);
}

/* Marks the directories above an existing key as confirmed, since the key proves that they exist. */
static void note_parents(const struct import *m)
{
    const struct meta_import *w = m->what;
    struct meta *meta = m->u->m;
    if (!w->count || w->names[0].gone || !origin_is_plain(m->u, m->dir.attachment))
        return;
    for (struct meta_inode i = m->dir; i.attachment == m->dir.attachment && !is_vacant(&i);) {
        fresh_note(&meta->looked_up, i.id, w->requested_ns);
        if (i.id == META_ROOT || !meta_path_inode(meta, i.parent, &i))
            return;
    }
}

/* Record in memory when the names and the listing were confirmed. Unchanged names need no row for that. */
static void import_note(const struct import *m)
{
    const struct meta_import *w = m->what;
    for (uint32_t k = 0; k < w->count; k++)
        if (m->children[k] && (m->actions[k] <= KEEP || m->actions[k] >= GROW) &&
            (!w->names[k].gone || m->actions[k] == LEAVE))
            fresh_note(&m->u->m->looked_up, m->children[k], w->requested_ns);
    note_parents(m);
    if (w->complete)
        note_speculative(m);
    if (w->took_ns)
        fresh_forget(&m->u->m->took, w->directory);
    /* Remember the duration only of a slow listing. A faster one fits into the usual margin for renewal. */
    if (w->took_ns > max_staleness_ns(m->u, m->dir.attachment) / 8)
        fresh_note(&m->u->m->took, w->directory, w->took_ns);
    if (w->complete && !w->more_here)
        note_listed(m->u->m, w);
}

/* Collect the differences in w->changes, if the caller wants them. */
static void import_report(const struct import *m)
{
    static const enum store_change says[] = {[KEEP] = STORE_UNSAVED, [CREATE] = STORE_ADDED, [REPLACE] = STORE_CHANGED,
                                             [REMOVE] = STORE_GONE,  [GROW] = STORE_CHANGED, [REVIVE] = STORE_ADDED};
    const struct meta_import *w = m->what;
    for (uint32_t k = 0; w->changes && k < w->count; k++)
        if (m->actions[k] != LEAVE && m->actions[k] < UPDATE_ATTRS)
            meta_changes_add(w->changes, says[m->actions[k]], w->names[k].directory, w->names[k].name);
}

/*
 * Must the names that the store has lost be removed after this listing? Usually equal counts of names rule that out.
 * But they prove nothing while the listing may have names that write-back is about to delete.
 */
static bool needs_sweep(const struct import *m)
{
    const struct meta_import *w = m->what;
    bool may_hide = !m->truth && writeback_is_on(m->u, m->dir.attachment) &&
                    (w->changes || writeback_has_pending(m->u, m->dir.attachment));
    return w->complete && (m->dir.entries != w->total || may_hide);
}

static struct date_news news_of(const struct import *m)
{
    const struct meta_import *w = m->what;
    return (struct date_news){
        .listed = w->date,
        .requested_ns = w->requested_ns,
        .newest_ns = m->newest_ns,
        .has_changed = w->replaced || w->removed || (w->created && !m->was_unlisted),
        .has_new_directory = m->has_new_directory,
        .has_lost_name = w->removed,
    };
}

static bool has_new_date(const struct import *m)
{
    struct meta_inode dir = m->dir;
    return date_follow(m->u, &dir, news_of(m));
}

/* Writes the directory's row after an import. New names in an incompletely listed directory do not count as a change,
 * and notify no client. A notice would invalidate all the directory's files in each catalog. */
static void put_directory(struct import *m, uint32_t flags)
{
    const int64_t old_ns = m->dir.mtime_ns;
    date_follow(m->u, &m->dir, news_of(m));
    if (m->dir.mtime_ns == old_ns && flags == m->dir.flags)
        return put_inode_without_notice(m->u, &m->dir);
    /* A partial listing counts as a change, since it may have added names in earlier batches. */
    m->dir.change += m->made || m->dir.flags & INODE_LISTING_PARTIAL;
    m->dir.flags = flags;
    put_inode(m->u, &m->dir);
}

/* May names be imported into the directory? With --rw they may even while it waits for the upload of its own object, or
 * it would hide the files that other programs write into it. */
static bool takes_names(const struct import *m)
{
    const uint32_t harmless =
        MARK_EMPTIED | MARK_ATTRIBUTES | MARK_CHANGES | MARK_CHANGE_BITS | MARK_SAME | MARK_BUSY | MARK_BLOCKED;
    struct meta_inode dir = m->dir;
    if (writeback_goes_first(m->u, dir.attachment) && dir.ufs_at.n && !dir.writeback_moved_ns &&
        !(dir.writeback_flags & ~harmless))
        dir.writeback_due_ns = 0;
    return writeback_is_settled(m->u, &dir, m->what->requested_ns);
}

int inner_import(struct run *u)
{
    struct meta_import *w = u->q->import;
    struct import m = {.u = u, .what = w};
    if (!w || w->count > META_IMPORT_NAMES)
        return -EINVAL;
    if (w->dated.n)
        return date_import(u, w->dated);
    const uint32_t unlisted = INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN;
    w->created = w->replaced = w->removed = 0;
    int r = import_read_dir(&m, w->directory);
    bool late = fresh_at(&u->m->listed, w->directory) > w->requested_ns; /* a later listing has finished first */
    w->more_here = false;
    if (r == 0 && (late || ((m.truth || !takes_names(&m)) && !(m.dir.flags & unlisted)))) {
        w->unsaved = w->count;
        if (w->changes && w->complete && !late && !u->dry && writes_back(u, m.dir.attachment))
            /* Report the directory itself as unsaved: its names were not compared. */
            meta_changes_add(w->changes, STORE_UNSAVED, true, TEXT(""));
        return 0;
    }
    if (r == 0)
        r = import_read(&m);
    if (r == 0 && adds_names(&m))
        r = vacant_revive_listed(u, &m.dir, w->requested_ns);
    if (r < 0 || u->dry)
        return r;
    uint32_t flags = m.dir.flags;
    if (w->complete)
        flags &= ~unlisted;
    else if (flags & INODE_LISTING_UNKNOWN && w->count)
        flags = (flags & ~unlisted) | INODE_LISTING_PARTIAL;
    w->unsaved = m.unsaved;
    w->skipped = m.skipped;
    if (w->compare_only) {
        import_report(&m);
        w->more_here = w->complete && m.dir.entries;
        return 0;
    }
    if (!m.made && flags == m.dir.flags && !has_new_date(&m)) {
        w->more_here = needs_sweep(&m);
        import_note(&m);
        import_report(&m);
        return 0;
    }
    r = ids_left(u, m.made);
    if (r == 0)
        r = put_reserve(u, (3 + DROP_LINK_ROWS) * m.made + 1 + m.xattrs, m.bytes + PUT_INODE_BYTES);
    if (r == 0)
        r = put_reserve_ops(u, m.made + 1);
    if (r < 0)
        return r;
    import_report(&m);
    import_put(&m);
    put_directory(&m, flags);
    put_op(u, REDO_import, m.dir.id, w->created, w->replaced);
    w->more_here = needs_sweep(&m);
    import_note(&m);
    return 0;
}

/* --- sweeping names that the store has lost ---------------------------------------------------------------------- */

static bool may_sweep(const struct import *m, const struct meta_inode *i)
{
    const struct meta *meta = m->u->m;
    if (m->what->forgets && (S_ISDIR(i->mode) || handle_any(&meta->sessions, i->id) ||
                             !read_only(m->u, i->attachment) || forget_would_lose(&m->dir, i)))
        return false;
    return may_go(m, i, NULL) && !seen_later(m, i->id) && !(is_vacant(i) && stays_vacant(m, i));
}

/* Read one page of names, and collect those that the listing lacked and that may be removed. */
static int sweep_read(struct import *m, uint8_t (*names)[META_NAME_MAX], uint8_t *lengths)
{
    struct run *u = m->u;
    struct meta_import *w = m->what;
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_dentry d;
    struct meta_inode i;
    uint32_t n = meta_key_dentry(m->dir.id, key_of(w->after, w->after_n), key), seen = 0;
    int missing = 0;
    if (w->after_n)
        key[n++] = 0;
    int r = scan_init(&s, u, META_TABLE_dentry, key_of(key, n), 8, META_IMPORT_NAMES, false);
    while (r == 0 && seen < META_IMPORT_NAMES && (r = scan_next(&s, &k, &value)) == 0) {
        uint32_t mark = texts_mark(u);
        r = meta_dentry_decode(value, &d);
        seen++;
        w->next_n = (uint8_t)(k.n - 8);
        memcpy(w->next, k.p + 8, w->next_n);
        if (r < 0 || w->listed(w->arg, key_of(w->next, w->next_n)))
            continue;
        r = read_inode(u, d.child, &i);
        if (r == 0 && may_sweep(m, &i) && (r = check_tree(m, &i)) == 0) {
            lengths[m->made] = w->next_n;
            memcpy(names[m->made], w->next, w->next_n);
            m->actions[m->made] = d.type == DT_DIR;
            m->children[m->made++] = d.child;
            m->bytes += 512ull + 2 * META_NAME_MAX + inode_text_bytes(&i);
        }
        texts_release(u, mark);
        missing = r == -CV_NOT_PREPARED ? r : missing;
        r = r == -CV_NOT_PREPARED ? 0 : min(r, 0);
    }
    scan_fini(&s);
    w->end = r == -ENODATA;
    return r < 0 && r != -ENODATA ? r : missing;
}

/* Records the time of the listing after the sweep's last page, since the directory then matches the listing. */
static void sweep_note(const struct run *u)
{
    const struct meta_import *w = u->q->import;
    if (w->end && !w->forgets)
        note_listed(u->m, w);
}

static void sweep_report(const struct import *m, uint8_t (*names)[META_NAME_MAX], const uint8_t *lengths)
{
    for (uint32_t k = 0; m->what->changes && k < m->made; k++)
        meta_changes_add(m->what->changes, STORE_GONE, m->actions[k], key_of(names[k], lengths[k]));
}

int inner_sweep(struct run *u)
{
    struct meta_import *w = u->q->import;
    struct import m = {.u = u, .what = w};
    uint8_t(*names)[META_NAME_MAX] cleanup(freep) = malloc(META_IMPORT_NAMES * sizeof(*names));
    uint8_t lengths[META_IMPORT_NAMES];
    if (!names)
        return -ENOMEM;
    if (!w || !w->listed)
        return -EINVAL;
    w->removed = 0;
    int r = import_read_dir(&m, w->directory);
    if (r == 0 && fresh_at(&u->m->listed, w->directory) > w->requested_ns) {
        w->end = true; /* a later listing has finished first */
        return 0;
    }
    if (r == 0)
        r = sweep_read(&m, names, lengths);
    if (r < 0 || u->dry)
        return r;
    if (w->compare_only)
        sweep_report(&m, names, lengths);
    if (!m.made || w->compare_only) {
        if (!w->compare_only)
            sweep_note(u);
        return 0;
    }
    r = put_reserve(u, (1 + DROP_LINK_ROWS) * m.made + 1, m.bytes + PUT_INODE_BYTES);
    if (r == 0)
        r = put_reserve_ops(u, m.made + 1);
    if (r < 0)
        return r;
    sweep_report(&m, names, lengths);
    for (uint32_t k = 0; k < m.made; k++)
        import_drop(&m, key_of(names[k], lengths[k]), m.children[k], true);
    w->removed = m.made;
    if (w->forgets) {
        date_forget(u, &m.dir);
        forget_listing(u, &m.dir);
        u->m->forgettings[m.dir.id % array_size(u->m->forgettings)]++;
    } else {
        date_follow(u, &m.dir, news_of(&m));
    }
    m.dir.change++;
    put_inode(u, &m.dir);
    put_op(u, REDO_sweep, m.dir.id, m.made, 0);
    sweep_note(u);
    return 0;
}
