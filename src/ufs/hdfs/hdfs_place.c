/* SPDX-License-Identifier: Apache-2.0 */
/* The stages that write a file to HDFS and move it to its key: content, attributes, the condition, the rename. */
#include <inttypes.h>
#include <stdarg.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "ufs/hdfs/hdfs_write.h"

const char *hdfs_path(char **path, const char *format, ...)
{
    va_list args;
    free(*path);
    va_start(args, format);
    int n = vasprintf(path, format, args);
    va_end(args);
    if (n < 0)
        log_fatal(-ENOMEM, "write to HDFS");
    return *path;
}

void hdfs_keep(struct hdfs_write *x, int result)
{
    x->result = result;
    memcpy(x->message, x->op->message, sizeof(x->message));
}

int hdfs_restore(struct hdfs_write *x)
{
    memcpy(x->op->message, x->message, sizeof(x->message));
    return x->result;
}

void hdfs_next(struct hdfs_job *j, int result)
{
    struct hdfs_write *x = hdfs_write_of(j);
    x->at = 0;
    if (j->web.cancelled) {
        web_job_end(&j->web, -ECANCELED);
        return;
    }
    if (result == 0 && *x->stage) {
        (*x->stage++)(x);
        return;
    }
    if (result >= 0) {
        x->op->entry = x->made;
        if (x->foreign_write)
            x->op->entry.identity = *x->w->expect;
        x->op->entry.tag = x->w->tag;
        x->op->bytes = x->w->size;
    }
    if (result >= 0 && x->w->kind == UFS_WRITE_COMPLETE)
        x->litter = x->upload;
    web_job_end(&j->web, min(result, 0));
}

/* ---- content and attributes ---- */

/* Returns the mode for the new file. It always leaves us read access. With while_writing it also leaves write access,
 * which setting extended attributes needs. */
static unsigned mode_of(const struct hdfs_write *x, bool while_writing)
{
    uint32_t mode = x->w->attributes.mode;
    if (S_ISDIR(mode))
        return (mode & (ACCESSPERMS | S_ISVTX)) | S_IRWXU;
    return (S_ISREG(mode) ? mode & ACCESSPERMS : 0644) | S_IRUSR | (while_writing ? S_IWUSR : 0);
}

static void on_created(struct hdfs_job *j, int r)
{
    hdfs_next(j, r == -ENOENT && hdfs_write_of(j)->w->kind == UFS_WRITE_PART ? -CV_UPLOAD_GONE : r);
}

void hdfs_create(struct hdfs_write *x)
{
    if (x->w->kind == UFS_WRITE_PART) /* a late part must not bring back the directory of an aborted upload */
        hdfs_argument(&x->job, "createparent", "false");
    x->job.body = &x->body;
    hdfs_argument(&x->job, "overwrite", "true");
    hdfs_argument(&x->job, "permission", "%o", mode_of(x, true));
    hdfs_call(&x->job, "CREATE", x->file, on_created);
}

static bool is_already_set(const struct hdfs_write *x, enum ufs_attribute attribute)
{
    return x->in_place && x->w->attributes.unchanged & attribute;
}

/* Handles the response to setting an attribute. A refusal of an attribute does not fail the write. */
static void on_attribute(struct hdfs_job *j, int r)
{
    hdfs_next(j, r == -EACCES ? 0 : r);
}

void hdfs_set_time(struct hdfs_write *x)
{
    int64_t ms = store_time_ns(x->w->attributes.mtime_ns) / (int64_t)NS_PER_MS;
    if (!x->w->attributes.mtime_ns || is_already_set(x, UFS_TIME))
        return hdfs_next(&x->job, 0);
    hdfs_argument(&x->job, "modificationtime", "%" PRId64, max(ms, (int64_t)0)); /* HDFS has no times before 1970 */
    hdfs_call(&x->job, "SETTIMES", x->file, on_attribute);
}

static void on_size(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    x->made = j->entry;
    if (r == 0 && !x->in_place && x->made.identity.size != x->w->size) {
        web_job_explain(&j->web, "", "the file is not as long as what was sent");
        r = -CV_UFS_FAILED;
    }
    hdfs_next(j, r);
}

void hdfs_check_size(struct hdfs_write *x)
{
    hdfs_call(&x->job, "GETFILESTATUS", x->file, on_size);
}

void hdfs_put_xattr(struct hdfs_job *j, const char *path, const struct ufs_xattr *xattr,
                    void (*then)(struct hdfs_job *, int))
{
    char *hex cleanup(freep) = calloc(xattr->value.n + 1, 2);
    if (!hex)
        log_fatal(-ENOMEM, "write to HDFS");
    for (size_t i = 0; i < xattr->value.n; i++)
        snprintf(hex + 2 * i, 3, "%02x", (unsigned char)xattr->value.p[i]);
    hdfs_argument(j, "xattr.name", TEXT_FMT, TEXT_ARG(xattr->name));
    hdfs_argument(j, "xattr.value", "0x%s", hex);
    hdfs_argument(j, "flag", "CREATE,REPLACE");
    hdfs_call(j, "SETXATTR", path, then);
}

static void on_xattr(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    const struct ufs_attributes *a = &x->w->attributes;
    x->op->change->xattrs_left_out += r < 0 && x->at > 0;
    while (j->web.http.result == 0 && x->at < a->xattr_count) {
        const struct ufs_xattr *next = &a->xattrs[x->at++];
        if (x->previous && !ufs_sets_xattr(a, next->name))
            continue;
        if (next->value.n <= HDFS_XATTR_BYTES && next->name.n > strlen("user.") &&
            memcmp(next->name.p, "user.", strlen("user.")) == 0)
            return hdfs_put_xattr(j, x->file, next, on_xattr);
        x->op->change->xattrs_left_out++;
    }
    hdfs_next(j, j->web.http.result);
}

static void on_tagged(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    const struct text target = x->w->attributes.target;
    if (r == 0 && target.n && target.n <= HDFS_XATTR_BYTES)
        hdfs_put_xattr(j, x->file, &(struct ufs_xattr){TEXT(UFS_SYMLINK_XATTR), target}, on_xattr);
    else
        on_xattr(j, r);
}

void hdfs_set_xattrs(struct hdfs_write *x)
{
    char tag[HDFS_NAME_BYTES];
    snprintf(tag, sizeof(tag), "%" PRIx64 " %s", x->w->tag, x->made.identity.etag);
    if (x->w->kind == UFS_WRITE_MKDIR || x->in_place)
        on_xattr(&x->job, 0);
    else
        hdfs_put_xattr(&x->job, x->file, &(struct ufs_xattr){TEXT(UFS_TAG_XATTR), text_of(tag)}, on_tagged);
}

void hdfs_set_mode(struct hdfs_write *x)
{
    if (!x->w->attributes.mode || is_already_set(x, UFS_MODE) || (!x->acl && x->made.mode == mode_of(x, false)))
        return hdfs_next(&x->job, 0);
    hdfs_argument(&x->job, "permission", "%o", mode_of(x, false));
    hdfs_call(&x->job, "SETPERMISSION", x->file, x->in_place ? hdfs_next : on_attribute);
}

static void on_owner(struct hdfs_job *j, int r)
{
    hdfs_of(j)->no_owners |= r == -EACCES && !hdfs_write_of(j)->previous;
    on_attribute(j, r);
}

static int name_owners(void *arg)
{
    struct hdfs_write *x = arg;
    hdfs_owner_names(&x->w->attributes, x->user, x->group);
    return 0;
}

static void on_owners_named(struct io_op *io, int result)
{
    struct hdfs_write *x = container_of(io, struct hdfs_write, job.io);
    if (result < 0 || x->job.web.cancelled)
        return hdfs_next(&x->job, result);
    /* An unchanged owner or group keeps the previous file's name for it, which this host need not know. */
    const unsigned unchanged = x->w->attributes.unchanged;
    if (!is_already_set(x, UFS_UID))
        hdfs_argument(&x->job, "owner", "%s", unchanged & UFS_UID ? hdfs_text(x->previous, "owner") : x->user);
    if (!is_already_set(x, UFS_GID))
        hdfs_argument(&x->job, "group", "%s", unchanged & UFS_GID ? hdfs_text(x->previous, "group") : x->group);
    hdfs_call(&x->job, "SETOWNER", x->file, on_owner);
}

void hdfs_set_owner(struct hdfs_write *x)
{
    if (!x->w->attributes.mode || (hdfs_of(&x->job)->no_owners && !x->previous) ||
        (is_already_set(x, UFS_UID) && is_already_set(x, UFS_GID)))
        hdfs_next(&x->job, 0);
    else
        io_work(x->op->ufs->loop, &x->job.io, name_owners, x, on_owners_named);
}

/* ---- the condition ---- */

static void on_key_tag(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    x->made = j->entry;
    if (j->web.http.result == 0)
        r = hdfs_tag(j->json, &j->entry.identity) == x->w->tag ? HDFS_DONE : -CV_STALE_IDENTITY;
    hdfs_next(j, r);
}

/* Checks the write's condition against the key's status, before the rename. Refuses a key that is a directory, since
 * the rename would move the file into it. */
static void on_key(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    x->key_exists = r == 0;
    if (r < 0 && r != -ENOENT) {
        hdfs_next(j, r);
    } else if (ufs_expected(x->w->expect, x->key_exists ? &j->entry.identity : NULL)) {
        hdfs_next(j, x->key_exists && j->entry.type == UFS_DIRECTORY && x->made.type != UFS_DIRECTORY ? -EISDIR : 0);
    } else if (x->key_exists && j->entry.identity.size == x->w->size) {
        hdfs_argument(j, "encoding", "hex");
        hdfs_call(j, "GETXATTRS", j->key, on_key_tag);
    } else {
        hdfs_next(j, -CV_STALE_IDENTITY);
    }
}

void hdfs_check_key(struct hdfs_write *x)
{
    hdfs_call(&x->job, "GETFILESTATUS", x->job.key, on_key);
}

/* ---- the rename ---- */

void hdfs_make_parent(struct hdfs_write *x)
{
    const char *key = x->job.key, *slash = strrchr(key, '/');
    if (slash && !x->key_exists)
        hdfs_call(&x->job, "MKDIRS", hdfs_path(&x->other, "%.*s", (int)(slash - key), key), hdfs_next);
    else
        hdfs_next(&x->job, 0);
}

static void on_key_deleted(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    if (r < 0)
        return hdfs_next(j, r);
    x->key_exists = false;
    hdfs_move_in(x);
}

static void delete_key(struct hdfs_job *j, int r)
{
    if (r < 0)
        return hdfs_next(j, r);
    hdfs_write_of(j)->deletes_key = true;
    hdfs_call(j, "DELETE", j->key, on_key_deleted);
}

/* Checks the key after a rename has failed, or its response was lost, and decides how to continue. HttpFS cannot
 * overwrite, so there the old file is deleted first. */
static void on_key_after(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    if (r == 0 && ufs_same_file(&j->entry.identity, &x->made.identity))
        hdfs_next(j, 0);
    else if (r == 0 && !ufs_expected(x->w->expect, &j->entry.identity))
        hdfs_next(j, -CV_STALE_IDENTITY);
    else if (x->result == -EAGAIN && (r == 0 || r == -ENOENT))
        hdfs_move_in(x);
    else if (r < 0 && r != -ENOENT)
        hdfs_next(j, r);
    else if (r == 0 && x->result == 0 && x->key_exists)
        hdfs_call(j, "GETFILESTATUS", x->file, delete_key);
    else
        hdfs_next(j, hdfs_restore(x) < 0 ? x->result : -CV_UFS_FAILED);
}

/* The HttpFS of Hadoop 3.5.0 quotes these characters in an argument as in HTML. So it renames a file to another name,
 * and reports success. */
static const char html_characters[] = "&<>'\"";

static void on_quoted_key(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    if (r == 0 && ufs_same_file(&j->entry.identity, &x->made.identity)) {
        web_job_explain(&j->web, "", "this HttpFS changes & < > ' and \" in a new name: attach the NameNodes instead");
        x->litter = x->other;
        return hdfs_next(j, -EINVAL);
    }
    hdfs_next(j, r == -ENOENT || r == -EACCES || r == -ENOTDIR ? 0 : r);
}

static void check_quoted_key(struct hdfs_write *x)
{
    static const char *const entities[] = {"&amp;", "&lt;", "&gt;", "&apos;", "&quot;"};
    struct buf quoted cleanup(buf_fini) = {};
    for (const char *c = x->job.key; *c; c++) {
        const char *found = strchr(html_characters, *c);
        if ((found ? buf_printf(&quoted, "%s", entities[found - html_characters]) : buf_append(&quoted, c, 1)) < 0)
            log_fatal(-ENOMEM, "write to HDFS");
    }
    hdfs_call(&x->job, "GETFILESTATUS", hdfs_path(&x->other, "%.*s", (int)quoted.n, (char *)quoted.p), on_quoted_key);
}

static void on_moved(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    if (r == 0 && !json_is_false(json_object_get(j->json, "boolean"))) {
        x->litter = NULL;
        return strpbrk(j->key, html_characters) ? check_quoted_key(x) : hdfs_next(j, 0);
    }
    hdfs_keep(x, r);
    hdfs_call(j, "GETFILESTATUS", j->key, on_key_after);
}

void hdfs_move_in(struct hdfs_write *x)
{
    if (x->key_exists && x->made.type == UFS_DIRECTORY)
        return delete_key(&x->job, x->job.entry.type == UFS_DIRECTORY ? 0 : -ENOTDIR);
    hdfs_argument(&x->job, "destination", "/%s%s", x->op->ufs->prefix, x->job.key);
    if (x->key_exists)
        hdfs_argument(&x->job, "renameoptions", "OVERWRITE");
    hdfs_call_guarded(&x->job, "RENAME", x->file, on_moved);
}
