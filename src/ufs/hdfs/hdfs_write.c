/* SPDX-License-Identifier: Apache-2.0 */
/* Runs each kind of write to HDFS as a list of stages, and implements those of delete, mkdir, append and rename
 * (hdfs_write.h). */
#include <inttypes.h>

#include "base/error.h"
#include "ufs/hdfs/hdfs_write.h"

#define STAGES_MAX 16

static void make_directory(struct hdfs_write *x)
{
    hdfs_call(&x->job, "MKDIRS", x->file, hdfs_next);
}

static void append(struct hdfs_write *x)
{
    x->body.offset += x->w->expect->size;
    x->body.size -= x->w->expect->size;
    x->job.body = &x->body;
    hdfs_call(&x->job, "APPEND", x->file, hdfs_next);
}

/* ---- delete ---- */

static void delete_key(struct hdfs_write *x);

static void on_swept(struct hdfs_job *j, int r)
{
    if (r < 0 || !json_is_true(json_object_get(j->json, "boolean")))
        hdfs_next(j, r < 0 ? r : -ENOTEMPTY);
    else
        delete_key(hdfs_write_of(j));
}

/* Handles the listing of a directory that is to be deleted. If it holds only our hidden temporary files, which killed
 * writers have left, those are deleted first. */
static void on_content(struct hdfs_job *j, int r)
{
    const json_t *list = hdfs_statuses(j->json);
    const char *name = NULL;
    for (size_t i = 0; r == 0 && i < json_array_size(list); i++) {
        name = hdfs_text(json_array_get(list, i), "pathSuffix");
        r = ufs_is_hidden(text_of(name)) ? 0 : -ENOTEMPTY;
    }
    if (r < 0)
        hdfs_next(j, r);
    else if (name)
        hdfs_call(j, "DELETE", hdfs_path(&hdfs_write_of(j)->other, "%s/%s", j->key, name), on_swept);
    else
        hdfs_call(j, "DELETE", j->key, hdfs_next);
}

static void on_deleted(struct hdfs_job *j, int r)
{
    if (r == -EAGAIN)
        delete_key(hdfs_write_of(j));
    else
        hdfs_next(j, r);
}

static void on_status_before_delete(struct hdfs_job *j, int r)
{
    const struct ufs_write *w = hdfs_write_of(j)->w;
    bool wants_directory = strlen(j->key) < w->key.n;
    if (r < 0 || wants_directory != (j->entry.type == UFS_DIRECTORY))
        hdfs_next(j, r == -ENOENT || r == -ENOTDIR ? 0 : r);
    else if (wants_directory)
        hdfs_call(j, "LISTSTATUS", j->key, on_content);
    else if (ufs_expected(w->expect, &j->entry.identity))
        hdfs_call_guarded(j, "DELETE", j->key, on_deleted);
    else
        hdfs_next(j, -CV_STALE_IDENTITY);
}

static void delete_key(struct hdfs_write *x)
{
    hdfs_call(&x->job, "GETFILESTATUS", x->job.key, on_status_before_delete);
}

/* ---- rename ---- */

/* Handles the status of a rename's destination. If it has the source's identity, an earlier attempt has done the
 * rename. */
static void on_destination(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    x->made = j->entry;
    if (r == 0 && ufs_is_source(&x->w->from, &j->entry.identity))
        hdfs_next(j, HDFS_DONE);
    else
        hdfs_next(j, r == 0 || r == -ENOENT ? hdfs_restore(x) : r);
}

static void on_source(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    x->made = j->entry;
    if (r == 0 && !ufs_is_source(&x->w->from, &j->entry.identity))
        r = -CV_SOURCE_CHANGED;
    hdfs_keep(x, r);
    if (x->w->from.identity && (r == -ENOENT || r == -CV_SOURCE_CHANGED))
        hdfs_call(j, "GETFILESTATUS", j->key, on_destination);
    else
        hdfs_next(j, r == 0 && strcmp(x->file, j->key) == 0 ? HDFS_DONE : r);
}

static void check_source(struct hdfs_write *x)
{
    struct text key = x->w->from.key;
    key.n -= key.p[key.n - 1] == '/';
    hdfs_call(&x->job, "GETFILESTATUS", hdfs_path(&x->file, TEXT_FMT, TEXT_ARG(key)), on_source);
}

/* ---- stages ---- */

#define FINISH_STAGES                                                                                                  \
    hdfs_set_time, hdfs_check_size, hdfs_inherit_xattrs, hdfs_set_xattrs, hdfs_inherit_replication, hdfs_inherit_acl,  \
        hdfs_set_mode, hdfs_set_owner

static void (*const stages[UFS_WRITE_KINDS][STAGES_MAX])(struct hdfs_write *x) = {
    [UFS_WRITE_PUT] = {hdfs_stat_previous, hdfs_temporary_name, hdfs_create, FINISH_STAGES, hdfs_check_key,
                       hdfs_move_in},
    [UFS_WRITE_DELETE] = {delete_key},
    [UFS_WRITE_MKDIR] = {hdfs_stat_previous, make_directory, hdfs_reset_xattrs, hdfs_reset_acl, FINISH_STAGES},
    [UFS_WRITE_ATTRIBUTES] = {hdfs_stat_previous, FINISH_STAGES},
    [UFS_WRITE_RENAME] = {check_source, hdfs_check_key, hdfs_make_parent, hdfs_move_in},
    [UFS_WRITE_APPEND] = {hdfs_stat_previous, hdfs_check_key, append, FINISH_STAGES},
    [UFS_WRITE_SWEEP] = {hdfs_temporary_sweep},
    [UFS_WRITE_BEGIN] = {hdfs_parts_begin},
    [UFS_WRITE_PART] = {hdfs_parts_name, hdfs_parts_open, hdfs_create, hdfs_check_size},
    [UFS_WRITE_LIST_PARTS] = {hdfs_parts_name, hdfs_parts_list},
    [UFS_WRITE_COMPLETE] = {hdfs_parts_name, hdfs_check_key, hdfs_stat_previous, hdfs_parts_join, FINISH_STAGES,
                            hdfs_make_parent, hdfs_check_key, hdfs_move_in},
    [UFS_WRITE_ABORT] = {hdfs_parts_name, hdfs_parts_abort},
    [UFS_WRITE_LIST_UPLOADS] = {hdfs_parts_list_uploads},
};

static void fini(struct hdfs_job *j)
{
    struct hdfs_write *x = hdfs_write_of(j);
    ufs_body_fini(&x->body);
    json_decref(x->listing);
    json_decref(x->previous);
    json_decref(x->acl);
    json_decref(x->xattrs);
    free(x->file);
    free(x->other);
    free(x->upload);
}

void hdfs_write(struct ufs *u, struct ufs_op *op)
{
    struct ufs_write *w = &op->change->w;
    struct hdfs_write *x = hdfs_job_new(op, w->key, sizeof(*x));
    if (w->kind == UFS_WRITE_MKDIR)
        w->size = 0;
    x->job.fini = fini;
    x->job.web.before_end = hdfs_temporary_delete;
    x->op = op;
    x->w = w;
    x->stage = stages[w->kind];
    x->body = (struct ufs_body){.loop = u->loop, .source = w->source, .offset = w->offset, .size = w->size};
    hdfs_path(&x->file, "%s", x->job.key);
    hdfs_next(&x->job, 0);
}
