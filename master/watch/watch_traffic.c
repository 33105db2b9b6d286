/* SPDX-License-Identifier: Apache-2.0 */
/* Sums the bytes that each team reads and writes, and saves the sums as records. */
#include "attachment/store_usage.h"
#include "base/bound.h"
#include "base/data/search.h"
#include "master/watch/watch_internal.h"
#include "report/rows.h"

/* A team's traffic that is not in its record yet. master_watch.teams is a sorted array of these. */
struct team {
    uint64_t subtree;
    struct rec_traffic more;
};

static struct team *team_of(struct buf *teams, uint64_t subtree)
{
    const uint32_t count = (uint32_t)(teams->n / sizeof(struct team));
    if (buf_reserve(teams, sizeof(struct team)) < 0)
        return NULL;
    struct team *all = (void *)teams->p;
    const uint32_t at = search_first(i, count, all[i].subtree >= subtree);
    if (at == count || all[at].subtree != subtree) {
        if (count >= bound(meta_records))
            return NULL;
        memmove(all + at + 1, all + at, (count - at) * sizeof(*all));
        all[at] = (struct team){subtree};
        teams->n += sizeof(*all);
    }
    return &all[at];
}

static void add(struct rec_traffic *to, struct rec_traffic more)
{
    to->read += more.read;
    to->written += more.written;
    to->fetched += more.fetched;
    to->requests += more.requests;
}

static void count_for(struct master_watch *w, uint64_t subtree, struct rec_traffic more)
{
    pthread_mutex_lock(&w->lock);
    struct team *t = team_of(&w->teams, subtree);
    if (t)
        add(&t->more, more);
    pthread_mutex_unlock(&w->lock);
}

void master_watch_traffic(struct master_watch *w, uint64_t subtree, struct text report)
{
    if (!subtree || !report.n)
        return;
    const struct row self = row_first(report, ROW_SELF);
    const struct rec_traffic more = {0, row_number(self, F_read), row_number(self, F_write), row_number(self, F_fetch)};
    if (more.read || more.written || more.fetched)
        count_for(w, subtree, more);
}

/* Returns whether the sums are for the current month. An unconfirmed date (master_clock.h) does not end a month. */
static bool is_current(const struct rec_record *r, struct clock_date date, struct rec_traffic *ret)
{
    return rec_traffic_decode(r->value.p, r->value.n, ret) == 0 &&
           (date.on_trial || ret->month == store_month_of(date.wall_ns));
}

/* Adds the team's traffic to its record. [R] */
static void save(struct master_watch *w, struct team t, struct clock_date date)
{
    struct buf value cleanup(buf_fini) = {};
    uint8_t key[sizeof(uint64_t)];
    struct msg_record_put put = {.kind = RECORD_TRAFFIC, .key = record_key_of_id(t.subtree, key)};
    struct rec_traffic before;
    struct rec_record r;
    t.more.month = store_month_of(date.wall_ns);
    if (meta_record_newest(w->o.core->meta, RECORD_TRAFFIC, put.key, &r) && is_current(&r, date, &before)) {
        t.more.month = before.month;
        add(&t.more, before);
    }
    if (rec_traffic_encode(&t.more, &value) < 0)
        return;
    put.value = (struct text){(const char *)value.p, (uint32_t)value.n};
    (void)master_records_put(&w->records, &put, NULL, NULL);
}

void watch_traffic(struct master_watch *w, struct findings *f)
{
    const struct clock_date date = master_clock_date(&w->o.core->clock, clock_ns());
    struct rec_traffic old;
    watch_requests(w, count_for);
    pthread_mutex_lock(&w->lock);
    struct buf teams cleanup(buf_fini) = w->teams;
    w->teams = (struct buf){};
    pthread_mutex_unlock(&w->lock);
    master_core_read_lock(w->o.core);
    for (struct rec_record r = {}; meta_record_next(w->o.core->meta, RECORD_TRAFFIC, r.key, &r);)
        if (!is_current(&r, date, &old))
            (void)master_records_delete(
                &w->records,
                &(struct msg_record_delete){.kind = RECORD_TRAFFIC, .key = r.key, .if_revision = r.revision}, NULL,
                NULL);
    for (size_t at = 0; at < teams.n; at += sizeof(struct team))
        save(w, *(const struct team *)(const void *)(teams.p + at), date);
    master_core_unlock(w->o.core);
}
