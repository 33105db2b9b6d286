/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the lists of attachments that the master sends to clients and workers, and masks their secrets. */
#include "master/attachments/master_attachments.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>

#include "auth/auth_ring.h"
#include "base/clock.h"
#include "base/printable.h"
#include "attachment/attachment_prefetch.h"
#include "meta/meta_staleness.h"
#include "wire/meta_flags.h"
#include "attachment/store_name.h"
#include "attachment/tier.h"

static const struct {
    const char *scheme, *name;
    bool secret;
} params[] = {
#define UFS_PARAM(scheme, name, value, secret, help) {#scheme, #name, secret},
#include "ufs/ufs_params.def"
#undef UFS_PARAM
};

bool master_attachments_is_secret(struct text param)
{
    bool known = false;
    for (size_t i = 0; i < array_size(params); i++) {
        if (!text_equal(param, text_of(params[i].name)))
            continue;
        known = true;
        if (params[i].secret) /* a name that is secret in any scheme counts as secret */
            return true;
    }
    return !known;
}

uint64_t master_attachments_version(const struct master_core *c)
{
    return (uint64_t)c->leading << 32 | (uint32_t)meta_attachments_version(c->meta);
}

static int copy(struct buf *texts, struct text *t)
{
    size_t at = texts->n;
    int r = buf_append(texts, t->p, t->n);
    *t = (struct text){(const char *)texts->p + at, t->n};
    return r;
}

/* Returns whether the receiver needs this parameter. Some parameters concern only the namespace, and workers do not
 * need them. */
static bool is_needed(struct text param, bool for_worker)
{
    if (text_equal(param, TEXT(ATTACHMENT_PREFETCH))) /* every worker at its feature level knows this parameter */
        return true;
    if (text_equal(param, TEXT("attributes"))) /* only listings need this parameter */
        return !for_worker;
    if (attachment_is_cache_param(param)) /* only the workers' volumes use the cache parameters */
        return for_worker;
    for (size_t i = 0; i < array_size(params); i++)
        if (text_equal(param, text_of(params[i].name)))
            return strcmp(params[i].scheme, "any") != 0 && !(for_worker && text_equal(param, TEXT("times")));
    return true;
}

/* Converts a row to the record that opening the store needs. The parameters go into `list`. All other fields borrow
 * from the row. */
static int record_of(const struct meta_attachment_row *row, bool for_worker, struct buf *list,
                     struct rec_attachment *ret)
{
    struct text left = row->params;
    struct rec_attachment_param p;
    uint32_t count = 0;
    int r = 0;
    list->n = 0;
    while (r == 0 && meta_param_next(&left, &p.name, &p.value)) {
        if (!is_needed(p.name, for_worker))
            continue;
        r = rec_attachment_param_append(list, &p);
        count++;
    }
    *ret = (struct rec_attachment){
        .attachment = row->attachment,
        .inode = row->inode,
        .path = row->path,
        .uri = row->uri,
        .mode = row->mode,
        .flags = row->flags & (ATTACHMENT_WRITABLE | ATTACHMENT_CHECK | ATTACHMENT_FORCE | ATTACHMENT_WRITEBACK |
                               ATTACHMENT_TRASH_IN_CACHE),
        .ack_mode = meta_attachment_ack(row),
        .params = wire_list_of(list, count),
        .created_ns = row->created_ns,
        .freeze.state = row->freeze_state,
    };
    return r;
}

struct collect {
    struct buf *texts, list;
    uint32_t count;
    int error;
};

static bool collect_one(void *arg, const struct meta_attachment_row *row)
{
    struct collect *c = arg;
    struct rec_attachment m;
    c->error = record_of(row, true, &c->list, &m);
    if (c->error == 0)
        c->error = rec_attachment_append(c->texts, &m);
    c->count++;
    return c->error == 0;
}

int master_attachments_all(const struct master_core *core, struct buf *texts, struct wire_list *ret)
{
    struct collect c = {.texts = texts};
    meta_attachments(core->meta, collect_one, &c);
    buf_fini(&c.list);
    *ret = wire_list_of(texts, c.count);
    return c.error;
}

int master_attachments_describe(void *arg, uint32_t attachment, struct rec_attachment *ret, struct buf *texts)
{
    struct master_core *c = arg;
    struct meta_attachment_row row;
    struct buf list = {};
    int r = -ENOENT;
    master_core_read_lock(c);
    if (meta_attachment_find(c->meta, attachment, &row)) {
        r = record_of(&row, false, &list, ret);
        size_t size = row.uri.n + row.path.n + list.n;
        if (r == 0)
            r = buf_reserve(texts, size); /* reserve first, so that the copied strings do not move */
        if (r == 0) {
            copy(texts, &ret->uri);
            copy(texts, &ret->path);
            struct text packed = {(const char *)list.p, (uint32_t)list.n};
            copy(texts, &packed);
            ret->params.p = (const uint8_t *)packed.p;
        }
    }
    master_core_unlock(c);
    buf_fini(&list);
    return r;
}

/* Adds the account and endpoint as plain parameters if only a secret connection string names them, because clients must
 * be able to identify the store. Returns the number of added parameters. */
static int add_place_in_secret(const struct rec_attachment *m, const struct rec_attachment_param *p, struct buf *list)
{
    struct buf clear cleanup(auth_buf_wipe) = {};
    struct store_name shown = {}, hidden = {};
    if (!text_equal(p->name, TEXT("connection_string")) ||
        (auth_encrypted_issuer(p->value).n && auth_ring_decrypt(auth_process_ring(), p->name, p->value, &clear) < 0))
        return 0;
    store_name_set(&hidden, p->name, clear.n ? (struct text){(const char *)clear.p, (uint32_t)clear.n} : p->value);
    rec_for_each (attachment_param, other, &m->params)
        if (!text_equal(other.name, p->name))
            store_name_set(&shown, other.name, other.value);
    char host[256];
    if (!hidden.endpoint.n && hidden.account.n) { /* the same account name may exist in several of Azure's clouds */
        snprintf(host, sizeof(host), TEXT_FMT ".blob." TEXT_FMT, TEXT_ARG(hidden.account), TEXT_ARG(hidden.domain));
        hidden.endpoint = text_of(host);
    }
    const bool account = hidden.account.n && !shown.account.n, endpoint = hidden.endpoint.n && !shown.endpoint.n;
    int r = account ? rec_attachment_param_append(list, &(struct rec_attachment_param){TEXT("account"), hidden.account})
                    : 0;
    if (r == 0 && endpoint)
        r = rec_attachment_param_append(list, &(struct rec_attachment_param){TEXT("endpoint"), hidden.endpoint});
    return r < 0 ? r : account + endpoint;
}

static int mask_one(struct master_ufs *ufs, struct rec_attachment *m, struct buf *list, struct buf *failed,
                    struct buf *left_out)
{
    int r = 0;
    list->n = failed->n = left_out->n = 0;
    uint32_t count = m->params.count;
    rec_for_each (attachment_param, p, &m->params) {
        const int added = add_place_in_secret(m, &p, list);
        if (added < 0)
            return added;
        count += (uint32_t)added;
        if (master_attachments_is_secret(p.name))
            p.value = TEXT("***");
        if (r == 0)
            r = rec_attachment_param_append(list, &p);
    }
    if (r == 0)
        r = master_ufs_failing(ufs, m->attachment, failed);
    if (r == 0)
        r = master_ufs_left_out(ufs, m, left_out);
    m->params = wire_list_of(list, count);
    m->failed = (struct text){(const char *)failed->p, (uint32_t)failed->n};
    return r;
}

int master_attachments_mask(struct master_ufs *ufs, const struct wire_list *attachments, struct buf *texts,
                            struct wire_list *ret)
{
    struct buf list cleanup(buf_fini) = {}, failed cleanup(buf_fini) = {}, left_out cleanup(buf_fini) = {};
    int r = 0;
    rec_for_each (attachment, m, attachments) {
        if (r == 0)
            r = mask_one(ufs, &m, &list, &failed, &left_out);
        if (r == 0)
            r = rec_attachment_append(texts, &m);
    }
    *ret = wire_list_of(texts, attachments->count);
    return r;
}

struct failing_stores {
    const struct meta *meta;
    struct master_ufs *ufs;
    struct buf *list, why;
    uint32_t count;
};

/* Returns whether a directory takes too long to list. A max_staleness below one second is meant to query the store each
 * time, so it causes no warning. */
static bool is_too_slow(const struct failing_stores *s, uint32_t attachment, const struct master_ufs_slow *slow)
{
    const uint64_t allowed_ns = meta_staleness_ns(s->meta, attachment);
    return allowed_ns >= NS_PER_S && slow->took_ns >= max(allowed_ns / 2, 2 * NS_PER_S);
}

static bool expires_too_soon(const struct failing_stores *s, uint32_t attachment, const struct master_ufs_slow *slow)
{
    const uint64_t allowed_ns = meta_staleness_ns(s->meta, attachment);
    return slow->expired && allowed_ns >= NS_PER_S && allowed_ns != UINT64_MAX;
}

static void add_expiring(struct failing_stores *s, const struct meta_attachment_row *row,
                         const struct master_ufs_slow *slow)
{
    char path[PATH_MAX], action[PATH_MAX + 300];
    snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(row->path));
    snprintf(action, sizeof(action),
             "in one minute, %" PRIu64 " look-ups waited for the store because their names had expired. "
             "If the objects never change, use cv freeze or this: cv mount update %s --param max_staleness=never",
             slow->expired, SHELL(path));
    const struct rec_node_info node = {
        .role = TEXT("problem"), .state = TEXT("LISTING_SLOW"), .address = text_of(path), .detail = text_of(action)};
    s->count += rec_node_info_append(s->list, &node) == 0;
}

static void add_slow(struct failing_stores *s, const struct meta_attachment_row *row,
                     const struct master_ufs_slow *slow)
{
    const uint64_t took_s = slow->took_ns / NS_PER_S + 1;
    char path[PATH_MAX], action[PATH_MAX + 200];
    snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(row->path));
    snprintf(action, sizeof(action),
             "its listing takes %" PRIu64 " s: cv mount update %s --param max_staleness=%" PRIu64 "s", took_s,
             SHELL(path), 3 * took_s);
    snprintf(path, sizeof(path), ":" TEXT_FMT "%s%s", TEXT_ARG(row->path),
             *slow->directory && row->path.n > 1 ? "/" : "", slow->directory);
    const struct rec_node_info node = {
        .role = TEXT("problem"), .state = TEXT("LISTING_SLOW"), .address = text_of(path), .detail = text_of(action)};
    s->count += rec_node_info_append(s->list, &node) == 0;
}

static bool add_silent(void *arg, const struct meta_attachment_row *row)
{
    struct failing_stores *s = arg;
    struct master_ufs_slow slow;
    const uint64_t stale_responses = master_ufs_freshness(s->ufs, row->attachment, &slow);
    if (is_too_slow(s, row->attachment, &slow))
        add_slow(s, row, &slow);
    else if (expires_too_soon(s, row->attachment, &slow))
        add_expiring(s, row, &slow);
    s->why.n = 0;
    if (master_ufs_failing(s->ufs, row->attachment, &s->why) < 0 || !s->why.n)
        return true;
    if (stale_responses)
        (void)buf_printf(&s->why, "; requests that got names older than max_staleness: %" PRIu64, stale_responses);
    const struct rec_node_info node = {.node = row->attachment,
                                       .role = TEXT("bucket"),
                                       .state = TEXT("silent"),
                                       .address = row->path,
                                       .detail = {(const char *)s->why.p, (uint32_t)s->why.n}};
    s->count += rec_node_info_append(s->list, &node) == 0;
    return true;
}

uint32_t master_attachments_silent(struct master_core *c, struct master_ufs *ufs, struct buf *list)
{
    struct failing_stores s = {.ufs = ufs, .list = list};
    master_core_read_lock(c);
    s.meta = c->meta;
    meta_attachments(c->meta, add_silent, &s);
    master_core_unlock(c);
    buf_fini(&s.why);
    return s.count;
}

static bool count_slow(void *arg, const struct meta_attachment_row *row)
{
    struct failing_stores *s = arg;
    struct master_ufs_slow slow;
    master_ufs_freshness(s->ufs, row->attachment, &slow);
    s->count += is_too_slow(s, row->attachment, &slow) || expires_too_soon(s, row->attachment, &slow);
    return true;
}

uint32_t master_attachments_slow(struct master_core *c, struct master_ufs *ufs)
{
    struct failing_stores s = {.ufs = ufs};
    master_core_read_lock(c);
    s.meta = c->meta;
    meta_attachments(c->meta, count_slow, &s);
    master_core_unlock(c);
    return s.count;
}
