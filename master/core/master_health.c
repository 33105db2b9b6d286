/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that sends the master's heartbeats to its journal. */
#include "master/core/master_health.h"

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/thread.h"
#include "wire/frame.h"
#include "wire/link.h"
#include "wire/message.h"

struct master_health {
    struct net_address address;
    uint64_t master, beat;
    int fd; /* the connection to the journal; only the thread uses it */
    struct thread thread;
};

/* Sends one heartbeat. A connection that would block is dropped, and the next heartbeat reconnects. */
static void beat_once(struct master_health *h)
{
    if (h->fd < 0 && net_socket(&h->address, &h->fd) < 0)
        return;
    uint8_t out[FRAME_HEADER_SIZE + 32];
    struct msg_link_health m = {.beat = ++h->beat, .master = h->master};
    size_t n = (size_t)(wire_put(msg_link_health_desc(), &m, out + FRAME_HEADER_SIZE) - out - FRAME_HEADER_SIZE);
    struct frame_header head = {
        .type = MSG_link_health,
        .flags = FRAME_ONE_WAY,
        .body_len = (uint32_t)n,
        .body_crc = crc32c(0, out + FRAME_HEADER_SIZE, n),
    };
    frame_encode(&head, out);
    /* A unix socket connects at once or not at all. A connected one returns EISCONN. */
    bool connected = connect(h->fd, &h->address.any, h->address.n) == 0 || errno == EISCONN;
    ssize_t sent = connected ? send(h->fd, out, FRAME_HEADER_SIZE + n, MSG_NOSIGNAL | MSG_DONTWAIT) : -1;
    if (sent != (ssize_t)(FRAME_HEADER_SIZE + n))
        h->fd = close_fd(h->fd);
}

static void *health_main(void *arg)
{
    struct master_health *h = arg;
    do
        beat_once(h);
    while (thread_sleep(&h->thread, clock_ns() + LINK_HEALTH_MS * NS_PER_MS));
    h->fd = close_fd(h->fd);
    return NULL;
}

int master_health_new(const struct net_address *address, uint64_t master, struct master_health **ret)
{
    struct master_health *h = calloc(1, sizeof(*h));
    if (!h)
        return -ENOMEM;
    *h = (struct master_health){.address = *address, .master = master, .fd = -1};
    *ret = h;
    return 0;
}

int master_health_start(struct master_health *h)
{
    return thread_start(&h->thread, "health", health_main, h);
}

struct master_health *master_health_free(struct master_health *h)
{
    if (!h)
        return NULL;
    thread_join(&h->thread);
    free(h);
    return NULL;
}
