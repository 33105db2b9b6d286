/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The functions of the set of volumes that any thread may call. They count references to a volume, take a failed one
 * out of service, record what it has lost, and look up the policies of attachments.
 *
 * When a volume fails, block_sync fails for the inodes whose written blocks that volume had in memory. If that list may
 * be incomplete, it fails for every unsynced inode of the worker. That is so if an unsynced or open block has left
 * memory, if the worker started less than a second ago, or if it has forgotten old failures to bound the list.
 */
#include <errno.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/data/search.h"
#include "worker/volume/volume.h"

#define POLICY_WAIT_NS NS_PER_S

/* ---- states; lock held ---- */

/* Change a volume's state, and update the set's summary fields. The order of the assignments matters: a thread that
 * sees the volume as failed must also see it counted in `missing`. */
static void set_state(struct volume *vol, enum volume_state state)
{
    struct worker_volumes *v = vol->all;
    struct volume *lone = NULL;
    uint32_t serving = 0, missing = 0, tiers = 0;
    volume_for_each (each, v) {
        enum volume_state its = each == vol ? state : each->state;
        missing += its == VOLUME_FAILED && each->has_served && each->tier != TIER_MEM;
        if (its == VOLUME_SERVING || its == VOLUME_LEAVING) {
            lone = serving++ ? NULL : each;
            tiers |= 1u << each->tier;
        }
    }
    bool joins = state == VOLUME_SERVING || state == VOLUME_LEAVING;
    vol->has_served |= joins;
    if (missing || tiers & TIER_SET_DISKS)
        v->had_disk = true;
    v->plain = false; /* the service thread sets `plain` again if there is still just one volume, without moves */
    if (joins)
        v->lone = lone;
    else
        v->missing = missing;
    vol->state = state;
    v->generation++;
    v->lone = lone;
    v->missing = missing;
    v->tiers = tiers;
}

void volume_set_reason(struct volume *vol, const char *reason)
{
    pthread_mutex_lock(&vol->all->lock);
    snprintf(vol->reason, sizeof(vol->reason), "%s", reason ?: "");
    pthread_mutex_unlock(&vol->all->lock);
}

void volume_set_state(struct volume *vol, enum volume_state state, const char *reason)
{
    pthread_mutex_lock(&vol->all->lock);
    bool has_failed = vol->state == VOLUME_FAILED && vol->store && block_store_failed(vol->store);
    if (!has_failed) {
        snprintf(vol->reason, sizeof(vol->reason), "%s", reason ?: "");
        vol->abandoned &= state == VOLUME_LEAVING;
        set_state(vol, state);
    }
    pthread_mutex_unlock(&vol->all->lock);
}

struct volume *volume_add(struct worker_volumes *v, const char *path, uint32_t id, enum tier tier, bool has_served)
{
    struct volume *vol = v->volumes;
    while (vol < v->volumes + WORKER_VOLUMES_MAX && (vol->state != VOLUME_UNUSED || vol->erasing))
        vol++;
    if (vol == v->volumes + WORKER_VOLUMES_MAX)
        return NULL;
    assert(!vol->store && !vol->routes);
    pthread_mutex_lock(&v->lock);
    snprintf(vol->path, sizeof(vol->path), "%s", path);
    vol->reason[0] = '\0';
    vol->dirty_bytes = vol->misplaced_bytes = 0;
    vol->counted = false;
    vol->id = id;
    vol->has_served = has_served;
    vol->tier = tier;
    vol->named = false;
    vol->retry_ns = vol->boot = vol->pause_ms = 0;
    v->count = max((uint32_t)v->count, (uint32_t)(vol - v->volumes) + 1);
    set_state(vol, VOLUME_FAILED);
    pthread_mutex_unlock(&v->lock);
    return vol;
}

/* ---- failing ---- */

static void note_loss(void *arg, uint64_t inode, uint32_t index, uint64_t epoch, uint32_t length)
{
    struct worker_volumes *v = arg;
    const struct volume_loss loss = {inode, epoch, index, length, v->failures};
    if (buf_append(&v->losses, &loss, sizeof(loss)) < 0)
        v->lost_all = v->failures;
}

/* If the list of lost blocks is too long, drop those of old volume failures, which then count for every inode. It keeps
 * as many failures as there are volumes, since all may fail together. Lock held. */
static void forget_old_losses(struct worker_volumes *v)
{
    struct volume_loss *all = (void *)v->losses.p;
    size_t count = 0;
    if (v->losses.n <= min(bound(block_memory_bytes), BLOCK_MEMORY_BYTES) / 4)
        return;
    for (size_t i = 0; i < v->losses.n / sizeof(*all); i++)
        if (all[i].failure + v->count > v->failures)
            all[count++] = all[i];
        else
            v->lost_all = max(v->lost_all, all[i].failure);
    v->losses.n = count * sizeof(*all);
}

static int compare_losses(const void *a, const void *b)
{
    const struct volume_loss *x = a, *y = b;
    return (x->inode > y->inode) - (x->inode < y->inode);
}

/* Returns whether another volume is in service and has not failed. The caller holds the lock, which keeps the stores of
 * volumes in service open. */
static bool has_healthy_neighbour(const struct volume *vol)
{
    volume_for_each (each, vol->all)
        if (each != vol && volume_in_service(each) && !block_store_failed(each->store))
            return true;
    return false;
}

static void take_out(struct volume *vol)
{
    struct worker_volumes *v = vol->all;
    pthread_mutex_lock(&v->lock);
    bool goes = volume_in_service(vol) && has_healthy_neighbour(vol);
    if (goes) {
        v->failures++;
        forget_old_losses(v);
        if (!block_move_each_written(vol->store, note_loss, v))
            v->lost_all = v->failures;
        if (v->losses.n)
            qsort(v->losses.p, v->losses.n / sizeof(struct volume_loss), sizeof(struct volume_loss), compare_losses);
        snprintf(vol->reason, sizeof(vol->reason), "%s", cv_error_text(block_store_failed(vol->store)));
        set_state(vol, VOLUME_FAILED);
        v->woken = true;
        pthread_cond_signal(&v->wake);
    }
    pthread_mutex_unlock(&v->lock);
    if (!goes)
        return;
    block_generations_change_all(v->generations);
    log_warn(0, "volume '%s' has left service; the others go on. It returns by itself when it works again", vol->path);
}

bool volume_is_out(struct volume *vol)
{
    assert(vol->users);
    if (block_store_failed(vol->store) && volume_in_service(vol) && !vol->all->lone)
        take_out(vol);
    return !volume_in_service(vol);
}

bool volume_hold(struct volume *vol)
{
    vol->users++; /* count the user first: the closing thread changes the state, and then waits for users */
    if (volume_in_service(vol) && !volume_is_out(vol))
        return true;
    vol->users--;
    return false;
}

void volume_unhold(struct volume *vol)
{
    uint32_t before = vol->users--;
    assert(before);
}

/* ---- losses ---- */

/* Returns the losses of an inode. Lock held. */
static const struct volume_loss *losses_of(const struct worker_volumes *v, uint64_t inode, size_t *ret_count)
{
    const struct volume_loss *all = (const void *)v->losses.p;
    const size_t count = v->losses.n / sizeof(*all), low = search_first(i, count, all[i].inode >= inode);
    size_t high = low;
    while (high < count && all[high].inode == inode)
        high++;
    *ret_count = high - low;
    return *ret_count ? &all[low] : NULL;
}

uint32_t volume_last_loss(struct worker_volumes *v, uint64_t inode)
{
    size_t count;
    if (!v->failures)
        return 0;
    pthread_mutex_lock(&v->lock);
    uint32_t last = v->lost_all;
    const struct volume_loss *losses = losses_of(v, inode, &count);
    for (size_t i = 0; i < count; i++)
        last = max(last, losses[i].failure);
    pthread_mutex_unlock(&v->lock);
    return last;
}

bool worker_volumes_await_disk(const struct worker_volumes *v)
{
    return v->missing;
}

bool volume_may_have_lost(struct worker_volumes *v, const struct rec_block *b)
{
    bool lost = v->missing && b->valid_length;
    size_t count;
    if (lost || !v->failures)
        return lost;
    pthread_mutex_lock(&v->lock);
    const struct volume_loss *losses = losses_of(v, b->inode, &count);
    for (size_t i = 0; i < count; i++)
        lost |= losses[i].index == b->index && losses[i].epoch >= b->epoch;
    pthread_mutex_unlock(&v->lock);
    return lost;
}

uint32_t worker_volumes_length_at_failure(struct worker_volumes *v, const struct rec_block *b)
{
    uint32_t length = 0;
    size_t count;
    if (!v->failures)
        return 0;
    pthread_mutex_lock(&v->lock);
    const struct volume_loss *losses = losses_of(v, b->inode, &count);
    for (size_t i = 0; i < count; i++)
        if (losses[i].index == b->index && losses[i].epoch == b->epoch)
            length = max(length, losses[i].length);
    pthread_mutex_unlock(&v->lock);
    return length;
}

uint64_t worker_volumes_boot(struct worker_volumes *v, uint64_t inode)
{
    uint32_t loss = volume_last_loss(v, inode);
    return loss ? hash_u64(v->boot + loss) | 1 : v->boot;
}

/* ---- policies ---- */

static int compare_policies(const void *a, const void *b)
{
    const struct volume_policy *x = a, *y = b;
    return (x->attachment > y->attachment) - (x->attachment < y->attachment);
}

int worker_volumes_set_policies(struct worker_volumes *v, const struct volume_policy *policies, uint32_t count)
{
    struct buf sorted = {};
    bool has_shares = false;
    if (count && buf_append(&sorted, policies, count * sizeof(*policies)) < 0)
        return -ENOMEM;
    if (count)
        qsort(sorted.p, count, sizeof(*policies), compare_policies);
    for (uint32_t i = 0; i < count; i++)
        has_shares |= policies[i].cache.share_percent != 0;
    pthread_mutex_lock(&v->lock);
    buf_fini(&v->policies);
    v->policies = sorted;
    v->has_shares = has_shares;
    pthread_mutex_unlock(&v->lock);
    return 0;
}

bool volume_policy_of(struct worker_volumes *v, uint32_t attachment, struct volume_policy *ret)
{
    *ret = (struct volume_policy){.attachment = attachment};
    pthread_mutex_lock(&v->lock);
    size_t count = v->policies.n / sizeof(*ret);
    const struct volume_policy *found =
        count ? bsearch(ret, v->policies.p, count, sizeof(*ret), compare_policies) : NULL;
    if (found)
        *ret = *found;
    pthread_mutex_unlock(&v->lock);
    return found;
}

/* Only an id above the last requested one causes a request. Ids of attachments only rise, so an unknown lower one is
 * detached. */
bool volume_policy_awaited(struct worker_volumes *v, uint32_t attachment)
{
    if (!v->running || !v->o.unknown)
        return false;
    pthread_mutex_lock(&v->lock);
    bool is_new = attachment > v->requested_attachment;
    if (is_new) {
        v->requested_attachment = attachment;
        v->requested_ns = clock_ns();
    }
    bool awaited = attachment && v->requested_ns && clock_ns() < v->requested_ns + POLICY_WAIT_NS;
    pthread_mutex_unlock(&v->lock);
    if (is_new)
        v->o.unknown(v->o.arg);
    return awaited;
}
