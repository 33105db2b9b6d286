/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Shows files as objects, for the gateway (attachment/object_record.h). A listing has few facts about an object. So the
 * first request for one makes the leader query the bucket, and the result becomes the file's *record*. That lasts as
 * long as the inode, which an import replaces when the object changes.
 */
#include <inttypes.h>
#include <stdio.h>

#include "meta/attachment/meta_freeze.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/task/writeback_first.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_xattr.h"
#include "attachment/object_record.h"

#define FACTS_SIZE     128
#define PAGE_DEPTH_MAX 64

static_assert(ATTR_UNLISTED == INODE_LISTING_UNKNOWN, "attr_fill() passes it on");

/* --- showing --- */

/* Is the object's time unknown? The response to a PUT does not include it. */
static bool lacks_time(const struct run *u, const struct meta_inode *i)
{
    return !i->ufs_mtime_ns && is_cached(u, i->attachment);
}

static bool has_old_xattrs(struct text record)
{
    return object_record_has(record, FIELD_OLD_XATTRS);
}

static void format_facts(struct run *u, const struct meta_inode *i, bool saved, struct text record,
                         char out[FACTS_SIZE])
{
    out[0] = '\0';
    if (saved && origin_is_bucket(u, i->attachment))
        snprintf(out, FACTS_SIZE, FACTS_MARK "%" PRIu64 " %" PRIu32 " %d " TEXT_FMT, i->ufs_mtime_ns, i->ufs_flags,
                 !record.n || has_old_xattrs(record) || lacks_time(u, i), TEXT_ARG(i->ufs_etag));
}

/* Reads the ETag and the other properties that a gateway shows for a file. A saved file without a record shows the ETag
 * of its object. */
static int read_shown(struct run *u, const struct meta_inode *i, struct text *tag, char facts[FACTS_SIZE],
                      struct text *rest)
{
    struct text record;
    int r = origin_record_read(u, i, &record), saved = writeback_is_saved(u, i);
    if (r < 0 || saved < 0)
        return r < 0 ? r : saved;
    const char *end = memchr(record.p, '\n', record.n);
    const uint32_t n = end ? (uint32_t)(end - record.p) : record.n;
    *tag = record.n ? (struct text){record.p, n} : i->ufs_etag;
    *rest = (struct text){record.p + n, record.n - n};
    format_facts(u, i, saved, record, facts);
    return record.n || saved || text_equal(*tag, TEXT(TAG_MARKED)) ? 0 : -ENODATA;
}

int object_record_show(struct run *u, const struct meta_inode *i, struct buf *out)
{
    char facts[FACTS_SIZE];
    struct text tag, rest;
    int r = read_shown(u, i, &tag, facts, &rest);
    r = r ? r : buf_append(out, tag.p, tag.n);
    r = r ? r : buf_append(out, facts, strlen(facts));
    return r ? r : buf_append(out, rest.p, rest.n);
}

int read_object_tag(struct run *u, const struct meta_inode *i, char tag[META_ETAG_MAX], struct text *ret)
{
    char facts[FACTS_SIZE];
    struct text first, rest;
    int r = read_shown(u, i, &first, facts, &rest);
    if (r < 0)
        return r == -ENODATA ? 0 : r;
    const size_t n = strlen(facts);
    const char *end = mempcpy(mempcpy(tag, first.p, min((size_t)first.n, META_ETAG_MAX - n)), facts, n);
    *ret = (struct text){tag, (uint32_t)(end - tag)};
    return 0;
}

void object_record_put(struct run *u, struct meta_inode *i, struct text record, bool had)
{
    uint8_t key[META_KEY_MAX], value[1 + META_XATTR_MAX];
    assert(record.n <= OBJECT_RECORD_MAX);
    value[0] = META_ROW_VERSION;
    put_le64(value + 1, i->change);
    if (record.n)
        memcpy(value + 1 + sizeof(uint64_t), record.p, record.n);
    put_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, TEXT(OBJECT_XATTR), key)),
            key_of(value, 1 + sizeof(uint64_t) + record.n));
    if (S_ISREG(i->mode) && origin_is_bucket(u, i->attachment))
        i->ufs_flags = object_record_class(record);
    i->xattr_count += !had;
    i->xattr_name_bytes += had ? 0 : sizeof(OBJECT_XATTR);
}

/* Would the file's next upload inherit the headers of an object? 1 or 0. */
static int inherits_headers(struct run *u, const struct meta_inode *i)
{
    struct meta_writeback_row row = {};
    if (!S_ISREG(i->mode) || !i->nlink || !writeback_has_place(u, i) || !origin_is_bucket(u, i->attachment))
        return 0;
    int r = i->writeback_due_ns ? writeback_row_read(u, i, &row) : 0;
    return r < 0 ? r : i->ufs_at.n || row.predecessor || row.headers;
}

static bool has_tag(struct text record)
{
    return record.n && record.p[0] != '\n';
}

int object_record_check(struct run *u, const struct meta_inode *i, struct text record)
{
    struct text old;
    int r = writeback_overwrite_check_record(u, i) ?: inherits_headers(u, i);
    if (r <= 0 || (r = origin_record_read(u, i, &old)) < 0)
        return r;
    if (!old.n || (has_tag(old) && !has_tag(record)) || has_old_xattrs(old) != has_old_xattrs(record))
        return -CV_DIRTY;
    /* Refuse the new object record if the old one has outdated xattrs and the file is saved. The record would lack the
     * later changes of xattrs, and write-back no longer knows which they were. */
    r = has_old_xattrs(old) && !(i->writeback_flags & MARK_DESCRIBED) ? writeback_is_saved(u, i) : 0;
    return r > 0 ? -CV_DIRTY : r;
}

int object_record_outdate(struct run *u, const struct meta_inode *i, struct buf *out)
{
    struct text old;
    if (!S_ISREG(i->mode) || !writeback_has_place(u, i) || !origin_is_bucket(u, i->attachment))
        return 0;
    int r = origin_record_read(u, i, &old);
    if (r < 0 || !old.n || has_old_xattrs(old))
        return r;
    return object_record_with_xattrs(old, old, true, out) ?: out->n > OBJECT_RECORD_MAX ? -ENOSPC : 0;
}

/* --- querying the bucket --- */

static bool wants_tags(const struct meta_request *q)
{
    return q->type == MSG_object_tag || q->message.object_describe.tags;
}

static int query_bucket(struct run *u, const struct meta_inode *i)
{
    char bytes[META_ORIGIN_KEY_MAX];
    struct text key;
    int r = origin_key(u, i, bytes, &key);
    const struct text version = freeze_version_of(u, i);
    if (r < 0 || (r = buf_append(&u->q->data, key.p, key.n) ?: buf_append(&u->q->data, version.p, version.n)) < 0)
        return r;
    u->q->unlisted = (struct meta_unlisted){.attachment = i->attachment, .key = key_of(u->q->data.p, key.n)};
    if (version.n)
        u->q->unlisted.version = key_of(u->q->data.p + key.n, version.n);
    return -CV_NOT_LISTED;
}

/* Stores the bucket's description of the object as the file's record. An existing record from a gateway has more
 * detail, so it takes only the tags and extended attributes. Gateways notice a change by the ctime. */
static int take_description(struct run *u, struct meta_inode *i, struct text old, bool had)
{
    const struct meta_described *d = &u->q->described;
    struct buf tagged cleanup(buf_fini) = {}, merged cleanup(buf_fini) = {};
    int r = old.n ? object_record_with_tags(old, wants_tags(u->q) ? d->record : old, &tagged) : 0;
    if (r == 0)
        r = object_record_with_xattrs(old.n ? key_of(tagged.p, (uint32_t)tagged.n) : d->record, d->record,
                                      writeback_xattr_is_unsaved(i), &merged);
    const struct text record = key_of(merged.p, (uint32_t)merged.n);
    if (r < 0 || (text_equal(record, old) && !lacks_time(u, i)))
        return r;
    r = record.n > OBJECT_RECORD_MAX ? -E2BIG : put_reserve(u, 2, PUT_INODE_BYTES + PUT_RECORD_BYTES(record));
    if (r < 0)
        return r;
    object_record_put(u, i, record, had);
    i->ufs_flags = d->storage_class;
    i->ufs_mtime_ns = i->ufs_mtime_ns ?: d->mtime_ns;
    i->ctime_ns = old.n ? inode_time(u) : i->ctime_ns;
    put_inode(u, i);
    put_op(u, REDO_setxattr, i->id, 0, record.n);
    return 0;
}

/*
 * Returns the error for an unsaved file without a record, whose headers and tags only the bucket knows: -ENODATA it
 * inherits none; -CV_BUSY retry after the upload; -CV_DIRTY waiting does not help.
 */
static int await_upload(struct run *u, const struct meta_inode *i)
{
    int r = inherits_headers(u, i);
    if (r <= 0)
        return r ?: -ENODATA;
    return i->writeback_flags & MARK_BLOCKED || writeback_is_paused(u, i->attachment) ? -CV_DIRTY : -CV_BUSY;
}

static int describe(struct run *u, uint64_t inode, int mask)
{
    uint8_t key[META_KEY_MAX];
    struct meta_inode i;
    struct text old, row;
    int r = read_target(u, inode, &i);
    if (r < 0 || (r = may(&u->q->caller, &i, mask)) < 0 || (r = origin_record_read(u, &i, &old)) < 0 ||
        (r = writeback_is_saved(u, &i)) < 0)
        return r;
    const bool saved = r && origin_is_bucket(u, i.attachment);
    if (saved && writeback_record_is_unsaved(&i) && mask & MAY_WRITE)
        return old.n && i.writeback_flags & MARK_DESCRIBED ? -ENODATA : -CV_BUSY;
    if (!saved || writeback_record_is_unsaved(&i))
        return wants_tags(u->q) && !old.n ? await_upload(u, &i) : -ENODATA;
    if (mask & MAY_WRITE && (!writeback_is_on(u, i.attachment) || read_only(u, i.attachment) || !i.nlink))
        return i.nlink ? -CV_READ_ONLY_MOUNT : -ESTALE;
    if (mask & MAY_WRITE && writeback_is_paused(u, i.attachment))
        return -CV_SYNC_PAUSED;
    if (old.n && !wants_tags(u->q) && !lacks_time(u, &i) && (!has_old_xattrs(old) || writeback_xattr_is_unsaved(&i)))
        return 0;
    if (!u->q->described.record.n)
        return query_bucket(u, &i);
    if (!text_equal(u->q->described.etag, i.ufs_etag))
        return -CV_STALE_IDENTITY;
    const bool had = i.xattr_count && read_row(u, META_TABLE_xattr,
                                               key_of(key, meta_key_xattr(i.id, TEXT(OBJECT_XATTR), key)), &row) == 0;
    return u->dry ? 0 : take_description(u, &i, old, had);
}

int op_object_describe(struct run *u)
{
    return describe(u, u->q->message.object_describe.inode, MAY_READ);
}

int op_object_tag(struct run *u)
{
    const struct msg_object_tag *msg = &u->q->message.object_tag;
    for (uint32_t n = 0; n < msg->tags.n; n++)
        if (msg->tags.p[n] <= ' ')
            return -EINVAL;
    return describe(u, msg->inode, MAY_WRITE);
}

/* --- pages of keys --- */

struct page_level {
    uint64_t inode; /* 0: the directory is not imported */
    uint32_t uid, gid;
};

/* Read the directory, or build the inode that an import would create. */
static int read_page_directory(struct run *u, const struct attachment_owner *o, const struct page_level *parent,
                               const struct meta_page_directory *d, struct meta_inode *ret)
{
    const struct text name = {d->path.p + d->name_at, d->path.n - d->name_at - 1};
    struct meta_dentry found;
    /* Give up on a name that needs escaping: the directory may be here under an escaped name. */
    if (check_name(name) < 0 || writeback_key_begins(name, TEXT("%~")))
        return -EOPNOTSUPP;
    int r = parent->inode ? read_name(u, parent->inode, name, &found) : -ENOENT;
    if (r != -ENOENT)
        return r < 0 ? r : read_inode(u, found.child, ret);
    *ret = (struct meta_inode){.mode = S_IFDIR | attachment_owner_mode(o, d->mode, true),
                               .uid = o->has_uid ? o->uid
                                      : d->mode  ? d->uid
                                                 : parent->uid,
                               .gid = o->has_gid ? o->gid
                                      : d->mode  ? d->gid
                                                 : parent->gid};
    return 0;
}

/* Checks that the caller may read all directories in a page of keys. The loop continues after a missing row, so that
 * all rows are fetched at once. */
static int may_read_page(struct run *u, const struct meta_inode *top)
{
    const struct meta_described *page = &u->q->described;
    const struct attachment_owner *owner = &registry_find(&u->m->attachments, top->attachment)->owner;
    struct page_level levels[PAGE_DEPTH_MAX] = {{top->id, top->uid, top->gid}};
    int missing = 0;
    if (may(&u->q->caller, top, MAY_READ | MAY_EXEC) < 0)
        return -EOPNOTSUPP;
    for (uint32_t n = 0, mark = texts_mark(u); n < page->directory_count; n++) {
        const struct meta_page_directory *d = &page->directories[n];
        struct meta_inode i = {};
        int r = d->depth < PAGE_DEPTH_MAX ? read_page_directory(u, owner, &levels[d->depth - 1], d, &i) : -EOPNOTSUPP;
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0 || (!missing && (!S_ISDIR(i.mode) || may(&u->q->caller, &i, MAY_READ | MAY_EXEC) < 0)))
            return -EOPNOTSUPP;
        levels[d->depth] = (struct page_level){r < 0 ? 0 : i.id, i.uid, i.gid};
        texts_release(u, mark);
    }
    if (missing)
        return missing;
    /* Refuse the page of keys while the store is moving a directory to this place. The directory's own object, which
     * has its permissions, may arrive after its files. */
    int r = writeback_first_fills(u, top);
    return r > 0 ? -EOPNOTSUPP : r;
}

int op_object_list(struct run *u)
{
    struct meta_inode dir;
    const struct msg_object_list *msg = &u->q->message.object_list;
    int r = max(msg->prefix.n, msg->after.n) < META_UFS_AT_MAX ? read_directory(u, msg->inode, &dir) : -ENAMETOOLONG;
    if (r < 0)
        return r;
    if (!dir.nlink || !writeback_goes_first(u, dir.attachment) || !origin_is_bucket(u, dir.attachment) ||
        writeback_keeps_parents(u, dir.attachment) || writeback_has_intent(&dir) ||
        writeback_counters(u, dir.attachment).spreading)
        return -EOPNOTSUPP;
    if (!is_root(&u->q->caller) && (r = may_read_page(u, &dir)) < 0)
        return r;
    if (!u->q->described.page)
        return query_bucket(u, &dir);
    u->q->response.object_list = *u->q->described.page;
    return 0;
}
