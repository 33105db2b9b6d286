/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of the buckets in cv top. It turns the master's totals (master_costs.h, master_writeback.h) into rates. */
#include "base/clock.h"
#include "master/records/master_costs.h"
#include "master/top/top_internal.h"
#include "master/writeback/master_writeback.h"
#include "wire/attachment_mode.h"
#include "wire/meta_flags.h"

#define S_PER_HOUR 3600

/* The recent usage of one bucket. Its rates are averaged over the whole window, because a request counts when it ends,
 * and a large one takes seconds. */
struct bucket {
    struct sample {
        uint64_t at_ns;
        union store_usage usage;
    } samples[TOP_WINDOW];
    uint32_t oldest;
    bool written_back, paused;
    uint64_t pending, pending_bytes, blocked, waited_ms;
};

static void visit_writeback(void *arg, const struct rec_writeback_attachment *attachment, uint64_t age_ms)
{
    const struct top_collection *l = arg;
    const struct top_node *n = top_nodes_find(&l->top->nodes, ROW_BUCKET, attachment->attachment);
    struct bucket *b = n ? n->past : NULL;
    if (!b)
        return;
    b->written_back = true;
    b->paused = attachment->paused;
    b->pending = attachment->pending;
    b->pending_bytes = attachment->pending_bytes;
    b->blocked = attachment->blocked;
    b->waited_ms = age_ms;
}

static void set_state(const struct top_collection *l, struct top_node *n, const struct bucket *b, struct text failure)
{
    struct top_nodes *nodes = &l->top->nodes;
    if (failure.n)
        top_nodes_set_state(nodes, n, "failing", LEVEL_BAD, failure, l->now_ns);
    else if (b->paused)
        top_nodes_set_state(nodes, n, "paused", LEVEL_WARN, TEXT("nothing is written to it"), l->now_ns);
    else if (b->blocked)
        top_nodes_set_state(nodes, n, "blocked", LEVEL_BAD, TEXT("cv sync errors lists the files"), l->now_ns);
    else
        top_nodes_set_state(nodes, n, "ok", LEVEL_OK, TEXT(""), l->now_ns);
}

static bool visit_attachment(void *arg, const struct meta_attachment_row *row)
{
    const struct top_collection *l = arg;
    struct top_node *n = row->uri.n ? top_nodes_get(&l->top->nodes, ROW_BUCKET, row->attachment, l->now_ns) : NULL;
    struct buf why cleanup(buf_fini) = {};
    if (!n || (!n->past && !(n->past = calloc(1, sizeof(struct bucket)))))
        return true;
    (void)master_ufs_failing(l->top->status->ufs, row->attachment, &why);
    char reads[500] = "";
    (void)master_workers_store_fails(l->top->status->workers, row->attachment, reads, sizeof(reads));
    const struct text failure = why.n ? (struct text){(const char *)why.p, (uint32_t)why.n} : text_of(reads);
    const struct bucket *b = n->past;
    struct rows *w = top_node_describe(n, row->path);
    rows_text(w, F_path, row->path);
    rows_text(w, F_uri, row->uri);
    rows_text(w, F_kind, text_of(attachment_mode_name(row->mode, row->flags)));
    rows_text(w, F_text, failure);
    if (b->written_back) {
        rows_number(w, F_pending, b->pending);
        rows_number(w, F_dirty, b->pending_bytes);
        rows_number(w, F_oldest, b->waited_ms);
        rows_number(w, F_failed, b->blocked);
    }
    set_state(l, n, b, failure);
    n->last_contact_ns = l->now_ns;
    return true;
}

void top_buckets_collect(struct top *t, uint64_t now_ns)
{
    struct top_collection l = {t, now_ns};
    master_writeback_each(t->status->writeback, visit_writeback, &l);
    master_core_read_lock(t->status->core);
    meta_attachments(t->status->core->meta, visit_attachment, &l);
    master_core_unlock(t->status->core);
}

static uint64_t with_verb(const union store_usage *u, enum ufs_verb verb)
{
    return store_usage_requests(u, verb, OUTCOMES);
}

static uint64_t with_outcome(const union store_usage *u, enum store_outcome outcome)
{
    return store_usage_requests(u, UFS_VERBS, outcome);
}

static void write_rates(const union store_usage *u, const struct store_prices *prices, uint64_t span_ns, struct rows *w)
{
    const struct cell amounts[] = {
        {F_fetch, u->downloaded},
        {F_upload, u->uploaded},
        {F_get, with_verb(u, UFS_GET) + with_verb(u, UFS_HEAD)},
        {F_put, with_verb(u, UFS_PUT) + with_verb(u, UFS_POST)},
        {F_list, with_verb(u, UFS_LIST)},
        {F_delete, with_verb(u, UFS_DELETE)},
        {F_throttled, with_outcome(u, OUTCOME_THROTTLED)},
        {F_errors,
         with_outcome(u, OUTCOME_REFUSED) + with_outcome(u, OUTCOME_FAILED) + with_outcome(u, OUTCOME_NO_RESPONSE)},
    };
    uint64_t all = with_verb(u, UFS_VERBS);
    rows_clear(w);
    rows_add(w, ROW_SELF);
    for (size_t i = 0; i < array_size(amounts); i++)
        rows_number(w, amounts[i].field, field_rate(amounts[i].field, amounts[i].number, span_ns));
    if (all)
        rows_number(w, F_mean, u->waited_us * NS_PER_US / all);
    if (prices->given)
        rows_number(w, F_cost,
                    field_rate(F_cost, store_cost(prices, u) * S_PER_HOUR, span_ns) / (MONEY_UNIT / THOUSANDTHS));
}

static void visit_cost(void *arg, const struct master_cost *cost)
{
    const struct top_collection *l = arg;
    struct top_node *n = top_nodes_find(&l->top->nodes, ROW_BUCKET, cost->attachment);
    struct bucket *b = n ? n->past : NULL;
    const struct sample now = {l->now_ns, cost->usage};
    union store_usage news = cost->usage;
    if (!b)
        return;
    for (uint32_t i = 0; i < TOP_WINDOW && !b->samples[i].at_ns; i++)
        b->samples[i] = now;
    struct sample *before = &b->samples[b->oldest];
    for (uint32_t i = 0; i < USAGE_WORDS; i++) /* do not go below 0, because the totals restart each month */
        news.words[i] -= min(before->usage.words[i], news.words[i]);
    write_rates(&news, &cost->prices, now.at_ns - before->at_ns, &n->figures);
    *before = now;
    b->oldest = (b->oldest + 1) % TOP_WINDOW;
}

void top_buckets_tick(struct top *t, uint64_t now_ns)
{
    master_costs_each(t->status->costs, visit_cost, &(struct top_collection){t, now_ns});
}

void top_buckets_write_sums(const struct top *t, struct rows *w)
{
    struct cell sums[] = {{F_get}, {F_put}, {F_upload}, {F_throttled}, {F_cost}};
    uint64_t oldest_ms = 0;
    list_for_each (e, &t->nodes.all) {
        const struct top_node *n = list_entry(e, struct top_node, link);
        if (n->kind != ROW_BUCKET)
            continue;
        oldest_ms = max(oldest_ms, row_number(top_half(&n->about), F_oldest));
        for (size_t i = 0; i < array_size(sums); i++)
            sums[i].number += row_number(top_half(&n->figures), sums[i].field);
    }
    for (size_t i = 0; i < array_size(sums); i++)
        /* Leave out a cost of 0, because most attachments have no prices. */
        if (sums[i].number || sums[i].field != F_cost)
            rows_cell(w, &sums[i]);
    if (oldest_ms)
        rows_number(w, F_oldest, oldest_ms);
}
