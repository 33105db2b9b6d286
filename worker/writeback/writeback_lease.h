/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A running write-back task in a worker, and its communication with the leader. The task renews its lease while it
 * runs, and cancels its requests when the lease ends. After each read it checks whether a write has invalidated the
 * upload. With copy-on-write, it also asks which blocks writers are waiting for. An upload that began before the close
 * asks whether the file is closed. Owner: the background loop.
 */
#pragma once

#include "ufs/ufs_segments.h"
#include "ufs/ufs_upload.h"
#include "attachment/object_record.h"
#include "wire/writeback_flags.h"
#include "worker/writeback/writeback_cow.h"
#include "worker/writeback/writeback_task.h"

#define ORPHAN_UPLOADS_MAX 64u /* one task aborts at most this many open multipart uploads */

struct task {
    struct list link;
    struct writeback_tasks *tasks;
    struct buf bytes;
    struct rec_writeback_task what; /* the leader's task, which borrows from `bytes` */
    struct ufs_identity expect, base, previous;
    struct attachment_wait attachment_wait;
    void (*next)(struct task *t, struct ufs *u);
    struct ufs_op op;
    struct ufs_upload upload;
    struct ufs_watch store_watch; /* watches the progress of both `op` and `upload` */
    bool awaited;                 /* the leader says that a program waits for this task */
    struct object_part_sums sums;
    struct buf description;            /* the object's headers and metadata, from what.record */
    struct ufs_source source, unpaced; /* `unpaced` reads bytes that are only compared, without a bandwidth limit */
    struct ufs_memory_source memory;
    struct writeback_request file_request;
    struct curvine_file *file;
    struct writeback_cow cow;
    struct worker_call renewal, report, watch;
    struct loop_timer renew_timer, lease_timer, watch_timer;
    uint64_t began_ns, renewal_ns, lease_until_ns;
    bool in_op, in_upload, renewing, watching, cancelled, ending, reporting, reported, large, heavy;
    bool copies_parts; /* the store copies unchanged parts from the base object */
    bool checked;      /* the task has just checked what the key holds */
    bool moves;        /* the store renames the previous object, or changes it in place: no byte is copied */
    /* A read of the file has failed. Then the request that completes the object was not sent, unless the upload is a
     * single request that had already read some bytes. */
    bool read_failed;
    bool began_early;    /* the upload began before the close, so parts may differ from the file */
    bool refreshes_size; /* file_request is fetching the file's size */
    bool read_some, changed;
    struct buf parts;      /* struct ufs_part: the uploaded parts */
    struct buf known;      /* struct ufs_part: the parts that the last attempt uploaded before the file's close */
    size_t parts_reported; /* Reports cycle through `parts` from this index, so that a new leader learns all. */
    uint64_t part_bytes;
    uint64_t closed_size; /* the file's final size, if the upload began before the close; 0: the file is open */
    struct task_segments {
        uint64_t bytes, offset;            /* the size of each segment, and the file offset of the current one */
        uint64_t sent_bytes, copied_bytes; /* the totals of the segments before the current one */
        char key[UFS_SEGMENT_KEY_SIZE], previous[UFS_SEGMENT_KEY_SIZE];
        void (*uploaded)(struct ufs_upload *up);
        void (*deleted)(struct task *t);
    } segments;
    bool may_have_orphan_uploads;  /* the step may have open multipart uploads whose ids were never recorded */
    bool may_have_temporary_files; /* an earlier attempt may have left a temporary file in the store */
    unsigned orphan_uploads;
    uint64_t orphan_uploads_until_ns; /* no upload of this step began later than this wall-clock time */
    char orphan_upload_id[UFS_UPLOAD_ID_MAX];
    uint8_t outcome;
    int error;
    char key[4096 + 2], message[400];
    struct ufs_xattr xattrs[]; /* one entry for each of what.xattrs */
};

/* Opens the store, and calls next(). That starts one operation, whose done function calls task_op_ended(). */
void task_with_store(struct task *t, void (*next)(struct task *, struct ufs *));
struct task *task_op_ended(struct ufs_op *op);
/* Starts a ufs_write() that changes a key. The report says if the store may still execute it. */
void task_change(struct task *t, struct ufs *u, const struct ufs_write *w, void (*done)(struct ufs_op *));

/* Set up t->source, which reads t->file. */
void task_source_start(struct task *t);
/* Are these bytes of the file unchanged, so that the base object already has them? */
bool task_is_unchanged(struct ufs_upload *up, uint64_t offset, uint64_t n);

void task_lease_start(struct task *t, uint64_t requested_ns);
void task_renew(struct task *t);
void task_cancel(struct task *t);
/* Notes an error for the report. A cancellation, or a file that has changed, is no error. */
void task_note(struct task *t, int error, const char *message);
/* Close the file, report, and free the task. */
void task_end(struct task *t, enum writeback_outcome outcome);
void task_fail(struct task *t, int error, const char *message);

/* Aborts the step's open multipart uploads, deletes its temporary files, and calls task_end() (writeback_sweep.c). */
void task_sweep_and_end(struct task *t, enum writeback_outcome outcome);

/*
 * These two upload and delete the segments of a file that has outgrown the cache (writeback_segments.c). Call
 * task_segments_upload() in place of ufs_upload_start() for t->upload. A failed deletion ends the task.
 */
void task_segments_upload(struct task *t, struct ufs *u, void (*done)(struct ufs_upload *up));
void task_segments_delete(struct task *t, struct ufs *u, void (*done)(struct task *t));
