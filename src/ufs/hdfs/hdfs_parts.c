/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Emulates multipart uploads on HDFS. An upload is a hidden directory at the top of the store, with its key in an
 * extended attribute and a file for each part. CONCAT joins the parts onto the first without moving a byte, so that
 * part's length shows how far the joining has got.
 */
#include <inttypes.h>
#include <limits.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "ufs/hdfs/hdfs_write.h"

#define KEY_NAME   "user.curvine.key"
#define PART_PATH  "%s/%05u"
#define JOIN_BYTES 4000 /* the most bytes of paths in one CONCAT URL */

static bool is_id(const char *s)
{
    return *s && !s[strspn(s, "0123456789abcdef")];
}

static void on_begun(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    if (r == 0) {
        snprintf(x->w->ret_upload_id, UFS_UPLOAD_ID_MAX, "%s", x->upload + strlen(UFS_HIDDEN));
        x->litter = NULL;
    }
    hdfs_next(j, r);
}

static void on_directory(struct hdfs_job *j, int r)
{
    if (r < 0)
        hdfs_next(j, r);
    else
        hdfs_put_xattr(j, hdfs_write_of(j)->upload, &(struct ufs_xattr){TEXT(KEY_NAME), text_of(j->key)}, on_begun);
}

void hdfs_parts_begin(struct hdfs_write *x)
{
    hdfs_argument(&x->job, "permission", "700");
    x->litter = hdfs_path(&x->upload, UFS_HIDDEN "%016" PRIx64, random_u64());
    hdfs_call(&x->job, "MKDIRS", x->upload, on_directory);
}

void hdfs_parts_name(struct hdfs_write *x)
{
    hdfs_path(&x->upload, UFS_HIDDEN "%s", is_id(x->w->upload_id.p) ? x->w->upload_id.p : "none");
    hdfs_path(&x->file, PART_PATH, x->upload, x->w->kind == UFS_WRITE_PART ? x->w->number : 1);
    hdfs_next(&x->job, 0);
}

static void on_opened(struct hdfs_job *j, int r)
{
    hdfs_next(j, r == -ENOENT ? -CV_UPLOAD_GONE : r);
}

void hdfs_parts_open(struct hdfs_write *x)
{
    hdfs_call(&x->job, "GETFILESTATUS", x->upload, on_opened);
}

static void on_parts(struct hdfs_job *j, int r)
{
    const json_t *list = hdfs_statuses(j->json);
    for (size_t i = 0; r >= 0 && i < json_array_size(list); i++) {
        const json_t *status = json_array_get(list, i);
        const struct ufs_part part = {(uint32_t)strtoul(hdfs_text(status, "pathSuffix"), NULL, 10),
                                      hdfs_number(status, "length"), "written"};
        r = hdfs_write_of(j)->w->each_part(j->web.op, &part);
    }
    on_opened(j, r);
}

void hdfs_parts_list(struct hdfs_write *x)
{
    hdfs_call(&x->job, "LISTSTATUS", x->upload, on_parts);
}

static void on_joined(struct hdfs_job *j, int r)
{
    /* Save the result of joining the parts, and check again. The write fails with that result unless the first part has
     * grown, which shows that the join has happened. */
    hdfs_keep(hdfs_write_of(j), r < 0 ? r : -CV_UFS_FAILED);
    hdfs_parts_join(hdfs_write_of(j));
}

static void on_first_part(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    const struct ufs_write *w = x->w;
    struct buf paths cleanup(buf_fini) = {};
    uint64_t size = 0;
    uint32_t i = 0;
    if (r < 0 || j->entry.identity.size == w->size)
        return on_opened(j, r);
    while (i < w->part_count && size < j->entry.identity.size)
        size += w->parts[i++].size;
    if (!size || size != j->entry.identity.size)
        return hdfs_next(j, -EINVAL);
    if (i <= x->at)
        return hdfs_next(j, hdfs_restore(x));
    for (x->at = i; i < w->part_count && paths.n < JOIN_BYTES; i++)
        if (buf_printf(&paths, "%s/%s" PART_PATH, paths.n ? "," : "", x->op->ufs->prefix, x->upload,
                       w->parts[i].number) < 0)
            return hdfs_next(j, -ENOMEM);
    hdfs_argument(j, "sources", "%.*s", (int)paths.n, (char *)paths.p);
    hdfs_call(j, "CONCAT", x->file, on_joined);
}

void hdfs_parts_join(struct hdfs_write *x)
{
    hdfs_call(&x->job, "GETFILESTATUS", x->file, on_first_part);
}

void hdfs_parts_abort(struct hdfs_write *x)
{
    hdfs_argument(&x->job, "recursive", "true");
    hdfs_call(&x->job, "DELETE", x->upload, hdfs_next);
}

/* ---- open uploads ---- */

static void next_upload(struct hdfs_write *x, int r);

static void on_upload_key(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    char key[PATH_MAX];
    hdfs_xattr(j->json, KEY_NAME, key, sizeof(key));
    uint64_t changed_ms = hdfs_number(json_array_get(x->listing, x->at - 1), "modificationTime");
    const struct ufs_open_upload upload = {text_of(key), text_of(j->path + strlen(UFS_HIDDEN)), changed_ms * NS_PER_MS};
    if (r == 0 && *key && strncmp(key, x->w->key.p, x->w->key.n) == 0)
        r = x->w->each_upload(x->op, &upload);
    next_upload(x, r == -ENOENT || r == -EACCES ? 0 : r);
}

static void next_upload(struct hdfs_write *x, int r)
{
    while (r >= 0 && x->at < json_array_size(x->listing)) {
        const char *name = hdfs_text(json_array_get(x->listing, x->at++), "pathSuffix");
        if (!ufs_is_hidden(text_of(name)) || !is_id(name + strlen(UFS_HIDDEN)))
            continue;
        hdfs_argument(&x->job, "encoding", "hex");
        return hdfs_call(&x->job, "GETXATTRS", name, on_upload_key);
    }
    hdfs_next(&x->job, r);
}

static void on_top(struct hdfs_job *j, int r)
{
    hdfs_write_of(j)->listing = json_incref(hdfs_statuses(j->json));
    next_upload(hdfs_write_of(j), r);
}

void hdfs_parts_list_uploads(struct hdfs_write *x)
{
    hdfs_call(&x->job, "LISTSTATUS", "", on_top);
}
