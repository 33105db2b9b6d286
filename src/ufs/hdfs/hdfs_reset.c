/* SPDX-License-Identifier: Apache-2.0 */
/* Makes an existing HDFS directory look new, for a directory that was removed and created again (ufs_write.replaces).
 * It gets the xattrs and the ACL that MKDIRS would give to a new one. */
#include <errno.h>

#include "ufs/hdfs/hdfs_write.h"

#define DEFAULT "default:"

/* ---- extended attributes ---- */

static void remove_next(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    const json_t *list = json_object_get(x->listing, "XAttrs");
    while (r == 0 && x->at < json_array_size(list)) {
        const char *name = hdfs_text(json_array_get(list, x->at++), "name");
        if (!ufs_is_user_xattr(text_of(name)))
            continue;
        hdfs_argument(j, "xattr.name", "%s", name);
        return hdfs_call(j, "REMOVEXATTR", x->file, remove_next);
    }
    hdfs_next(j, r);
}

/* Handles the list of the directory's xattrs. A refusal is no error, since a cluster may have extended attributes
 * switched off. */
static void on_xattrs(struct hdfs_job *j, int r)
{
    hdfs_write_of(j)->listing = r == 0 ? json_incref(j->json) : NULL;
    remove_next(j, j->web.http.result);
}

void hdfs_reset_xattrs(struct hdfs_write *x)
{
    if (!x->w->replaces)
        return hdfs_next(&x->job, 0);
    hdfs_argument(&x->job, "encoding", "hex");
    hdfs_call(&x->job, "GETXATTRS", x->file, on_xattrs);
}

/* ---- the ACL ---- */

static bool has_acl(const struct hdfs_job *j)
{
    return json_is_true(json_object_get(json_object_get(j->json, "FileStatus"), "aclBit"));
}

/* Builds a new directory's ACL from the parent's default entries, for hdfs_inherit_acl() to set. As in the responses of
 * HDFS, the access entries omit the permissions that the mode holds. */
static void on_parents_acl(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    const json_t *entries = json_object_get(json_object_get(j->json, "AclStatus"), "entries");
    for (size_t i = 0; r == 0 && i < json_array_size(entries); i++) {
        const char *entry = json_string_value(json_array_get(entries, i));
        if (!entry || !ufs_begins(entry, DEFAULT))
            continue;
        const char *access = entry + strlen(DEFAULT);
        const bool is_of_mode =
            ufs_begins(access, "user::") || ufs_begins(access, "mask::") || ufs_begins(access, "other::");
        x->acl = x->acl ?: json_array();
        if (json_array_append_new(x->acl, json_string(entry)) < 0 ||
            (!is_of_mode && json_array_append_new(x->acl, json_string(access)) < 0))
            r = -ENOMEM;
    }
    hdfs_next(j, r);
}

static void on_parent(struct hdfs_job *j, int r)
{
    if (r < 0 || !has_acl(j))
        return hdfs_next(j, r);
    hdfs_call(j, "GETACLSTATUS", hdfs_write_of(j)->other, on_parents_acl);
}

static void on_acl_removed(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    const char *slash = strrchr(x->file, '/');
    if (r < 0 || x->previous) /* a renamed directory brings its own ACL */
        return hdfs_next(j, r);
    hdfs_call(j, "GETFILESTATUS", hdfs_path(&x->other, "%.*s", slash ? (int)(slash - x->file) : 0, x->file), on_parent);
}

static void on_directory(struct hdfs_job *j, int r)
{
    if (r < 0 || !has_acl(j))
        return on_acl_removed(j, r);
    hdfs_call(j, "REMOVEACL", hdfs_write_of(j)->file, on_acl_removed);
}

void hdfs_reset_acl(struct hdfs_write *x)
{
    if (!x->w->replaces)
        return hdfs_next(&x->job, 0);
    hdfs_call(&x->job, "GETFILESTATUS", x->file, on_directory);
}
