/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sums each attachment's monthly store requests and reads, for cost reports and budgets. If attachments overlap, a
 * request is charged to the one with the longest matching URI, or to the first of several such.
 */
#include "master/records/master_costs.h"

#include <pthread.h>
#include <stdio.h>

#include "attachment/store_savings.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/printable.h"
#include "master/core/master_metrics.h"
#include "report/served.h"
#include "ufs/ufs_meter.h"

#define SAVE_NS     (30 * NS_PER_S)
#define REPORTS_MAX 4096 /* the ids of recent reports that are kept, to detect a repeated report */
/* The most teams counted for one attachment, so that they fit its record; further usage counts for no team. */
#define TEAMS_MAX 500
/* The most bytes of reports that wait to be summed; cv top triggers reports each second. */
#define RECEIVED_BYTES (2u << 20)

struct account {
    struct list link;
    uint32_t attachment;
    uint64_t created_ns;
    struct store_months months;
    struct buf served[2];  /* the reads of this month and the last: a struct rec_served for each subtree */
    uint32_t counted_from; /* the first month whose reads were all counted; never 0 */
    /* The cluster's clock has moved the account into another month, but that date is not confirmed yet. Meanwhile the
     * account is not saved, so its record keeps the earlier months. */
    bool on_trial;
};

struct master_costs {
    struct master_core *core;
    struct master_records records;
    struct loop *loop;
    struct loop_timer timer;
    pthread_mutex_t received_lock; /* guards received; taken last */
    struct buf received;           /* the clients' reports (struct rec_served) that are not summed yet */
    pthread_mutex_t lock;          /* guards all below; taken before the namespace's lock */
    uint64_t term;                 /* the term of the accounts; 0: this master does not lead */
    uint32_t month;
    bool on_trial;        /* the date of `month` is not confirmed yet (master_clock.h) */
    struct list accounts; /* one for each attachment at most */
    uint64_t reports[REPORTS_MAX];
};

/* ---- accounts ---- */

#define served_for_each(s, all)                                                                                        \
    for (struct rec_served *s = (void *)(all)->p; (all)->n && (uint8_t *)s < (all)->p + (all)->n; s++)

static void add_served(struct buf *all, struct rec_served more)
{
    served_for_each (s, all)
        if (s->subtree == more.subtree)
            return store_served_add(s, &more);
    if (more.subtree && all->n >= TEAMS_MAX * sizeof(more)) {
        more.subtree = 0;
        return add_served(all, more);
    }
    (void)buf_append(all, &more, sizeof(more));
}

static void account_roll_over(struct account *a, uint32_t month)
{
    if (month > a->months.month) {
        const struct buf oldest = {a->served[1].p, 0, a->served[1].capacity};
        a->served[1] = a->served[0];
        a->served[1].n = a->months.month == store_month_before(month) ? a->served[1].n : 0;
        a->served[0] = oldest;
    }
    store_months_roll_over(&a->months, month);
}

static void account_free(struct account *a)
{
    buf_fini(&a->served[0]);
    buf_fini(&a->served[1]);
    list_remove(&a->link);
    free(a);
}

static void drop_accounts(struct master_costs *c)
{
    list_for_each_safe (e, &c->accounts)
        account_free(list_entry(e, struct account, link));
}

static struct text record_key(uint32_t attachment, uint8_t key[sizeof(uint32_t)])
{
    put_le32(key, attachment);
    return (struct text){(const char *)key, sizeof(uint32_t)};
}

static struct account *account_load(struct master_costs *c, const struct meta_attachment_row *row)
{
    uint8_t key[sizeof(uint32_t)];
    struct rec_record record;
    struct rec_attachment_usage saved;
    struct account *a = malloc(sizeof(*a));
    if (!a)
        return NULL;
    *a = (struct account){.attachment = row->attachment, .created_ns = row->created_ns, .counted_from = 1};
    list_push_back(&c->accounts, &a->link);
    if (meta_record_find(c->core->meta, RECORD_USAGE, record_key(row->attachment, key), &record) &&
        wire_decode(rec_attachment_usage_desc(), record.value.p, record.value.n, &saved) >= 0 &&
        saved.created_ns == a->created_ns) {
        a->months =
            (struct store_months){saved.month, store_usage_unpack(saved.usage), store_usage_unpack(saved.previous)};
        a->counted_from = saved.counted_from ?: saved.month + 1;
        rec_for_each (served, s, &saved.served)
            add_served(&a->served[0], s);
        rec_for_each (served, s, &saved.served_previous)
            add_served(&a->served[1], s);
    }
    return a;
}

/* Reloads a usage account from its record after the cluster's date has proved wrong, and adds the usage that was
 * counted under the wrong date. Returns NULL without memory. */
static struct account *account_roll_back(struct master_costs *c, struct account *wrong,
                                         const struct meta_attachment_row *row)
{
    struct account *a = account_load(c, row);
    if (a) {
        a->months.month = a->months.month ?: c->month;
        store_usage_add(&a->months.usage, &wrong->months.usage);
        served_for_each (s, &wrong->served[0])
            add_served(&a->served[0], *s);
    }
    account_free(wrong);
    return a;
}

/* Finds or loads the attachment's account, for the current month. Returns NULL without memory. */
static struct account *account_of(struct master_costs *c, const struct meta_attachment_row *row)
{
    struct account *a = NULL;
    list_for_each (e, &c->accounts) {
        struct account *one = list_entry(e, struct account, link);
        if (one->attachment == row->attachment && one->created_ns == (uint64_t)row->created_ns)
            a = one;
    }
    a = a ? a : account_load(c, row);
    if (a && c->month < a->months.month && a->on_trial)
        a = account_roll_back(c, a, row);
    if (!a)
        return NULL;
    a->on_trial = c->on_trial && (a->on_trial || (a->months.month && c->month > a->months.month));
    account_roll_over(a, c->month);
    return a;
}

/* A search for the attachment with the longest URI that contains `uri`. */
struct search {
    struct text uri;
    struct meta_attachment_row row;
};

static bool match_uri(void *arg, const struct meta_attachment_row *row)
{
    struct search *s = arg;
    uint32_t n = row->uri.n;
    if (n > s->row.uri.n && n <= s->uri.n && memcmp(row->uri.p, s->uri.p, n) == 0 &&
        (n == s->uri.n || s->uri.p[n] == '/' || s->uri.p[n - 1] == '/'))
        s->row = *row;
    return true;
}

static void charge_usage(void *arg, struct text uri, const union store_usage *usage)
{
    struct master_costs *c = arg;
    struct search s = {.uri = uri};
    if (c->term)
        meta_attachments(c->core->meta, match_uri, &s);
    struct account *a = s.row.uri.n ? account_of(c, &s.row) : NULL;
    if (a)
        store_usage_add(&a->months.usage, usage);
}

static void book_received(struct master_costs *c)
{
    struct meta_attachment_row row;
    pthread_mutex_lock(&c->received_lock);
    struct buf received cleanup(buf_fini) = c->received;
    c->received = (struct buf){};
    pthread_mutex_unlock(&c->received_lock);
    served_for_each (s, &received) {
        const bool has_store = c->term && meta_attachment_find(c->core->meta, s->attachment, &row) && row.uri.n;
        struct account *a = has_store ? account_of(c, &row) : NULL;
        if (a)
            add_served(&a->served[0], *s);
    }
}

static void lock_and_update(struct master_costs *c)
{
    pthread_mutex_lock(&c->lock);
    master_core_read_lock(c->core);
    uint64_t term = c->core->leading;
    if (term != c->term)
        drop_accounts(c);
    c->term = term;
    const struct clock_date date = master_clock_date(&c->core->clock, clock_ns());
    c->month = store_month_of(date.wall_ns);
    c->on_trial = date.on_trial;
    ufs_meter_drain(charge_usage, c);
    book_received(c);
}

static void unlock_costs(struct master_costs *c)
{
    master_core_unlock(c->core);
    pthread_mutex_unlock(&c->lock);
}

void master_costs_report(struct master_costs *c, const struct msg_usage_report *report)
{
    uint64_t *seen = &c->reports[report->id % REPORTS_MAX];
    lock_and_update(c);
    rec_for_each (uri_usage, store, &report->stores) {
        const union store_usage usage = store_usage_unpack(store.usage);
        if (*seen != report->id)
            charge_usage(c, store.uri, &usage);
    }
    rec_for_each (directory_usage, directory, &report->directories)
        if (*seen != report->id)
            ufs_meter_add_directory(&directory);
    *seen = report->id;
    unlock_costs(c);
}

void master_costs_receive_report(struct master_costs *c, uint64_t subtree, struct text report)
{
    for (struct row row; row_next(&report, &row);) {
        if (row.kind != ROW_SERVED)
            continue;
        const struct rec_served s = {.attachment = (uint32_t)row_number(row, F_id),
                                     .subtree = subtree,
                                     .opens = served_count_of(row, SERVED_OPENS),
                                     .opened_bytes = served_count_of(row, SERVED_OPENED_BYTES),
                                     .read_bytes = served_count_of(row, SERVED_READ_BYTES),
                                     .jumps = served_count_of(row, SERVED_JUMPS),
                                     .fetched_bytes = served_count_of(row, SERVED_FETCHED_BYTES)};
        pthread_mutex_lock(&c->received_lock);
        if (c->received.n < RECEIVED_BYTES)
            (void)buf_append(&c->received, &s, sizeof(s));
        pthread_mutex_unlock(&c->received_lock);
    }
}

/* ---- saving: after a failure, the account still differs from its record and is saved next time ---- */

static struct wire_list pack_served(const struct buf *all, struct buf *list)
{
    uint32_t count = 0;
    served_for_each (s, all)
        count += rec_served_append(list, s) == 0;
    return wire_list_of(list, count);
}

static void account_save(struct master_costs *c, const struct account *a)
{
    uint8_t key[sizeof(uint32_t)], usage[USAGE_BYTES], previous[USAGE_BYTES];
    struct buf value cleanup(buf_fini) = {}, served cleanup(buf_fini) = {}, before cleanup(buf_fini) = {};
    struct rec_record old;
    const struct rec_attachment_usage saved = {.created_ns = a->created_ns,
                                               .month = a->months.month,
                                               .usage = store_usage_pack(&a->months.usage, usage),
                                               .previous = store_usage_pack(&a->months.previous, previous),
                                               .served = pack_served(&a->served[0], &served),
                                               .served_previous = pack_served(&a->served[1], &before),
                                               .counted_from = a->counted_from};
    if (a->on_trial || (!store_usage_requests(&a->months.usage, UFS_VERBS, OUTCOMES) && !saved.served.count) ||
        wire_encode(rec_attachment_usage_desc(), &saved, &value) < 0)
        return;
    const struct msg_record_put put = {.kind = RECORD_USAGE,
                                       .key = record_key(a->attachment, key),
                                       .value = {(const char *)value.p, (uint32_t)value.n}};
    if (!meta_record_find(c->core->meta, RECORD_USAGE, put.key, &old) || !text_equal(old.value, put.value))
        master_records_put(&c->records, &put, NULL, NULL);
}

static void save(struct master_costs *c)
{
    struct meta_attachment_row row;
    lock_and_update(c);
    list_for_each_safe (e, &c->accounts) {
        struct account *a = list_entry(e, struct account, link);
        if (meta_attachment_find(c->core->meta, a->attachment, &row) && (uint64_t)row.created_ns == a->created_ns)
            account_save(c, a);
        else
            account_free(a);
    }
    for (struct rec_record r = {}; c->term && meta_record_next(c->core->meta, RECORD_USAGE, r.key, &r);)
        if (r.key.n != sizeof(uint32_t) ||
            !meta_attachment_find(c->core->meta, get_le32((const uint8_t *)r.key.p), &row))
            master_records_delete(&c->records, &(struct msg_record_delete){.kind = RECORD_USAGE, .key = r.key}, NULL,
                                  NULL);
    unlock_costs(c);
}

static void on_timer(struct loop_timer *timer)
{
    struct master_costs *c = container_of(timer, struct master_costs, timer);
    save(c);
    loop_timer_start(c->loop, timer, clock_ns() + SAVE_NS);
}

/* ---- reporting ---- */

struct visit {
    struct master_costs *costs;
    void (*each)(void *arg, const struct master_cost *cost);
    void *arg;
};

static bool visit_attachment(void *arg, const struct meta_attachment_row *row)
{
    const struct visit *v = arg;
    const struct account *a = row->uri.n ? account_of(v->costs, row) : NULL;
    if (!a)
        return true;
    struct master_cost cost = {row->attachment, row->path, a->months.usage, a->months.previous, .served = a->served};
    cost.partial[0] = a->months.month < a->counted_from;
    cost.partial[1] = store_month_before(a->months.month) < a->counted_from;
    for (struct text left = row->params, name, value; meta_param_next(&left, &name, &value);)
        store_prices_set(&cost.prices, name, value);
    v->each(v->arg, &cost);
    return true;
}

void master_costs_each(struct master_costs *c, void (*each)(void *arg, const struct master_cost *cost), void *arg)
{
    if (!c->core->leading)
        return;
    lock_and_update(c);
    if (c->term)
        meta_attachments(c->core->meta, visit_attachment, &(struct visit){c, each, arg});
    unlock_costs(c);
}

struct collected {
    struct buf *list;
    bool previous, teams;
    uint32_t count;
    int error;
};

static struct rec_served sum_of(const struct buf *all)
{
    struct rec_served sum = {};
    served_for_each (s, all)
        store_served_add(&sum, s);
    return sum;
}

static void add_cost(void *arg, const struct master_cost *cost)
{
    struct collected *to = arg;
    uint8_t packed[USAGE_BYTES];
    const union store_usage *usage = to->previous ? &cost->previous : &cost->usage;
    const struct rec_served all = sum_of(&cost->served[to->previous]);
    struct buf teams cleanup(buf_fini) = {};
    uint32_t count = 0;
    served_for_each (s, &cost->served[to->previous]) {
        const struct rec_savings team = store_savings(&cost->prices, usage, &all, s);
        count += to->teams && s->subtree && rec_savings_append(&teams, &team) == 0;
    }
    const struct rec_attachment_cost one = {.path = cost->path,
                                            .usage = store_usage_pack(usage, packed),
                                            .priced = cost->prices.given,
                                            .cost = store_cost(&cost->prices, usage),
                                            .budget = cost->prices.budget,
                                            .savings = store_savings(&cost->prices, usage, &all, &all),
                                            .teams = wire_list_of(&teams, count),
                                            .partial = cost->partial[to->previous]};
    to->error = to->error ? to->error : rec_attachment_cost_append(to->list, &one);
    to->count++;
}

int master_costs_fill_response(struct master_costs *c, const struct msg_costs *m, struct msg_costs_response *ret,
                               struct buf *texts)
{
    struct collected all = {.list = texts, .previous = m->previous, .teams = m->teams};
    uint32_t month = store_month_of(master_clock_wall_ns(&c->core->clock));
    master_costs_each(c, add_cost, &all);
    save(c);
    *ret = (struct msg_costs_response){.month = m->previous ? store_month_before(month) : month,
                                       .attachments = wire_list_of(texts, all.count),
                                       .has_savings = 1};
    return all.error;
}

static bool is_over_budget(const struct master_cost *cost)
{
    return cost->prices.budget && store_cost(&cost->prices, &cost->usage) > cost->prices.budget;
}

static void add_problem(void *arg, const struct master_cost *cost)
{
    struct collected *to = arg;
    char path[META_PATH_MAX + 2], detail[META_PATH_MAX + 200];
    if (!is_over_budget(cost))
        return;
    snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(cost->path));
    snprintf(detail, sizeof(detail),
             "%.2f of %.2f this month; see cv cost, or raise it: cv mount update %s --param budget=%llu",
             (double)store_cost(&cost->prices, &cost->usage) / MONEY_UNIT, (double)cost->prices.budget / MONEY_UNIT,
             SHELL(path), store_cost(&cost->prices, &cost->usage) / MONEY_UNIT * 3ull / 2 + 1);
    const struct rec_node_info node = {.node = cost->attachment,
                                       .role = TEXT("problem"),
                                       .state = TEXT("OVER_BUDGET"),
                                       .address = text_of(path),
                                       .detail = text_of(detail)};
    to->count += rec_node_info_append(to->list, &node) == 0;
}

uint32_t master_costs_problems(struct master_costs *c, struct buf *list)
{
    struct collected all = {.list = list};
    master_costs_each(c, add_problem, &all);
    return all.count;
}

static void add_gauges(void *arg, const struct master_cost *cost)
{
    struct master_gauges *g = arg;
    char path[sizeof(g->month_requests.items->label)];
    if (snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(cost->path)) >= (int)sizeof(path))
        snprintf(path, sizeof(path), "%u", cost->attachment);
    gauge_family_add(&g->month_requests, path, (int64_t)store_usage_requests(&cost->usage, UFS_VERBS, OUTCOMES));
    gauge_family_add(&g->month_downloaded_bytes, path, (int64_t)cost->usage.downloaded);
    gauge_family_add(&g->month_uploaded_bytes, path, (int64_t)cost->usage.uploaded);
    gauge_family_add(&g->month_cost_millionths, path, (int64_t)store_cost(&cost->prices, &cost->usage));
    const struct rec_served all = sum_of(&cost->served[0]);
    const struct rec_savings s = store_savings(&cost->prices, &cost->usage, &all, &all);
    gauge_family_add(&g->month_served_bytes, path, (int64_t)s.read_bytes);
    gauge_family_add(&g->month_direct_millionths, path, (int64_t)s.direct);
    if (!cost->partial[0])
        gauge_family_add(&g->month_saved_millionths, path, (int64_t)s.direct - (int64_t)s.spent);
    g->mounts_over_budget += is_over_budget(cost);
}

void master_costs_gauges(struct master_costs *c, struct master_gauges *g)
{
    master_costs_each(c, add_gauges, g);
}

/* ---- lifetime ---- */

int master_costs_new(struct master_core *core, struct master_applier *applier, struct loop *loop,
                     struct master_costs **ret)
{
    struct master_costs *c cleanup(freep) = calloc(1, sizeof(*c));
    int r = c ? master_records_init(&c->records, applier, loop) : -ENOMEM;
    if (r < 0)
        return r;
    c->core = core;
    c->loop = loop;
    pthread_mutex_init(&c->received_lock, NULL);
    pthread_mutex_init(&c->lock, NULL);
    list_init(&c->accounts);
    loop_timer_init(&c->timer, on_timer);
    loop_timer_start(loop, &c->timer, clock_ns() + SAVE_NS);
    *ret = take(c);
    return 0;
}

static int stop_on_loop(void *arg)
{
    struct master_costs *c = arg;
    loop_timer_stop(c->loop, &c->timer);
    save(c);
    return 0;
}

void master_costs_stop(struct master_costs *c)
{
    loop_call(c->loop, stop_on_loop, c);
}

struct master_costs *master_costs_free(struct master_costs *c)
{
    if (!c)
        return NULL;
    drop_accounts(c);
    buf_fini(&c->received);
    pthread_mutex_destroy(&c->received_lock);
    pthread_mutex_destroy(&c->lock);
    free(c);
    return NULL;
}
