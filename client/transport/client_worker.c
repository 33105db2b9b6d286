/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the map of the cluster's workers (MSG workers), and a connection to each that is needed, by unix socket to a
 * worker on this host if possible, otherwise by TCP. A worker that left the map loses its connections and its place in
 * the list. Only its struct stays, since open files and other threads may point at it.
 *
 * Silence is judged by worker: one that responds to any data loop is not silent. A single dead connection ends after 5
 * s. From then on, the reads of all loops wait only 0.2 s for that worker before they try the next.
 *
 * After 5 s of silence from a worker, all calls go elsewhere, and writes take a new grant. A read ends with
 * CV_NO_WORKER if the master counts all its owners as down, and we cannot reach them either. A write waits 5 s longer.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/os/boot_id.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/transport/client_transport.h"

#define MAP_AGAIN_MS    200
#define MAP_DEADLINE_MS 5000

#define PROBE_MS          2000 /* a ping follows this much silence */
#define SUSPECT_SILENT_MS 200

/* ---- the map ---------------------------------------------------------------------------------------------------- */

struct client_worker *client_worker_find(struct curvine *cv, uint64_t id)
{
    struct link *l = link_table_find(&cv->content->workers_by_id, id);
    return l ? container_of(l, struct client_worker, by_id) : NULL;
}

static void worker_free(struct client_worker *w)
{
    client_shared_leave(w);
    client_generations_fini(w);
    free(w->address);
    free(w->socket);
    client_holds_fini(&w->holds);
    pthread_mutex_destroy(&w->pace.lock);
    free(w);
}

static struct client_worker *worker_new(struct curvine *cv, uint64_t id)
{
    struct client_worker *w = calloc(1, sizeof(*w));
    if (!w)
        return NULL;
    w->cv = cv;
    w->id = id;
    link_table_add(&cv->content->workers_by_id, &w->by_id, id);
    client_holds_init(&w->holds);
    pthread_mutex_init(&w->pace.lock, NULL);
    return w;
}

/* Finds or makes the worker, and puts it into the list. NULL: no memory. */
static struct client_worker *enlist(struct curvine *cv, uint64_t id)
{
    struct client_content *c = cv->content;
    struct client_worker *w = client_worker_find(cv, id);
    if (w && !w->retired)
        return w;
    struct client_worker **workers = reallocarray(c->workers, c->worker_count + 1, sizeof(*workers));
    if (!workers)
        return NULL;
    c->workers = workers;
    if (!w && !(w = worker_new(cv, id)))
        return NULL;
    w->retired = false;
    return c->workers[c->worker_count++] = w;
}

static void retire(struct client_worker *w)
{
    w->retired = true;
    w->local = false;
    free(take(w->address));
    free(take(w->socket));
    client_links_close(w);
    client_shared_leave(w);
    if (w->tcp)
        rpc_client_close(take(w->tcp), NULL, NULL);
    if (w->unix_socket)
        rpc_client_close(take(w->unix_socket), NULL, NULL);
}

/* Retires the workers that the map lacks. A worker whose files are open here stays until a later map. */
static void retire_unlisted(struct client_content *c)
{
    for (unsigned i = c->worker_count; i-- > 0;) {
        struct client_worker *w = c->workers[i];
        if (w->listed || w->holds.open_count)
            continue;
        c->workers[i] = c->workers[--c->worker_count];
        retire(w);
    }
}

/* Stores a worker's address. A changed address closes the old connection, which ends its calls. */
static int set_address(char **at, struct rpc_client **client, struct text t)
{
    if (*at && text_equal(text_of(*at), t))
        return 0;
    char *copy = strndup(t.n ? t.p : "", t.n);
    if (!copy)
        return -ENOMEM;
    free(*at);
    *at = copy;
    if (*client)
        rpc_client_close(take(*client), NULL, NULL);
    return 0;
}

static void take_states(struct curvine *cv, const struct msg_workers_response *a)
{
    struct client_content *c = cv->content;
    for (unsigned i = 0; i < c->worker_count; i++)
        if (!(a->omitted >> worker_map_part(c->workers[i]->id) & 1))
            c->workers[i]->in = c->workers[i]->up = c->workers[i]->listed = false;
    rec_for_each (worker, r, &a->workers) {
        struct client_worker *w = enlist(cv, r.worker);
        if (!w)
            continue;
        w->listed = true;
        w->in = r.in;
        w->up = r.up;
        w->avoid = r.avoid;
        w->weight = r.weight;
        w->local = r.socket.n && r.boot.n && text_equal(r.boot, text_of(c->boot));
    }
}

/* Applies the workers' addresses. Call it after take_states(): a new address ends the waiting calls, which then
 * check whether the worker is up. */
static void take_addresses(struct curvine *cv, const struct msg_workers_response *a)
{
    rec_for_each (worker, r, &a->workers) {
        struct client_worker *w = client_worker_find(cv, r.worker);
        if (w && w->links &&
            !(text_equal(text_of(w->address), r.address) && text_equal(text_of(w->socket ?: ""), r.socket)))
            client_links_close(w);
        if (!w || w->retired || set_address(&w->address, &w->tcp, r.address) < 0 ||
            set_address(&w->socket, &w->unix_socket, r.socket) < 0) {
            /* The address could not be stored. Request the next map of workers in full, and not only its changes, so
             * that it brings this address again. */
            cv->content->map_has_digests = false;
            continue;
        }
        if (!w->unix_socket)
            client_shared_leave(w);
        if (w->local && w->holds.order < cv->resume.base) {
            client_holds_inherit(&w->holds, cv->resume.base);
            client_tick_start(cv);
        }
    }
}

static void on_map(struct client_master_call *m, int result)
{
    struct curvine *cv = m->user;
    struct client_content *c = cv->content;
    struct msg_workers_response a;
    if (result == 0)
        result = msg_workers_response_decode(m->response.p, m->response.n, &a);
    if (result == 0) {
        c->map_has_digests = a.digests.n == sizeof(c->map_digests);
        if (c->map_has_digests)
            memcpy(c->map_digests, a.digests.p, a.digests.n);
        take_states(cv, &a);
        result = client_worker_map_publish(c);
        take_addresses(cv, &a);
        retire_unlisted(c);
    }
    if (result == 0) {
        c->map_version = a.map_version;
        c->map_of_ns = c->map_requested_ns;
        c->map_known = true;
        c->map_stale = false;
    }
    client_master_call_fini(m);
    c->map_call = NULL;
    free(m);
    client_io_wake(&c->map_waiting);
}

static void request_map(struct curvine *cv)
{
    struct client_content *c = cv->content;
    if (c->map_call || cv->state == CLIENT_CLOSING)
        return;
    struct client_master_call *m = calloc(1, sizeof(*m));
    if (!m)
        return;
    m->user = cv;
    c->map_call = m;
    c->map_requested_ns = clock_ns();
    struct msg_workers q = {.digests = {(const char *)c->map_digests, c->map_has_digests ? sizeof(c->map_digests) : 0}};
    client_master_call(cv, m, MSG_workers, false, true, msg_workers_desc(), &q,
                       clock_ns() + MAP_DEADLINE_MS * NS_PER_MS, on_map);
}

bool client_map_ready(struct curvine *cv)
{
    if (!cv->content->map_known || cv->content->map_stale)
        request_map(cv);
    return cv->content->map_known;
}

void client_map_refresh(struct curvine *cv)
{
    struct client_content *c = cv->content;
    c->map_stale = true;
    if (clock_ns() > c->map_requested_ns + MAP_AGAIN_MS * NS_PER_MS)
        request_map(cv);
}

/* ---- connections ------------------------------------------------------------------------------------------------ */

/* Returns whether to use the worker's unix socket. Without a session we do not, since passed descriptors are valid
 * only as long as the session that got them. Nor do we for a worker that is down and unreachable: trying TCP is
 * enough to detect its return. */
bool client_worker_is_local(struct client_worker *w)
{
    uint64_t now = clock_ns();
    return w->local && (w->up || !w->lost_since_ns) && w->cv->session && now < client_session_until_ns(w->cv) &&
           now >= w->socket_failed_until_ns;
}

uint64_t client_near_worker(const struct curvine *cv)
{
    const struct client_content *c = cv->content;
    for (unsigned i = 0; i < c->worker_count; i++)
        if (c->workers[i]->local && c->workers[i]->up)
            return c->workers[i]->id;
    return 0;
}

struct rpc_client *client_worker_conn(struct client_worker *w, bool local_only)
{
    if (w->cv->state == CLIENT_CLOSING)
        return NULL;
    if (client_worker_is_local(w)) {
        if (!w->unix_socket)
            w->unix_socket = client_connect(w->cv->loop, w, w->socket, true);
        if (w->unix_socket)
            return w->unix_socket;
    }
    if (local_only)
        return NULL;
    if (!w->tcp)
        w->tcp = client_connect(w->cv->loop, w, w->address, false);
    return w->tcp;
}

bool client_worker_is_suspect(const struct client_worker *w)
{
    uint64_t failed_ns = max((uint64_t)w->silent_ns, (uint64_t)w->lost_since_ns);
    return failed_ns && (clock_ns() < failed_ns + CLIENT_SUSPECT_MS * NS_PER_MS || (!w->up && w->lost_since_ns));
}

bool client_worker_is_silent(struct client_worker *w, const struct rpc_call *call, uint64_t sent_ns, uint32_t limit_ms)
{
    bool local = rpc_call_client(call) == w->unix_socket;
    struct rpc_client *conn = local ? w->unix_socket : w->tcp;
    struct rpc_call *ping = local ? &w->unix_ping : &w->tcp_ping;
    uint64_t silent_ms = (clock_ns() - sent_ns) / NS_PER_MS;
    if (!conn || conn != rpc_call_client(call)) /* the connection is closing anyway */
        return false;
    if (rpc_client_lacks_descriptor(conn))
        return false;
    if (rpc_client_connected(conn)) {
        silent_ms = min(silent_ms, rpc_client_silent_ms(conn));
        if (!rpc_call_busy(ping)) {
            if (silent_ms >= CLIENT_WATCH_MS)
                client_probe(w, conn, ping, CLIENT_WATCH_MS);
            return false;
        }
    }
    return client_worker_is_silent_for(w, silent_ms, limit_ms);
}

bool client_worker_is_silent_for(struct client_worker *w, uint64_t silent_ms, uint32_t limit_ms)
{
    const bool suspect = client_worker_is_suspect(w);
    if (silent_ms < (suspect ? SUSPECT_SILENT_MS : limit_ms))
        return false;
    if (!suspect)
        w->silent_ns = clock_ns();
    return true;
}

void client_workers_probe(struct curvine *cv)
{
    for (unsigned i = 0; i < cv->content->worker_count; i++) {
        struct client_worker *w = cv->content->workers[i];
        client_probe(w, w->tcp, &w->tcp_ping, PROBE_MS);
        client_probe(w, w->unix_socket, &w->unix_ping, PROBE_MS);
    }
}

/* ---- beginning and end ------------------------------------------------------------------------------------------ */

int client_workers_init(struct curvine *cv)
{
    struct client_content *c = cv->content;
    list_init(&c->map_waiting);
    boot_id_text(c->boot);
    pthread_mutex_init(&c->map_lock, NULL);
    return link_table_init(&c->workers_by_id);
}

unsigned client_workers_close(struct curvine *cv, void (*closed)(void *arg), void *arg)
{
    struct client_content *c = cv->content;
    unsigned n = 0;
    for (unsigned i = 0; i < c->worker_count; i++) {
        struct client_worker *w = c->workers[i];
        client_links_close(w);
        n += !!w->tcp + !!w->unix_socket;
        if (w->tcp)
            rpc_client_close(take(w->tcp), closed, arg);
        if (w->unix_socket)
            rpc_client_close(take(w->unix_socket), closed, arg);
    }
    return n + client_tasks_close(cv, closed, arg);
}

void client_workers_fini(struct curvine *cv)
{
    struct client_content *c = cv->content;
    for (uint32_t i = 0; c->workers_by_id.buckets && i <= c->workers_by_id.mask; i++)
        for (struct link *l; (l = c->workers_by_id.buckets[i]);) {
            link_table_remove(&c->workers_by_id, l);
            worker_free(container_of(l, struct client_worker, by_id));
        }
    link_table_fini(&c->workers_by_id);
    free(c->workers);
    client_worker_map_unref(c->worker_map);
}
