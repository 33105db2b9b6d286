/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies calls to the block stores of all volumes in service: changes of an inode, listings, and sums. A volume that
 * fails during a call is skipped, like those that failed before.
 */
#include <errno.h>

#include "base/error.h"
#include "worker/volume/volume.h"

/* ---- an inode ---- */

struct call {
    enum {
        CALL_SYNC,
        CALL_SYNC_INDEX,
        CALL_REMOVE,
        CALL_TRUNCATE,
        CALL_OUTDATE,
        CALL_PIN,
        CALL_FORGET,
        CALL_GIVE_UP
    } what;
    struct block_key key;
    uint64_t size, epoch;
    enum block_remove_what remove;
    bool pinned;
};

static int call_one(struct block_store *s, const struct call *c)
{
    switch (c->what) {
    case CALL_SYNC: return block_write_sync(s, c->key.inode);
    case CALL_SYNC_INDEX: return block_store_index_is_full(s) ? -CV_NO_SPACE : block_store_sync_index(s);
    case CALL_REMOVE: return block_store_remove(s, c->key.inode, c->remove);
    case CALL_TRUNCATE: return block_store_truncate(s, c->key.inode, c->size, c->epoch);
    case CALL_OUTDATE: return block_store_outdate(s, c->key.inode, c->key.version);
    case CALL_PIN: return block_store_pin(s, c->key.inode, c->pinned);
    case CALL_FORGET: return block_store_forget(s, &c->key, c->epoch);
    case CALL_GIVE_UP: return block_store_give_up(s, &c->key, c->epoch);
    }
    return -EINVAL;
}

/* Apply a change of an inode to every volume. Returns the first error, but -ESTALE only if no volume succeeds. A moving
 * block can escape a change: the change may reach the target before the copy does, and the source after the move's last
 * check. So the change is repeated if a copy has ended meanwhile, and then finds both copies. Work that its caller has
 * abandoned stops: a retry has made its changes, and the volumes may have newer blocks by now. */
static int call_all(struct worker_volumes *v, const struct call *c)
{
    bool changes = c->what != CALL_SYNC && c->what != CALL_SYNC_INDEX, done = false;
    int r = 0, stale = 0;
    uint32_t copies;
    do {
        copies = *volume_copies_of(v, c->key.inode);
        volume_for_each (vol, v) {
            if (volume_work_is_given_up())
                return -CV_STOPPING;
            if (!volume_hold(vol))
                continue;
            int e = call_one(vol->store, c);
            done |= e == 0;
            if (e == -ESTALE)
                stale = e;
            else if (e < 0 && r == 0 && !volume_is_out(vol))
                r = e;
            volume_unhold(vol);
        }
    } while (changes && r == 0 && copies != *volume_copies_of(v, c->key.inode));
    return r < 0 || done ? r : stale;
}

int worker_volumes_each(struct worker_volumes *v, int (*visit)(struct block_store *s, void *arg), void *arg)
{
    volume_for_each (vol, v) {
        if (!volume_hold(vol))
            continue;
        int r = visit(vol->store, arg);
        volume_unhold(vol);
        if (r != 0)
            return r;
    }
    return 0;
}

uint64_t worker_volumes_changes(const struct worker_volumes *v)
{
    return (uint64_t)v->failures + v->generation;
}

int worker_volumes_write_sync(struct worker_volumes *v, uint64_t inode)
{
    uint32_t loss = volume_last_loss(v, inode);
    int r = call_all(v, &(struct call){CALL_SYNC, {.inode = inode}});
    return r == 0 && volume_last_loss(v, inode) != loss ? -CV_WRITES_LOST : r;
}

int worker_volumes_confirm(struct worker_volumes *v, uint64_t inode, uint64_t boot)
{
    int r = worker_volumes_write_sync(v, inode);
    return r == 0 && boot && boot != worker_volumes_boot(v, inode) ? -CV_WRITES_LOST : r;
}

int worker_volumes_sync_index(struct worker_volumes *v)
{
    return call_all(v, &(struct call){CALL_SYNC_INDEX});
}

/* Ignores -CV_BUSY for a deleted file while a disk hangs: a stuck move may keep the file busy, and later deletions must
 * not wait for it. The sweep for orphans finds what is left. */
int worker_volumes_remove(struct worker_volumes *v, uint64_t inode, enum block_remove_what what)
{
    int r = call_all(v, &(struct call){CALL_REMOVE, {.inode = inode}, .remove = what});
    return r == -CV_BUSY && what == BLOCK_REMOVE_DELETED && v->stuck ? 0 : r;
}

int worker_volumes_truncate(struct worker_volumes *v, uint64_t inode, uint64_t size, uint64_t epoch)
{
    return call_all(v, &(struct call){CALL_TRUNCATE, {.inode = inode}, .size = size, .epoch = epoch});
}

int worker_volumes_outdate(struct worker_volumes *v, uint64_t inode, uint64_t base_version)
{
    return call_all(v, &(struct call){CALL_OUTDATE, {.inode = inode, .version = base_version}});
}

int worker_volumes_pin(struct worker_volumes *v, uint64_t inode, bool pinned)
{
    return call_all(v, &(struct call){CALL_PIN, {.inode = inode}, .pinned = pinned});
}

int worker_volumes_forget(struct worker_volumes *v, const struct block_key *key, uint64_t epoch)
{
    return call_all(v, &(struct call){CALL_FORGET, *key, .epoch = epoch});
}

int worker_volumes_give_up(struct worker_volumes *v, const struct block_key *key, uint64_t epoch)
{
    return call_all(v, &(struct call){CALL_GIVE_UP, *key, .epoch = epoch});
}

/* ---- lists ---- */

/* By inode and index; of two copies, the newer first. */
static int compare_blocks(const void *a, const void *b)
{
    const struct block_info *x = a, *y = b;
    const uint64_t of_x[] = {x->inode, x->index, y->version, y->epoch, y->length};
    const uint64_t of_y[] = {y->inode, y->index, x->version, x->epoch, x->length};
    for (size_t i = 0; i < array_size(of_x); i++)
        if (of_x[i] != of_y[i])
            return of_x[i] < of_y[i] ? -1 : 1;
    return 0;
}

/* Keep the first max blocks, each once. */
static int merge(struct block_info *all, int count, int max)
{
    int n = 0;
    qsort(all, (size_t)count, sizeof(*all), compare_blocks);
    for (int i = 0; i < count && n < max; i++)
        if (!n || all[i].inode != all[n - 1].inode || all[i].index != all[n - 1].index)
            all[n++] = all[i];
    return n;
}

int worker_volumes_list(struct worker_volumes *v, struct block_cursor *cursor, struct block_info *out, int max)
{
    struct block_info *all cleanup(freep) = calloc(2 * (size_t)max, sizeof(*all));
    int n = 0;
    if (!all)
        return -ENOMEM;
    volume_for_each (vol, v) {
        struct block_cursor from = *cursor;
        if (!volume_hold(vol))
            continue;
        int r = block_store_list(vol->store, &from, all + n, max);
        r = r < 0 && volume_is_out(vol) ? 0 : r;
        volume_unhold(vol);
        if (r < 0)
            return r;
        n = n && r ? merge(all, n + r, max) : n + r;
    }
    memcpy(out, all, (size_t)n * sizeof(*out));
    if (n)
        *cursor = (struct block_cursor){out[n - 1].inode, out[n - 1].index, true, cursor->one_file};
    return n;
}

struct listing {
    struct block_cursor cursor;
    int max;
    struct block_info blocks[];
};

static int list_work(struct worker_volumes *v, void *arg)
{
    struct listing *l = arg;
    return worker_volumes_list(v, &l->cursor, l->blocks, l->max);
}

int worker_volumes_walk(struct worker_volumes *v, struct block_cursor *cursor, struct block_info *out, int max)
{
    const size_t size = sizeof(struct listing) + (size_t)max * sizeof(*out);
    struct listing *l cleanup(freep) = malloc(size);
    if (!l)
        return -ENOMEM;
    *l = (struct listing){*cursor, max};
    int n = worker_volumes_work(v, list_work, l, size);
    if (n > 0) {
        *cursor = l->cursor;
        memcpy(out, l->blocks, (size_t)n * sizeof(*out));
    }
    return n;
}

/* ---- exported files: the id names the volume ---- */

static uint32_t directory_of(uint64_t file_id)
{
    return (uint32_t)(file_id >> BLOCK_DIRECTORY_SHIFT) + 1;
}

/* Returns a new reference to the volume in service that has the lowest id of at least `id`, or NULL. */
static struct volume *hold_from(struct worker_volumes *v, uint32_t id)
{
    struct volume *found = NULL;
    volume_for_each (vol, v) {
        if (!volume_hold(vol))
            continue;
        bool better = max(vol->id, 1u) >= id && (!found || vol->id < found->id);
        struct volume *other = better ? found : vol;
        found = better ? vol : found;
        volume_unholdp(&other);
    }
    return found;
}

static int release_work(struct volume *vol, void *file_id)
{
    return block_export_release(vol->store, *(uint64_t *)file_id);
}

int worker_volumes_export_release(struct worker_volumes *v, uint64_t file_id)
{
    struct volume *vol cleanup(volume_unholdp) = hold_from(v, directory_of(file_id));
    int r = vol && max(vol->id, 1u) == directory_of(file_id) ? volume_work(vol, release_work, &file_id, sizeof(file_id))
                                                             : 0;
    return r < 0 && volume_is_out(vol) ? 0 : r;
}

struct left_files {
    uint64_t after, ids[64];
    int max;
};

static int left_work(struct volume *vol, void *arg)
{
    struct left_files *l = arg;
    return block_export_left(vol->store, l->after, l->ids, l->max);
}

int worker_volumes_export_left(struct worker_volumes *v, uint64_t after, uint64_t *out, int max)
{
    struct left_files l = {after, .max = min(max, (int)array_size(l.ids))};
    for (uint32_t id = directory_of(after);;) {
        struct volume *vol cleanup(volume_unholdp) = hold_from(v, id);
        int r = vol ? volume_work(vol, left_work, &l, sizeof(l)) : 0;
        if (r > 0)
            memcpy(out, l.ids, (size_t)r * sizeof(*out));
        if (!vol || r > 0 || (r < 0 && !volume_is_out(vol)))
            return r;
        id = max(vol->id, id) + 1;
    }
}

/* ---- sums ---- */

void volume_add_counters(struct block_store_status *sum, const struct block_store_status *s)
{
    sum->hits += s->hits;
    sum->filled_bytes += s->filled_bytes;
    sum->evicted_bytes += s->evicted_bytes;
    sum->verified_bytes += s->verified_bytes;
    sum->damaged_chunks += s->damaged_chunks;
    sum->file_opens += s->file_opens;
    sum->file_syncs += s->file_syncs;
}

/* Sums the status of all volumes. Under the lock no store is closed, and counters never fall. */
void worker_volumes_status(struct worker_volumes *v, struct block_store_status *ret)
{
    bool works = false;
    pthread_mutex_lock(&v->lock);
    *ret = v->closed;
    volume_for_each (vol, v) {
        struct block_store_status s;
        if (!vol->store)
            continue;
        block_store_status(vol->store, &s);
        volume_add_counters(ret, &s);
        if (!volume_in_service(vol))
            continue;
        ret->capacity_bytes += s.usable_bytes; /* a prefetch beyond the usable space would evict earlier prefetches */
        ret->used_bytes += s.used_bytes;
        ret->reserved_bytes += s.reserved_bytes;
        ret->left_bytes += s.left_bytes;
        ret->warm_bytes += s.warm_bytes;
        ret->resident_blocks += s.resident_blocks;
        ret->open_files += s.open_files;
        ret->memory_bytes += s.memory_bytes;
        ret->lost_blocks += s.lost_blocks;
        ret->failed = s.failed ?: ret->failed;
        works |= !s.failed;
    }
    pthread_mutex_unlock(&v->lock);
    ret->failed = works ? 0 : ret->failed;
}

uint64_t worker_volumes_free_space(struct worker_volumes *v)
{
    uint64_t space = 0;
    volume_for_each (vol, v)
        if (volume_hold(vol)) {
            space += volume_takes_written(vol, &(struct volume_policy){}) ? volume_free_space(vol) : 0;
            volume_unhold(vol);
        }
    return space;
}

/* Sums the written data of all volumes. A failed volume counts with its last known sum. */
bool worker_volumes_dirty(struct worker_volumes *v, uint64_t *ret)
{
    bool known = true;
    *ret = 0;
    volume_for_each (vol, v) {
        known &= vol->counted || !volume_in_service(vol); /* read the flag before the figure that it validates */
        *ret += vol->state == VOLUME_UNUSED ? 0 : min((uint64_t)vol->dirty_bytes, (uint64_t)vol->unsaved_bytes);
    }
    return known;
}

/* A worker that gets no data wants no space, so a large removal stays in the trash. */
void worker_volumes_describe_space(struct worker_volumes *v, struct msg_worker_heartbeat *h)
{
    int64_t headroom = 0, expected = 0;
    bool has_used_data = false;
    h->space = (struct rec_space){.known = true};
    volume_for_each (vol, v) {
        if (!volume_in_service(vol))
            continue;
        h->space.known &= vol->counted;
        const uint64_t dirty = vol->dirty_bytes, scratch = min(dirty, (uint64_t)vol->scratch_bytes);
        h->space.scratch += scratch;
        h->space.upload += dirty - scratch;
        h->space.pinned += vol->pinned_bytes;
        headroom += vol->headroom_bytes;
        expected += (int64_t)vol->expected_bytes;
        has_used_data |= vol->has_used_data;
    }
    h->wanted_bytes = has_used_data && headroom < 0 ? (uint64_t)min(-headroom, expected) : 0;
}

uint64_t worker_volumes_size(struct worker_volumes *v)
{
    uint64_t bytes = 0;
    volume_for_each (vol, v)
        bytes += volume_in_service(vol) ? vol->size : 0;
    return bytes;
}

uint32_t worker_volumes_fullest(struct worker_volumes *v)
{
    const struct volume *most = NULL;
    volume_for_each (vol, v)
        if (volume_in_service(vol) && (!most || vol->fullest_bytes > most->fullest_bytes))
            most = vol;
    return most ? most->fullest : 0;
}

uint64_t worker_volumes_misplaced_bytes(struct worker_volumes *v)
{
    uint64_t bytes = 0;
    volume_for_each (vol, v)
        bytes += volume_in_service(vol) ? vol->misplaced_bytes : 0;
    return bytes;
}

void worker_volumes_describe(struct worker_volumes *v, void (*visit)(void *, const struct rec_volume *), void *arg)
{
    pthread_mutex_lock(&v->lock);
    volume_for_each (vol, v) {
        struct block_store_status s = {};
        if (vol->state == VOLUME_UNUSED || (!volume_in_service(vol) && !vol->reason[0]))
            continue;
        if (volume_in_service(vol))
            block_store_status(vol->store, &s);
        bool failed = s.failed || !volume_in_service(vol);
        struct rec_volume one = {
            .id = vol->id,
            .tier = (uint8_t)vol->tier,
            .path = text_of(vol->path),
            .state = text_of(failed                         ? VOLUME_STATE_FAILED
                             : vol->state == VOLUME_LEAVING ? VOLUME_STATE_LEAVING
                                                            : VOLUME_STATE_SERVING),
            .reason = text_of(s.failed ? cv_error_text(s.failed) : vol->reason),
            .capacity = s.usable_bytes,
            .size = s.size_bytes,
            .store_capacity = s.capacity_bytes,
            .writable = s.writable_bytes,
            .used = s.used_bytes,
            .counted = vol->counted,
        };
        one.dirty = vol->dirty_bytes;
        if (!one.reason.n && volume_set_lacks_disk(v)) /* with a reason, the master sends no written data here */
            one.reason = TEXT("only memory is left, which takes no written data: add a disk to worker.dirs");
        visit(arg, &one);
    }
    pthread_mutex_unlock(&v->lock);
}

unsigned worker_volumes_tiers(const struct worker_volumes *v)
{
    return v->tiers;
}

struct volume_totals worker_volumes_totals(const struct worker_volumes *v)
{
    return (struct volume_totals){v->promoted, v->demoted, v->trimmed, v->expired};
}
