/* SPDX-License-Identifier: Apache-2.0 */
/* Monitors the drain of a worker, and records the files that its removal loses (drain.h). */
#include "cli/node/drain.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/error_text.h"
#include "cli/progress/interrupt.h"
#include "cli/progress/progress.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/lost.h"
#include "cli/rpc/repair.h"
#include "client/rpc/client_query.h"

#define PAUSE_MS      250ull /* the pause between two polls */
#define STEP_MS       50
#define RETRY_MS      3000ull   /* time for the master to replace a full or dead target of a copy */
#define STALL_MS      120000ull /* give up after this long without progress, if the leader knows no reason */
#define REQUESTED_MAX 100u      /* the most files whose repair state one poll requests */
#define WAITS_SHOWN   10

typedef int block_fn(void *arg, const struct rec_drain_block *b, bool first_of_file);

static int each_block(struct curvine *cv, uint64_t worker, block_fn *each, void *arg)
{
    struct buf cursor cleanup(buf_fini) = {};
    uint64_t inode = 0;
    int r;
    do {
        struct buf body cleanup(buf_fini) = {};
        struct msg_worker_blocks m = {
            .head = cli_head(), .worker = worker, .from = {(char *)cursor.p, (uint32_t)cursor.n}};
        struct msg_worker_blocks_response a;
        r = interrupted() ? -CV_CANCELLED : client_query(cv, MSG_worker_blocks, msg_worker_blocks_desc(), &m, 0, &body);
        if (r == 0)
            r = msg_worker_blocks_response_decode(body.p, body.n, &a);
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
    *ret = (struct drain_count){};
    return each_block(cv, worker, count_block, ret);
}

struct giving_up {
    struct curvine *cv;
    uint64_t inode; /* the file of the last block handled, so that its further blocks are skipped */
    uint64_t saved;
};

static int note_lost(void *arg, const struct rec_drain_block *b, bool first_of_file)
{
    struct giving_up *g = arg;
    if (b->copies > 1 || !b->length || b->inode == g->inode)
        return 0;
    g->inode = b->inode;
    const bool saved = cli_is_saved(g->cv, b->inode);
    g->saved += saved;
    return saved ? 0 : cli_lost_add(g->cv, b->inode, b->index);
}

int drain_give_up(struct curvine *cv, uint64_t worker, uint64_t *ret_saved)
{
    struct giving_up g = {.cv = cv};
    const int r = each_block(cv, worker, note_lost, &g);
    *ret_saved = g.saved;
    return r;
}

/* ---- following the drain ---------------------------------------------------------------------------------------- */

struct drain {
    struct curvine *cv;
    const struct drain_options *o;
    struct progress progress;
    struct drain_count left, done;
    struct buf requested; /* packed inodes of the first remaining files that can be read */
    uint64_t inode;       /* the last inode in `requested` */
    unsigned waits_shown;
};

static bool is_readable(const struct drain *d, const struct rec_drain_block *b)
{
    return d->o->up || b->copies > 1 || !b->length;
}

static int visit_block(void *arg, const struct rec_drain_block *b, bool first_of_file)
{
    struct drain *d = arg;
    uint8_t id[8];
    count_block(&d->left, b, first_of_file);
    if (!is_readable(d, b) || b->inode == d->inode || d->requested.n == sizeof(id) * REQUESTED_MAX)
        return 0;
    put_le64(id, d->inode = b->inode);
    return buf_append(&d->requested, id, sizeof(id));
}

/* Polls the drain's progress. Returns 1 if something has moved. */
static int poll_drain(struct drain *d, const struct drain_count *expected)
{
    const struct drain_count before = d->left;
    d->left = (struct drain_count){};
    d->requested.n = d->inode = 0;
    int r = each_block(d->cv, d->o->worker, visit_block, d);
    if (r < 0)
        return r;
    uint64_t files = max(expected->files - min(d->left.files, expected->files), d->done.files);
    uint64_t bytes = max(expected->bytes - min(d->left.bytes, expected->bytes), d->done.bytes);
    progress_add(&d->progress, files - d->done.files, bytes - d->done.bytes);
    d->done = (struct drain_count){.files = files, .bytes = bytes};
    return d->left.files < before.files || d->left.bytes < before.bytes;
}

static void fail_block(struct drain *d, uint64_t inode, uint32_t index, int error, const char *why)
{
    char name[64];
    snprintf(name, sizeof(name), "inode %" PRIu64 " block %u", inode, index);
    progress_fail(&d->progress, error, name, why);
}

static int fail_if_unreadable(void *arg, const struct rec_drain_block *b, bool first_of_file)
{
    if (!is_readable(arg, b))
        fail_block(arg, b->inode, b->index, -CV_NO_WORKER, "its only worker is down");
    return 0;
}

static void report_failure(struct drain *d, const struct rec_repair_failure *f, bool is_final)
{
    char why[32 + ERROR_TEXT_SIZE]; /* sized for a worker's id and its error */
    snprintf(why, sizeof(why), TEXT_FMT, TEXT_ARG(f->why));
    for (char *c = why; *c; c++) /* the text may contain a name that a client chose */
        *c = *c >= ' ' && *c <= '~' ? *c : '?';
    if (is_final)
        fail_block(d, f->inode, f->index, -(int)f->error, why);
    else if (f->error == ETXTBSY && d->waits_shown++ < WAITS_SHOWN)
        progress_note(&d->progress, "waiting for inode %" PRIu64 ": %s", f->inode, why);
}

/* Returns 1 if waiting longer for the drain is useless. It judges only the files whose move was requested
 * (d->requested). The other files are judged once these have moved. */
static int should_give_up(struct drain *d, uint64_t idle_ms)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_repair_status_response a;
    uint32_t open = 0, shown = d->waits_shown;
    int r = cli_repair_status(d->cv, (struct text){(char *)d->requested.p, (uint32_t)d->requested.n}, &body, &a);
    if (r < 0)
        return r;
    rec_for_each (repair_failure, f, &a.files)
        open += f.error == ETXTBSY || f.error == CV_STALE_EPOCH; /* a writer keeps the copy from completing */
    bool all_held_up = a.files.count == d->requested.n / sizeof(uint64_t);
    bool is_final =
        all_held_up ? idle_ms >= (open ? d->o->wait_ms : RETRY_MS) : idle_ms >= max(d->o->wait_ms, STALL_MS);
    rec_for_each (repair_failure, f, &a.files)
        if (is_final || !shown)
            report_failure(d, &f, is_final);
    return is_final;
}

/* Polls until the drain ends. Each poll makes the master read all extent rows, so the pause between polls is at least
 * twice as long as a poll. */
static int watch(struct drain *d, const struct drain_count *expected)
{
    for (uint64_t moved_ms = clock_ms();;) {
        uint64_t began_ms = clock_ms();
        int r = poll_drain(d, expected);
        if (r < 0 || !d->requested.n)
            return r;
        moved_ms = r ? clock_ms() : moved_ms;
        if (!r && (r = should_give_up(d, clock_ms() - moved_ms)) != 0)
            return r;
        for (uint64_t until_ms = clock_ms() + max(2 * (clock_ms() - began_ms), PAUSE_MS);
             clock_ms() < until_ms && !interrupted();)
            usleep(STEP_MS * 1000);
    }
}

int drain_run(struct cli *cli, struct curvine *cv, const struct drain_options *o, const struct drain_count *expected,
              struct drain_count *ret_left)
{
    struct drain d = {.cv = cv, .o = o, .left = *expected};
    progress_start(&d.progress, cli, "drain", stderr);
    progress_expect(&d.progress, expected->files, expected->bytes);
    progress_counted(&d.progress);
    int r = watch(&d, expected);
    d.progress.hinted = -CV_NO_WORKER; /* suppress the advice to start this worker */
    if (r >= 0 && !o->up && d.left.sole_bytes)
        r = each_block(cv, o->worker, fail_if_unreadable, &d);
    progress_end(&d.progress);
    buf_fini(&d.requested);
    *ret_left = d.left;
    return min(r, 0);
}
