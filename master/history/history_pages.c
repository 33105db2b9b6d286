/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the history in records. Each stream is a ring of pages with a fixed share of the bytes, so no stream pushes
 * out another. Only readers decode a stored page. */
#include "base/bytes.h"
#include "master/history/history_internal.h"

#define PAGE_BYTES     8192
#define PAGE_CHARGE    1024 /* added to a page's size, so that small pages cannot fill the table of records */
#define PAGE_AGES      32   /* a page covers at most history_ms divided by this, since it expires as a whole */
#define KEY_BYTES      (1 + sizeof(uint64_t))
#define RESPONSE_BYTES (256u << 10)
#define TRIM_NS        (10 * NS_PER_S)

static const uint8_t eighths[HISTORY_STREAMS] = {
    [HISTORY_SLOW] = 2, [HISTORY_EVENTS] = 1, [HISTORY_LOG_LINES] = 1, [HISTORY_REMOVALS] = 4};

/* Returns the stream of a record's key, or HISTORY_STREAMS for an unknown key. */
static enum history_stream stream_of(const struct rec_record *r)
{
    return r->key.n == KEY_BYTES ? min((uint8_t)r->key.p[0], (uint8_t)HISTORY_STREAMS) : HISTORY_STREAMS;
}

static uint64_t number_of(const struct rec_record *r)
{
    return get_be64((const uint8_t *)r->key.p + 1);
}

/* Ends a change of a page's record. A failure is not logged, since the warning would be one more entry to store. */
static void on_changed(void *arg, int error, uint64_t revision)
{
    ((struct master_history *)arg)->changing--;
}

static void save(struct master_history *h, enum history_stream stream)
{
    struct history_page *p = &h->pages[stream];
    struct buf value cleanup(buf_fini) = {};
    uint8_t key[KEY_BYTES] = {(uint8_t)stream};
    const struct rec_history_page page = {HISTORY_FORMAT, wire_list_of(&p->entries, p->count)};
    if (!p->is_unsaved || !h->options->history_ms || h->core->refuses_new || rec_history_page_encode(&page, &value) < 0)
        return;
    put_be64(key + 1, p->number);
    const struct msg_record_put put = {.kind = RECORD_HISTORY,
                                       .key = {(const char *)key, sizeof(key)},
                                       .value = {(const char *)value.p, (uint32_t)value.n}};
    h->changing++;
    p->is_unsaved = master_records_put(&h->records, &put, on_changed, h) < 0;
    h->changing -= p->is_unsaved;
}

static void end_page(struct master_history *h, enum history_stream stream)
{
    struct history_page *p = &h->pages[stream];
    save(h, stream);
    p->entries.n = p->count = 0;
    p->is_unsaved = false;
}

void history_pages_add(struct master_history *h, enum history_stream stream, const struct rec_history_entry *e)
{
    struct history_page *p = &h->pages[stream];
    if (p->entries.n >= PAGE_BYTES)
        end_page(h, stream);
    if (!p->count)
        p->number = max(p->number + 1, master_clock_steady_ns(&h->core->clock));
    p->count += rec_history_entry_append(&p->entries, e) == 0;
    p->is_unsaved = true;
}

/* Deletes old and excess pages. A time jump that only one clock confirms does not age a page. */
static void trim(struct master_history *h, uint64_t steady_ns)
{
    const struct meta *m = h->core->meta;
    const struct meta_clock clock = master_clock_state(&h->core->clock, clock_ns());
    const uint64_t keep_ns = h->options->history_ms * NS_PER_MS;
    uint64_t bytes[HISTORY_STREAMS + 1] = {};
    master_core_read_lock(h->core);
    for (struct rec_record r = {}; meta_record_next(m, RECORD_HISTORY, r.key, &r);)
        bytes[stream_of(&r)] += r.value.n + PAGE_CHARGE;
    for (struct rec_record r = {}; meta_record_next(m, RECORD_HISTORY, r.key, &r);) {
        const enum history_stream stream = stream_of(&r);
        const bool fits = stream == HISTORY_STREAMS || bytes[stream] <= bound(history_bytes) / 8 * eighths[stream];
        const uint64_t doubt_ns = keep_ns && r.revision <= clock.before_ns ? max(clock.doubt_ns, clock.ahead_ns) : 0;
        if (fits && steady_ns < r.revision + keep_ns + doubt_ns)
            continue;
        const struct msg_record_delete delete = {.kind = RECORD_HISTORY, .key = r.key};
        bytes[stream] -= r.value.n + PAGE_CHARGE;
        h->changing++;
        h->changing -= master_records_delete(&h->records, &delete, on_changed, h) < 0;
    }
    master_core_unlock(h->core);
}

void history_pages_save(struct master_history *h)
{
    const uint64_t steady_ns = master_clock_steady_ns(&h->core->clock), keep_ns = h->options->history_ms * NS_PER_MS;
    bool grows = false;
    for (enum history_stream stream = 0; stream < HISTORY_STREAMS; stream++)
        grows |= h->pages[stream].is_unsaved;
    if (grows || clock_ns() >= h->trim_ns) {
        trim(h, steady_ns);
        h->trim_ns = clock_ns() + min(TRIM_NS, max(keep_ns / PAGE_AGES, NS_PER_S));
    }
    for (enum history_stream stream = 0; stream < HISTORY_STREAMS; stream++)
        if (keep_ns && steady_ns > h->pages[stream].number + keep_ns / PAGE_AGES)
            end_page(h, stream);
        else
            save(h, stream);
}

static bool matches_query(const struct master_history *h, const struct msg_slow_log *m, const struct rec_record *r)
{
    const struct history_page *newest = &h->pages[m->stream];
    if (stream_of(r) != m->stream)
        return false;
    return m->before ? number_of(r) < m->before : !newest->count || number_of(r) != newest->number;
}

int history_pages_read(struct master_history *h, const struct msg_slow_log *m, struct buf *texts,
                       struct msg_slow_log_response *ret)
{
    const struct history_page *newest = &h->pages[m->stream];
    struct msg_slow_log_response a = {.streams = HISTORY_STREAMS};
    struct rec_history_page page;
    uint32_t count = m->before ? 0 : newest->count;
    uint64_t left = 0;
    int error = count ? buf_append(texts, newest->entries.p, newest->entries.n) : 0;
    master_core_read_lock(h->core);
    for (struct rec_record r = {}; meta_record_next(h->core->meta, RECORD_HISTORY, r.key, &r);)
        left += matches_query(h, m, &r) ? r.value.n : 0;
    for (struct rec_record r = {}; !error && meta_record_next(h->core->meta, RECORD_HISTORY, r.key, &r);) {
        if (!matches_query(h, m, &r))
            continue;
        if (left > RESPONSE_BYTES) {
            a.earlier = number_of(&r) + 1;
        } else if (rec_history_page_decode(r.value.p, r.value.n, &page) < 0 || page.format != HISTORY_FORMAT) {
            a.damaged++;
        } else if (page.entries.count) {
            error = buf_append(texts, page.entries.p, page.entries.bytes);
            count += page.entries.count;
        }
        left -= r.value.n;
    }
    master_core_unlock(h->core);
    a.entries = wire_list_of(texts, count);
    *ret = a;
    return error;
}
