/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a bucket, and starts and cancels its operations. */
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "ufs/bucket/bucket_job.h"

/* ---- starting --------------------------------------------------------------------------------------------------- */

void bucket_check(struct ufs *u, struct ufs_op *op)
{
    struct bucket_job *j = bucket_job_new(op, op->as_of_ns ? BUCKET_VERSIONING : BUCKET_CHECK, TEXT(""));
    if (op->as_of_ns && j->dialect->lists_no_history)
        return bucket_job_end_later(j, 0);
    if (op->as_of_ns && bucket_of(j)->any_order) /* versions can only be listed from a bucket that sorts its keys */
        return bucket_job_end_later(j, -EOPNOTSUPP);
    j->wants_names = true;
    bucket_job_send(j);
}

void bucket_stat(struct ufs *u, struct ufs_op *op, struct text key)
{
    /* For the root, use a listing, because a HEAD without a key would address the bucket itself. */
    bool root = key.n == 0;
    struct bucket_job *j = bucket_job_new(op, root ? BUCKET_CHECK : BUCKET_STAT, key);
    if (root && bucket_wants_entries(j))
        j->kind = BUCKET_STAT_LIST;
    /* When viewing a versioned bucket as of a past time, list recursively to find an object. A listed prefix alone
     * would not prove that the directory existed then. */
    j->recursive = op->as_of_ns;
    if (!root && op->seek == UFS_SEEK_DIRECTORY)
        bucket_job_seek_directory(j);
    else
        bucket_job_send(j);
    if (root)
        op->entry.type = UFS_DIRECTORY;
}

static char *whole_key(const struct ufs *u, struct text key)
{
    struct buf whole = {};
    if (key.n)
        ufs_print(&whole, "%s" TEXT_FMT, u->prefix, TEXT_ARG(key));
    return (char *)whole.p;
}

void bucket_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max, bool recursive)
{
    const struct bucket *b = u->impl;
    const bool flat_page = recursive && op->one_page;
    struct ufs_cursor *c = op->cursor;
    if (c && !flat_page && (c->by_levels || b->any_order)) {
        c->by_levels = true;
        return ufs_tree_list(u, op, prefix, after, max, recursive);
    }
    struct bucket_job *j = bucket_job_new(op, BUCKET_LIST, prefix);
    if (flat_page && b->any_order)
        return bucket_job_end_later(j, -EOPNOTSUPP);
    j->max = max;
    j->recursive = recursive;
    j->from = whole_key(u, after);
    j->after = whole_key(u, c && c->last.n ? ufs_text(&c->last) : after);
    j->old_token = c && c->token.n;
    if (j->old_token && !(j->token = strndup((const char *)c->token.p, c->token.n)))
        log_fatal(-ENOMEM, "list %s", u->uri);
    bucket_job_send(j);
}

void bucket_read_level(struct ufs *u, struct ufs_op *op, struct ufs_level *l)
{
    struct bucket_job *j = bucket_job_new(op, BUCKET_LIST, text_of(l->directory));
    j->level = l;
    bucket_job_send(j);
}

void bucket_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
                uint64_t n)
{
    struct bucket_job *j = bucket_job_new(op, BUCKET_GET, key);
    if (id) {
        snprintf(j->if_match, sizeof(j->if_match), "%s", id->etag);
        j->object_size = id->size ? (int64_t)id->size : -1;
        j->may_have_grown = j->dialect->has_appends && op->version && *op->version;
    }
    j->offset = offset;
    j->left = n;
    if (n == 0) /* HTTP has no empty range, so only check that the object exists */
        j->kind = BUCKET_STAT;
    bucket_job_send(j);
}

void bucket_cancel(struct ufs_op *op)
{
    struct bucket_job *j = op->state;
    if (j->cancelled)
        return;
    j->cancelled = true;
    if (j->in_flight) {
        ufs_http_cancel(&j->http);
    } else if (j->times) {
        bucket_times_cancel(j);
    } else if (j->call && j->call->body && j->call->body->loading) {
        ufs_body_cancel(j->call->body);
    } else if (j->waiting || j->keys.waits) {
        if (j->keys.waits)
            keyring_leave(&j->keys);
        loop_timer_stop(op->ufs->loop, &j->timer);
        bucket_job_end_later(j, -ECANCELED);
    }
}

/* ---- opening and closing ---- */

static int take_conditions(struct ufs *u, char *message, size_t size)
{
    const char *conditions = *ufs_param(u, "conditions") ? ufs_param(u, "conditions") : "none";
    for (u->enforced = 0; u->enforced < array_size(ufs_enforced_names); u->enforced++)
        if (strcmp(conditions, ufs_enforced_names[u->enforced]) == 0)
            return 0;
    snprintf(message, size, "conditions '%s': expected put, delete, put+delete, create or none", conditions);
    return -EINVAL;
}

static int take_exclusive(struct ufs *u, char *message, size_t size)
{
    const char *usual;
    if (!ufs_param_row(u->ops->scheme, "exclusive", &usual) || strcmp(ufs_param(u, "exclusive"), usual) == 0)
        return 0;
    if (strcmp(ufs_param(u, "exclusive"), "look") != 0)
        return ufs_refuse(message, size, "exclusive '%s': expected look or strict", ufs_param(u, "exclusive"));
    u->abilities |= UFS_MAY_CHECK_FIRST;
    return 0;
}

/* Applies the parameter `order`. Amazon's directory buckets neither sort their keys nor take start-after. */
static int take_order(struct ufs *u, struct bucket *b, char *message, size_t size)
{
    const char *order = ufs_param(u, "order");
    b->any_order = *order ? strcmp(order, "any") == 0 : bucket_is_directory_bucket(b->name);
    b->found_order = *order ? strcmp(order, "sorted") == 0 : !b->any_order && b->place.aws;
    if (*order && !b->any_order && !b->found_order)
        return ufs_refuse(message, size, "order '%s': expected sorted or any", order);
    if (b->found_order || b->has_folders)
        u->abilities |= UFS_LISTS_SORTED;
    return 0;
}

static void bucket_free(struct bucket *s)
{
    free(s->name);
    bucket_place_fini(&s->place);
    bucket_times_fini(&s->times);
    keyring_fini(&s->keys);
    explicit_bzero(s, s->dialect->bytes); /* a dialect may keep a key */
    free(s);
}
DEFINE_CLEANUP(struct bucket *, bucket_free)

int bucket_open(struct ufs *u, const struct bucket_dialect *dialect, struct text authority, char *message, size_t size)
{
    struct bucket *b cleanup(bucket_free_p) = calloc(1, dialect->bytes);
    if (!b)
        return -ENOMEM;
    b->dialect = dialect;
    if (!(b->name = strndup(authority.p, authority.n)))
        return -ENOMEM;
    keyring_init(&b->keys, u);
    u->abilities = UFS_CAN_WRITE | UFS_CAN_COPY | UFS_CAN_COPY_PARTS | UFS_CAN_DESCRIBE | UFS_CHECKS_FIRST;
    const char *times = ufs_param(u, "times");
    b->times.wanted = strcmp(times, "metadata") == 0;
    if (!b->times.wanted && strcmp(times, "upload") != 0)
        return ufs_refuse(message, size, "times '%s': expected upload or metadata", times);
    int r = dialect->open(u, b, message, size);
    r = r < 0 ? r : take_conditions(u, message, size);
    r = r < 0 ? r : take_exclusive(u, message, size);
    bool unique_names = false;
    r = r < 0 ? r : take_order(u, b, message, size);
    r = r < 0 ? r : web_parse_flag(u, "unique_names", &unique_names, message, size);
    r = r < 0 ? r : bucket_protection_check(u, &dialect->names, message, size);
    r = r < 0 ? r : web_open(u, &b->http, message, size);
    if (r < 0)
        return r;
    if (u->enforced & UFS_ENFORCES_PUT && (dialect->has_conditions || b->place.aws))
        u->abilities |= UFS_GUARDS_COPY;
    b->no_tags |= b->place.aws; /* on AWS a HEAD counts the tags, so they are fetched only if there are any */
    if (unique_names)
        u->abilities |= UFS_UNIQUE_NAMES;
    if (dialect->lists_metadata)
        u->abilities |= UFS_LISTS_METADATA;
    if (dialect->tags_query)
        u->abilities |= UFS_CAN_TAG;
    u->impl = take(b);
    return 0;
}

void bucket_close(struct ufs *u)
{
    struct bucket *s = u->impl;
    ufs_http_close(s->http, NULL, NULL);
    bucket_free(s);
}
