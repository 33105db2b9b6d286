/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the workers and sums their figures, for status, health and metrics. */
#include <stdio.h>

#include "base/error.h"
#include "master/workers/master_workers_internal.h"

static const char *state_name(const struct worker *k)
{
    return !k->in ? "out" : k->up ? "up" : "down";
}

/* Returns whether the worker raises no alarm, because the leader is still checking whether it can be forgotten. */
static bool is_leaving_quietly(const struct master_workers *w, const struct worker *k)
{
    return k->forgotten || (!k->needed_ns && !k->dirty && workers_may_forget(w, k));
}

static struct rec_node_info node_of(const struct worker *k)
{
    return (struct rec_node_info){
        .node = k->id,
        .role = TEXT("worker"),
        .address = text_of(k->address),
        .state = text_of(state_name(k)),
        .version = text_of(k->version),
        .started_ns = k->started_ns,
        .capacity = k->usable,
        .used = k->used,
        .dirty = k->dirty,
        .detail = text_of(k->trouble),
        .draining = k->draining,
        .uncounted = !k->counted,
    };
}

/* Describes the worker for the check of its symptoms. The written data of a worker that is down counts as unreachable,
 * unless others have replicas of all of it. */
static struct rec_node_info node_for_symptoms(struct master_workers *w, const struct worker *k)
{
    struct rec_node_info node = node_of(k);
    workers_update_members(w);
    if (!k->up && w->covered == w->hosts.signature)
        node.dirty = 0;
    return node;
}

uint32_t master_workers_filled_by(struct master_workers *w, uint32_t attachment, uint64_t now_ns)
{
    struct master_symptom_counts counts = {};
    pthread_mutex_lock(&w->lock);
    for (uint32_t i = 0; i < w->count; i++) {
        const struct worker *k = w->list[i];
        if (k->fullest != attachment)
            continue;
        const struct rec_node_info node = node_of(k);
        master_symptoms_count(&k->symptoms, &node, k->up, now_ns, &counts);
    }
    pthread_mutex_unlock(&w->lock);
    return counts.nearly_full;
}

/* ---- what clients get ---- */

static enum service_verdict verdict_of(const struct worker *k, uint64_t now_ns)
{
    return k->up ? master_service_verdict(&k->service, now_ns) : SERVICE_GOOD;
}

/* Returns the worker's first lasting complaint about a store. With `alone`, other workers can read that store;
 * otherwise none can. attachment 0: any. */
static const struct complaint *store_complaint(const struct master_workers *w, const struct worker *k,
                                               uint32_t attachment, bool alone)
{
    for (const struct complaint *c = k->service.stores; k->service.bad_ns && c < k->service.stores + SERVICE_STORES;
         c++)
        if (c->stands && (!attachment || c->key == attachment) && master_service_is_alone(c, &w->successes) == alone)
            return c;
    return NULL;
}

static const char *store_error(const struct complaint *c)
{
    return !c->error                    ? "no data within 3 s"
           : c->error == -CV_UFS_FAILED ? "refused, or no answer"
                                        : cv_error_text(c->error);
}

bool master_workers_store_fails(struct master_workers *w, uint32_t attachment, char *out, size_t size)
{
    const struct worker *first = NULL;
    uint32_t count = 0;
    pthread_mutex_lock(&w->lock);
    for (uint32_t i = 0; i < w->count; i++)
        if (store_complaint(w, w->list[i], attachment, false) && !count++)
            first = w->list[i];
    if (first)
        snprintf(out, size, "reads fail at %u worker%s, such as %s (%s); the store's own words: cv top events", count,
                 count == 1 ? "" : "s", first->address, store_error(store_complaint(w, first, attachment, false)));
    pthread_mutex_unlock(&w->lock);
    return first;
}

static uint32_t add_service(const struct master_workers *w, const struct worker *k, uint64_t now_ns, struct buf *list)
{
    static const char *const codes[] = {
        [SERVICE_BAD_LINK] = "LINK_TROUBLE", [SERVICE_SLOW] = "WORKER_SLOW", [SERVICE_FAILING] = "WORKER_FAILING"};
    const enum service_verdict verdict = verdict_of(k, now_ns);
    const struct complaint *store = store_complaint(w, k, 0, true);
    struct rec_node_info problem = {.node = k->id, .role = TEXT("problem"), .address = text_of(k->address)};
    char detail[400];
    uint32_t n = 0;
    if (verdict != SERVICE_GOOD) {
        master_service_explain(&k->service, verdict, detail, sizeof(detail));
        problem.state = text_of(codes[verdict]);
        problem.detail = text_of(detail);
        n += rec_node_info_append(list, &problem) == 0;
    }
    if (store) {
        snprintf(detail, sizeof(detail),
                 "its reads fail (%s), while other workers succeed; look at its credentials and its route: cv doctor "
                 "buckets; the store's own words: cv top events",
                 store_error(store));
        problem.state = TEXT("WORKER_NO_BUCKET");
        problem.detail = text_of(detail);
        n += rec_node_info_append(list, &problem) == 0;
    }
    return n;
}

/* ---- lists and sums ---- */

uint32_t master_workers_nodes(struct master_workers *w, uint64_t now_ns, struct buf *list)
{
    uint32_t n = 0;
    pthread_mutex_lock(&w->lock);
    workers_refresh(w, now_ns);
    for (uint32_t i = 0; i < w->count; i++) {
        const struct worker *k = w->list[i];
        if (is_leaving_quietly(w, k))
            continue;
        const struct rec_node_info node = node_of(k), patient = node_for_symptoms(w, k);
        n += rec_node_info_append(list, &node) == 0;
        n += master_symptoms_list(&k->symptoms, &patient, k->up, now_ns, list);
        n += add_service(w, k, now_ns, list);
    }
    pthread_mutex_unlock(&w->lock);
    return n;
}

void master_workers_set_trash(struct master_workers *w, uint64_t scratch, uint64_t upload)
{
    pthread_mutex_lock(&w->lock);
    w->trash_scratch = scratch;
    w->trash_upload = upload;
    pthread_mutex_unlock(&w->lock);
}

struct rec_space workers_space(const struct master_workers *w)
{
    struct rec_space sum = {.known = true};
    for (uint32_t i = 0; i < w->count; i++) {
        const struct rec_space one = worker_space(w->list[i]);
        if (w->list[i]->up)
            space_add(&sum, &one);
    }
    const uint64_t scratch = min(w->trash_scratch, sum.scratch), upload = min(w->trash_upload, sum.upload);
    sum.scratch -= scratch;
    sum.upload -= upload;
    sum.trash = scratch + upload;
    return sum;
}

void master_workers_get_stats(struct master_workers *w, uint64_t now_ns, struct master_workers_stats *ret)
{
    pthread_mutex_lock(&w->lock);
    workers_refresh(w, now_ns);
    *ret = (struct master_workers_stats){.space = workers_space(w)};
    for (uint32_t i = 0; i < w->count; i++) {
        struct worker *k = w->list[i];
        w->drops_lost += master_drops_skip_lost(&w->drops, &k->drops);
        if (is_leaving_quietly(w, k))
            continue;
        ret->out += !k->in;
        ret->up += k->in && k->up;
        ret->down += k->in && !k->up;
        ret->down_on_purpose += k->in && !k->up && k->absent;
        ret->uncounted += !k->counted;
        ret->drops_waiting += w->drops.last - k->drops.done;
        const struct rec_node_info node = node_for_symptoms(w, k);
        master_symptoms_count(&k->symptoms, &node, k->up, now_ns, &ret->symptoms);
        if (!k->up)
            continue;
        ret->verdicts[verdict_of(k, now_ns)]++;
        ret->without_store += store_complaint(w, k, 0, true) != NULL;
        ret->failing_reads += store_complaint(w, k, 0, false) != NULL;
        ret->capacity += k->capacity;
        ret->usable += k->usable;
        ret->used += k->used;
        ret->dirty += k->dirty;
        ret->wanted_bytes += k->wanted_bytes;
        ret->free_space += worker_free_space_within(k, k->writable);
        ret->disk_capacity += k->disk_capacity ?: k->capacity;
        ret->disk_free_space += worker_disk_free_space(k);
        /* This count triggers purges of the trash. So it uses the whole capacity, not the usable one: writers may take
         * the reserve. */
        ret->disks_full += k->disk_dirty > k->disk_capacity / 5 * 4 || k->dirty > k->capacity / 20 * 17;
        ret->awaited_bytes += worker_is_awaited(k) ? (uint64_t)k->weight << WEIGHT_SHIFT : 0;
        ret->damaged_chunks += k->damaged_chunks;
        ret->lost_blocks += k->lost_blocks;
    }
    ret->drops_lost = w->drops_lost;
    pthread_mutex_unlock(&w->lock);
}

uint32_t master_workers_scrubs(struct master_workers *w, struct buf *list)
{
    uint32_t n = 0;
    pthread_mutex_lock(&w->lock);
    for (uint32_t i = 0; i < w->count; i++) {
        const struct worker *k = w->list[i];
        n += rec_scrub_worker_append(
                 list, &(struct rec_scrub_worker){k->id, text_of(k->address), k->in && k->up, k->scrub}) == 0;
    }
    pthread_mutex_unlock(&w->lock);
    return n;
}
