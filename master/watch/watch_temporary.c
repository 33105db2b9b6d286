/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes vanished workers that were marked as temporary (worker.temporary), if no written block names them. Otherwise
 * they count as down like any other, until their blocks are repaired or deleted. A record remembers which workers are
 * temporary, for the next leader.
 */
#include <errno.h>
#include <string.h>

#include "master/watch/watch_internal.h"
#include "master/workers/master_workers.h"
#include "wire/freeze.h"

#define SLICE_NS (100 * NS_PER_MS)

/* Returns whether a record marks the worker as temporary. [R] */
static bool is_recorded(const struct master_watch *w, uint64_t worker)
{
    uint8_t key[WORKER_KEY_BYTES];
    struct rec_record r;
    return meta_record_newest(w->o.core->meta, RECORD_NODE, record_key_of_worker(WORKER_KEY_TEMPORARY, worker, key),
                              &r);
}

/* [R] Reconciles the records of temporary workers with the table of workers. For a worker that has registered with us,
 * the record follows the registration. For the others, the table follows the record. */
static void match_records(struct master_watch *w, const struct buf *temporary)
{
    uint8_t key[WORKER_KEY_BYTES];
    for (const uint64_t *id = (void *)temporary->p; id && id < (const uint64_t *)(void *)(temporary->p + temporary->n);
         id++) {
        const struct msg_record_put put = {.kind = RECORD_NODE,
                                           .key = record_key_of_worker(WORKER_KEY_TEMPORARY, *id, key)};
        if (!is_recorded(w, *id))
            (void)master_records_put(&w->records, &put, NULL, NULL);
    }
    for (struct rec_record r = {}; meta_record_next(w->o.core->meta, RECORD_NODE, r.key, &r);)
        if (r.key.n == WORKER_KEY_BYTES && r.key.p[0] == WORKER_KEY_TEMPORARY &&
            !master_workers_recall_temporary(w->o.workers, get_be64(r.key.p + 1)))
            (void)master_records_delete(&w->records, &(struct msg_record_delete){.kind = RECORD_NODE, .key = r.key},
                                        NULL, NULL);
}

/* Continues the search for the worker's blocks. Returns 1 if a block names the worker, 0 if none does. Errors: -EAGAIN
 * not known yet. */
static int search(struct master_watch *w, struct vanished_search *s)
{
    const struct msg_worker_blocks_response *page = &w->request.response.worker_blocks;
    for (const uint64_t until_ns = clock_ns() + SLICE_NS; clock_ns() < until_ns;) {
        const struct msg_worker_blocks m = {.worker = s->worker, .from = {s->from, s->from_n}};
        if (master_core_read(w->o.core, &w->request, MSG_worker_blocks, &m) < 0 || page->next.n > sizeof(s->from))
            break;
        if (page->blocks.count || !page->next.n)
            return page->blocks.count > 0;
        memcpy(s->from, page->next.p, s->from_n = page->next.n);
    }
    return -EAGAIN;
}

/* Notes whether an attachment is frozen. The cache may have the only copy of a frozen file. */
static bool visit_frozen(void *has_pins, const struct meta_attachment_row *row)
{
    *(bool *)has_pins |= row->freeze_state == FREEZE_FROZEN;
    return true;
}

void watch_temporary(struct master_watch *w, struct findings *f)
{
    struct buf temporary cleanup(buf_fini) = {};
    struct rec_record pin;
    master_core_read_lock(w->o.core);
    bool has_pins = meta_record_next(w->o.core->meta, RECORD_PIN, TEXT(""), &pin);
    /* Wait until the clients have reported after a failover: they may replay grants that the last leader did
     * not store. */
    const bool settled = meta_all_reported(w->o.core->meta) ||
                         clock_ns() > w->o.core->led_since_ns + 2 * w->o.options->lease_ms * NS_PER_MS;
    if (master_workers_temporary(w->o.workers, &temporary) == 0)
        match_records(w, &temporary);
    if (temporary.n)
        meta_attachments(w->o.core->meta, visit_frozen, &has_pins);
    master_core_unlock(w->o.core);
    for (const uint64_t until_ns = clock_ns() + SLICE_NS; settled && clock_ns() < until_ns;) {
        const struct master_vanished v = master_workers_next_vanished(w->o.workers, w->vanished.worker, clock_ns());
        if (v.worker != w->vanished.worker || v.last_contact_ns != w->vanished.last_contact_ns)
            w->vanished = (struct vanished_search){v.worker, v.last_contact_ns};
        /* If any data is pinned, do not forget a vanished worker that is still in the placement: pinned blocks are
         * spread over all workers, and nobody records where. */
        const int needed = !v.worker ? -ENOENT : has_pins && v.in ? 1 : search(w, &w->vanished);
        if (needed < 0)
            return;
        master_workers_judge_vanished(w->o.workers, v, needed, clock_ns());
        master_applier_poke(w->records.applier);
        w->vanished = (struct vanished_search){};
    }
}
