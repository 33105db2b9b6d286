/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Performs one read of a light file on the data loops, which spares the control loop. It tries only one owner. After
 * any error its caller takes the general path.
 *
 *      [block_keep at this host's worker --keeps a copy--> block_read there] --otherwise--> block_read at the owner
 *
 * In a data set that outgrows the host's share for copies, block_keep is always refused. So a fixed sample of the
 * inodes (*probes*) always sends it. While the probes get no copies, the other inodes skip it. The next block_keep
 * reports the skipped bytes, or the worker would believe that the data set fits.
 */
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/read/client_read.h"
#include "client/rpc/client_read_response.h"

#define PROBE_EVERY 64u /* one inode in this many always sends block_keep, as a sample */
/* MSG block_keep asks this host's worker to keep a copy of a remote block. A fixed sample of the inodes always sends
 * it. After this many refusals for those, the other inodes stop sending it. Each kept copy cancels two refusals. */
#define REFUSALS_MIN 4u
#define REFUSALS_MAX 5u
#define SKIP_MS      10000 /* block_keep is skipped for this long after the last refusal */
#define WATCH_NS     (CLIENT_WATCH_MS * NS_PER_MS)

static void route_to_data_loop(struct client_light_fetch *f);

/* ---- whether to send block_keep ---- */

static struct client_probes *probes_of(const struct client_light_fetch *f)
{
    struct client_routes *s = &f->cv->content->routes;
    return &s->probes[f->read.block.attachment % array_size(s->probes)];
}

static bool is_probe(const struct client_light_fetch *f)
{
    return hash_u64(f->read.block.inode) % PROBE_EVERY == 0;
}

static bool skips_home(const struct client_light_fetch *f)
{
    const struct client_probes *p = probes_of(f);
    return !is_probe(f) && p->refusals >= REFUSALS_MIN && clock_ns() < p->refused_ns + SKIP_MS * NS_PER_MS;
}

/* Counts whether this host's worker has agreed to keep a copy of a remote block, for one of the sampled inodes that
 * always request that (MSG block_keep). Threads may overwrite each other's counts. That only shifts the moment at which
 * the other inodes stop or resume sending the request. */
static void note_probe(const struct client_light_fetch *f, bool keeps)
{
    struct client_probes *p = probes_of(f);
    const uint32_t refusals = p->refusals;
    p->refusals = keeps ? refusals - min(refusals, 2u) : min(refusals + 1, REFUSALS_MAX);
    if (!keeps)
        p->refused_ns = clock_ns();
}

/* ---- on a data loop ---- */

static void call_ended(struct client_light_fetch *f, const struct rpc_frame *response)
{
    loop_timer_stop(f->route.loop, &f->watch);
    client_link_used(f->route.link, response);
}

static bool is_shunned(const struct client_worker *w)
{
    struct client_worker_map *m = client_worker_map_get(w->cv->content);
    const bool is_sick =
        client_worker_map_find(m, w->id) && m->entries[client_worker_map_place(m, w->id)].avoid & WORKER_AVOID_SICK;
    client_worker_map_unref(m);
    return is_sick || w->pace.avoided;
}

/* Cancels a pending read if the caller has given up, or if it is late and its worker is silent or known to be slow.
 * Lateness alone is no reason, because the worker may be fetching from a store. */
static void on_watch(struct loop_timer *timer)
{
    struct client_light_fetch *f = container_of(timer, struct client_light_fetch, watch);
    const bool is_late = clock_ns() >= f->mark.sent_ns + CLIENT_READ_SILENT_MS * NS_PER_MS;
    if (f->cancelled ||
        (is_late && (is_shunned(f->route.worker) || client_link_silent_ms(f->route.link) >= CLIENT_READ_SILENT_MS)))
        rpc_client_cancel(&f->rpc);
    else
        loop_timer_start(f->route.loop, &f->watch, clock_ns() + WATCH_NS);
}

static void call(struct client_light_fetch *f, uint16_t type, const void *message, uint64_t deadline_ns)
{
    f->mark = client_pace_mark(f->route.worker);
    struct rpc_client *conn = client_link_use(f->route.link);
    loop_timer_start(f->route.loop, &f->watch, f->mark.sent_ns + WATCH_NS);
    rpc_client_call(conn, &f->rpc, type, message_desc(type), message, min(deadline_ns, f->deadline_ns));
}

static void leave_home(struct client_light_fetch *f)
{
    *f->copy = COPY_REFUSED;
    f->tries_home = false;
    route_to_data_loop(f);
}

static void on_read(struct rpc_call *rpc, int result, const struct rpc_frame *frame)
{
    struct client_light_fetch *f = container_of(rpc, struct client_light_fetch, rpc);
    struct msg_block_read_response a = {};
    call_ended(f, frame);
    if (result == 0)
        result = client_read_check_response(frame, f->read.offset, f->read.length, &a);
    if (result == 0 && a.length != f->read.length)
        result = -ENODATA;
    client_pace_note(f->route.worker, f->mark, &f->read, result, &a);
    if (result == 0)
        client_report_received(f->cv, &f->read.block, a.length, a.missed, f->route.is_local);
    if (result == 0 || !f->route.is_home)
        return f->done(f, result);
    leave_home(f);
}

/* Sends block_read with half of the remaining time, but at least a second. After a failure, the normal read path needs
 * the rest. */
static void send_read(struct client_light_fetch *f, uint32_t flags)
{
    const uint64_t now = clock_ns(), left = f->deadline_ns - min(now, f->deadline_ns);
    f->read.flags = flags;
    f->pinned = (struct rpc_pinned_buffers){.into = f->buffer, .into_n = f->read.length};
    f->rpc = (struct rpc_call){.done = on_read, .pinned = &f->pinned};
    call(f, MSG_block_read, &f->read, now + max(left / 2, NS_PER_S));
}

static void on_verdict(struct rpc_call *rpc, int result, const struct rpc_frame *frame)
{
    struct client_light_fetch *f = container_of(rpc, struct client_light_fetch, rpc);
    call_ended(f, frame);
    const bool keeps = client_copy_verdict(f->route.worker, result, frame) == KEEP_NOW;
    if (is_probe(f))
        note_probe(f, keeps);
    if (!keeps)
        return leave_home(f);
    *f->copy = COPY_KEPT;
    send_read(f, BLOCK_HOST_COPY);
}

static void request_from_home(struct client_light_fetch *f)
{
    const struct msg_block_keep m = {.block = f->read.block,
                                     .offset = f->read.offset,
                                     .skipped = atomic_exchange(&f->cv->content->routes.skipped_bytes, 0)};
    f->rpc = (struct rpc_call){.done = on_verdict};
    call(f, MSG_block_keep, &m, clock_ns() + CLIENT_COPY_REQUEST_MS * NS_PER_MS);
}

/* Starts the read on its data loop. Only one read of an open file asks this host's worker to keep a copy (MSG
 * block_keep), because the worker would count a second request as a second use of the block. Until its response, other
 * reads only accept data that this worker already has. */
static void on_arrived(struct loop_job *job)
{
    struct client_light_fetch *f = container_of(job, struct client_light_fetch, route.job);
    enum client_light_copy was = COPY_UNREQUESTED;
    if (!f->route.is_home) {
        if (f->route.has_home && *f->copy == COPY_UNREQUESTED)
            f->cv->content->routes.skipped_bytes += f->read.length;
        send_read(f, 0);
    } else if (atomic_compare_exchange_strong(f->copy, &was, COPY_REQUESTING)) {
        request_from_home(f);
    } else {
        send_read(f, was == COPY_KEPT ? BLOCK_HOST_COPY : BLOCK_NO_FILL);
    }
}

/* ---- finding the loop ---- */

static int try_send(struct client_light_fetch *f)
{
    f->route.job.run = on_arrived;
    return f->cancelled ? -CV_CANCELLED : client_routes_send(f->cv, f->read.block.inode, f->tries_home, &f->route);
}

static void on_control_loop(struct loop_job *job)
{
    struct client_light_fetch *f = container_of(job, struct client_light_fetch, route.job);
    client_routes_publish(f->cv);
    const int r = try_send(f);
    if (r < 0)
        f->done(f, r);
}

static void route_to_data_loop(struct client_light_fetch *f)
{
    if (try_send(f) == 0)
        return;
    f->route.job.run = on_control_loop;
    loop_post(f->cv->loop, &f->route.job);
}

void client_light_fetch_start(struct client_light_fetch *f)
{
    loop_timer_init(&f->watch, on_watch);
    f->tries_home = *f->copy == COPY_UNREQUESTED ? !skips_home(f) : *f->copy != COPY_REFUSED;
    route_to_data_loop(f);
}
