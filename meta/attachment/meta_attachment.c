/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Looks up the modes and settings of attachments for operations and for the daemon. An attachment is a store that is
 * attached to a directory. The directory's inode and everything made or imported below it name the attachment.
 * Attachments do not nest. Neither an attachment's directory nor one above it can be renamed or removed, so its path
 * stays true.
 *
 * The row's flag `written` says that content or names below have changed since attaching. It may be set needlessly, but
 * is never missing.
 */
#include "meta/meta_core.h"
#include "meta/meta_staleness.h"
#include "attachment/attachment_prefetch.h"
#include "wire/meta_flags.h"
#include "attachment/tier.h"

bool is_cached(const struct run *u, uint32_t attachment)
{
    const struct registry_row *r = attachment ? registry_find(&u->m->attachments, attachment) : NULL;
    return r && r->now && r->attachment.mode == ATTACHMENT_CACHE;
}

uint64_t max_staleness_ns(const struct run *u, uint32_t attachment)
{
    return meta_staleness_ns(u->m, attachment);
}

bool writes_back(const struct run *u, uint32_t attachment)
{
    const struct registry_row *r = attachment ? registry_find(&u->m->attachments, attachment) : NULL;
    return r && r->now && r->attachment.mode == ATTACHMENT_FS;
}

/* A store that is a local directory needs no prefetch, but its models are gathered like others. Neither happens if the
 * attachment is limited to a tier or a share of the cache, since that would evict data despite free space. */
uint32_t attachment_prefetch_flags(const struct run *u, uint32_t attachment)
{
    if (!has_ufs(u, attachment))
        return 0;
    const struct meta_attachment_row *row = &registry_find(&u->m->attachments, attachment)->attachment;
    const struct text local = TEXT("file:");
    struct attachment_cache cache = {};
    for (struct text left = row->params, name, value; meta_param_next(&left, &name, &value);) {
        if (attachment_prefetch_is_off(name, value))
            return 0;
        (void)attachment_cache_set(&cache, name, value, NULL);
    }
    if (cache.tiers || cache.share_percent)
        return 0;
    return text_equal((struct text){row->uri.p, min(row->uri.n, local.n)}, local) ? LAYOUT_GATHER : LAYOUT_PREFETCH;
}

bool allows_prefetch(const struct run *u, uint32_t attachment)
{
    return attachment_prefetch_flags(u, attachment) == LAYOUT_PREFETCH;
}

bool listed_whole(const struct run *u, uint32_t attachment)
{
    return writes_back(u, attachment) || !read_only(u, attachment);
}

void put_attachment(struct run *u, const struct meta_attachment_row *row)
{
    uint8_t key[META_KEY_MAX], value[META_ATTACHMENT_MAX];
    put_row(u, META_TABLE_attachment, key_of(key, meta_key_attachment(row->attachment, key)),
            key_of(value, meta_attachment_encode(row, value)));
}

void attachment_written(struct run *u, uint32_t attachment)
{
    const struct registry_row *r = registry_find(&u->m->attachments, attachment);
    if (!r || !r->now || r->attachment.written)
        return;
    /* A shallow copy is safe: its strings are read before the row is replaced. */
    struct meta_attachment_row row = r->attachment;
    row.written = true;
    put_attachment(u, &row);
}

int is_above(struct run *u, uint64_t ancestor, const struct meta_inode *below)
{
    struct meta_inode i = *below;
    uint32_t mark = texts_mark(u);
    for (;;) {
        if (i.id == ancestor)
            return 1;
        if (i.id == META_ROOT || i.nlink == 0)
            return 0;
        int r = read_inode(u, i.parent, &i);
        texts_release(u, mark);
        if (r < 0)
            return r == -ENOENT ? -CV_BAD_FORMAT : r;
    }
}

int is_above_attachment(struct run *u, uint64_t directory)
{
    const struct registry *k = &u->m->attachments;
    struct meta_inode i;
    for (uint32_t n = 0; n < k->count; n++) {
        uint32_t mark = texts_mark(u);
        if (!k->rows[n]->now)
            continue;
        int r = read_inode(u, k->rows[n]->attachment.inode, &i);
        if (r == 0)
            r = is_above(u, directory, &i);
        texts_release(u, mark);
        if (r != 0 && r != -ENOENT)
            return r;
    }
    return 0;
}

/* --- for the daemon: attachments and workers as they are committed ----------------------------------------------- */

bool meta_attachment_find(const struct meta *m, uint32_t attachment, struct meta_attachment_row *ret)
{
    const struct registry_row *r = registry_find(&m->attachments, attachment);
    return r && r->committed && meta_attachment_decode(attachment, key_of(r->committed, r->committed_n), ret) == 0;
}

int meta_params_merge(const struct meta_attachment_row *row, const struct wire_list *changes, struct buf *texts,
                      struct wire_list *ret)
{
    struct text left = row->params;
    struct rec_attachment_param p;
    uint32_t count = 0;
    int r = 0;
    while (r == 0 && meta_param_next(&left, &p.name, &p.value)) {
        bool stays = true;
        rec_for_each (attachment_param, c, changes)
            stays &= !text_equal(c.name, p.name);
        if (stays)
            r = rec_attachment_param_append(texts, &p);
        count += stays;
    }
    rec_for_each (attachment_param, c, changes) {
        if (r == 0 && c.value.n) {
            r = rec_attachment_param_append(texts, &c);
            count++;
        }
    }
    *ret = wire_list_of(texts, count);
    return r;
}

void meta_attachments(const struct meta *m, bool (*each)(void *arg, const struct meta_attachment_row *row), void *arg)
{
    struct meta_attachment_row row;
    for (uint32_t i = 0; i < m->attachments.count; i++)
        if (meta_attachment_find(m, (uint32_t)m->attachments.rows[i]->id, &row) && !each(arg, &row))
            return;
}

uint32_t meta_acks(const struct meta *m)
{
    uint32_t acks = 0;
    for (uint32_t i = 0; i < m->attachments.count; i++)
        if (m->attachments.rows[i]->now)
            acks |= 1u << meta_attachment_ack(&m->attachments.rows[i]->attachment);
    return acks;
}

uint64_t meta_attachments_version(const struct meta *m)
{
    return m->attachments.version;
}

void meta_workers(const struct meta *m, bool (*each)(void *arg, const struct meta_worker_row *row), void *arg)
{
    struct meta_worker_row row;
    for (uint32_t i = 0; i < m->workers.count; i++) {
        const struct registry_row *r = m->workers.rows[i];
        if (r->committed && meta_worker_decode(r->id, key_of(r->committed, r->committed_n), &row) == 0 &&
            !each(arg, &row))
            return;
    }
}

uint64_t meta_workers_version(const struct meta *m)
{
    return m->workers.version;
}

uint8_t meta_worker_duty(const struct meta *m, uint64_t worker)
{
    const struct registry_row *k = registry_find(&m->workers, worker);
    struct meta_worker_row row;
    return k && k->now && meta_worker_decode(worker, key_of(k->now, k->now_n), &row) == 0 ? row.duty : WORKER_SERVING;
}
