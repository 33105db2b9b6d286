/* SPDX-License-Identifier: Apache-2.0 */
/* Implements curvine_hosts() and curvine_list_hosts(), which tell schedulers on which hosts a file's blocks are. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "client/api/client_api.h"
#include "client/content/client_content.h"
#include "client/curvine_urls.h"
#include "client/rpc/client_query.h"
#include "client/rpc/cluster_map.h"
#include "wire/listed_layout.h"
#include "wire/meta_flags.h"

struct range {
    const struct cluster_map *map;
    uint64_t offset, end;
    int (*each)(uint64_t offset, uint64_t n, const char *const *hosts, unsigned count, void *arg);
    void *arg;
    bool passed;
};

struct hosts {
    char names[CLIENT_REPLICAS_MAX][256];
    const char *list[CLIENT_REPLICAS_MAX];
    unsigned count;
};

/* Adds the worker's host, unless the worker is down or the host is already listed. */
static void add_host(struct hosts *h, const struct cluster_map *map, uint64_t worker)
{
    for (const struct rec_worker *w = map->workers; w < map->workers + map->count; w++) {
        if (w->worker != worker || !w->up || h->count == CLIENT_REPLICAS_MAX)
            continue;
        for (unsigned i = 0; i < h->count; i++)
            if (text_equal(text_of(h->list[i]), w->host))
                return;
        snprintf(h->names[h->count], sizeof(h->names[0]), "%.*s", (int)w->host.n, w->host.p);
        h->list[h->count] = h->names[h->count];
        h->count++;
    }
}

static int emit_block(const struct block_place *b, void *arg)
{
    struct range *range = arg;
    uint64_t start = (uint64_t)b->block.index * b->block.block_bytes;
    uint64_t end = min(start + b->block.block_bytes, b->block.file_bytes);
    range->passed = start >= range->end;
    if (range->passed)
        return -ECANCELED;
    if (end <= max(start, range->offset))
        return 0;
    struct hosts h = {.count = 0};
    add_host(&h, range->map, b->worker);
    for (uint32_t at = 0; at + 8 <= b->replicas.n; at += 8)
        add_host(&h, range->map, get_le64((const uint8_t *)b->replicas.p + at));
    int r = range->each(start, end - start, h.list, h.count, range->arg);
    return min(r, 0);
}

int curvine_hosts(struct curvine_file *file, uint64_t offset, uint64_t n,
                  int (*each)(uint64_t offset, uint64_t n, const char *const *hosts, unsigned count, void *arg),
                  void *arg)
{
    struct cluster_map map cleanup(cluster_map_fini) = {.count = 0};
    struct range range = {&map, offset, n && n < UINT64_MAX - offset ? offset + n : UINT64_MAX, each, arg};
    int r = cluster_map_get(file->cv, &map);
    if (r == 0)
        r = cluster_each_block(file->cv, &map, curvine_file_inode(file), emit_block, &range);
    return range.passed ? 0 : r;
}

static int emit_pages(struct curvine *cv, struct msg_readdir *request, struct text last,
                      int (*file)(uint64_t inode, uint64_t size, void *arg), struct range *range)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_readdir_response page;
    struct rec_layout layout;
    do {
        struct buf before = body; /* request->after points into the previous page's body */
        body = (struct buf){};
        int r = client_query(cv, MSG_readdir, msg_readdir_desc(), request, 0, &body);
        buf_fini(&before);
        if (r < 0 || (r = msg_readdir_response_decode(body.p, body.n, &page)) < 0)
            return r;
        rec_for_each (dir_entry, e, &page.entries) {
            request->after = e.name;
            if (!e.tag.n || text_compare(e.name, last) > 0)
                continue;
            if ((r = wire_decode(rec_layout_desc(), e.tag.p, e.tag.n, &layout)) < 0 ||
                (r = file(e.inode, e.attr.size, range->arg)) < 0 ||
                (r = cluster_layout_blocks(range->map, &e.attr, &layout, emit_block, range)) < 0)
                return r;
        }
    } while (!page.end && page.entries.count && text_compare(request->after, last) < 0);
    return 0;
}

int curvine_list_hosts(struct curvine *cv, const struct curvine_caller *caller, const char *directory,
                       struct curvine_text after, struct curvine_text last,
                       int (*file)(uint64_t inode, uint64_t size, void *arg),
                       int (*each)(uint64_t offset, uint64_t n, const char *const *hosts, unsigned count, void *arg),
                       void *arg)
{
    struct cluster_map map cleanup(cluster_map_fini) = {.count = 0};
    struct range range = {&map, 0, UINT64_MAX, each, arg};
    struct curvine_attr attr = {};
    const struct client_thread before = client_thread;
    client_thread = (struct client_thread){.caller = caller, .head_flags = OP_KNOWN};
    int r = curvine_stat(cv, directory, CURVINE_FOLLOW, &attr) ?: cluster_map_get(cv, &map);
    struct msg_readdir request = {
        client_thread_head(), attr.inode, {after.p, after.n}, .flags = READDIR_ATTR | READDIR_LAYOUTS};
    if (r == 0)
        r = emit_pages(cv, &request, (struct text){last.p, last.n}, file, &range);
    client_thread = before;
    return r;
}
