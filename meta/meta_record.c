/* SPDX-License-Identifier: Apache-2.0 */
/* The committed records in memory, as one sorted array for each kind (meta_record.h). */
#include "meta/meta_record.h"

#include "base/array.h"
#include "base/data/search.h"
#include "meta/meta_core.h"

#define FIRST_CAPACITY 16u

/* Sets *ret to the index of the key, or to where it belongs. Returns whether the key exists. */
static bool seek(const struct record_set *s, struct text key, uint32_t *ret)
{
    *ret = search_first(i, s->count, text_compare(s->records[i]->key, key) >= 0);
    return *ret < s->count && text_equal(s->records[*ret]->key, key);
}

bool meta_record_find(const struct meta *m, enum record_kind kind, struct text key, struct rec_record *ret)
{
    uint32_t at;
    if (!seek(&m->records[kind], key, &at))
        return false;
    *ret = *m->records[kind].records[at];
    return true;
}

bool meta_record_next(const struct meta *m, enum record_kind kind, struct text after, struct rec_record *ret)
{
    const struct record_set *s = &m->records[kind];
    uint32_t at;
    if (seek(s, after, &at))
        at++;
    if (at == s->count)
        return false;
    *ret = *s->records[at];
    return true;
}

static void remove_at(struct record_set *s, uint32_t at)
{
    s->value_bytes -= s->records[at]->value.n;
    free(s->records[at]);
    s->count--;
    memmove(s->records + at, s->records + at + 1, (s->count - at) * sizeof(*s->records));
}

static int insert_at(struct record_set *s, uint32_t at, struct text key, const struct meta_record_row *row)
{
    if (array_reserve(&s->records, &s->capacity, s->count + 1, FIRST_CAPACITY) < 0)
        return -ENOMEM;
    struct rec_record *r = malloc(sizeof(*r) + key.n + row->content.n);
    if (!r)
        return -ENOMEM;
    char *texts = (char *)(r + 1);
    memcpy(texts, key.p, key.n);
    if (row->content.n)
        memcpy(texts + key.n, row->content.p, row->content.n);
    *r = (struct rec_record){{texts, key.n}, {texts + key.n, row->content.n}, row->revision, row->uid};
    memmove(s->records + at + 1, s->records + at, (s->count - at) * sizeof(*s->records));
    s->records[at] = r;
    s->count++;
    s->value_bytes += r->value.n;
    return 0;
}

int records_commit(struct meta *m, const struct row *r)
{
    struct record_set *s = &m->records[r->key[1]];
    struct text key = key_of(r->key + 2, r->key_n - 2u);
    struct meta_record_row row;
    uint32_t at;
    if (seek(s, key, &at))
        remove_at(s, at);
    if (r->deleted)
        return 0;
    int e = meta_record_decode(row_value(r), &row);
    return e < 0 ? e : insert_at(s, at, key, &row);
}

void records_fini(struct meta *m)
{
    for (struct record_set *s = m->records; s < m->records + RECORD_KINDS_MAX; s++) {
        for (uint32_t i = 0; i < s->count; i++)
            free(s->records[i]);
        free(s->records);
    }
}
