/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts replicas, updates their states, and decides which need repair (meta_replica.h). Seven rules keep the replicas
 * in sync equal:
 * 1. The client sends each write to all of them. If some fail, it acknowledges the write only after the master has
 *    marked those stale, and has notified the readers. The last replica never becomes stale.
 * 2. Before a writer overwrites bytes, the row becomes *unsettled*, because the replicas may differ if the writer
 *    dies. Readers then use only the first replica. Appended bytes are visible only once they are committed, so they
 *    leave a row settled.
 * 3. fsync covers the blocks that the caller wrote, and all unsettled blocks of the file. If a worker does not
 *    confirm the sync, its replicas of those blocks become stale.
 * 4. A replica whose version is below the row's min_epoch has missed writes, and its worker refuses to serve it.
 * 5. After a power cut, a worker refuses unsettled blocks of the files that were being written, until it has reported
 *    the power cut to the master.
 * 6. A write that got no response may still arrive later. So the next overwrite of its block uses a new epoch, and
 *    workers then refuse the late write.
 * 7. The same operation (worker/repair/copy_block.h) repairs a block, settles it, or moves it off a draining worker.
 *    The leader gives the block a new version, and a worker makes the replicas equal. The result, or a report of
 *    damage, counts only if the row has not changed meanwhile.
 *
 * fsync also covers what any host wrote and closed before the file was opened. So the first fsync after an open
 * contacts each worker that stores a part of the file. If the file has over 64 blocks, it contacts every live worker.
 */
#include "meta/meta_replica.h"

void meta_on_replicas(struct meta *m, const struct meta_replicas *r)
{
    m->replicas = *r;
}

/* --- numbers of replicas ----------------------------------------------------------------------------------------- */

static struct attachment_replicas params_of(const struct meta *m, const struct meta_inode *i)
{
    const struct registry_row *k = i->attachment ? registry_find(&m->attachments, i->attachment) : NULL;
    return k ? k->replicas : (struct attachment_replicas){};
}

uint32_t replicas_wanted(const struct meta *m, const struct meta_inode *i)
{
    uint32_t n = i->replicas ? i->replicas : params_of(m, i).count;
    if (!n)
        n = m->replicas.wanted ? m->replicas.wanted(m->replicas.arg) : m->options.replicas;
    return min(n, (uint32_t)META_REPLICAS_MAX);
}

uint32_t replicas_written(const struct meta *m, const struct meta_inode *i)
{
    return params_of(m, i).later ? 1 : replicas_wanted(m, i);
}

uint32_t replicas_most(const struct meta *m, const struct meta_inode *i)
{
    return params_of(m, i).count ? replicas_wanted(m, i) : META_REPLICAS_MAX;
}

uint32_t replicas_possible(const struct meta *m, const struct meta_inode *i)
{
    uint32_t n = replicas_wanted(m, i);
    return n > 1 && m->replicas.hosts ? max(1u, min(n, m->replicas.hosts(m->replicas.arg))) : n;
}

unsigned replica_state(const struct meta *m, uint64_t worker)
{
    return m->replicas.state ? m->replicas.state(m->replicas.arg, worker) : META_WORKER_IN | META_WORKER_UP;
}

bool replica_counts(const struct meta *m, uint64_t worker)
{
    const unsigned state = replica_state(m, worker);
    return state & META_WORKER_IN && state & META_WORKER_UP;
}

/* --- lists of workers -------------------------------------------------------------------------------------------- */

bool workers_have(const uint64_t *workers, uint32_t count, uint64_t worker)
{
    for (uint32_t k = 0; k < count; k++)
        if (workers[k] == worker)
            return true;
    return false;
}

static void workers_remove(uint64_t *workers, uint32_t *count, uint64_t worker)
{
    uint32_t n = 0;
    for (uint32_t k = 0; k < *count; k++)
        if (workers[k] != worker)
            workers[n++] = workers[k];
    *count = n;
}

struct text workers_pack(const uint64_t *workers, uint32_t count, uint8_t out[8 * META_REPLICAS_MAX])
{
    assert(count <= META_REPLICAS_MAX);
    for (uint32_t k = 0; k < count; k++)
        put_le64(out + 8ul * k, workers[k]);
    return key_of(out, 8 * count);
}

uint32_t workers_unpack(struct text packed, uint64_t ret[META_REPLICAS_MAX])
{
    uint32_t n = min(packed.n / 8, (uint32_t)META_REPLICAS_MAX);
    for (uint32_t k = 0; k < n; k++)
        ret[k] = get_le64(packed.p + 8ul * k);
    return n;
}

/* --- extent rows ------------------------------------------------------------------------------------------------- */

/* The replicas of a row from an earlier feature level, or from before a restore, count as possibly different, because
 * their history is unknown. */
bool extent_is_unsettled(const struct meta *m, const struct meta_extent *row)
{
    bool unknown = !(row->flags & EXTENT_TRACKED) || row->version < incarnation_base(m->incarnation);
    return row->replica_count > 1 && (row->flags & EXTENT_UNSETTLED || (unknown && row->valid_length));
}

void extent_flag(const struct meta *m, struct meta_extent *row, uint32_t flags)
{
    flags |= row->flags | (extent_is_unsettled(m, row) ? EXTENT_UNSETTLED : 0);
    row->flags = EXTENT_TRACKED | (row->replica_count > 1 ? flags : 0);
}

void extent_forget_stale(struct meta_extent *row, uint64_t worker)
{
    workers_remove(row->stale, &row->stale_count, worker);
}

void extent_add_stale(const struct meta *m, struct meta_extent *row, uint64_t worker)
{
    extent_forget_stale(row, worker);
    if (row->stale_count == META_STALE_MAX)
        extent_forget_stale(row, row->stale[0]);
    row->stale[row->stale_count++] = worker;
    extent_flag(m, row, 0);
}

void extent_mark_stale(const struct meta *m, struct meta_extent *row, uint64_t worker)
{
    assert(extent_held_by(row, worker));
    assert(row->replica_count > 1);
    workers_remove(row->replicas, &row->replica_count, worker);
    extent_add_stale(m, row, worker);
}

bool extent_is_unchecked(const struct meta *m, const struct meta_extent *row)
{
    if (!m->checked || row->version >= incarnation_base(m->incarnation))
        return false;
    /* Note whether all the block's workers are out of service. checked() is true for such workers, although they have
     * not compared their blocks with the rows. */
    bool all_out = row->valid_length > 0;
    for (uint32_t k = 0; k < row->replica_count; k++) {
        if (!m->checked(m->place_arg, row->replicas[k]))
            return true;
        all_out &= !(replica_state(m, row->replicas[k]) & (META_WORKER_IN | META_WORKER_UP));
    }
    return all_out;
}

bool replicas_may_be_found(const struct meta *m)
{
    return m->incarnation > 1 && m->checked && !m->checked(m->place_arg, 0);
}

bool extent_has_unreported_writer(const struct meta *m, uint64_t inode, const struct meta_extent *row)
{
    const struct session *s = session_find(&m->sessions, row->writer);
    return may_be_open_unreported(m, inode) && (!row->writer || (s && !s->reported));
}

/* --- repair ------------------------------------------------------------------------------------------------------ */

/* A worker that is out of service stays in the row until another one replaces it: it may come back with all it had. */
bool extent_needs_repair(const struct meta *m, const struct meta_inode *i, const struct meta_extent *row,
                         uint64_t leaving, struct repair_need *ret)
{
    uint32_t possible = replicas_possible(m, i), in = 0;
    *ret = (struct repair_need){};
    for (uint32_t k = 0; k < row->replica_count; k++) {
        unsigned state = replica_state(m, row->replicas[k]) | (row->replicas[k] == leaving ? META_WORKER_DRAINS : 0);
        bool stays = state & META_WORKER_IN && !(state & META_WORKER_DRAINS);
        in += stays || replica_counts(m, row->replicas[k]);
        ret->drops |= !!(state & META_WORKER_DRAINS);
        ret->awaits |= stays && !(state & META_WORKER_UP);
        if (stays)
            ret->staying[ret->staying_count++] = row->replicas[k];
        if (state & META_WORKER_UP)
            ret->sources[ret->source_count++] = row->replicas[k];
    }
    ret->copies = ret->staying_count < possible;
    ret->compares = extent_is_unsettled(m, row) || row->flags & EXTENT_SUSPECT;
    ret->trims = ret->staying_count > replicas_most(m, i) && !ret->awaits;
    bool expected = replicas_written(m, i) < possible && !row->stale_count && in == row->replica_count;
    ret->flags = (in < possible && row->valid_length && !expected ? REPAIR_SHORT : 0) |
                 (ret->source_count == 1 ? REPAIR_LONE : 0);
    return ret->copies || ret->drops || ret->compares || ret->trims;
}

void extent_note(const struct run *u, const struct meta_inode *i, const struct meta_extent *row)
{
    struct repair_need need;
    if (u->m->replicas.noted && extent_needs_repair(u->m, i, row, 0, &need))
        u->m->replicas.noted(u->m->replicas.arg, i->id);
}
