/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Caches which files each reader may read, so that workers need few permission checks (meta_readable.h). If a worker
 * requests the rights for a file that clients may open from a catalog or by ticket, the leader checks all 1,024 inode
 * ids of that file's catalog page. The response has a bit for each of the surrounding 65,536 ids (a *span*), set if the
 * file is known to be readable. It is valid for 10 s. A change of a file clears its bits. Moving a directory between
 * such a file and the top of a subtree clears all. The bits take up to 1/64 of master.memory_bytes. A file without a
 * bit costs one request.
 */
#include "meta/table/meta_readable.h"

#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/list.h"
#include "base/log.h"

#define FULL_NS (600 * NS_PER_S)

struct span {
    struct link link; /* key: inode / CAPABILITY_SPAN */
    uint8_t bits[READABLE_SPAN_BYTES];
    uint32_t reader_n;
    char reader[];
};

static uint8_t *byte_of(struct span *s, uint64_t inode)
{
    return &s->bits[inode % CAPABILITY_SPAN / 8];
}

static struct span *span_of(const struct readable *t, struct text reader, uint64_t inode)
{
    for (struct link *l = link_table_find(&t->spans, inode / CAPABILITY_SPAN); l; l = link_table_next(l)) {
        struct span *s = container_of(l, struct span, link);
        if (text_equal((struct text){s->reader, s->reader_n}, reader))
            return s;
    }
    return NULL;
}

const uint8_t *readable_span(const struct readable *t, struct text reader, uint64_t inode)
{
    struct span *s = span_of(t, reader, inode);
    return s && *byte_of(s, inode) >> inode % 8 & 1 ? s->bits : NULL;
}

bool readable_add(struct readable *t, struct text reader, uint64_t inode, uint64_t spans_max)
{
    struct span *s = span_of(t, reader, inode);
    if (!s) {
        if (t->spans.count >= spans_max || !(s = calloc(1, sizeof(*s) + reader.n)))
            return false;
        s->reader_n = reader.n;
        memcpy(s->reader, reader.p, reader.n);
    } else {
        /* Move this span of the bitmap to the front of its hash bucket, since the next calls add neighbouring
         * inodes. */
        link_table_remove(&t->spans, &s->link);
    }
    link_table_add(&t->spans, &s->link, inode / CAPABILITY_SPAN);
    *byte_of(s, inode) |= (uint8_t)(1u << inode % 8);
    return true;
}

void readable_forget(struct readable *t, uint64_t file)
{
    for (struct link *l = link_table_find(&t->spans, file / CAPABILITY_SPAN); l; l = link_table_next(l))
        *byte_of(container_of(l, struct span, link), file) &= (uint8_t) ~(1u << file % 8);
}

void readable_make_space(struct readable *t, uint64_t spans_max, uint64_t now_ns)
{
    if (t->spans.count < spans_max)
        return;
    if (!t->made_space_ns || now_ns >= t->made_space_ns + FULL_NS) {
        readable_clear(t);
        t->made_space_ns = now_ns;
        t->warned = false;
    } else if (!t->warned) {
        t->warned = true;
        log_warn(0,
                 "the rights to data sets fill their %llu KiB, so workers ask for each further file. "
                 "Raise master.memory_bytes",
                 (unsigned long long)spans_max * READABLE_SPAN_BYTES >> 10);
    }
}

void readable_clear(struct readable *t)
{
    t->clears++;
    for (uint32_t i = 0; t->spans.count; i++)
        for (struct link *l = t->spans.buckets[i], *next; l; l = next) {
            next = l->next;
            link_table_remove(&t->spans, l);
            free(container_of(l, struct span, link));
        }
}

int readable_init(struct readable *t)
{
    *t = (struct readable){};
    return link_table_init(&t->spans);
}

void readable_fini(struct readable *t)
{
    readable_clear(t);
    link_table_fini(&t->spans);
}
