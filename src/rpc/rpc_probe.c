/* SPDX-License-Identifier: Apache-2.0 */
/* Probes the network to daemons with blocking sockets, one thread for each target (rpc_probe.h). */
#include "rpc/rpc_probe.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/thread.h"
#include "io/net.h"
#include "rpc/rpc_client.h"

#define TIMEOUT_MAX_MS 10000u
#define PINGS          3
#define PING_BYTES     8u
#define LARGE_BYTES    32768u /* the size of the large ping: several jumbo frames */

struct probe {
    char address[300];
    enum rpc_role role;
    uint64_t deadline_ns;
    pthread_t thread;
    bool runs;
    int fd;
    struct rec_probe_result result;
    uint8_t frame[FRAME_HEADER_SIZE + LARGE_BYTES];
};

static int wait_for(struct probe *p, short events)
{
    for (;;) {
        uint64_t now = clock_ns();
        if (now >= p->deadline_ns)
            return -ETIMEDOUT;
        if (poll(&(struct pollfd){.fd = p->fd, .events = events}, 1, (int)((p->deadline_ns - now) / NS_PER_MS) + 1) > 0)
            return 0;
    }
}

/* Sends (POLLOUT) or receives (POLLIN) the first n bytes of p->frame. */
static int transfer(struct probe *p, short direction, size_t n)
{
    for (size_t at = 0; at < n;) {
        int r = wait_for(p, direction);
        if (r < 0)
            return r;
        ssize_t done = direction == POLLOUT ? send(p->fd, p->frame + at, n - at, MSG_NOSIGNAL)
                                            : recv(p->fd, p->frame + at, n - at, 0);
        if (done == 0 || (done < 0 && errno != EAGAIN && errno != EINTR))
            return done ? -errno : -CV_CLOSED;
        at += done > 0 ? (size_t)done : 0;
    }
    return 0;
}

/* Makes one blocking call. The request's body is in p->frame after the header. The response's body arrives at the
 * start of p->frame. Returns its length. */
static int call(struct probe *p, uint16_t type, uint32_t n)
{
    struct frame_header h = {
        .type = type, .request_id = 1, .body_len = n, .body_crc = crc32c(0, p->frame + FRAME_HEADER_SIZE, n)};
    frame_encode(&h, p->frame);
    int r = transfer(p, POLLOUT, FRAME_HEADER_SIZE + n);
    if (r == 0)
        r = transfer(p, POLLIN, FRAME_HEADER_SIZE);
    if (r == 0 && (frame_decode(p->frame, &h) < 0 || h.body_len > LARGE_BYTES || h.data_len || h.aux > INT16_MAX))
        r = -CV_BAD_MESSAGE;
    if (r == 0)
        r = h.aux ? -(int)h.aux : transfer(p, POLLIN, h.body_len);
    return r < 0 ? r : (int)h.body_len;
}

static uint32_t us_since(uint64_t began_ns)
{
    return (uint32_t)((clock_ns() - began_ns) / 1000 + 1);
}

static int connect_to(struct probe *p, const struct net_address *a)
{
    int error = 0, mtu = 0;
    socklen_t size = sizeof(int);
    uint64_t began_ns = clock_ns();
    p->fd = close_fd(p->fd);
    int r = net_is_unix(a) ? -EAFNOSUPPORT : net_socket(a, &p->fd);
    if (r == 0 && connect(p->fd, &a->any, a->n) < 0)
        r = errno == EINPROGRESS ? wait_for(p, POLLOUT) : -errno;
    if (r == 0)
        r = getsockopt(p->fd, SOL_SOCKET, SO_ERROR, &error, &size) < 0 ? -errno : -error;
    if (r < 0)
        return r;
    p->result.round_trip_us = us_since(began_ns);
    bool v6 = a->any.sa_family == AF_INET6;
    (void)getsockopt(p->fd, v6 ? IPPROTO_IPV6 : IPPROTO_IP, v6 ? IPV6_MTU : IP_MTU, &mtu, &size);
    p->result.mtu = (uint32_t)mtu;
    return 0;
}

static int greet(struct probe *p)
{
    static const struct rpc_self self = {.role = RPC_PROBE, .program = "cv doctor"};
    struct msg_hello hello;
    struct msg_hello_response response;
    rpc_hello_fill(&self, &hello);
    wire_put(msg_hello_desc(), &hello, p->frame + FRAME_HEADER_SIZE);
    int r = call(p, MSG_hello, (uint32_t)wire_size(msg_hello_desc(), &hello));
    if (r < 0 || (r = msg_hello_response_decode(p->frame, (size_t)r, &response)) < 0)
        return r;
    p->result.node = response.node;
    for (unsigned i = 0; r >= 0 && i < PINGS; i++) {
        uint64_t began_ns = clock_ns();
        r = call(p, MSG_ping, PING_BYTES);
        p->result.round_trip_us = min(p->result.round_trip_us, us_since(began_ns));
    }
    return r;
}

static int take_steps(struct probe *p)
{
    struct net_address addresses[NET_CANDIDATES_MAX];
    int count = net_resolve(p->address, p->role == RPC_MASTER ? MASTER_PORT : 0, addresses, NET_CANDIDATES_MAX), r = -1;
    if (count < 0)
        return count;
    p->result.reached = PROBE_RESOLVED;
    /* Like a client, go on with the next address if one is silent. Each gets half of the time that is left. */
    const uint64_t deadline_ns = p->deadline_ns;
    for (int i = 0; i < count && r < 0; i++) {
        const uint64_t now_ns = min(clock_ns(), deadline_ns);
        p->deadline_ns = i + 1 < count ? now_ns + (deadline_ns - now_ns) / 2 : deadline_ns;
        r = connect_to(p, &addresses[i]);
    }
    p->deadline_ns = deadline_ns;
    if (r < 0 || p->role == RPC_JOURNAL)
        return r;
    p->result.reached = PROBE_CONNECTED;
    if ((r = greet(p)) < 0)
        return r;
    p->result.reached = PROBE_GREETED;
    return call(p, MSG_ping, LARGE_BYTES);
}

static void *probe_main(void *arg)
{
    struct probe *p = arg;
    int r = take_steps(p);
    if (r < 0)
        p->result.error = (uint32_t)-r;
    else
        p->result.reached = PROBE_ALL;
    close_fd(p->fd);
    return NULL;
}

int rpc_probe(const struct msg_net_probe *m, struct buf *response)
{
    if (m->targets.count > PROBE_TARGETS_MAX)
        return -EINVAL;
    struct probe *probes cleanup(freep) = calloc(m->targets.count + 1, sizeof(*probes));
    struct buf results cleanup(buf_fini) = {};
    uint32_t n = 0;
    int r = 0;
    if (!probes)
        return -ENOMEM;
    rec_for_each (probe_target, t, &m->targets) {
        struct probe *p = &probes[n++];
        snprintf(p->address, sizeof(p->address), TEXT_FMT, TEXT_ARG(t.address));
        p->role = t.role;
        p->fd = -1;
        p->deadline_ns = clock_ns() + min(m->timeout_ms, TIMEOUT_MAX_MS) * NS_PER_MS;
        p->runs = thread_spawn("probe", 0, probe_main, p, &p->thread) == 0;
    }
    for (struct probe *p = probes; p < probes + n; p++) {
        if (p->runs)
            pthread_join(p->thread, NULL);
        if (!p->runs || rec_probe_result_append(&results, &p->result) < 0)
            r = -ENOMEM;
    }
    return r < 0 ? r
                 : msg_net_probe_response_encode(&(struct msg_net_probe_response){wire_list_of(&results, n)}, response);
}

/* ---- in a daemon ------------------------------------------------------------------------------------------------ */

static struct {
    atomic_bool busy; /* the thread that sets this flag owns the other fields */
    struct io_op op;
    struct rpc_request *request;
    struct buf response;
} served;

static int serve_work(void *arg)
{
    struct msg_net_probe m;
    int r = msg_net_probe_decode(served.request->body, served.request->header.body_len, &m);
    return r < 0 ? r : rpc_probe(&m, &served.response);
}

static void serve_done(struct io_op *op, int result)
{
    rpc_respond_body(served.request, result, 0, served.response.p, (uint32_t)served.response.n);
    buf_fini(&served.response);
    served.busy = false;
}

void rpc_probe_serve(struct loop *loop, struct rpc_request *q)
{
    if (atomic_exchange(&served.busy, true))
        return rpc_respond(q, -CV_BUSY, 0, NULL, NULL);
    served.request = q;
    io_work(loop, &served.op, serve_work, NULL, serve_done);
}
