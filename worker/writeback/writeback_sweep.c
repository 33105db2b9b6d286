/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Aborts the multipart uploads that a step leaves open, since their parts cost money. Besides the recorded one there
 * may be *orphaned uploads*: a worker died before it reported the id, or the response with the id was lost.
 *
 * A bucket does not say who began an upload, and other programs have some, too. So this file aborts only an upload to
 * the step's own key that began between the step and its last attempt. The step ends only after that, so a new leader
 * or worker repeats an interrupted clean-up.
 *
 * In a store that renames, an earlier attempt may also have left a temporary file. Its name has the step's tag.
 */
#include <errno.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "worker/writeback/writeback_lease.h"

#define SKEW_NS (2 * NS_PER_S) /* the store has its own clock, and reports whole seconds */

static void clean_up_next(struct task *t);

/* Handles the response to a request of the clean-up. Only a temporary failure keeps the step open for a retry,
 * since a store that refuses will refuse again. */
static void on_response(struct ufs_op *op)
{
    struct task *t = task_op_ended(op);
    int r = op->result;
    if (r == 0)
        return clean_up_next(t);
    if (r == -CV_UNREACHABLE || r == -CV_DEADLINE || r == -ECANCELED)
        return task_fail(t, r, op->message);
    if (t->upload.upload_id[0] || t->what.flags & WRITEBACK_AGAIN) /* warn only if an upload is likely to be open */
        log_warn(r, "abort the uploads of inode %llu, leaving them", (unsigned long long)t->what.inode);
    task_end(t, t->outcome);
}

static int upload_listed(struct ufs_op *op, const struct ufs_open_upload *upload)
{
    struct task *t = container_of(op, struct task, op);
    if (!text_equal(upload->key, text_of(t->key)) || upload->begun_ns + SKEW_NS < t->what.begun_ns ||
        upload->begun_ns > t->orphan_uploads_until_ns + SKEW_NS)
        return 0;
    /* List again later if the step has more than one orphaned upload. */
    t->may_have_orphan_uploads = t->orphan_upload_id[0];
    snprintf(t->orphan_upload_id, sizeof(t->orphan_upload_id), TEXT_FMT, TEXT_ARG(upload->id));
    return 0;
}

static void list_uploads(struct task *t, struct ufs *u)
{
    const struct ufs_write w = {UFS_WRITE_LIST_UPLOADS, text_of(t->key), .each_upload = upload_listed};
    t->may_have_orphan_uploads = false;
    ufs_write(u, &t->op, &w, on_response);
}

static void abort_orphan_upload(struct task *t, struct ufs *u)
{
    const struct ufs_write w = {UFS_WRITE_ABORT, text_of(t->key), .upload_id = text_of(t->orphan_upload_id)};
    ufs_write(u, &t->op, &w, on_response);
    t->orphan_upload_id[0] = '\0';
}

static void delete_temporary_files(struct task *t, struct ufs *u)
{
    t->may_have_temporary_files = false;
    ufs_write(u, &t->op, &(struct ufs_write){UFS_WRITE_SWEEP, text_of(t->key), .tag = t->what.tag}, on_response);
}

static void clean_up_next(struct task *t)
{
    if (t->orphan_upload_id[0])
        task_with_store(t, abort_orphan_upload);
    else if (t->may_have_orphan_uploads && t->what.begun_ns && t->orphan_uploads++ < ORPHAN_UPLOADS_MAX)
        task_with_store(t, list_uploads);
    else if (t->may_have_temporary_files)
        task_with_store(t, delete_temporary_files);
    else
        task_end(t, t->outcome);
}

void task_sweep_and_end(struct task *t, enum writeback_outcome outcome)
{
    t->outcome = (uint8_t)outcome;
    memcpy(t->orphan_upload_id, t->upload.upload_id, sizeof(t->orphan_upload_id));
    clean_up_next(t);
}
