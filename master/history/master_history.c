/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that collects the cluster's history for cv log, and stores it as records. */
#include <errno.h>
#include <unistd.h>

#include "master/history/history_internal.h"

#define INTERVAL_NS (250 * NS_PER_MS)
#define SAVE_NS     NS_PER_S
#define COMMIT_NS   NS_PER_S /* how long a read or a stop waits for pages that are being stored */
#define ENTRY_BYTES 1536
/* The most names that the searches for paths compare in one iteration. They hold the namespace's lock, so this delays
 * the applier by about a millisecond at most. */
#define NAMES_BUDGET 32768

void master_history_add(struct master_history *h, enum history_stream stream, const struct rec_history_entry *e)
{
    struct history_inbox *in = &h->inbox[stream];
    struct rec_history_entry entry = *e;
    pthread_mutex_lock(&h->inbox_lock);
    entry.skipped += in->skipped;
    const bool fits = in->entries.n < bound(history_inbox_bytes) &&
                      wire_size(rec_history_entry_desc(), e) <= ENTRY_BYTES &&
                      rec_history_entry_append(&in->entries, &entry) == 0;
    in->count += fits;
    in->skipped = fits ? 0 : entry.skipped + 1;
    pthread_mutex_unlock(&h->inbox_lock);
}

static void take_inbox(struct master_history *h, enum history_stream stream)
{
    pthread_mutex_lock(&h->inbox_lock);
    struct history_inbox in = h->inbox[stream];
    h->inbox[stream] = (struct history_inbox){.skipped = in.skipped};
    pthread_mutex_unlock(&h->inbox_lock);
    const struct wire_list entries = wire_list_of(&in.entries, in.count);
    rec_for_each (history_entry, e, &entries)
        stream == HISTORY_SLOW ? history_add_slow(h, e) : history_add(h, stream, &e);
    buf_fini(&in.entries);
}

static void forget(struct master_history *h)
{
    for (struct history_page *p = h->pages; p < h->pages + HISTORY_STREAMS; p++) {
        buf_fini(&p->entries);
        *p = (struct history_page){};
    }
    for (struct history_source *s = h->sources; s < h->sources + HISTORY_SOURCES; s++) {
        buf_fini(&s->merged);
        *s = (struct history_source){};
    }
}

/* Runs one iteration of the history's thread. Returns whether this master leads. */
static bool run_iteration(struct master_history *h, bool all)
{
    if (!master_core_leads(h->core))
        return false;
    if (h->led_since_ns != h->core->led_since_ns)
        forget(h);
    h->led_since_ns = h->core->led_since_ns;
    h->names_budget = NAMES_BUDGET;
    for (enum history_stream stream = 0; stream < HISTORY_STREAMS; stream++)
        take_inbox(h, stream);
    history_notes_take(h);
    history_floods_end(h, all);
    /* Wait for the last save, so that pages do not pile up while the journal stalls. */
    if (all || (clock_ns() >= h->save_ns && !h->changing)) {
        history_pages_save(h);
        h->save_ns = h->changing ? clock_ns() + SAVE_NS : 0;
    }
    return true;
}

static void await_commits(const struct master_history *h)
{
    for (const uint64_t until_ns = clock_ns() + COMMIT_NS; h->changing && clock_ns() < until_ns;)
        usleep(1000);
}

static void *run(void *arg)
{
    struct master_history *h = arg;
    for (bool last = false; !last;) {
        last = !thread_rest(&h->thread, clock_ns() + INTERVAL_NS);
        pthread_mutex_lock(&h->lock);
        run_iteration(h, last);
        pthread_mutex_unlock(&h->lock);
    }
    await_commits(h); /* wait here, because a stopping applier refuses the requests that it has not begun */
    return NULL;
}

int master_history_read(struct master_history *h, const struct msg_slow_log *m, struct buf *texts,
                        struct msg_slow_log_response *ret)
{
    if (m->stream >= HISTORY_STREAMS)
        return -EINVAL;
    pthread_mutex_lock(&h->lock);
    const bool leads = run_iteration(h, true);
    await_commits(h);
    const int r = leads ? history_pages_read(h, m, texts, ret) : -CV_NOT_LEADER;
    pthread_mutex_unlock(&h->lock);
    return r;
}

int master_history_start(struct master_core *core, const struct master_options *options, struct master_applier *applier,
                         struct loop *loop, struct master_history **ret)
{
    struct master_history *h = calloc(1, sizeof(*h));
    if (!h)
        return -ENOMEM;
    h->core = core;
    h->options = options;
    pthread_mutex_init(&h->inbox_lock, NULL);
    pthread_mutex_init(&h->lock, NULL);
    meta_request_init(&h->request);
    int r = master_records_init(&h->records, applier, loop) ?: history_notes_init(h);
    r = r ?: thread_start(&h->thread, "history", run, h);
    if (r < 0)
        master_history_free(h);
    else
        *ret = h;
    return r;
}

void master_history_stop(struct master_history *h)
{
    thread_join(&h->thread);
}

struct master_history *master_history_free(struct master_history *h)
{
    if (!h)
        return NULL;
    master_history_stop(h);
    meta_on_removal(h->core->meta, NULL, NULL);
    forget(h);
    for (enum history_stream stream = 0; stream < HISTORY_STREAMS; stream++)
        buf_fini(&h->inbox[stream].entries);
    meta_request_fini(&h->request);
    pthread_mutex_destroy(&h->inbox_lock);
    pthread_mutex_destroy(&h->lock);
    free(h->notes.ring);
    free(h);
    return NULL;
}
