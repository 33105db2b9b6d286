/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a new file in HDFS the mode, owners, ACL, replication and extended attributes of the file that it replaces. */
#include <inttypes.h>

#include "base/error.h"
#include "ufs/hdfs/hdfs_write.h"

/* ---- reading the previous file ---- */

/* Keeps the previous file's xattrs. A refusal is no error, since a cluster may have extended attributes switched
 * off. */
static void on_xattrs(struct hdfs_job *j, int r)
{
    hdfs_write_of(j)->xattrs = r == 0 ? json_incref(j->json) : NULL;
    hdfs_next(j, j->web.http.result);
}

static void on_acl(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    if (r < 0)
        return hdfs_next(j, r);
    x->acl = json_incref(json_object_get(json_object_get(j->json, "AclStatus"), "entries"));
    hdfs_argument(j, "encoding", "hex");
    hdfs_call(j, "GETXATTRS", x->other, on_xattrs);
}

static void on_previous(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    struct ufs_write *w = x->w;
    bool sets = w->kind == UFS_WRITE_ATTRIBUTES;
    if (r < 0 && r != -ENOENT)
        return hdfs_next(j, r);
    if (sets && (r < 0 || !ufs_same_file(&j->entry.identity, w->expect)))
        return hdfs_next(j, -CV_STALE_IDENTITY);
    if (r < 0 || (j->entry.type == UFS_DIRECTORY) != (w->kind == UFS_WRITE_MKDIR)) {
        w->attributes.unchanged = 0;
        return hdfs_next(j, 0);
    }
    x->in_place = sets || (w->kind == UFS_WRITE_MKDIR && text_equal(w->previous, w->key));
    x->foreign_write = sets && !ufs_identity_equal(&j->entry.identity, w->expect);
    x->previous = json_incref(json_object_get(j->json, "FileStatus"));
    ufs_inherit(&w->attributes, &j->entry);
    if (!x->in_place && json_is_true(json_object_get(x->previous, "aclBit")))
        hdfs_call(j, "GETACLSTATUS", x->other, on_acl);
    else
        on_acl(j, 0);
}

void hdfs_stat_previous(struct hdfs_write *x)
{
    struct text key = x->w->kind == UFS_WRITE_ATTRIBUTES ? x->w->key : x->w->previous;
    if (!key.n) {
        x->w->attributes.unchanged = 0;
        return hdfs_next(&x->job, 0);
    }
    key.n -= key.p[key.n - 1] == '/';
    hdfs_call(&x->job, "GETFILESTATUS", hdfs_path(&x->other, TEXT_FMT, TEXT_ARG(key)), on_previous);
}

/* ---- applying to the new file ---- */

/* Returns whether the new file keeps an xattr of the previous one. A file that another program wrote keeps all, unless
 * the write lists the changed names. */
static bool keeps_xattr(const struct hdfs_write *x, const char *name)
{
    char tag[HDFS_NAME_BYTES];
    hdfs_xattr(x->xattrs, UFS_TAG_XATTR, tag, sizeof(tag));
    return (!*tag && !x->w->attributes.xattr_changes.n) || ufs_keeps_xattr(&x->w->attributes, text_of(name));
}

static void on_xattr(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    const json_t *list = json_object_get(x->xattrs, "XAttrs");
    x->op->change->xattrs_left_out += r < 0;
    while (j->web.http.result == 0 && x->at < json_array_size(list)) {
        const json_t *one = json_array_get(list, x->at++);
        const char *name = hdfs_text(one, "name"), *value = hdfs_text(one, "value");
        if (!ufs_is_user_xattr(text_of(name)) || keeps_xattr(x, name) == x->in_place)
            continue;
        if (!x->in_place && strlen(value) / 2 > HDFS_XATTR_BYTES + 1) {
            x->op->change->xattrs_left_out++;
            continue;
        }
        hdfs_argument(j, "xattr.name", "%s", name);
        if (x->in_place)
            return hdfs_call(j, "REMOVEXATTR", x->file, on_xattr);
        hdfs_argument(j, "xattr.value", "%s", *value ? value : "0x");
        hdfs_argument(j, "flag", "CREATE,REPLACE");
        return hdfs_call(j, "SETXATTR", x->file, on_xattr);
    }
    hdfs_next(j, j->web.http.result);
}

void hdfs_inherit_xattrs(struct hdfs_write *x)
{
    on_xattr(&x->job, 0);
}

/* HDFS returns an ACL without the entries that the mode holds, but needs them to set one. We add placeholders here, and
 * the mode that is set next corrects them. */
void hdfs_inherit_acl(struct hdfs_write *x)
{
    struct buf entries cleanup(buf_fini) = {};
    bool has_group = false;
    if (!x->acl)
        return hdfs_next(&x->job, 0);
    int r = buf_printf(&entries, "user::rwx,other::---");
    for (size_t i = 0; r == 0 && i < json_array_size(x->acl); i++) {
        const char *entry = json_string_value(json_array_get(x->acl, i));
        r = entry ? buf_printf(&entries, ",%s", entry) : -CV_BAD_MESSAGE;
        has_group |= entry && strncmp(entry, "group::", strlen("group::")) == 0;
    }
    if (r < 0)
        return hdfs_next(&x->job, r);
    hdfs_argument(&x->job, "aclspec", "%.*s%s", (int)entries.n, (char *)entries.p, has_group ? "" : ",group::---");
    hdfs_call(&x->job, "SETACL", x->file, hdfs_next);
}

void hdfs_inherit_replication(struct hdfs_write *x)
{
    uint64_t replication = hdfs_number(x->previous, "replication");
    if (!replication || x->in_place)
        return hdfs_next(&x->job, 0);
    hdfs_argument(&x->job, "replication", "%" PRIu64, replication);
    hdfs_call(&x->job, "SETREPLICATION", x->file, hdfs_next);
}
