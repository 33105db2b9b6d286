/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes and deletes the segments of a file that has outgrown the cache (ufs/ufs_segments.h). Both can be repeated, so
 * they need no tags and no conditions. A segment may be replaced while it is read: readers take from it only bytes that
 * nobody has written since. If the file extends an object, the first upload copies that into segments.
 *
 * While such a file is open, Curvine moves its blocks to other workers, or uploads them to staging keys. After the
 * close, the store joins them into one object. Blocks that an SDK has mapped into memory stay in the cache.
 */
#include <errno.h>
#include <stdio.h>

#include "worker/writeback/writeback_lease.h"

/* ---- uploading ---- */

static void upload_next(struct task *t, struct ufs *u);

static void segment_uploaded(struct ufs_upload *up)
{
    struct task *t = container_of(up, struct task, upload);
    up->upload_id[0] = '\0';
    if (up->result < 0)
        return t->segments.uploaded(up);
    t->in_upload = t->in_op = false;
    t->segments.offset += t->segments.bytes;
    t->segments.sent_bytes += up->sent_bytes;
    t->segments.copied_bytes += up->copied_bytes;
    up->sent_bytes = up->copied_bytes = 0;
    task_with_store(t, upload_next);
}

static void upload_next(struct task *t, struct ufs *u)
{
    struct task_segments *s = &t->segments;
    struct ufs_upload *up = &t->upload;
    const bool continues = ufs_segment_bytes(t->what.base.key, &t->base) == s->bytes;
    t->in_upload = true;
    for (; s->offset < t->what.size; s->offset += s->bytes) {
        up->size = min(s->bytes, t->what.size - s->offset);
        up->key = ufs_segment_key(t->what.key, s->offset / s->bytes, s->key);
        up->base_offset = s->offset;
        if (!continues || !task_is_unchanged(up, s->offset, up->size))
            return ufs_upload_start(u, up, segment_uploaded);
    }
    up->identity = ufs_segments_identity(t->what.size, s->bytes, t->what.tag);
    s->uploaded(up);
}

void task_segments_upload(struct task *t, struct ufs *u, void (*done)(struct ufs_upload *up))
{
    struct ufs_upload *up = &t->upload;
    const bool copies = (ufs_abilities(u) & (UFS_CAN_COPY_PARTS | UFS_CAN_RENAME)) == UFS_CAN_COPY_PARTS &&
                        !ufs_segment_bytes(t->what.base.key, &t->base);
    *up = (struct ufs_upload){.attributes = up->attributes,
                              .watch = up->watch,
                              .previous = up->previous,
                              .source = up->source,
                              .base = copies ? up->base : (struct ufs_from){},
                              .unchanged = up->unchanged};
    t->segments.uploaded = done;
    t->segments.offset = 0;
    upload_next(t, u);
}

/* ---- deleting: the uploads that dead workers have left, the segments, and their directory ---- */

static void list_uploads(struct task *t, struct ufs *u);
static void list_segments(struct task *t, struct ufs *u);

static void continue_or_fail(struct ufs_op *op, void (*next)(struct task *, struct ufs *))
{
    struct task *t = task_op_ended(op);
    op->result < 0 && op->result != -ENOENT ? task_fail(t, op->result, op->message) : task_with_store(t, next);
}

static void directory_deleted(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    op->result < 0 && op->result != -ENOTEMPTY ? task_fail(t, op->result, op->message) : t->segments.deleted(t);
}

static void segment_deleted(struct ufs_op *op)
{
    continue_or_fail(op, list_segments);
}

static void delete_listed(struct task *t, struct ufs *u)
{
    char *key = t->segments.key;
    if (*key)
        task_change(t, u, &(struct ufs_write){UFS_WRITE_DELETE, text_of(key)}, segment_deleted);
    else
        task_change(t, u, &(struct ufs_write){UFS_WRITE_DELETE, ufs_segments_prefix(t->what.key, key)},
                    directory_deleted);
}

static bool take_key(struct task *t, struct text key)
{
    return key.n < UFS_SEGMENT_KEY_SIZE && snprintf(t->segments.key, UFS_SEGMENT_KEY_SIZE, TEXT_FMT, TEXT_ARG(key)) > 0;
}

static int segment_listed(struct ufs_op *op, const struct ufs_entry *e)
{
    if (e->type == UFS_FILE)
        take_key(container_of(op, struct task, op), e->key);
    return 0;
}

static void segments_listed(struct ufs_op *op)
{
    continue_or_fail(op, delete_listed);
}

static void list_segments(struct task *t, struct ufs *u)
{
    char prefix[UFS_SEGMENT_KEY_SIZE];
    t->segments.key[0] = t->orphan_upload_id[0] = '\0';
    ufs_list(u, &t->op, ufs_segments_prefix(t->what.key, prefix), TEXT(""), 1, false, segment_listed, segments_listed);
}

/* Some credentials may not list or abort uploads. The deletion then goes on with the segments. */
static void upload_aborted(struct ufs_op *op)
{
    task_with_store(task_op_ended(op), op->result == 0 ? list_uploads : list_segments);
}

static void abort_listed(struct task *t, struct ufs *u)
{
    const struct ufs_write w = {UFS_WRITE_ABORT, text_of(t->segments.key), .upload_id = text_of(t->orphan_upload_id)};
    ufs_write(u, &t->op, &w, upload_aborted);
}

static int upload_listed(struct ufs_op *op, const struct ufs_open_upload *upload)
{
    struct task *t = container_of(op, struct task, op);
    char bytes[UFS_SEGMENT_KEY_SIZE];
    const struct text prefix = ufs_segments_prefix(t->what.key, bytes);
    if (upload->key.n > prefix.n && memcmp(upload->key.p, prefix.p, prefix.n) == 0 && take_key(t, upload->key))
        snprintf(t->orphan_upload_id, sizeof(t->orphan_upload_id), TEXT_FMT, TEXT_ARG(upload->id));
    return 0;
}

static void uploads_listed(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    task_with_store(t,
                    t->orphan_upload_id[0] && t->orphan_uploads++ < ORPHAN_UPLOADS_MAX ? abort_listed : list_segments);
}

static void list_uploads(struct task *t, struct ufs *u)
{
    char prefix[UFS_SEGMENT_KEY_SIZE];
    const struct ufs_write w = {UFS_WRITE_LIST_UPLOADS, ufs_segments_prefix(t->what.key, prefix),
                                .each_upload = upload_listed};
    t->orphan_upload_id[0] = '\0';
    ufs_write(u, &t->op, &w, uploads_listed);
}

void task_segments_delete(struct task *t, struct ufs *u, void (*done)(struct task *t))
{
    t->segments.deleted = done;
    list_uploads(t, u);
}
