/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the rows of attachments, counters and workers in sorted arrays, each with and without uncommitted changes
 * (meta_registry.h). */
#include "meta/table/meta_registry.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/cleanup.h"
#include "base/data/search.h"
#include "attachment/attachment_staleness.h"

static void row_free(struct registry_row *r)
{
    free(r->now);
    free(r->committed);
    free(r);
}

void registry_fini(struct registry *k)
{
    for (uint32_t i = 0; i < k->count; i++)
        row_free(k->rows[i]);
    free(k->rows);
    *k = (struct registry){};
}

/* The index of the first row with this id or a higher one. */
static uint32_t seek(const struct registry *k, uint64_t id)
{
    return search_first(i, k->count, k->rows[i]->id >= id);
}

struct registry_row *registry_find(const struct registry *k, uint64_t id)
{
    uint32_t at = seek(k, id);
    return at < k->count && k->rows[at]->id == id ? k->rows[at] : NULL;
}

static struct registry_row *add(struct registry *k, uint64_t id)
{
    uint32_t at = seek(k, id);
    if (at < k->count && k->rows[at]->id == id)
        return k->rows[at];
    if (array_reserve(&k->rows, &k->capacity, k->count + 1, 16) < 0)
        return NULL;
    struct registry_row *r = calloc(1, sizeof(*r));
    if (!r)
        return NULL;
    r->id = id;
    memmove(k->rows + at + 1, k->rows + at, (k->count - at) * sizeof(*k->rows));
    k->rows[at] = r;
    k->count++;
    return r;
}

static void free_if_gone(struct registry *k, struct registry_row *r)
{
    if (r->now || r->committed)
        return;
    uint32_t at = seek(k, r->id);
    k->count--;
    memmove(k->rows + at, k->rows + at + 1, (k->count - at) * sizeof(*k->rows));
    row_free(r);
}

static int copy(struct text value, uint8_t **to, uint32_t *to_n)
{
    uint8_t *p = NULL;
    if (value.p) {
        p = malloc(value.n + 1ul);
        if (!p)
            return -ENOMEM;
        memcpy(p, value.p, value.n);
    }
    free(*to);
    *to = p;
    *to_n = value.p ? value.n : 0;
    return 0;
}

static uint64_t staleness_of(const struct meta_attachment_row *row)
{
    if (row->freeze_state)
        return UINT64_MAX;
    struct text left = row->params, name, value;
    uint64_t ms = ATTACHMENT_STALENESS_DEFAULT;
    while (meta_param_next(&left, &name, &value))
        if (text_equal(name, TEXT(ATTACHMENT_STALENESS)))
            parse_staleness_ms(value, &ms);
    return ms > UINT64_MAX / 1000000 ? UINT64_MAX : ms * 1000000;
}

static struct attachment_owner owner_of(const struct meta_attachment_row *row)
{
    struct text left = row->params, name, value;
    struct attachment_owner o = {};
    while (meta_param_next(&left, &name, &value))
        attachment_owner_set(&o, name, value);
    return o;
}

/* Decode an attachment's row and parameters. Rows of other tables fail here, or give values that nobody reads. */
static void decode(struct registry_row *r)
{
    if (!r->now ||
        meta_attachment_decode((uint32_t)r->id, (struct text){(const char *)r->now, r->now_n}, &r->attachment) < 0)
        r->attachment = (struct meta_attachment_row){};
    r->staleness_ns = staleness_of(&r->attachment);
    r->owner = owner_of(&r->attachment);
    r->writeback = ATTACHMENT_WRITEBACK_DEFAULTS;
    for (struct text left = r->attachment.params, name, value; meta_param_next(&left, &name, &value);)
        attachment_writeback_set(&r->writeback, name, value, NULL);
    r->shows_metadata = false;
    for (struct text left = r->attachment.params, name, value; meta_param_next(&left, &name, &value);)
        r->shows_metadata |= text_equal(name, TEXT("attributes")) && !r->writeback.no_attributes;
    r->replicas = (struct attachment_replicas){};
    for (struct text left = r->attachment.params, name, value; meta_param_next(&left, &name, &value);)
        attachment_replicas_set(&r->replicas, name, value);
}

int registry_now(struct registry *k, uint64_t id, struct text value, uint32_t batch)
{
    struct registry_row *r = value.p ? add(k, id) : registry_find(k, id);
    if (!r)
        return value.p ? -ENOMEM : 0;
    int e = copy(value, &r->now, &r->now_n);
    if (e < 0)
        return e;
    r->batch = batch;
    k->largest = max(k->largest, value.n);
    decode(r);
    free_if_gone(k, r);
    return 0;
}

int registry_undone(struct registry *k, uint64_t id)
{
    const struct registry_row *r = registry_find(k, id);
    return r ? registry_now(k, id, (struct text){(const char *)r->committed, r->committed_n}, 0) : 0;
}

int registry_committed(struct registry *k, uint64_t id, struct text value)
{
    struct registry_row *r = value.p ? add(k, id) : registry_find(k, id);
    k->version++;
    if (!r)
        return value.p ? -ENOMEM : 0;
    int e = copy(value, &r->committed, &r->committed_n);
    if (e == 0)
        free_if_gone(k, r);
    return e;
}

void registry_forget_hints(struct registry *k)
{
    for (uint32_t i = 0; i < k->count; i++)
        k->rows[i]->hint_ns = k->rows[i]->awaited_ns = 0;
}
