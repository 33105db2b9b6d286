/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches a range for one request into its memory, when the store has no room to keep it. Also tries a store for cv doctor. */
#include <errno.h>
#include <stdio.h>

#include "base/error.h"
#include "base/log.h"
#include "ufs/ufs_write.h"
#include "worker/fill/worker_flight.h"

struct direct {
    struct list link;
    struct worker_fill *fill;
    struct fill_wait *wait;
    struct origin_wait origin_wait;
    struct attachment_wait attachment_wait;
    struct origin origin; /* key is ours */
    struct ufs_op op;
    struct origin_tell tell;
    uint32_t got;
    bool may_read; /* the first half of a check has passed */
};

static void direct_end(struct direct *d, int result)
{
    struct worker_fill *f = d->fill;
    f->directs_active--;
    fill_wait_end(d->wait, result);
    free(d->origin.key);
    free(d);
    fill_start_some(f);
    fill_stopped_when_quiet(f);
}

static int on_piece(struct ufs_op *op, const void *p, size_t n)
{
    struct direct *d = container_of(op, struct direct, op);
    if (n > d->wait->n - d->got)
        return -CV_STALE_IDENTITY;
    memcpy(d->wait->into + d->got, p, n);
    d->got += (uint32_t)n;
    WORKER_COUNT(d->fill->o.metrics, direct_bytes, n);
    return 0;
}

static void told_changed(struct origin_tell *t)
{
    direct_end(container_of(t, struct direct, tell), t->result);
}

static void got(struct ufs_op *op)
{
    struct direct *d = container_of(op, struct direct, op);
    int e = op->result == 0 && d->got != d->wait->n ? -CV_STALE_IDENTITY : op->result;
    e = e == -ENOENT ? -CV_STALE_IDENTITY : e;
    if (e < 0)
        log_warn(e, "inode %llu, '%s': %s", (unsigned long long)d->origin.inode, d->origin.key, op->message);
    d->wait->fetched = d->got;
    if (e == -CV_STALE_IDENTITY && !d->fill->stopping && !d->wait->look_only) {
        d->tell.told = told_changed;
        worker_origins_changed(d->fill->origins, &d->origin, &d->tell);
        return;
    }
    direct_end(d, e == -ECANCELED ? -CV_UFS_FAILED : e);
}

static void checked(struct ufs_op *op)
{
    struct direct *d = container_of(op, struct direct, op);
    if (d->wait->check_writing && !d->may_read && (op->result == 0 || op->result == -ENOENT)) {
        d->may_read = true;
        return worker_attachments_get(d->fill->o.attachments, d->wait->block.attachment, &d->attachment_wait);
    }
    snprintf((char *)d->wait->into, d->wait->n, "%s", op->message);
    direct_end(d, op->result);
}

static void with_ufs(struct attachment_wait *w, int result, struct ufs *u, bool early)
{
    struct direct *d = container_of(w, struct direct, attachment_wait);
    const struct rec_block *b = &d->wait->block;
    if (result < 0) {
        direct_end(d, result);
        return;
    }
    d->op = (struct ufs_op){.deadline_ns = d->wait->deadline_ns == UINT64_MAX ? 0 : d->wait->deadline_ns};
    if (d->may_read)
        return ufs_write(u, &d->op, &(struct ufs_write){.kind = UFS_WRITE_PROBE}, checked);
    if (d->wait->check)
        return ufs_check(u, &d->op, checked);
    ufs_get(u, &d->op, text_of(d->origin.key), &d->origin.identity,
            (uint64_t)b->index * b->block_bytes + d->wait->offset, d->wait->n, on_piece, got);
}

static void with_origin(struct origin_wait *w, int result, const struct origin *o)
{
    struct direct *d = container_of(w, struct direct, origin_wait);
    if (result == 0) {
        d->origin = *o;
        d->origin.key = strdup(o->key);
        result = d->origin.key ? 0 : -ENOMEM;
    }
    if (result < 0) {
        direct_end(d, result);
        return;
    }
    worker_attachments_get(d->fill->o.attachments, d->origin.attachment, &d->attachment_wait);
}

int direct_new(struct worker_fill *f, struct fill_wait *w)
{
    struct direct *d = calloc(1, sizeof(*d));
    if (!d)
        return -ENOMEM;
    d->fill = f;
    d->wait = w;
    d->origin_wait.done = with_origin;
    d->attachment_wait.done = with_ufs;
    list_push_back(&f->directs, &d->link);
    return 0;
}

void direct_start(struct worker_fill *f)
{
    struct direct *d = list_entry(list_pop_front(&f->directs), struct direct, link);
    f->directs_active++;
    rate_add(&f->rate, d->wait->n);
    if (f->stopping)
        direct_end(d, -CV_STOPPING);
    else if (d->wait->check)
        worker_attachments_get(f->o.attachments, d->wait->block.attachment, &d->attachment_wait);
    else if (d->wait->n == 0)
        direct_end(d, 0);
    else
        worker_origins_get(f->origins, d->wait->block.inode, d->wait->block.base_version, d->wait->deadline_ns,
                           &d->origin_wait);
}
