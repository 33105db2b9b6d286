/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Carries out one write-back task in a worker: the upload, copy, rename or deletion of one object. The stages:
 *
 *      check the key ----> check the base ----> open the file --> write --> abort the upload --> close --> report
 *      (if need be)    |   (if there is one)    (if need be)                (if not done)
 *                      +-> rename --> set attributes --> report             (the content is the same, and the store can rename)
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/syntax/xattr_changes.h"
#include "attachment/attachment_key.h"
#include "attachment/object_record.h"
#include "wire/objects.h"
#include "wire/writeback_conflict.h"
#include "worker/writeback/writeback_condition.h"
#include "worker/writeback/writeback_lease.h"

#define COPIED_PART_BYTES ((uint64_t)256 << 20)

static struct ufs_identity identity_of(const struct rec_writeback_object *o)
{
    struct ufs_identity id = {.size = o->size, .mtime_ns = o->mtime_ns};
    if (o->etag.n)
        snprintf(id.etag, sizeof(id.etag), TEXT_FMT, TEXT_ARG(o->etag));
    return id;
}

static void give_up(struct task *t, int error, const char *message)
{
    task_note(t, error, message);
    task_sweep_and_end(t, WRITEBACK_NOT_DONE);
}

/* ---- from one early attempt to the next ---- */

static struct early_parts *early_parts_of(const struct task *t)
{
    return &t->tasks->early[t->what.inode % array_size(t->tasks->early)];
}

static uint64_t upload_name(const struct task *t)
{
    return hash_bytes(t->what.tag, t->upload.upload_id, strlen(t->upload.upload_id));
}

static void remember_parts(const struct task *t)
{
    struct early_parts *e = early_parts_of(t);
    buf_fini(&e->parts);
    e->name = upload_name(t);
    (void)buf_append(&e->parts, t->parts.p, t->parts.n); /* without memory, the next attempt lists the parts */
}

/* Takes over the list of parts from the previous attempt of an upload that began before the file's close. The list
 * leaves the table, since this attempt may replace parts. */
static void recall_parts(struct task *t)
{
    struct early_parts *e = early_parts_of(t);
    if (e->name != upload_name(t))
        return;
    t->known = e->parts;
    *e = (struct early_parts){};
    t->upload.known = (const void *)t->known.p;
    t->upload.known_count = t->what.flags & WRITEBACK_AGAIN ? 0 : t->known.n / sizeof(struct ufs_part);
}

/* ---- writing ---------------------------------------------------------------------------------------------------- */

static void stat_key(struct task *t, struct ufs *u);

/* Does the error say that no object can have this key? */
static bool is_impossible(int error)
{
    return error == -ENAMETOOLONG || error == -EILSEQ || error == -EINVAL || error == -ENOTDIR || error == -EISDIR;
}

/* Has the step a condition from its caller, such as that the key must be absent? */
static bool has_condition(const struct task *t)
{
    return t->what.condition > KEY_ANY;
}

static const struct ufs_identity *expected_identity(const struct task *t)
{
    return t->what.condition == KEY_ANY ? NULL : &t->expect;
}

static void report_conflict(struct task *t)
{
    give_up(t, -CV_SYNC_CONFLICT, "the object was written or deleted since this namespace last saw it");
}

static void report_source_gone(struct task *t)
{
    give_up(t, -CV_SYNC_CONFLICT, WRITEBACK_SOURCE_GONE);
}

static void on_write_result(struct task *t, int r, const char *message)
{
    bool unsent = t->read_failed && (!t->read_some || t->upload.parts > 1);
    bool refused = is_impossible(r) || r == -EACCES || r == -EPERM || r == -EROFS || r == -ENOSPC || r == -EFBIG ||
                   r == -EEXIST || r == -ENOENT || r == -CV_NO_PARTS;
    if (r == 0 && *message)
        log_warn(0, "write back inode %llu: %s", (unsigned long long)t->what.inode, message);
    /* A refusal to recreate an emptied directory counts as done: such a store has refused the directory's deletion,
     * too. */
    if (r == 0 || (refused && S_ISDIR(t->what.mode) && t->what.flags & WRITEBACK_IF_MISSING))
        return task_sweep_and_end(t, WRITEBACK_DONE);
    if (t->what.step == WRITEBACK_DELETE && (r == -CV_STALE_IDENTITY || r == -ENOTEMPTY || is_impossible(r))) {
        t->error = r == -ENOTEMPTY ? r : -CV_SYNC_CONFLICT;
        return task_end(t, WRITEBACK_NOT_DONE);
    }
    /* An overwrite takes all bytes from the cache. The read has failed because the cache lacks some. */
    if (unsent && t->what.flags & WRITEBACK_OVERWRITE && r == -CV_STALE_IDENTITY)
        return report_source_gone(t);
    if ((unsent && (t->changed || t->what.flags & WRITEBACK_OVERWRITE)) ||
        (refused && t->what.flags & WRITEBACK_CHECK) || r == -CV_ARCHIVED || r == -CV_NO_CONDITIONS)
        return give_up(t, r, message);
    /* Another program has written the key first: ufs_write() has checked that the object lacks our tag. */
    if (!t->read_failed && r == -CV_STALE_IDENTITY && has_condition(t))
        return give_up(t, -CV_CONFLICT, "");
    if (!t->read_failed && r == -CV_SOURCE_CHANGED && t->checked)
        return report_source_gone(t);
    if (!t->read_failed && (r == -CV_STALE_IDENTITY || r == -CV_SOURCE_CHANGED))
        return t->checked ? report_conflict(t) : task_with_store(t, stat_key);
    task_note(t, r, message);
    task_end(t, unsent || refused ? WRITEBACK_FAILED : WRITEBACK_IN_DOUBT);
}

static void op_written(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    if (S_ISLNK(t->what.mode))
        t->upload.identity = op->entry.identity;
    on_write_result(t, op->result, op->message);
}

static void uploaded(struct ufs_upload *up)
{
    struct task *t = container_of(up, struct task, upload);
    assert(t->in_upload && !t->ending);
    t->in_upload = t->in_op = false;
    /* Some segments may be in the store already, so the step must stay open for a retry. */
    if (t->segments.bytes && up->result < 0) {
        task_note(t, up->result, up->message);
        return task_end(t, t->read_failed ? WRITEBACK_FAILED : WRITEBACK_IN_DOUBT);
    }
    if (!(t->what.flags & WRITEBACK_EARLY))
        return on_write_result(t, up->result, up->message);
    if (up->result == 0)
        remember_parts(t);
    if (up->result < 0 || up->size % t->part_bytes || up->parts >= UFS_EARLY_PARTS_MAX)
        up->parts = 0; /* report no parts, so that the rest is uploaded only after the file's close */
    task_end(t, WRITEBACK_FAILED);
}

static void upload_begun(struct ufs_upload *up)
{
    struct task *t = container_of(up, struct task, upload);
    t->parts.n = t->parts_reported = 0;
    /* Libcurl repeats a request if a reused connection breaks, which may start a second upload. */
    t->may_have_orphan_uploads = true;
    t->orphan_uploads_until_ns = clock_wall_ns();
    task_renew(t);
}

static void part_arrived(struct ufs_upload *up, const struct ufs_part *part)
{
    /* A failure is harmless: only sync.db needs the list of parts. */
    (void)buf_append(&container_of(up, struct task, upload)->parts, part, sizeof(*part));
}

/* Returns the attributes that the object inherits. An object that overwrites another program's version inherits
 * none. */
static unsigned unchanged_attributes(const struct rec_writeback_task *w)
{
    if (!w->previous.key.n || (w->flags & WRITEBACK_OVERWRITE && text_equal(w->key, w->previous.key)))
        return 0;
    return (w->changed & WRITEBACK_SET_MODE ? 0 : UFS_MODE) | (w->changed & WRITEBACK_SET_UID ? 0 : UFS_UID) |
           (w->changed & WRITEBACK_SET_GID ? 0 : UFS_GID) | (w->changed & WRITEBACK_SET_TIME ? 0 : UFS_TIME) |
           (w->changed & WRITEBACK_SET_XATTR ? 0 : UFS_XATTRS);
}

static struct ufs_attributes attributes_of(struct task *t)
{
    const struct rec_writeback_task *w = &t->what;
    struct ufs_attributes a = {.mode = w->mode,
                               .uid = w->uid,
                               .gid = w->gid,
                               .mtime_ns = store_time_of((int64_t)w->mtime_ns),
                               .xattrs = t->xattrs,
                               .unchanged = unchanged_attributes(w)};
    if (S_ISLNK(w->mode))
        a.target = w->data;
    rec_for_each (writeback_xattr, x, &w->xattrs)
        if (text_equal(x.name, TEXT(XATTR_CHANGES))) {
            a.xattr_changes = x.value;
            a.removes_xattrs = w->changed & WRITEBACK_REMOVED_XATTR;
        } else if (a.xattr_count < w->xattrs.count) {
            t->xattrs[a.xattr_count++] = (struct ufs_xattr){x.name, x.value};
        }
    return a;
}

/*
 * Sets the attributes of an object that a gateway's client has sent. The object gets the client's headers. Only its
 * mode and owner are added, and a modification time if somebody has set one.
 */
static void describe(const struct task *t, struct ufs_attributes *a)
{
    a->description = (struct text){(const char *)t->description.p, (uint32_t)t->description.n};
    a->new_content = object_record_has(t->what.record, FIELD_INHERITED);
    a->unchanged = 0;
    if (!(t->what.changed & WRITEBACK_SET_TIME))
        a->mtime_ns = 0;
}

static void write_file(struct task *t, struct ufs *u)
{
    struct ufs_upload *up = &t->upload;
    up->key = text_of(t->key);
    up->size = t->what.size;
    up->expect = expected_identity(t);
    up->tag = t->what.tag;
    up->attributes = attributes_of(t);
    up->previous = ufs_segment_bytes(t->what.previous.key, &t->previous)
                       ? ufs_segment_key(t->what.previous.key, 0, t->segments.previous)
                       : t->what.previous.key;
    if (t->description.n)
        describe(t, &up->attributes);
    up->begun = upload_begun;
    up->has_part = part_arrived;
    if (t->what.base.key.n)
        up->base = (struct ufs_from){.key = t->what.base.key, .identity = &t->base};
    if (t->what.step == WRITEBACK_UPLOAD) {
        up->source = t->file ? &t->source : ufs_memory_source_init(&t->memory, t->what.data.p);
        up->unchanged = task_is_unchanged;
        up->compare = !t->began_early ? NULL : t->file ? &t->unpaced : up->source;
        up->only_grew = t->what.flags & WRITEBACK_ONLY_GREW;
        up->sent = t->began_early ? &t->tasks->sent : NULL;
        up->share_bytes = t->what.flags & WRITEBACK_EARLY ? up->size : 0;
    }
    if (t->began_early && !t->segments.bytes) {
        ufs_upload_keep_early_parts(u, up);
        t->part_bytes = up->part_bytes ?: t->part_bytes;
    }
    assert(!t->in_upload && S_ISREG(t->what.mode) && t->what.step != WRITEBACK_DELETE);
    t->in_upload = true;
    t->segments.bytes ? task_segments_upload(t, u, uploaded) : ufs_upload_start(u, up, uploaded);
}

static void write_other(struct task *t, struct ufs *u)
{
    bool directory = S_ISDIR(t->what.mode);
    const struct ufs_write w = {
        .kind = t->what.step == WRITEBACK_DELETE ? UFS_WRITE_DELETE
                : directory                      ? UFS_WRITE_MKDIR
                                                 : UFS_WRITE_PUT,
        .key = text_of(t->key),
        .expect = directory ? NULL : expected_identity(t),
        .atomic = t->upload.atomic,
        .replaces = t->what.flags & WRITEBACK_REPLACES,
        .tag = t->what.tag,
        .attributes = attributes_of(t),
        .previous = t->what.previous.key,
    };
    task_change(t, u, &w, op_written);
}

static void opened(struct writeback_request *q)
{
    struct task *t = container_of(q, struct task, file_request);
    t->changed = q->request.result == -ESTALE; /* the file was removed after the task began */
    if (q->request.result < 0)
        return task_fail(t, q->request.result, "the worker cannot open the file");
    t->file = q->request.file;
    task_source_start(t);
    task_with_store(t, write_file);
}

static void open_and_write(struct task *t)
{
    if (t->what.step == WRITEBACK_DELETE || !S_ISREG(t->what.mode))
        return task_with_store(t, write_other);
    if (t->file || t->what.step == WRITEBACK_COPY || t->what.flags & WRITEBACK_INLINE)
        return task_with_store(t, write_file);
    t->file_request = (struct writeback_request){{.op = CURVINE_OPEN, .inode = t->what.inode}, opened};
    writeback_reader_submit(t->tasks->reader, &t->file_request);
}

/* ---- renaming, and attributes in place -------------------------------------------------------------------------- */

static void start_next_request(struct task *t);

static bool is_renamed(const struct task *t)
{
    return !text_equal(t->what.key, t->what.previous.key);
}

/* Falls back from a rename to a write: the previous object is gone or another file, or the new key is on another file
 * system. */
static void write_instead(struct task *t)
{
    t->moves = false;
    start_next_request(t);
}

/* Handles the result of setting attributes. After a rename, the step counts as done even if the store refuses the
 * attributes, because readers need the new key. */
static void attributes_set(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    const int r = op->result;
    bool refused = r == -EPERM || r == -EACCES || r == -EROFS, lost = r == -CV_STALE_IDENTITY;
    if (r == 0)
        t->upload.identity = op->entry.identity;
    if (r < 0 && !refused && !lost)
        task_fail(t, r, op->message);
    else if (r == 0 || is_renamed(t) || t->what.flags & WRITEBACK_CHECK)
        on_write_result(t, 0, op->message);
    else if (lost)
        write_instead(t);
    else
        give_up(t, r, op->message);
}

static void set_attributes(struct task *t, struct ufs *u)
{
    struct ufs_write w = {UFS_WRITE_ATTRIBUTES, text_of(t->key), &t->previous, .attributes = attributes_of(t)};
    task_change(t, u, &w, attributes_set);
}

/*
 * Continues once the previous object lies at the new key. The object keeps its recorded identity, so that readers
 * notice what other programs have written to it.
 */
static void on_object_at_key(struct task *t)
{
    t->upload.identity = t->previous;
    if (t->what.changed || !is_renamed(t))
        task_with_store(t, set_attributes);
    else
        on_write_result(t, 0, "");
}

static void renamed(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    if (op->result == 0)
        on_object_at_key(t);
    else if (op->result == -ENOENT || op->result == -CV_SOURCE_CHANGED || op->result == -EXDEV)
        write_instead(t);
    else
        on_write_result(t, op->result, op->message);
}

/*
 * Renames the previous object to the key. A file that another program has changed is moved too, except to a staging
 * key, where nobody would find those changes.
 */
static void rename_previous(struct task *t, struct ufs *u)
{
    assert(t->moves && is_renamed(t));
    bool stages = strncmp(t->key, WRITEBACK_STAGING, strlen(WRITEBACK_STAGING)) == 0;
    const struct ufs_write w = {
        UFS_WRITE_RENAME, text_of(t->key), &t->expect, .atomic = t->upload.atomic,
        .from = {.key = t->what.previous.key, .identity = &t->previous, .may_be_written = !stages}};
    task_change(t, u, &w, renamed);
}

/* Has an earlier attempt already renamed the previous object to the key, and perhaps set its time? A rename leaves no
 * tag, so this compares the files' identities. */
static bool was_placed(struct task *t, struct ufs *u, const struct ufs_identity *found)
{
    bool hard_link = t->what.step == WRITEBACK_UPLOAD && ufs_identity_equal(found, &t->expect);
    bool may_have_moved = t->moves || (t->what.flags & WRITEBACK_CHECK && is_renamed(t) && !hard_link);
    if (!may_have_moved || !(ufs_abilities(u) & UFS_CAN_RENAME) || !ufs_same_file(found, &t->previous))
        return false;
    if (t->what.flags & WRITEBACK_AGAIN && t->what.changed & WRITEBACK_SET_TIME && found->size == t->previous.size)
        t->previous = *found;
    return true;
}

/* ---- checks first ----------------------------------------------------------------------------------------------- */

/* Deletes the segments after a conflict. An earlier attempt may have left some, which no row records. */
static void abandon_segments(struct task *t, struct ufs *u)
{
    task_segments_delete(t, u, report_conflict);
}

static void on_base_stat(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    if (op->result < 0 && op->result != -ENOENT)
        task_fail(t, op->result, op->message);
    else if (op->result == 0 && ufs_identity_equal(&op->entry.identity, &t->base))
        open_and_write(t);
    else if (t->segments.bytes && !t->what.expect.key.n)
        task_with_store(t, abandon_segments);
    else if (op->result == 0 && text_equal(t->what.base.key, t->what.key))
        report_conflict(t);
    else
        report_source_gone(t);
}

static void stat_base(struct task *t, struct ufs *u)
{
    ufs_stat(u, &t->op, t->what.base.key, on_base_stat);
}

/* Checks that the object at the file's old key is still ours. If not, the file inherits nothing from it, least of all
 * the ACL. */
static void on_old_key_stat(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    const struct ufs_identity *found = &op->entry.identity;
    if (op->result < 0 && op->result != -ENOENT && !is_impossible(op->result))
        return task_fail(t, op->result, op->message);
    if (op->result < 0 || !(ufs_identity_equal(found, &t->previous) ||
                            (ufs_abilities(op->ufs) & UFS_CAN_RENAME && ufs_same_file(found, &t->previous))))
        t->what.previous.key = TEXT("");
    open_and_write(t);
}

static void stat_old_key(struct task *t, struct ufs *u)
{
    ufs_stat(u, &t->op, t->what.previous.key, on_old_key_stat);
}

/* Does the step inherit metadata from an object whose identity no other request checks? The write itself checks only
 * its key and its base object. */
static bool inherits_unchecked(const struct task *t)
{
    const struct text old = t->what.previous.key, staging = TEXT(WRITEBACK_STAGING);
    return S_ISREG(t->what.mode) && old.n && is_renamed(t) && !text_equal(old, t->what.base.key) &&
           !(old.n > staging.n && memcmp(old.p, staging.p, staging.n) == 0);
}

/*
 * Starts the step's next request. An upload first checks that its base object is unchanged. Our own read would not
 * report that, because while a step runs, readers of a changed object wait.
 */
static void start_next_request(struct task *t)
{
    if (t->moves && is_renamed(t))
        task_with_store(t, rename_previous);
    else if (t->moves)
        on_object_at_key(t);
    else if (t->what.step == WRITEBACK_UPLOAD && t->what.base.key.n && !ufs_segment_bytes(t->what.base.key, &t->base))
        task_with_store(t, stat_base);
    else if (inherits_unchecked(t))
        task_with_store(t, stat_old_key);
    else
        open_and_write(t);
}

/* Checks whether the old and the new key are one file, as in a store that ignores case. Deleting the old key would then
 * delete the only copy. */
static void on_previous_stat(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    if (op->result < 0 && op->result != -ENOENT && !is_impossible(op->result))
        return task_fail(t, op->result, op->message);
    if (op->result < 0 || !ufs_same_file(&op->entry.identity, &t->previous))
        return on_object_at_key(t);
    if (t->what.flags & WRITEBACK_CHECK)
        return give_up(t, 0, "");
    if (!(t->what.flags & WRITEBACK_OVERWRITE))
        return give_up(t, -CV_SYNC_CONFLICT,
                       "both names are one file in the store: it ignores case, or has a hard link");
    t->expect = op->entry.identity;
    write_instead(t); /* a copy gets a new identity, so the conditional deletion of the old key spares it */
}

static void stat_previous(struct task *t, struct ufs *u)
{
    ufs_stat(u, &t->op, t->what.previous.key, on_previous_stat);
}

static bool is_our_work(const struct task *t, const struct ufs_entry *e)
{
    if (t->what.flags & WRITEBACK_IF_MISSING && ufs_identity_equal(&e->identity, &t->expect))
        return true;
    return e->tag == t->what.tag ||
           (S_ISLNK(t->what.mode) && e->type == UFS_SYMLINK && text_equal(e->target, t->what.data));
}

static void finished(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    if (op->result < 0)
        return task_fail(t, op->result, op->message);
    t->upload.identity = op->entry.identity;
    on_write_result(t, 0, op->message);
}

static void finish(struct task *t, struct ufs *u)
{
    const struct ufs_write w = {UFS_WRITE_FINISH, text_of(t->key), .tag = t->what.tag, .size = t->upload.identity.size};
    task_change(t, u, &w, finished);
}

static void on_key_stat(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    bool there = op->result == 0 && op->entry.type != UFS_DIRECTORY;
    t->checked = true;
    if (op->result < 0 && op->result != -ENOENT && !is_impossible(op->result))
        return task_fail(t, op->result, op->message);
    /* HttpFS deletes an object before it renames the new one. If this attempt cannot write the file again, the
     * temporary file may be the only copy. */
    if (!there && t->what.expect.key.n && (t->what.base.key.n || t->what.flags & WRITEBACK_CHECK))
        t->may_have_temporary_files = false;
    bool is_previous = there && was_placed(t, op->ufs, &op->entry.identity);
    if (is_previous && is_renamed(t))
        return task_with_store(t, stat_previous);
    if (there && is_our_work(t, &op->entry)) {
        t->upload.identity = op->entry.identity;
        if (op->entry.unfinished && op->entry.tag == t->what.tag)
            return task_with_store(t, finish);
        return task_sweep_and_end(t, WRITEBACK_DONE);
    }
    if (is_previous)
        return on_object_at_key(t);
    if (t->what.flags & WRITEBACK_CHECK)
        return give_up(t, 0, "");
    const bool as_expected =
        there ? t->what.expect.key.n && ufs_identity_equal(&op->entry.identity, &t->expect) : !t->what.expect.key.n;
    if (has_condition(t) && !as_expected)
        return give_up(t, -CV_CONFLICT, "");
    if (!there || t->what.flags & WRITEBACK_OVERWRITE || t->what.condition == KEY_ANY)
        t->expect = there ? op->entry.identity : ufs_absent;
    else if (!as_expected)
        return report_conflict(t);
    start_next_request(t);
}

static void stat_key(struct task *t, struct ufs *u)
{
    t->op.seek = UFS_SEEK_OBJECT;
    ufs_stat(u, &t->op, text_of(t->key), on_key_stat);
}

static int marker_listed(struct ufs_op *op, const struct ufs_entry *e)
{
    return e->type == UFS_FILE && text_equal(e->key, text_of(container_of(op, struct task, op)->key)) ? -EEXIST : 0;
}

/* Leaves an object "dir/" alone if it has content, since it is then a file and no directory marker. */
static void on_marker_stat(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    if (op->result == -EEXIST)
        task_end(t, WRITEBACK_DONE);
    else if (op->result < 0 && op->result != -ENOENT)
        task_fail(t, op->result, op->message);
    else
        start_next_request(t);
}

static void on_directory_stat(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    op->seek = UFS_SEEK_ANY;
    if (op->result == 0)
        task_end(t, WRITEBACK_DONE);
    else if (op->result != -ENOENT && !is_impossible(op->result))
        task_fail(t, op->result, op->message);
    else
        start_next_request(t);
}

/* Checks whether a directory exists in the store. In a bucket, this looks only for the directory's own object "dir/",
 * because MinIO refuses to list "dir//". */
static void stat_directory(struct task *t, struct ufs *u)
{
    t->op.seek = ufs_abilities(u) & UFS_HAS_TREE ? UFS_SEEK_ANY : UFS_SEEK_OBJECT;
    ufs_stat(u, &t->op, text_of(t->key), on_directory_stat);
}

/* Begins an upload before the close. It sends only whole parts of the least size, and leaves some part numbers for the
 * rest of the file. */
static void begin_early(struct task *t, const struct ufs *u)
{
    t->in_op = false;
    t->began_early = true;
    t->what.size = min(t->what.size, UFS_EARLY_PARTS_MAX * ufs_upload_part_bytes(u, 0));
    t->part_bytes = t->upload.part_bytes ?: ufs_upload_part_bytes(u, 0);
    t->what.size -= t->what.size % t->part_bytes;
    if (t->what.size && t->part_bytes == ufs_upload_part_bytes(u, 0))
        start_next_request(t);
    else
        task_end(t, WRITEBACK_FAILED);
}

static void take_upload_id(struct task *t, struct text id)
{
    const struct text mark = TEXT(WRITEBACK_EARLY_ID);
    t->began_early = id.n > mark.n && memcmp(id.p, mark.p, mark.n) == 0;
    if (t->began_early)
        id = (struct text){id.p + mark.n, id.n - mark.n};
    snprintf(t->upload.upload_id, sizeof(t->upload.upload_id), TEXT_FMT, TEXT_ARG(id));
    recall_parts(t);
}

/* Applies the headers and the part size of a gateway's PUT. With the client's own part size, the store computes the
 * ETag that the client was given. But if the file was already uploaded to free a full cache, it is copied in parts,
 * even if the client sent it in one request. */
static int take_record(struct task *t)
{
    const struct rec_writeback_task *w = &t->what;
    const bool uploads = w->step == WRITEBACK_UPLOAD;
    const uint64_t part_bytes = object_record_part_bytes(w->record, w->size);
    const bool has_spilled = (uploads && w->base.key.n) || ufs_segment_bytes(w->base.key, &t->base);
    if (part_bytes && (!has_spilled || part_bytes < w->size))
        t->upload.part_bytes = t->part_bytes = part_bytes;
    t->upload.in_parts = w->size && object_record_has(w->record, FIELD_PARTS);
    if (uploads && !w->base.key.n && w->condition && t->upload.in_parts &&
        object_record_part_sums(w->record, (w->size + t->part_bytes - 1) / t->part_bytes, &t->sums))
        t->upload.sums = &t->sums;
    const bool whole = uploads && !w->base.key.n && w->size <= t->part_bytes && !t->upload.in_parts;
    int r = object_record_to_description(w->record, whole, &t->description);
    if (r == 0 && w->condition && object_record_has(w->record, FIELD_COPIES_TAGS))
        r = min(buf_printf(&t->description, "x-amz-tagging-directive: COPY\n"), 0);
    return r;
}

/* Makes the store enforce the condition of a copy, which few stores do by themselves. A small file is uploaded again. A
 * large one is copied in parts, and the store evaluates the condition when it completes them. */
static void enforce_copy_condition(struct task *t, const struct ufs *u)
{
    const struct rec_writeback_task *w = &t->what;
    const unsigned abilities = ufs_abilities(u);
    if (!writeback_condition_guards_copy(w, abilities) || (w->step != WRITEBACK_COPY && !w->base.key.n) ||
        ufs_segment_bytes(w->base.key, &t->base) ||
        (abilities & (UFS_GUARDS_ABSENT | UFS_GUARDS_COPY | UFS_CAN_RENAME)) != UFS_GUARDS_ABSENT)
        return;
    t->upload.never_copies = w->size < WRITEBACK_LARGE_BYTES || !(abilities & UFS_CAN_COPY_PARTS);
    t->upload.in_parts |= !t->upload.never_copies;
    if (!t->upload.never_copies && w->step == WRITEBACK_COPY && !t->upload.part_bytes)
        t->upload.part_bytes = t->part_bytes = max(t->part_bytes, COPIED_PART_BYTES);
}

/* Can the step end without a request? A directory that is only a prefix needs none: it moves and vanishes with the keys
 * below it. */
static bool needs_no_request(const struct rec_writeback_task *w)
{
    if (w->step == WRITEBACK_DELETE)
        return S_ISDIR(w->mode) && text_equal(w->expect.etag, TEXT(TAG_IMPLICIT));
    return S_ISDIR(w->mode) && text_equal(w->previous.etag, TEXT(TAG_IMPLICIT)) && !w->expect.key.n &&
           !(w->flags & WRITEBACK_AGAIN);
}

static void segments_deleted(struct task *t)
{
    t->what.step == WRITEBACK_DELETE ? task_end(t, WRITEBACK_DONE) : task_with_store(t, stat_key);
}

static bool changes_segments(const struct task *t)
{
    const struct rec_writeback_task *w = &t->what;
    if (w->expect.key.n)
        return w->step != WRITEBACK_COPY && ufs_segment_bytes(w->key, &t->expect);
    return w->flags & WRITEBACK_SEGMENTS && !(w->flags & WRITEBACK_INLINE);
}

/* Begins a step on a key whose object is stored in segments. If an abandoned upload has added segments to earlier ones,
 * the added ones stay until the earlier ones are deleted. */
static void begin_segments(struct task *t, struct ufs *u)
{
    const struct rec_writeback_task *w = &t->what;
    if (w->step == WRITEBACK_DELETE || (w->flags & WRITEBACK_CHECK && !w->expect.key.n))
        return task_segments_delete(t, u, segments_deleted);
    t->in_op = t->moves = false;
    t->segments.bytes = w->block_shift ? 1ull << w->block_shift : ufs_segment_bytes(w->key, &t->expect);
    w->flags &WRITEBACK_CHECK ? task_end(t, WRITEBACK_NOT_DONE) : start_next_request(t);
}

/*
 * Begins the step once the store is open. An impossible key is refused here: a bucket refuses even to look it up, so
 * the step would never end.
 */
static void begin(struct task *t, struct ufs *u)
{
    bool bucket = !(ufs_abilities(u) & UFS_CAN_RENAME), deletes = t->what.step == WRITEBACK_DELETE;
    bool is_new = bucket && !t->what.expect.key.n, directory = S_ISDIR(t->what.mode);
    int bad = is_new ? attachment_key_check(text_of(ufs_uri(u)), t->what.key, directory) : 0;
    t->moves = !bucket && !directory && t->what.flags & WRITEBACK_MAY_MOVE &&
               !ufs_segment_bytes(t->what.previous.key, &t->previous) &&
               (is_renamed(t) || !(t->what.flags & WRITEBACK_OVERWRITE));
    t->part_bytes = ufs_upload_part_bytes(u, t->what.size);
    if (needs_no_request(&t->what)) {
        t->in_op = false;
        t->upload.identity = t->previous;
        return task_end(t, WRITEBACK_DONE);
    }
    if (changes_segments(t))
        return begin_segments(t, u);
    const char *why = writeback_condition_refusal(&t->what, ufs_abilities(u));
    t->upload.atomic = writeback_condition_is_atomic(&t->what, ufs_abilities(u));
    int r = why ? -CV_NO_CONDITIONS : t->what.record.n ? take_record(t) : 0;
    if (r < 0) {
        t->in_op = false;
        why = why ?: cv_error_text(r);
        return t->what.flags & WRITEBACK_AGAIN ? task_fail(t, r, why) : give_up(t, r, why);
    }
    enforce_copy_condition(t, u);
    t->copies_parts = ufs_abilities(u) & UFS_CAN_COPY_PARTS;
    t->may_have_orphan_uploads = !bad && (t->what.flags & WRITEBACK_AGAIN || t->began_early) &&
                                 (t->what.size > t->part_bytes || t->upload.in_parts);
    t->may_have_temporary_files = !bucket && !directory && !deletes && t->what.flags & WRITEBACK_AGAIN;
    if (t->what.flags & WRITEBACK_EARLY)
        return begin_early(t, u);
    if (!bad && directory && t->what.flags & WRITEBACK_IF_MISSING)
        return stat_directory(t, u);
    if (!bad && directory && bucket)
        return ufs_list(u, &t->op, text_of(t->key), TEXT(""), 1, false, marker_listed, on_marker_stat);
    if (!bad && !directory && !deletes &&
        t->what.flags & (WRITEBACK_AGAIN | WRITEBACK_OVERWRITE | WRITEBACK_IF_MISSING))
        /* Look for the tag of an earlier attempt first. Deletions and directories leave no tag, and are simply
         * repeated. */
        return stat_key(t, u);
    t->in_op = false;
    if (bad)
        give_up(t, bad, attachment_key_problem((uint32_t)-bad));
    else
        start_next_request(t);
}

int writeback_task_start(struct writeback_tasks *tasks, const struct rec_writeback_task *what, uint64_t requested_ns)
{
    struct task *t = calloc(1, sizeof(*t) + what->xattrs.count * sizeof(t->xattrs[0]));
    int r = t ? rec_writeback_task_encode(what, &t->bytes) : -ENOMEM;
    if (r < 0) {
        free(t);
        return r;
    }
    (void)rec_writeback_task_decode(t->bytes.p, t->bytes.n, &t->what);
    t->tasks = tasks;
    t->began_ns = clock_ns();
    t->orphan_uploads_until_ns = clock_wall_ns();
    t->expect = identity_of(&what->expect);
    t->base = identity_of(&what->base);
    t->previous = identity_of(&what->previous);
    t->large = what->step == WRITEBACK_UPLOAD && what->size >= WRITEBACK_LARGE_BYTES;
    snprintf(t->key, sizeof(t->key), TEXT_FMT "%s", TEXT_ARG(what->key), S_ISDIR(what->mode) ? "/" : "");
    if (what->upload_id.n)
        take_upload_id(t, what->upload_id);
    list_init(&t->link);
    list_push_back(&tasks->all, &t->link);
    tasks->count++;
    tasks->large += t->large;
    t->heavy = what->size > TASK_HEAVY_BYTES;
    tasks->heavy += t->heavy;
    task_lease_start(t, requested_ns);
    task_with_store(t, begin);
    return 0;
}

void writeback_tasks_fini(struct writeback_tasks *tasks)
{
    ufs_sent_fini(&tasks->sent);
    for (size_t i = 0; i < array_size(tasks->early); i++)
        buf_fini(&tasks->early[i].parts);
}

void writeback_tasks_cancel(struct writeback_tasks *tasks)
{
    list_for_each (e, &tasks->all)
        task_cancel(list_entry(e, struct task, link));
}
