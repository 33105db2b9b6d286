/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the failed and slow requests of this worker to stores and to other workers, for its report to the leader. */
#include "worker/core/worker_outcomes.h"

#include <errno.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"

#define SLOW_NS     (3 * NS_PER_S)
#define SOURCES_MAX 128u /* the most stores and peers in one report */

struct source {
    enum row_kind kind;
    uint64_t id;
    struct outcomes outcomes;
};

void worker_outcomes_fini(struct worker_outcomes *o)
{
    buf_fini(&o->sources);
}

static void add(struct worker_outcomes *o, enum row_kind kind, uint64_t id, int error, bool slow, uint64_t ns)
{
    const size_t count = o->sources.n / sizeof(struct source);
    const struct source *known = (void *)o->sources.p, fresh = {kind, id};
    size_t at = 0;
    while (at < count && (known[at].kind != kind || known[at].id != id))
        at++;
    if (at == count && (count == SOURCES_MAX || buf_append(&o->sources, &fresh, sizeof(fresh)) < 0))
        return;
    outcomes_add(&((struct source *)(void *)o->sources.p)[at].outcomes, error, slow, ns);
}

void store_get_begin(struct worker_outcomes *o, struct store_get *g, uint32_t attachment, bool urgent)
{
    if (!o->gets.next)
        list_init(&o->gets);
    *g = (struct store_get){.sent_ns = clock_ns(), .attachment = attachment, .urgent = urgent};
    list_init(&g->link);
    list_push_back(&o->gets, &g->link);
}

void store_get_receives(struct store_get *g)
{
    g->waited_ns = g->waited_ns ?: clock_ns() - g->sent_ns + 1;
}

/* Returns whether the error is the store's fault. Other errors concern one object, or this worker's cache. */
static bool is_of_store(int error)
{
    return error == -CV_UFS_FAILED || error == -EACCES || error == -EPERM || error == -EIO || error == -CV_UNREACHABLE;
}

void store_get_end(struct worker_outcomes *o, struct store_get *g, int result)
{
    store_get_receives(g);
    list_remove(&g->link);
    const bool late = g->waited_ns >= SLOW_NS && (g->urgent || is_of_store(result));
    if (result == 0 || late || is_of_store(result))
        add(o, ROW_FROM_STORE, g->attachment, late ? 0 : result, late, g->waited_ns);
}

void worker_outcomes_no_store(struct worker_outcomes *o, uint32_t attachment, int error)
{
    if (error < 0 && error != -ENOENT && error != -CV_STOPPING && error != -CV_DEADLINE)
        add(o, ROW_FROM_STORE, attachment, error, false, 0);
}

void worker_outcomes_no_peer(struct worker_outcomes *o, uint64_t worker, int error)
{
    add(o, ROW_FROM_WORKER, worker, error, false, 0);
}

void worker_outcomes_copied(struct worker_outcomes *o, uint64_t worker, uint32_t bytes, uint64_t ns)
{
    enum { ROUND_TRIP_MS = 20, NS_PER_BYTE = 50 };
    add(o, ROW_FROM_WORKER, worker, 0, ns >= ROUND_TRIP_MS * NS_PER_MS + (uint64_t)bytes * NS_PER_BYTE, ns);
}

void worker_outcomes_report(struct worker_outcomes *o, struct rows *rows)
{
    const uint64_t now_ns = clock_ns();
    if (o->gets.next)
        list_for_each (e, &o->gets) {
            const struct store_get *g = list_entry(e, struct store_get, link);
            if (g->urgent && !g->waited_ns && now_ns >= g->sent_ns + SLOW_NS)
                add(o, ROW_FROM_STORE, g->attachment, 0, true, now_ns - g->sent_ns);
        }
    struct source *all = (void *)o->sources.p;
    for (size_t i = 0; i < o->sources.n / sizeof(*all); i++)
        outcomes_pack(&all[i].outcomes, all[i].kind, all[i].id, rows);
    o->sources.n = 0;
}
