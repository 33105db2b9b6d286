/* SPDX-License-Identifier: Apache-2.0 */
/* Attributes the requests to stores to teams, by the directory subtrees of their keys. */
#include <stdlib.h>

#include "master/core/master_path.h"
#include "master/watch/watch_internal.h"
#include "ufs/ufs_meter.h"

struct counted {
    struct buf list; /* REC directory_usage */
    uint32_t count;
};

static void keep(void *arg, const struct rec_directory_usage *usage)
{
    struct counted *c = arg;
    c->count += rec_directory_usage_append(&c->list, usage) == 0;
}

static bool is_below(struct text path, struct text top)
{
    return path.n > top.n && memcmp(path.p, top.p, top.n) == 0 && path.p[top.n] == '/';
}

/* The location of a namespace directory in its store. */
struct location {
    struct text path, key;
    struct buf *uri;
};

static bool locate(void *arg, const struct meta_attachment_row *row)
{
    struct location *l = arg;
    const struct text top = {row->path.p, row->path.n > 1 ? row->path.n : 0};
    if (!row->uri.n || !is_below(l->path, top))
        return true;
    l->key = (struct text){l->path.p + top.n + 1, l->path.n - top.n - 1};
    (void)buf_append(l->uri, row->uri.p, row->uri.n);
    return false;
}

static uint64_t requests_of(struct master_watch *w, uint64_t subtree, struct wire_list directories)
{
    struct buf uri cleanup(buf_fini) = {};
    char path[MASTER_PATH_SIZE];
    uint64_t requests = 0;
    if (master_path_find(w->o.core, &w->request, subtree, &w->thread.stopping, path) < 0)
        return 0;
    struct location l = {text_of(path), .uri = &uri};
    master_core_read_lock(w->o.core);
    meta_attachments(w->o.core->meta, locate, &l);
    master_core_unlock(w->o.core);
    if (!uri.n)
        return 0;
    rec_for_each (directory_usage, d, &directories)
        if (is_below(d.directory, l.key) && text_equal(d.uri, (struct text){(const char *)uri.p, (uint32_t)uri.n}))
            requests += d.requests;
    return requests;
}

static int by_bytes(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

/* Lists the subtrees of all keys, with equal ones adjacent. */
static size_t list_subtrees(struct master_watch *w, struct buf *ret)
{
    struct rec_key key;
    size_t count = 0;
    master_core_read_lock(w->o.core);
    for (struct rec_record r = {}; meta_record_next(w->o.core->meta, RECORD_KEY, r.key, &r);)
        count += rec_key_decode(r.value.p, r.value.n, &key) == 0 && key.subtree &&
                 buf_append(ret, &key.subtree, sizeof(key.subtree)) == 0;
    master_core_unlock(w->o.core);
    if (count)
        qsort(ret->p, count, sizeof(uint64_t), by_bytes);
    return count;
}

void watch_requests(struct master_watch *w,
                    void (*each)(struct master_watch *w, uint64_t subtree, struct rec_traffic more))
{
    struct buf ids cleanup(buf_fini) = {};
    struct counted c = {};
    ufs_meter_drain_directories(keep, &c);
    const size_t count = c.count ? list_subtrees(w, &ids) : 0;
    const uint64_t *subtrees = (const void *)ids.p;
    for (size_t i = 0; i < count; i++) {
        if (i && subtrees[i] == subtrees[i - 1])
            continue;
        const uint64_t requests = requests_of(w, subtrees[i], wire_list_of(&c.list, c.count));
        if (requests)
            each(w, subtrees[i], (struct rec_traffic){.requests = requests});
    }
    buf_fini(&c.list);
}
