/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the drivers of all stores: parameters, conditions, and the start and end of an operation. */
#include "ufs/ufs_impl.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/syntax/xattr_changes.h"
#include "ufs/ufs_text.h"

static const struct {
    const char *scheme, *name, *value;
} param_rows[] = {
#define UFS_PARAM(scheme, name, value, secret, help) {#scheme, #name, value},
#include "ufs/ufs_params.def"
#undef UFS_PARAM
};

const char *ufs_param_row(const char *scheme, const char *name, const char **ret_default)
{
    for (size_t i = 0; i < array_size(param_rows); i++)
        if ((strcmp(param_rows[i].scheme, scheme) == 0 || strcmp(param_rows[i].scheme, "any") == 0) &&
            strcmp(param_rows[i].name, name) == 0) {
            *ret_default = param_rows[i].value;
            return param_rows[i].name;
        }
    return NULL;
}

const char *ufs_param(const struct ufs *u, const char *name)
{
    const char *usual = "";
    for (unsigned i = 0; i < u->param_count; i++)
        if (strcmp(u->params[i].name, name) == 0)
            return u->params[i].value;
    const char *known = ufs_param_row(u->ops->scheme, name, &usual);
    assert(known); /* the name must be in ufs_params.def */
    return usual;
}

struct ufs_proxy ufs_proxy_of(const struct ufs *u)
{
    return (struct ufs_proxy){ufs_param(u, "proxy"), ufs_param(u, "no_proxy")};
}

const char *ufs_take_variable(struct ufs *u, const char *name)
{
    const char *value = getenv(name) ?: "";
    const size_t n = strlen(u->variables);
    if (*value)
        snprintf(u->variables + n, sizeof(u->variables) - n, "%s%s", n ? ", " : "", name);
    return value;
}

int ufs_refuse(char *message, size_t size, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(message, size, format, args);
    va_end(args);
    return -EINVAL;
}

int ufs_param_preset(struct ufs *u, const char *name, const char *value)
{
    unsigned i = 0;
    while (i < u->param_count && strcmp(u->params[i].name, name) != 0)
        i++;
    assert(i < UFS_PARAMS_MAX); /* no store has so many parameters */
    if (i < u->param_count && *u->params[i].value)
        return 0;
    char *copy = strdup(value);
    if (!copy)
        return -ENOMEM;
    free(u->params[i].value);
    u->params[i].name = name;
    u->params[i].value = copy;
    u->param_count = max(u->param_count, i + 1);
    return 0;
}

enum ufs_directory ufs_directory_of(const struct ufs *u, struct text key)
{
    return u->ops->directory ? u->ops->directory(u, key) : UFS_CHANGING;
}

void ufs_cursor_fini(struct ufs_cursor *c)
{
    buf_fini(&c->last);
    buf_fini(&c->token);
    *c = (struct ufs_cursor){};
}

bool ufs_identity_equal(const struct ufs_identity *a, const struct ufs_identity *b)
{
    if (a->etag[0] && b->etag[0])
        return strcmp(a->etag, b->etag) == 0 && a->size == b->size;
    return a->mtime_ns == b->mtime_ns && a->size == b->size;
}

/* Compares the ETags up to the first '-'. In a store that renames, that part is the file's inode number. */
bool ufs_same_file(const struct ufs_identity *a, const struct ufs_identity *b)
{
    size_t n = strcspn(a->etag, "-");
    return a->etag[n] && strncmp(a->etag, b->etag, n + 1) == 0;
}

/* Drops the set-ID bits of files, because write access to the bucket must not be enough to create a set-user-ID
 * program. */
void ufs_entry_restore(struct ufs_entry *e, const struct ufs_metadata *metadata)
{
    e->mtime_ns = metadata->mtime_ns;
    e->mode = metadata->mode & ~(uint32_t)(e->type == UFS_DIRECTORY ? 0 : S_ISUID | S_ISGID);
    e->uid = metadata->uid;
    e->gid = metadata->gid;
}

bool ufs_keeps_xattr(const struct ufs_attributes *a, struct text name)
{
    for (unsigned i = 0; i < a->xattr_count; i++)
        if (text_equal(a->xattrs[i].name, name))
            return true;
    return !a->removes_xattrs || !ufs_is_user_xattr(name) ||
           (a->xattr_changes.n && !xattr_changes_have(a->xattr_changes, name));
}

bool ufs_sets_xattr(const struct ufs_attributes *a, struct text name)
{
    return !a->xattr_changes.n || xattr_changes_have(a->xattr_changes, name) ||
           xattr_changes_have(a->xattr_changes, TEXT(""));
}

bool ufs_is_user_xattr(struct text name)
{
    size_t n = strlen("user.");
    return name.n > n && memcmp(name.p, "user.", n) == 0 && !text_equal(name, TEXT(UFS_TAG_XATTR)) &&
           !text_equal(name, TEXT(UFS_SYMLINK_XATTR));
}

void ufs_inherit(struct ufs_attributes *a, const struct ufs_entry *previous)
{
    if (a->unchanged & UFS_MODE)
        a->mode = (a->mode & S_IFMT) | (previous->mode & ALLPERMS);
    if (a->unchanged & UFS_UID)
        a->uid = previous->uid;
    if (a->unchanged & UFS_GID)
        a->gid = previous->gid;
    if (a->unchanged & UFS_XATTRS)
        a->xattr_count = 0;
}

const struct ufs_identity ufs_absent;
const char *const ufs_enforced_names[5] = {"none", "put", "delete", "put+delete", "create"};

bool ufs_is_absent(const struct ufs_identity *identity)
{
    return !identity->etag[0] && !identity->size && !identity->mtime_ns;
}

bool ufs_expected(const struct ufs_identity *expect, const struct ufs_identity *found)
{
    if (!expect)
        return true;
    if (found && *expect->etag && !expect->size && !expect->mtime_ns)
        return strcmp(expect->etag, found->etag) == 0;
    return ufs_is_absent(expect) ? !found : found && ufs_identity_equal(expect, found);
}

bool ufs_is_source(const struct ufs_from *from, const struct ufs_identity *found)
{
    return ufs_expected(from->identity, found) || (from->may_be_written && ufs_same_file(from->identity, found));
}

bool ufs_is_hidden(struct text key)
{
    const char *slash = key.n ? memrchr(key.p, '/', key.n) : NULL;
    size_t at = slash ? (size_t)(slash + 1 - key.p) : 0, n = strlen(UFS_HIDDEN);
    return key.n - at >= n && memcmp(key.p + at, UFS_HIDDEN, n) == 0;
}

struct ufs *ufs_newest(struct ufs *u)
{
    while (u->next)
        u = u->next;
    return u;
}

void ufs_catch_up(struct ufs_op *op)
{
    struct ufs *from = op->ufs, *to = ufs_newest(from);
    if (to == from)
        return;
    list_remove(&op->link);
    list_push_back(&to->running, &op->link);
    op->ufs = to;
    if (from->closing && from->busy == 0 && list_empty(&from->running))
        loop_post(from->loop, &from->close_job);
}

void ufs_busy(struct ufs *u)
{
    u->busy++;
}

void ufs_idle(struct ufs *u)
{
    u->busy--;
    if (u->closing && u->busy == 0 && list_empty(&u->running))
        loop_post(u->loop, &u->close_job);
}

void ufs_progress(const struct ufs_op *op)
{
    const uint64_t now = clock_ns();
    op->ufs->last_contact_ns = now;
    if (op->watch)
        op->watch->progress_ns = now;
}

void ufs_begin(struct ufs *u, struct ufs_op *op, void (*done)(struct ufs_op *))
{
    assert_on_loop(u->loop);
    assert(!u->closing);
    op->ufs = u;
    op->done = done;
    op->result = 0;
    op->message[0] = '\0';
    op->entry = (struct ufs_entry){};
    op->bytes = 0;
    op->more = op->unordered = op->transient = false;
    op->state = NULL;
    op->target = NULL;
    op->change = NULL;
    op->cancel = u->ops->cancel;
    list_push_back(&u->running, &op->link);
}

void ufs_change_drop(struct ufs_change *c, const char *line)
{
    static const struct {
        const char *start, *words;
        bool whole; /* the message has only `words`, once, without the rest of the header's name */
    } names[] = {{"x-amz-meta-", "metadata "},
                 {"x-amz-tagging", "tags"},
                 {"x-amz-storage-class", "storage class"},
                 {"x-amz-server-side-encryption", "the encryption", true},
                 {"x-amz-grant-", "the ACL", true},
                 {"x-amz-acl", "the ACL", true},
                 {"x-ms-acl", "the ACL", true},
                 {"x-amz-", ""},
                 {"x-goog-", ""},
                 {"x-ms-", "the "},
                 {"", ""}};
    size_t i = 0, n = strlen(c->dropped);
    while (!ufs_begins(line, names[i].start))
        i++;
    if (names[i].whole && strstr(c->dropped, names[i].words))
        return;
    line = names[i].whole ? "" : line + strlen(names[i].start);
    if (snprintf(c->dropped + n, sizeof(c->dropped) - n, "%s%s%.*s", n ? ", " : "", names[i].words,
                 (int)strcspn(line, ":"), line) >= (int)(sizeof(c->dropped) - n))
        memcpy(c->dropped + sizeof(c->dropped) - sizeof("..."), "...", sizeof("..."));
}

static void notify_dropped(struct ufs_op *op)
{
    struct ufs_change *c = op->change;
    char xattrs[48];
    if (c->xattrs_left_out) {
        snprintf(xattrs, sizeof(xattrs), "%u of the extended attributes", c->xattrs_left_out);
        ufs_change_drop(c, xattrs);
    }
    if (*c->dropped)
        snprintf(op->message, sizeof(op->message), "the store cannot hold %s", c->dropped);
}

void ufs_finish(struct ufs_op *op, int result)
{
    struct ufs *u = op->ufs;
    assert_on_loop(u->loop);
    list_remove(&op->link);
    op->state = NULL;
    op->result = result;
    if (result == 0 || result == -ENOENT)
        ufs_progress(op);
    if (result < 0) {
        u->counters.failures++;
        if (!op->message[0] && op->change)
            snprintf(op->message, sizeof(op->message), "cannot %s '%.150s' in %.100s: %s", op->change->name,
                     op->change->w.key.p, u->uri, cv_error_text(result));
        else if (!op->message[0])
            snprintf(op->message, sizeof(op->message), "%s: %s", u->uri, cv_error_text(result));
    }
    if (result == 0 && op->change)
        notify_dropped(op);
    bool last = u->closing && u->busy == 0 && list_empty(&u->running);
    char *target = op->target;
    struct ufs_change *change = op->change;
    op->done(op);
    free(change);
    free(target);
    if (last)
        loop_post(u->loop, &u->close_job);
}

void ufs_fail(struct ufs_op *op, int result, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(op->message, sizeof(op->message), format, args);
    va_end(args);
    ufs_finish(op, result);
}
