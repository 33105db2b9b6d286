/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the response to cv top from the rows of all aggregates. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/hash.h"
#include "master/top/top_internal.h"
#include "meta/meta_path.h"

#define HOT_SHOWN     100
#define PATH_CACHE_MS 10000 /* a cached path expires after this, so a rename shows by then */
/* The most names that path searches compare for one response. That delays the applier by about a millisecond
 * at most. */
#define NAMES_BUDGET 32768

static struct row own_figures(struct top *t, uint64_t now_ns)
{
    const struct top_node *self = top_masters_self(t, now_ns);
    return self ? top_half(&self->figures) : (struct row){.kind = 0};
}

static struct top_load load_of(const struct top_sums *clients, const struct top_sums *workers, struct row own)
{
    return (struct top_load){.read = clients->load.read,
                             .write = clients->load.write,
                             .fetch = workers->load.fetch,
                             .evict = workers->load.evict,
                             .meta = row_number(own, F_ops)};
}

struct top_load top_view_load(struct top *t, uint64_t now_ns)
{
    const struct top_sums clients = top_nodes_sum(&t->nodes, ROW_CLIENT, now_ns);
    const struct top_sums workers = top_nodes_sum(&t->nodes, ROW_WORKER, now_ns);
    return load_of(&clients, &workers, own_figures(t, now_ns));
}

static void write_load(struct top_load load, struct rows *w)
{
    rows_number(w, F_read, load.read);
    rows_number(w, F_write, load.write);
    rows_number(w, F_fetch, load.fetch);
    rows_number(w, F_evict, load.evict);
    rows_number(w, F_meta, load.meta);
}

static void write_size(const struct master_status *s, struct rows *w)
{
    struct master_workers_stats space;
    struct meta_stats meta;
    master_workers_get_stats(s->workers, clock_ns(), &space);
    master_core_read_lock(s->core);
    meta_stats(s->core->meta, &meta);
    master_core_unlock(s->core);
    rows_number(w, F_clients, meta.sessions);
    rows_number(w, F_inodes, meta.state.inodes);
    rows_number(w, F_capacity, space.usable);
    rows_number(w, F_used, space.used);
    rows_number(w, F_full, field_share(space.used, space.usable));
    if (!space.space.known)
        return;
    rows_number(w, F_cached, space.space.cached);
    rows_number(w, F_pinned, space.space.pinned);
    rows_number(w, F_to_upload, space.space.upload);
    rows_number(w, F_scratch, space.space.scratch);
    rows_number(w, F_trash, space.space.trash);
    rows_number(w, F_free, space.space.free);
}

static void write_cluster(struct top *t, uint64_t now_ns, struct rows *w)
{
    static const enum field of_leader[] = {F_p50, F_p99, F_memory, F_uptime};
    const struct top_node *self = top_masters_self(t, now_ns);
    const struct top_sums clients = top_nodes_sum(&t->nodes, ROW_CLIENT, now_ns);
    const struct top_sums workers = top_nodes_sum(&t->nodes, ROW_WORKER, now_ns);
    const struct top_sums masters = top_nodes_sum(&t->nodes, ROW_MASTER, now_ns);
    const struct row own = own_figures(t, now_ns);
    struct cell cell;
    rows_add(w, ROW_CLUSTER);
    rows_text(w, F_leader, text_of(self ? self->name : ""));
    rows_number(w, F_term, t->term);
    rows_number(w, F_leadership, t->leadership);
    rows_number(w, F_masters, masters.count);
    rows_number(w, F_masters_up, masters.up);
    rows_number(w, F_workers, workers.count);
    rows_number(w, F_workers_up, workers.up);
    write_load(load_of(&clients, &workers, own), w);
    if (clients.load.read)
        rows_number(w, F_hit, field_share(clients.recent_hit, clients.recent_read));
    for (size_t i = 0; i < array_size(of_leader); i++)
        if (row_find(own, of_leader[i], &cell))
            rows_cell(w, &cell);
    if (!workers.uncounted)
        rows_number(w, F_dirty, workers.dirty);
    write_size(t->status, w);
    top_buckets_write_sums(t, w);
}

static const struct top_path *path_of(struct top *t, uint64_t inode, uint32_t *budget, uint64_t now_ns)
{
    struct top_path *p = &t->paths[hash_u64(inode) % TOP_PATHS];
    char buffer[CELL_TEXT_MAX];
    bool whole, first_try = *budget == NAMES_BUDGET;
    if (p->inode == inode && now_ns < p->until_ns)
        return p;
    master_core_read_lock(t->status->core);
    struct text path = meta_path(t->status->core->meta, inode, buffer, sizeof(buffer), budget, &whole);
    master_core_unlock(t->status->core);
    /* Cache the path, unless earlier searches had used up the budget. The next response then tries again. */
    p->until_ns = whole || *budget || first_try ? now_ns + PATH_CACHE_MS * NS_PER_MS : 0;
    if (p->inode == inode && p->whole && !whole) /* keep the last known path, which says more than an inode number */
        return p;
    p->inode = inode;
    p->whole = whole;
    p->text.n = 0;
    if (path.n)
        (void)buf_append(&p->text, path.p, path.n);
    else
        (void)buf_printf(&p->text, "<inode %" PRIu64 ">", inode);
    return p;
}

static void write_hot(struct top *t, uint64_t now_ns, struct rows *w)
{
    const struct heat *hot = NULL;
    uint32_t count = top_window_hot(&t->nodes.window, &hot), budget = NAMES_BUDGET;
    uint64_t span_ns = top_window_span_ns(&t->nodes.window), all = 0;
    for (uint32_t i = 0; i < count; i++)
        all += heat_weight(&hot[i]);
    for (uint32_t i = 0; i < count && i < HOT_SHOWN; i++) {
        const struct heat *h = &hot[i];
        const struct top_path *path = path_of(t, h->inode, &budget, now_ns);
        rows_add(w, ROW_HOT);
        rows_number(w, F_inode, h->inode);
        rows_text(w, F_path, (struct text){(const char *)path->text.p, (uint32_t)path->text.n});
        rows_text(w, F_kind,
                  text_of(!path->whole || !path->text.n           ? "unnamed"
                          : path->text.p[path->text.n - 1] == '/' ? "dir"
                                                                  : "file"));
        rows_number(w, F_read, field_rate(F_read, h->read, span_ns));
        rows_number(w, F_write, field_rate(F_write, h->write, span_ns));
        rows_number(w, F_fetch, field_rate(F_fetch, h->fetch, span_ns));
        rows_number(w, F_meta, field_rate(F_meta, h->meta, span_ns));
        if (h->read)
            rows_number(w, F_hit, THOUSANDTHS - field_share(h->fetch, h->read));
        rows_number(w, F_share, field_share(heat_weight(h), all));
        rows_number(w, F_age, top_window_age_ms(&t->nodes.window, now_ns));
    }
}

void top_view_write(struct top *t, bool administrator, uint64_t now_ns, struct rows *w)
{
    uint64_t wall_ns = clock_wall_ns();
    write_cluster(t, now_ns, w);
    rows_number(w, F_restricted, !administrator);
    for (uint64_t i = t->ticks - min(t->ticks, (uint64_t)TREND_SECONDS); i < t->ticks; i++) {
        rows_add(w, ROW_TREND);
        write_load(t->trend[i % TREND_SECONDS], w);
    }
    top_nodes_write(&t->nodes, now_ns, wall_ns, w);
    top_window_write_ops(&t->nodes.window, now_ns, w);
    top_events_write(&t->nodes.events, administrator, now_ns, wall_ns, w);
    if (administrator)
        write_hot(t, now_ns, w);
}
