/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/node/drain.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/connect.h"
#include "cli/thread_pool.h"
#include "cli/interrupt.h"
#include "cli/lost.h"
#include "cli/node/block_move.h"
#include "cli/progress.h"
#include "client/client_ask.h"
#include "client/cluster_map.h"

#define MOVES_AT_ONCE 16
#define PAUSE_MS      500 /* between two passes */
#define WAITS_SHOWN   10  /* files */

typedef int block_fn(void *arg, const struct rec_drain_block *b, bool first_of_file);

static int each_block(struct curvine *cv, uint64_t worker, block_fn *each, void *arg)
{
    struct buf cursor cleanup(buf_fini) = {0};
    uint64_t inode = 0;
    int r;
    do {
        struct buf body cleanup(buf_fini) = {0};
        struct msg_worker_blocks m = {
            .head = cli_head(), .worker = worker, .from = {(char *)cursor.p, (uint32_t)cursor.n}};
        struct msg_worker_blocks_answer a;
        r = interrupted() ? -CV_CANCELLED : client_ask(cv, MSG_worker_blocks, msg_worker_blocks_desc(), &m, 0, &body);
        if (r == 0)
            r = msg_worker_blocks_answer_decode(body.p, body.n, &a);
        if (r < 0)
            return r;
        rec_for_each (drain_block, b, &a.blocks) {
            r = r < 0 ? r : each(arg, &b, b.inode != inode);
            inode = b.inode;
        }
        cursor.n = 0;
        if (r == 0 && a.next.n)
            r = buf_append(&cursor, a.next.p, a.next.n);
    } while (r == 0 && cursor.n);
    return r;
}

static int count_block(void *arg, const struct rec_drain_block *b, bool first_of_file)
{
    struct drain_count *c = arg;
    c->files += first_of_file;
    c->bytes += b->length;
    c->sole_bytes += b->copies == 1 ? b->length : 0;
    return 0;
}

int drain_count(struct curvine *cv, uint64_t worker, struct drain_count *ret)
{
    *ret = (struct drain_count){0};
    return each_block(cv, worker, count_block, ret);
}

struct giving_up {
    struct curvine *cv;
    uint64_t inode; /* the last that was noted */
};

static int note_lost(void *arg, const struct rec_drain_block *b, bool first_of_file)
{
    struct giving_up *g = arg;
    if (b->copies > 1 || !b->length || b->inode == g->inode)
        return 0;
    g->inode = b->inode;
    return cli_lost_add(g->cv, b->inode, b->index);
}

int drain_give_up(struct curvine *cv, uint64_t worker)
{
    return each_block(cv, worker, note_lost, &(struct giving_up){.cv = cv});
}

/* ---- one pass ----------------------------------------------------------------------------------------------------------- */

struct drain {
    struct curvine *cv;
    const struct drain_options *o;
    struct progress progress;
    struct thread_pool pool;
    bool first_pass, last_pass;             /* the first names the files it waits for, the last reports what stays */
    _Atomic uint64_t moved, waiting, stuck; /* blocks, in this pass */
    _Atomic unsigned waits_shown;
};

struct task {
    struct drain *drain;
    struct rec_drain_block block;
    bool first_of_file;
};

static void note_left(const struct task *t, int r, char *why)
{
    struct drain *d = t->drain;
    char name[64];
    for (char *c = why; *c; c++) /* a client chooses its own name */
        *c = *c >= ' ' && *c <= '~' ? *c : '?';
    snprintf(name, sizeof(name), "inode %" PRIu64 " block %u", t->block.inode, t->block.index);
    d->waiting += r == -ETXTBSY;
    d->stuck += r != -ETXTBSY;
    if (d->last_pass)
        progress_fail(&d->progress, r, name, why);
    else if (r == -ETXTBSY && d->first_pass && t->first_of_file && d->waits_shown++ < WAITS_SHOWN)
        progress_note(&d->progress, "waiting for inode %" PRIu64 ": %s", t->block.inode, why);
}

static void run_task(void *arg)
{
    struct task *t cleanup(freep) = arg;
    struct drain *d = t->drain;
    char why[BLOCK_MOVE_WHY_SIZE] = "its only worker is down";
    bool readable = d->o->up || t->block.copies > 1 || !t->block.length;
    int r = interrupted() ? -CV_CANCELLED : readable ? block_move(d->cv, d->o->worker, &t->block, why) : -CV_NO_WORKER;
    if (r == 0) {
        d->moved++;
        progress_add(&d->progress, t->first_of_file, t->block.length);
    } else if (r != -CV_CANCELLED) {
        note_left(t, r, why);
    }
}

static int push_task(void *arg, const struct rec_drain_block *b, bool first_of_file)
{
    struct drain *d = arg;
    struct task *t = malloc(sizeof(*t));
    if (!t)
        return -ENOMEM;
    *t = (struct task){d, *b, first_of_file};
    thread_pool_push(&d->pool, t);
    return 0;
}

static int pass(struct drain *d)
{
    d->moved = d->waiting = d->stuck = 0;
    int r = thread_pool_init(&d->pool, MOVES_AT_ONCE, run_task);
    if (r < 0)
        return r;
    r = each_block(d->cv, d->o->worker, push_task, d);
    thread_pool_fini(&d->pool);
    return r;
}

/* If the leader has changed meanwhile, it has no target for a block until the workers have registered with it. */
static void await_workers(struct curvine *cv)
{
    struct cluster_map map cleanup(cluster_map_fini) = {0};
    if (cluster_map_get(cv, &map) == 0)
        (void)cluster_map_settle(cv, &map); /* the next pass reports a master that does not answer */
}

/* A block that failed gets another try as long as others move: a full or dead target leaves the master's choice within seconds. */
int drain_run(struct cli *cli, struct curvine *cv, const struct drain_options *o, const struct drain_count *expected,
              struct drain_count *ret_left)
{
    struct drain d = {.cv = cv, .o = o, .first_pass = true};
    uint64_t moved_ns = clock_ns();
    int r;
    progress_start(&d.progress, cli, "drain", stderr);
    progress_expect(&d.progress, expected->files, expected->bytes);
    progress_counted(&d.progress);
    while ((r = pass(&d)) == 0 && (d.waiting || d.stuck) && !d.last_pass) {
        if (d.moved)
            moved_ns = clock_ns();
        d.first_pass = false;
        d.last_pass = !d.moved && (!d.waiting || clock_ns() - moved_ns >= o->wait_ms * NS_PER_MS);
        usleep(PAUSE_MS * 1000);
        if (d.stuck)
            await_workers(cv);
    }
    progress_end(&d.progress);
    return r < 0 ? r : drain_count(cv, o->worker, ret_left);
}
