/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moves blocks between volumes. Readers go on while a block is copied; writers of a written block wait. The index
 * records each copy's role (enum block_role), which decides after a crash:
 *
 *      step                          source        target       after a crash
 *      1. copy, sync the target      HOME          ARRIVING     the source counts, the copy is dropped
 *      2. keep all users out; is the source as it was?
 *      3. sync the source            LEFT          ARRIVING     the copy counts
 *      4. let users in again         LEFT          HOME
 *      5. drop the source            -             HOME
 *
 * So at no time can two copies count, and the one that counts is whole. A client of this host may be reading the source
 * by descriptor at step 4, so step 5 waits until the file is no longer exported, or for LEFT_GRACE_S.
 *
 * A clean block needs no roles, because either copy is right. It stays while its file is exported.
 */
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "worker/block/store/block_copy.h"
#include "worker/block/write/block_interrupted.h"
#include "worker/block/store/block_lineage.h"
#include "worker/volume/volume.h"

#define WAIT_MS        100 /* how long a move waits for the users of a block */
#define URGENT_WAIT_MS 2000
#define LEFT_GRACE_S   60
#define FULL_NS        NS_PER_S /* how long a full volume is avoided: until its unevictable data is counted again */
#define SPILL_MARGIN   (2ull * BLOCK_CHUNK_BYTES)
#define PAGE           64

struct step {
    struct volume_move *move;
    struct worker_route *route; /* NULL: this move has ended */
    struct block_copy_plan plan;
    bool written;
    bool touched; /* the target may have a copy of the block, or an index row about the move */
};

static uint32_t wait_ms(const struct step *s)
{
    return s->move->urgent ? URGENT_WAIT_MS : WAIT_MS;
}

static void abandon(struct step *s, int error)
{
    const struct volume_move *m = s->move;
    if (s->touched && block_move_drop(m->to->store, m->inode, m->index, s->written) == 0 && s->written)
        (void)block_store_sync_index(m->to->store);
    route_end_move(s->route->route, NULL);
    s->route = worker_route_release(s->route);
    s->move->result = error;
}

static int begin(struct volume *from, struct step *s)
{
    const struct rec_block block = {.inode = s->move->inode, .index = s->move->index};
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    int r = worker_route_take(from->all, &block, ROUTE_LOOKUP, true, &route);
    if (r == 0)
        r = route->route->volume == from ? route_begin_move(route->route) : -ENODATA;
    if (r == 0)
        s->route = take(route);
    return r;
}

static int check_not_exported(struct volume *from, const struct step *s)
{
    struct block_usage use;
    int r = block_store_usage(from->store, s->move->inode, s->move->index, &use);
    bool must_move = s->move->urgent && (s->written || from->state == VOLUME_LEAVING);
    return r == 0 && use.exported && !must_move ? -CV_BUSY : r;
}

/* Drop what the target has from an earlier move. */
static int clear_target(const struct step *s)
{
    const struct volume_move *m = s->move;
    struct block_found found;
    int r = block_move_find(m->to->store, m->inode, m->index, &found);
    return r == 0 && (found.role != BLOCK_HOME || found.written)
               ? block_move_drop(m->to->store, m->inode, m->index, m->urgent)
               : r;
}

static int copy(struct volume *from, struct step *s)
{
    const struct volume_move *m = s->move;
    int r = route_shut(s->route->route, ROUTE_ACCESS_NO_WRITERS, wait_ms(s));
    r = r ?: block_copy_describe(from->store, m->inode, m->index, &s->plan);
    if (r < 0)
        return r;
    s->written = block_copy_is_written(&s->plan);
    /* Do not move a block of a file that was being written at a power cut: the index row that records this would stay
     * behind. */
    if (block_interrupted_has(from->store, m->inode))
        return -CV_BUSY;
    r = check_not_exported(from, s) ?: clear_target(s);
    if (r < 0)
        return r;
    s->touched = true;
    r = s->written ? block_move_set_role(m->to->store, m->inode, m->index, BLOCK_ARRIVING) : 0;
    r = r ?: block_copy_between(from->store, m->to->store, &s->plan);
    return r == 0 && s->written ? block_lineage_copy(from->store, m->to->store, &s->plan.grant.key) : r;
}

static int sync_target(const struct step *steps, unsigned count, const struct volume *to)
{
    bool needed = false;
    for (unsigned i = 0; i < count; i++)
        needed |= steps[i].route && steps[i].move->to == to && (steps[i].written || steps[i].plan.pinned);
    return needed ? block_copy_sync(to->store) : 0;
}

static int check_same(struct volume *vol, const struct step *s)
{
    struct block_copy_plan now;
    int r = block_copy_describe(vol->store, s->move->inode, s->move->index, &now);
    return r == 0 && !block_copy_plans_equal(&now, &s->plan) ? -CV_BUSY : r;
}

static int release_source(struct volume *from, const struct step *s)
{
    const struct volume_move *m = s->move;
    int r = route_shut(s->route->route, ROUTE_ACCESS_CLOSED, wait_ms(s));
    r = r ?: check_same(from, s) ?: check_same(m->to, s) ?: check_not_exported(from, s);
    if (r == 0 && (volume_is_out(m->to) || volume_is_out(from)))
        r = -CV_BUSY;
    return r == 0 && s->written ? block_move_set_role(from->store, m->inode, m->index, BLOCK_LEFT) : r;
}

static void finish(struct volume *from, struct step *s)
{
    const struct volume_move *m = s->move;
    uint64_t bytes =
        min((uint64_t)__builtin_popcountll(s->plan.chunks) * BLOCK_CHUNK_BYTES, (uint64_t)s->plan.grant.place.length);
    bool up = m->to->tier < from->tier;
    if (s->written)
        (void)block_move_set_role(m->to->store, m->inode, m->index, BLOCK_HOME);
    if (up && !m->urgent)
        block_store_set_heat(m->to->store, m->inode, m->index, BLOCK_HEAT_HOT);
    m->to->taken_bytes += s->written || s->plan.pinned ? bytes : 0;
    *(up ? &from->all->promoted : &from->all->demoted) += bytes;
    route_end_move(s->route->route, m->to);
}

static void drop_source(struct volume *from, struct step *s)
{
    /* Exclude other moves, so that the block does not move back during the drop. */
    if (route_begin_move(s->route->route) == 0) {
        if (s->route->route->volume != from)
            (void)block_move_drop(from->store, s->move->inode, s->move->index, false);
        route_end_move(s->route->route, NULL);
    }
    s->route = worker_route_release(s->route);
}

void volume_move(struct volume *from, struct volume_move *moves, unsigned count)
{
    struct step steps[VOLUME_MOVES_MAX], *const end = steps + count;
    bool written = false;
    assert(count <= VOLUME_MOVES_MAX);
    for (struct step *s = steps; s < end; s++) {
        *s = (struct step){.move = &moves[s - steps]};
        assert(s->move->to != from);
        int r = s->move->result = begin(from, s);
        if (r == 0 && (r = copy(from, s)) < 0)
            abandon(s, r);
        if (r == 0)
            ++*volume_copies_of(from->all, s->move->inode);
    }
    int r = 0;
    volume_for_each (to, from->all)
        r = r ?: sync_target(steps, count, to);
    for (struct step *s = steps; s < end; s++) {
        int e = s->route ? r ?: release_source(from, s) : 0;
        /* If the source has failed, keep the target's copy: nobody knows whether the source has recorded the move. */
        s->touched &= !s->written || !block_store_failed(from->store);
        if (e < 0)
            abandon(s, e);
        written |= s->route && s->written;
    }
    r = written ? block_store_sync_index(from->store) : 0;
    for (struct step *s = steps; s < end; s++) {
        s->touched = false;
        if (s->route && r < 0)
            abandon(s, r);
        else if (s->route)
            finish(from, s);
    }
    for (struct step *s = steps; s < end; s++)
        if (s->route)
            drop_source(from, s);
}

/* Finish or undo one interrupted move. Looking up the block's volume (its route) already keeps or drops an arriving
 * copy, so this only drops a copy that is not the valid one. */
static void tidy_one(struct volume *vol, const struct block_moving *b)
{
    const struct rec_block block = {.inode = b->inode, .index = b->index};
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    struct block_found found;
    if (worker_route_take(vol->all, &block, ROUTE_LOOKUP, true, &route) < 0 || route_begin_move(route->route) < 0)
        return;
    uint64_t now_s = clock_wall_ns() / NS_PER_S;
    bool waited = now_s >= b->since_s + LEFT_GRACE_S || now_s < b->since_s;
    if (route->route->volume != vol && block_move_find(vol->store, b->inode, b->index, &found) == 0 &&
        found.role != BLOCK_HOME)
        (void)block_move_drop(vol->store, b->inode, b->index, waited || found.role == BLOCK_ARRIVING);
    route_end_move(route->route, NULL);
}

/* Finish or undo all interrupted moves of a volume. Returns 1 if there were none. */
static int tidy_work(struct worker_volumes *v, void *slot)
{
    struct volume *vol = &v->volumes[*(ptrdiff_t *)slot];
    struct block_cursor cursor = {};
    struct block_moving page[PAGE];
    int n;
    if (!volume_hold(vol))
        return 0;
    while ((n = block_move_list(vol->store, &cursor, page, PAGE)) > 0)
        for (int i = 0; i < n; i++)
            tidy_one(vol, &page[i]);
    volume_unhold(vol);
    return n == 0 && !cursor.started;
}

bool volume_move_tidy(struct volume *vol)
{
    ptrdiff_t slot = vol - vol->all->volumes;
    return worker_volumes_work(vol->all, tidy_work, &slot, sizeof(slot)) == 1;
}

/* ---- for requests ---- */

int volume_lookup(struct worker_volumes *v, const struct rec_block *b, struct volume **ret,
                  struct block_found *ret_found)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    int r = worker_route_take(v, b, ROUTE_LOOKUP, true, &route);
    r = r ?: block_move_find(worker_route_store(route), b->inode, b->index, ret_found);
    if (r == 0 && !volume_hold(route->route->volume))
        r = -CV_BUSY;
    if (r == 0)
        *ret = route->route->volume;
    return r;
}

void worker_route_full(struct worker_route *r)
{
    if (!r->route->all->lone)
        r->route->volume->full_until_ns = clock_ns() + FULL_NS;
}

int worker_volumes_spill(struct worker_volumes *v, const struct rec_block *b, uint32_t bytes)
{
    struct volume *from cleanup(volume_unholdp) = NULL, *to cleanup(volume_unholdp) = NULL;
    struct volume_wish wish = {.inode = b->inode, .index = b->index, .written = true};
    struct block_found found;
    int r = v->lone ? -CV_NO_SPACE : volume_lookup(v, b, &from, &found);
    if (r < 0)
        return r;
    if (found.written && clock_ns() >= from->full_until_ns) /* another write has moved the block */
        return 0;
    volume_policy_of(v, b->attachment, &wish.policy);
    wish.except = found.written ? from : NULL;
    wish.bytes = (found.written ? (uint64_t)found.chunks * BLOCK_CHUNK_BYTES : 0) + bytes + SPILL_MARGIN;
    to = volume_choose(v, &wish, TIER_SET_ALL);
    if (!to || !found.written)
        return to ? 0 : -CV_NO_SPACE;
    struct volume_move move = {b->inode, b->index, to, .urgent = true};
    volume_move(from, &move, 1);
    if (move.result == -CV_NO_SPACE)
        to->full_until_ns = clock_ns() + FULL_NS;
    return move.result == -CV_DATA_DAMAGED ? -CV_NO_SPACE : move.result < 0 ? -CV_BUSY : 0;
}

int worker_volumes_bring(struct worker_volumes *v, const struct rec_block *b, unsigned tiers)
{
    struct volume *from cleanup(volume_unholdp) = NULL, *to cleanup(volume_unholdp) = NULL;
    struct block_found found = {};
    int r = tiers & v->tiers ? volume_lookup(v, b, &from, &found) : 0;
    if (r < 0 || !found.chunks || found.written || tiers >> from->tier & 1)
        return r;
    const struct volume_wish wish = {.inode = b->inode, .index = b->index, .bytes = b->base_length};
    to = volume_choose(v, &wish, tiers);
    if (!to)
        return -CV_NO_SPACE;
    struct volume_move move = {b->inode, b->index, to, .urgent = true};
    struct block_usage use;
    if (block_store_usage(from->store, b->inode, b->index, &use) == 0 &&
        use.exported) /* a block that a client has open stays */
        return 0;
    volume_move(from, &move, 1);
    return move.result == -ENODATA ? -CV_BUSY : move.result;
}
