/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the operations that read a store (check, stat, list, get), and dispatches them to the store's driver
 * (ufs.h). */
#include "ufs/ufs_http.h"
#include "base/error.h"
#include "ufs/ufs_impl.h"
#include "ufs/ufs_segments.h"
#include "attachment/attachment_prefetch.h"

static const char *const verb_names[UFS_VERBS] = {"GET", "HEAD", "PUT", "DELETE", "LIST", "POST"};

const char *ufs_verb_name(enum ufs_verb verb)
{
    return verb_names[verb];
}

const struct ufs_counters *ufs_counters(const struct ufs *u)
{
    return &u->counters;
}

const struct ufs_line *ufs_line_of(const struct ufs *u)
{
    return u->pool ? ufs_http_line(u->pool) : NULL;
}

uint64_t ufs_last_contact_ns(const struct ufs *u)
{
    return u->last_contact_ns;
}

const char *ufs_variables(const struct ufs *u)
{
    return u->variables;
}

bool ufs_is_cluster(const struct ufs *u)
{
    return u->pool && ufs_http_is_cluster(u->pool);
}

bool ufs_may_prefetch(const struct ufs *u)
{
    return !attachment_prefetch_is_off(TEXT(ATTACHMENT_PREFETCH), text_of(ufs_param(u, ATTACHMENT_PREFETCH)));
}

void ufs_check(struct ufs *u, struct ufs_op *op, void (*done)(struct ufs_op *))
{
    ufs_begin(u, op, done);
    u->ops->check(u, op);
}

void ufs_check_versions(struct ufs *u, struct ufs_op *op, void (*done)(struct ufs_op *))
{
    op->as_of_ns = UINT64_MAX;
    ufs_begin(u, op, done);
    if (u->abilities & UFS_CAN_DESCRIBE) /* only buckets can describe objects */
        u->ops->check(u, op);
    else
        ufs_fail(op, -EOPNOTSUPP, "%s", "");
}

void ufs_stat(struct ufs *u, struct ufs_op *op, struct text key, void (*done)(struct ufs_op *))
{
    ufs_begin(u, op, done);
    u->ops->stat(u, op, key);
}

void ufs_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max, bool recursive,
              int (*each)(struct ufs_op *, const struct ufs_entry *), void (*done)(struct ufs_op *))
{
    ufs_begin(u, op, done);
    op->each = each;
    u->ops->list(u, op, prefix, after, max, recursive);
}

void ufs_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *identity, uint64_t offset,
             uint64_t length, int (*piece)(struct ufs_op *, const void *, size_t), void (*done)(struct ufs_op *))
{
    ufs_begin(u, op, done);
    op->piece = piece;
    const uint64_t segment_bytes = ufs_segment_bytes(key, identity);
    char segment[UFS_SEGMENT_KEY_SIZE];
    if (!segment_bytes)
        u->ops->get(u, op, key, identity, offset, length);
    else if (length <= segment_bytes - offset % segment_bytes)
        u->ops->get(u, op, ufs_segment_key(key, offset / segment_bytes, segment), NULL, offset % segment_bytes, length);
    else
        ufs_fail(op, -EINVAL, "a read crosses two segments of '" TEXT_FMT "'", TEXT_ARG(key));
}

void ufs_cancel(struct ufs_op *op)
{
    if (op->ufs && op->state)
        op->cancel(op);
}
