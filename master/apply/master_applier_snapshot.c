/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The applier's part of snapshots. To send one, the journal requests a checkpoint. The applier flushes the delta if the
 * database is behind, and a file thread then makes the checkpoint. To install one, the journal puts another state
 * beside ours. If that state opens and has the expected index, the directory switches to it and the master restarts.
 *
 *      request --(flushed >= index)--> file thread: checkpoint, manifest --> snapshot_ready
 *      install --> file thread: open read-only, switch --------------------> install(): the master reopens
 *
 * Only one of these runs at a time.
 */
#include <errno.h>
#include <stdio.h>

#include "master/apply/master_applier_internal.h"
#include "master/db/master_checkpoint.h"
#include "master/db/master_dir.h"

#define FLUSH_WAIT_NS (10 * NS_PER_S) /* how long a snapshot waits for the flush to reach the requested index */

static void respond(struct master_applier *s, int result)
{
    struct applier_snapshot *n = &s->snapshot;
    char name[64] = "";
    if (result == 0)
        snprintf(name, sizeof(name), MASTER_CHECKPOINT_PREFIX "%016llx", (unsigned long long)n->manifest.index);
    struct msg_link_snapshot_ready m = {
        .context = n->context,
        .index = n->manifest.index,
        .directory = text_of(name),
        .error = (uint32_t)-result,
    };
    manifest_fini(&n->manifest);
    n->state = SNAPSHOT_IDLE;
    master_link_send(s->link, MSG_link_snapshot_ready, &m);
}

static int make_checkpoint(void *arg)
{
    struct master_applier *s = arg;
    return master_checkpoint_make(s->core->store, s->o.cluster, s->o.dir, MASTER_CHECKPOINT_PREFIX, 0,
                                  master_clock_wall_ns(&s->core->clock), &s->snapshot.manifest);
}

static void on_checkpoint_made(struct io_op *op, int result)
{
    struct master_applier *s = container_of(op, struct master_applier, snapshot.op);
    if (result < 0)
        log_error(result, "checkpoint of the metadata in %s", s->o.dir);
    respond(s, result);
    applier_schedule(s); /* a stop may be waiting for this operation */
}

/* Runs in each iteration, and starts the checkpoint once the database is flushed far enough. */
void applier_snapshot_step(struct master_applier *s)
{
    struct applier_snapshot *n = &s->snapshot;
    if (n->state != SNAPSHOT_FLUSH)
        return;
    if (master_store_flushed(s->core->store) >= n->index) {
        n->state = SNAPSHOT_MAKE;
        io_work(s->loop, &n->op, make_checkpoint, s, on_checkpoint_made);
    } else if (clock_ns() > n->until_ns || s->stopping) {
        respond(s, -EAGAIN);
    }
}

bool applier_snapshot_wants_flush(const struct master_applier *s)
{
    return s->snapshot.state == SNAPSHOT_FLUSH;
}

void applier_on_snapshot_request(void *arg, const struct msg_link_snapshot_request *m)
{
    struct master_applier *s = arg;
    struct applier_snapshot *n = &s->snapshot;
    if (n->state != SNAPSHOT_IDLE || s->stopping || !s->o.dir || !applier_may_write(s)) {
        struct msg_link_snapshot_ready busy = {.context = m->context, .error = CV_BUSY};
        master_link_send(s->link, MSG_link_snapshot_ready, &busy);
        return;
    }
    n->state = SNAPSHOT_FLUSH;
    n->context = m->context;
    n->index = m->index;
    n->until_ns = clock_ns() + FLUSH_WAIT_NS;
    applier_snapshot_step(s);
    applier_schedule(s);
}

/* ---- installing a snapshot -------------------------------------------------------------------------------------- */

static int check_and_switch(void *arg)
{
    struct master_applier *s = arg;
    struct applier_snapshot *n = &s->snapshot;
    char *path cleanup(freep) = NULL;
    if (asprintf(&path, "%s/%s", s->o.dir, n->directory) < 0)
        return -ENOMEM;
    struct meta_state state;
    int r = master_store_peek(path, s->o.cluster, &state);
    if (r == 0 && state.applied != n->index)
        r = -CV_LOG_DIVERGED;
    return r == 0 ? master_dir_switch(s->o.dir, n->directory) : r;
}

static void on_switched(struct io_op *op, int result)
{
    struct master_applier *s = container_of(op, struct master_applier, snapshot.op);
    struct applier_snapshot *n = &s->snapshot;
    n->state = SNAPSHOT_IDLE;
    if (result < 0) {
        struct msg_link_install_done m = {.index = n->index, .error = (uint32_t)-result};
        log_error(result, "the state in %s/%s that came from another master cannot be used: cv-journal rejoin",
                  s->o.dir, n->directory);
        master_link_send(s->link, MSG_link_install_done, &m);
    } else if (!s->stopping) {
        log_info("switched to the state in %s/%s, at log entry %llu: restarting with it", s->o.dir, n->directory,
                 (unsigned long long)n->index);
        s->o.install(s->o.arg);
    }
    applier_schedule(s);
}

void applier_on_install(void *arg, const struct msg_link_install *m)
{
    struct master_applier *s = arg;
    struct applier_snapshot *n = &s->snapshot;
    if (s->stopping || n->state == SNAPSHOT_CHECK)
        return;
    int r = m->directory.n == 0 || m->directory.n >= sizeof(n->directory) || !s->o.install ? -EINVAL
            : m->index <= s->applied                                                       ? -EALREADY
            : n->state != SNAPSHOT_IDLE                                                    ? -CV_BUSY
                                                                                           : 0;
    if (r < 0) {
        struct msg_link_install_done done = {.index = m->index, .error = r == -EALREADY ? 0 : (uint32_t)-r};
        master_link_send(s->link, MSG_link_install_done, &done);
        return;
    }
    n->state = SNAPSHOT_CHECK;
    n->index = m->index;
    memcpy(n->directory, m->directory.p, m->directory.n);
    n->directory[m->directory.n] = '\0';
    io_work(s->loop, &n->op, check_and_switch, s, on_switched);
}
