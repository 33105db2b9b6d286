/* SPDX-License-Identifier: Apache-2.0 */
/*
 * s3://bucket/prefix, for Amazon S3 and services with the same protocol: opens a bucket, begins and cancels operations.
 */
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "ufs/s3/s3_job.h"
#include "ufs/s3/s3_protection.h"

/* ---- starting ------------------------------------------------------------------------------------------------------------------ */

static void s3_check(struct ufs *u, struct ufs_op *op)
{
    struct s3_job *j = s3_job_new(op, S3_CHECK, TEXT(""));
    j->wants_names = true;
    s3_job_send(j);
}

static void s3_stat(struct ufs *u, struct ufs_op *op, struct text key)
{
    /* HEAD of the bucket's root would ask for something else. */
    bool root = key.n == 0;
    struct s3_job *j = s3_job_new(op, root ? S3_CHECK : S3_STAT, key);
    if (!root && op->seek == UFS_SEEK_DIRECTORY)
        s3_job_seek_directory(j);
    else
        s3_job_send(j);
    if (root)
        op->entry.type = UFS_DIRECTORY;
}

static void s3_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max,
                    bool recursive)
{
    struct s3_job *j = s3_job_new(op, S3_LIST, prefix);
    j->max = max;
    j->recursive = recursive;
    if (after.n && (asprintf(&j->from, "%s" TEXT_FMT, u->prefix, TEXT_ARG(after)) < 0 || !(j->after = strdup(j->from))))
        log_fatal(-ENOMEM, "list %s", u->uri);
    s3_job_send(j);
}

static void s3_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
                   uint64_t n)
{
    struct s3_job *j = s3_job_new(op, S3_GET, key);
    if (id) {
        snprintf(j->if_match, sizeof(j->if_match), "%s", id->etag);
        j->object_size = id->size ? (int64_t)id->size : -1;
    }
    j->offset = offset;
    j->left = n;
    if (n == 0) /* there is no range of no bytes: only see that the object is there */
        j->kind = S3_STAT;
    s3_job_send(j);
}

static void end_cancelled(struct loop_job *job)
{
    s3_job_end(container_of(job, struct s3_job, failure), -ECANCELED);
}

static void s3_cancel(struct ufs_op *op)
{
    struct s3_job *j = op->state;
    if (j->cancelled)
        return;
    j->cancelled = true;
    if (j->in_flight) {
        ufs_http_cancel(&j->http);
    } else if (j->times) {
        s3_times_cancel(j);
    } else if (j->call && j->call->body && j->call->body->loading) {
        ufs_body_cancel(j->call->body);
    } else if (j->waiting || j->keys.waits) {
        if (j->keys.waits)
            s3_keys_leave(&j->keys);
        loop_timer_stop(op->ufs->loop, &j->timer);
        j->failure.run = end_cancelled;
        loop_post(op->ufs->loop, &j->failure);
    }
}

/* ---- life ------------------------------------------------------------------------------------------------------------------------ */

static int open_writing(struct ufs *u, struct s3 *s, char *message, size_t size)
{
    const char *conditions = ufs_param(u, "conditions"), *etags = ufs_param(u, "etags");
    u->abilities = UFS_CAN_WRITE | UFS_CAN_COPY | UFS_CAN_DESCRIBE | UFS_CHECKS_FIRST |
                   (s->service->no_part_copies ? 0 : UFS_CAN_COPY_PARTS);
    s->opaque_etags = strcmp(etags, "opaque") == 0;
    if (!s->opaque_etags && strcmp(etags, "md5") != 0) {
        snprintf(message, size, "etags '%s': expected md5 or opaque", etags);
        return -EINVAL;
    }
    if (!*conditions)
        conditions = s->place.aws ? "put" : "none";
    for (u->enforced = 0; u->enforced < array_size(ufs_enforced_names); u->enforced++)
        if (strcmp(conditions, ufs_enforced_names[u->enforced]) == 0)
            return 0;
    snprintf(message, size, "conditions '%s': expected put, delete, put+delete or none", conditions);
    return -EINVAL;
}

static void s3_free(struct s3 *s)
{
    free(s->bucket);
    s3_place_fini(&s->place);
    s3_times_fini(&s->times);
    s3_keys_fini(&s->keys);
    free(s);
}
DEFINE_CLEANUP(struct s3 *, s3_free)

static int s3_open(struct ufs *u, struct text authority, char *message, size_t size)
{
    struct s3 *s cleanup(s3_free_p) = calloc(1, sizeof(*s));
    if (!s || !(s->bucket = strndup(authority.p, authority.n)))
        return -ENOMEM;
    if (authority.n < 3 || authority.n > 63 ||
        strspn(s->bucket, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_") != authority.n) {
        snprintf(message, size, "'%s': '%s' is no bucket name (3 to 63 letters, digits, dots, hyphens)", u->uri,
                 s->bucket);
        return -EINVAL;
    }
    int r = s3_service_preset(u, s->bucket, &s->service, message, size);
    if (r < 0)
        return r;
    const char *style = ufs_param(u, "addressing");
    s->virtual_style = strcmp(style, "virtual") == 0;
    if (!s->virtual_style && strcmp(style, "path") != 0) {
        snprintf(message, size, "addressing '%s': expected path or virtual", style);
        return -EINVAL;
    }
    if (snprintf(s->region, sizeof(s->region), "%s", ufs_param(u, "region")) >= (int)sizeof(s->region)) {
        snprintf(message, size, "region '%s...' is too long to be one", s->region);
        return -EINVAL;
    }
    const char *times = ufs_param(u, "times");
    s->times.wanted = strcmp(times, "metadata") == 0;
    if (!s->times.wanted && strcmp(times, "upload") != 0) {
        snprintf(message, size, "times '%s': expected upload or metadata", times);
        return -EINVAL;
    }
    r = s3_keys_init(&s->keys, u, message, size);
    if (r == 0)
        r = s3_place_set(&s->place, ufs_param(u, "endpoint"), s->region, s->bucket, s->virtual_style, message, size);
    if (r == 0)
        r = open_writing(u, s, message, size);
    if (r == 0)
        r = s3_protection_check(u, message, size);
    if (r == 0)
        r = web_parse_flag(u, "requester_pays", &s->requester_pays, message, size);
    if (r == 0)
        r = web_open(u, &s->http, message, size);
    if (r < 0)
        return r;
    u->impl = take(s);
    return 0;
}

static void s3_stop(struct ufs *u)
{
    s3_keys_stop(&((struct s3 *)u->impl)->keys);
}

static void s3_news(struct ufs *u)
{
    s3_keys_news(&((struct s3 *)u->impl)->keys);
}

static void s3_close(struct ufs *u)
{
    struct s3 *s = u->impl;
    ufs_http_close(s->http, NULL, NULL);
    s3_free(s);
}

const struct ufs_ops ufs_s3_ops = {
    .scheme = "s3",
    .open = s3_open,
    .stop = s3_stop,
    .news = s3_news,
    .close = s3_close,
    .check = s3_check,
    .stat = s3_stat,
    .list = s3_list,
    .get = s3_get,
    .write = s3_write,
    .cancel = s3_cancel,
};
