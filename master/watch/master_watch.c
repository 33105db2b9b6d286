/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that runs the leader's periodic health checks and scheduled backups, and publishes their findings. */
#include "master/watch/watch_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define TICK_MS 250

/* The periodic checks. After each run, a check pauses for every_ms, or for rest_times its duration if that
 * is longer. */
static const struct {
    void (*check)(struct master_watch *w, struct findings *f);
    uint64_t every_ms, rest_times;
} parts[WATCH_PARTS] = {
    [WATCH_NODES] = {watch_nodes, 0, 1},       [WATCH_BACKUP] = {watch_backup, 0, 1},
    [WATCH_LIMITS] = {watch_limits, 1000, 50}, [WATCH_TRAFFIC] = {watch_traffic, 3000, 50},
    [WATCH_CLOCKS] = {watch_clocks, 500, 50},  [WATCH_TEMPORARY] = {watch_temporary, 0, 1},
};

static void publish(struct master_watch *w, enum watch_part part, struct findings f)
{
    pthread_mutex_lock(&w->lock);
    buf_fini(&w->found[part].nodes);
    w->found[part] = f;
    pthread_mutex_unlock(&w->lock);
}

static void begin_term(struct master_watch *w, uint64_t term)
{
    watch_backup_cancel(w);
    w->term = term;
    w->down = (struct down_count){};
    w->vanished = (struct vanished_search){};
    for (enum watch_part part = 0; part < WATCH_PARTS; part++) {
        publish(w, part, (struct findings){});
        w->due_ns[part] = 0;
    }
}

static void check_if_due(struct master_watch *w, enum watch_part part)
{
    struct findings f = {};
    const uint64_t began_ns = clock_ns();
    if (began_ns < w->due_ns[part])
        return;
    parts[part].check(w, &f);
    publish(w, part, f);
    w->due_ns[part] =
        clock_ns() + max(parts[part].every_ms * NS_PER_MS, parts[part].rest_times * (clock_ns() - began_ns));
}

static void *run(void *arg)
{
    struct master_watch *w = arg;
    while (thread_sleep(&w->thread, clock_ns() + TICK_MS * NS_PER_MS)) {
        const uint64_t term = w->o.core->leading;
        if (term != w->term)
            begin_term(w, term);
        for (enum watch_part part = 0; term && part < WATCH_PARTS; part++)
            check_if_due(w, part);
    }
    begin_term(w, 0);
    return NULL;
}

uint32_t master_watch_nodes(struct master_watch *w, struct buf *list)
{
    struct findings all = {.nodes = *list};
    watch_absences(w, &all);
    pthread_mutex_lock(&w->lock);
    for (const struct findings *f = w->found; f < w->found + WATCH_PARTS; f++)
        all.count += buf_append(&all.nodes, f->nodes.p, f->nodes.n) == 0 ? f->count : 0;
    pthread_mutex_unlock(&w->lock);
    *list = all.nodes;
    return all.count;
}

void master_watch_gauges(struct master_watch *w, struct master_gauges *g)
{
    char path[sizeof(g->quota_used_percent.items->label)];
    pthread_mutex_lock(&w->lock);
    for (const struct findings *f = w->found; f < w->found + WATCH_PARTS; f++) {
#define X(name) g->name += f->name;
        WATCH_COUNTS_(X)
#undef X
    }
    const struct wire_list limits = wire_list_of(&w->found[WATCH_LIMITS].nodes, w->found[WATCH_LIMITS].count);
    rec_for_each (node_info, n, &limits) {
        if (snprintf(path, sizeof(path), TEXT_FMT, TEXT_ARG(n.address)) >= (int)sizeof(path))
            snprintf(path, sizeof(path), "inode %" PRIu64, n.node);
        if (n.used)
            gauge_family_add(&g->quota_used_percent, path, (int64_t)n.used);
    }
    pthread_mutex_unlock(&w->lock);
}

uint64_t master_watch_down_blocks(struct master_watch *w)
{
    pthread_mutex_lock(&w->lock);
    const int64_t blocks = w->found[WATCH_NODES].down_blocks;
    pthread_mutex_unlock(&w->lock);
    return (uint64_t)blocks;
}

int master_watch_start(const struct master_watch_options *o, struct master_applier *applier, struct loop *loop,
                       struct master_watch **ret)
{
    struct master_watch *w = malloc(sizeof(*w));
    if (!w)
        return -ENOMEM;
    *w = (struct master_watch){.o = *o, .lock = PTHREAD_MUTEX_INITIALIZER};
    meta_request_init(&w->request);
    int r = master_records_init(&w->records, applier, loop) ?: thread_start(&w->thread, "watch", run, w);
    if (r < 0)
        master_watch_free(w);
    else
        *ret = w;
    return r;
}

void master_watch_stop(struct master_watch *w)
{
    if (w)
        thread_join(&w->thread);
}

struct master_watch *master_watch_free(struct master_watch *w)
{
    if (!w)
        return NULL;
    master_watch_stop(w);
    meta_request_fini(&w->request);
    buf_fini(&w->teams);
    free(w);
    return NULL;
}
