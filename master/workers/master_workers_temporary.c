/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which temporary workers have vanished and may be forgotten. */
#include "base/clock.h"
#include "base/log.h"
#include "master/workers/master_workers_internal.h"

#define AGAIN_NS (10 * NS_PER_S) /* the interval between two searches for the blocks of one worker */

int master_workers_temporary(struct master_workers *w, struct buf *ids)
{
    int r = 0;
    pthread_mutex_lock(&w->lock);
    for (uint32_t i = 0; r == 0 && i < w->count; i++)
        if (w->list[i]->temporary)
            r = buf_append(ids, &w->list[i]->id, sizeof(uint64_t));
    pthread_mutex_unlock(&w->lock);
    return r;
}

bool master_workers_recall_temporary(struct master_workers *w, uint64_t worker)
{
    pthread_mutex_lock(&w->lock);
    struct worker *k = workers_find(w, worker);
    if (k && !k->registered)
        k->temporary = true;
    const bool is = k && k->temporary;
    pthread_mutex_unlock(&w->lock);
    return is;
}

bool workers_may_forget(const struct master_workers *w, const struct worker *k)
{
    if (!k->temporary || k->up || k->absent)
        return false;
    for (uint32_t i = 0; i < w->count; i++)
        if (w->list[i]->up && w->list[i]->registered)
            return true;
    return false;
}

struct master_vanished master_workers_next_vanished(struct master_workers *w, uint64_t preferred, uint64_t now_ns)
{
    struct master_vanished v = {};
    pthread_mutex_lock(&w->lock);
    for (uint32_t i = 0; i < w->count; i++) {
        const struct worker *k = w->list[i];
        if (k->temporary && !k->up && !k->forgotten && (!k->needed_ns || now_ns >= k->needed_ns + AGAIN_NS) &&
            (!v.worker || k->id == preferred) && workers_may_forget(w, k))
            v = (struct master_vanished){k->id, k->last_contact_ns, k->in};
    }
    pthread_mutex_unlock(&w->lock);
    return v;
}

void master_workers_judge_vanished(struct master_workers *w, struct master_vanished v, bool needed, uint64_t now_ns)
{
    pthread_mutex_lock(&w->lock);
    struct worker *k = workers_find(w, v.worker);
    if (k && k->last_contact_ns == v.last_contact_ns && needed) {
        k->needed_ns = now_ns;
    } else if (k && k->last_contact_ns == v.last_contact_ns) {
        log_info("the temporary worker %s has gone, and had only cached data: it is forgotten", k->address);
        k->forgotten = true;
        w->to_store = true;
        k->stored = k->registered = false;
    }
    pthread_mutex_unlock(&w->lock);
}
