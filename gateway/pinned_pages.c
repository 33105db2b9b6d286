/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the files of workers pinned while sockets refer to their pages (pinned_pages.h). */
#include "gateway/pinned_pages.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

#include "base/clock.h"

#define UNREAD_MAX (128u << 20) /* a bound of a client's unread bytes: more than the queues of two sockets hold */

struct lent {
    void *pin;
    uint64_t end;
};

struct pinned_pages {
    struct list link;
    struct account *account;
    struct buf pins; /* an array of struct lent, oldest first */
    /* A duplicate of the connection's socket, kept after the gateway has closed it to watch the send queue; or -1. */
    int socket;
    int queued; /* bytes in the socket's send queue when it last shrank */
    uint64_t idle_ms, due_ms;
};

struct pinned_pages *pinned_pages_new(struct account *a)
{
    struct pinned_pages *l = must_have(malloc(sizeof(*l)));
    *l = (struct pinned_pages){.account = account_ref(a), .socket = -1, .queued = INT_MAX};
    return l;
}

static void unpin_until(struct pinned_pages *l, uint64_t position)
{
    struct lent *all = (struct lent *)l->pins.p;
    size_t n = 0;
    for (; n < l->pins.n / sizeof(*all) && all[n].end <= position; n++)
        curvine_pieces_done(NULL, all[n].pin);
    if (n)
        memmove(all, all + n, l->pins.n -= n * sizeof(*all));
}

static void pinned_pages_free(struct pinned_pages *l)
{
    unpin_until(l, UINT64_MAX);
    buf_fini(&l->pins);
    close_fd(l->socket);
    account_unref(l->account);
    free(l);
}

/* Adds a pin, a reference that keeps the worker from changing its file. The ranges of one block have equal pins, so
 * only one of them is kept. Pins of bytes that the client must have read by now are released. */
void pinned_pages_add(struct pinned_pages *l, void *pin, uint64_t end)
{
    struct lent *last = l->pins.n ? (struct lent *)(l->pins.p + l->pins.n) - 1 : NULL;
    if (last && last->pin == pin) {
        curvine_pieces_done(NULL, pin);
        last->end = end;
    } else {
        must(buf_append(&l->pins, &(struct lent){pin, end}, sizeof(struct lent)));
    }
    if (end > UNREAD_MAX)
        unpin_until(l, end - UNREAD_MAX);
}

/* Returns whether the socket may still hold unread bytes. A client has read the response if it has closed, or if it has
 * sent another request and has acknowledged every byte. */
static bool may_be_unread(int socket, bool closing)
{
    struct tcp_info info;
    socklen_t size = sizeof(info);
    int queued = 1;
    if (ioctl(socket, SIOCOUTQ, &queued) < 0 || getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) < 0)
        return true;
    if (!closing || info.tcpi_state == TCP_CLOSE_WAIT || info.tcpi_state == TCP_LAST_ACK)
        return queued > (closing ? 1 : 0); /* our FIN counts as one queued byte */
    return info.tcpi_state != TCP_CLOSE;
}

void pinned_pages_end(struct pinned_pages *l, struct pinned_backlog *all, int socket, bool closing, uint64_t idle_ms)
{
    if (!may_be_unread(socket, closing))
        return pinned_pages_free(l);
    l->idle_ms = idle_ms;
    l->due_ms = clock_ms() + idle_ms;
    if (closing && (l->socket = fcntl(socket, F_DUPFD_CLOEXEC, 0)) >= 0)
        shutdown(socket, SHUT_WR);
    pthread_mutex_lock(&all->lock);
    list_push_back(&all->list, &l->link);
    pthread_mutex_unlock(&all->lock);
}

void pinned_backlog_init(struct pinned_backlog *all)
{
    pthread_mutex_init(&all->lock, NULL);
    list_init(&all->list);
}

/* Returns whether an ended response still needs its references to the worker's files (pins). A client that still reads
 * gets more time. Any other client's connection is reset, because the kernel would keep sending pages that may then
 * change. */
static bool must_stay_pinned(struct pinned_pages *l, uint64_t now_ms)
{
    int queued;
    if (l->socket >= 0 && !may_be_unread(l->socket, true))
        return false;
    if (l->socket < 0 || ioctl(l->socket, SIOCOUTQ, &queued) < 0)
        return now_ms < l->due_ms;
    if (queued < l->queued) {
        l->queued = queued;
        l->due_ms = now_ms + l->idle_ms;
    }
    if (now_ms >= l->due_ms && queued > 1) /* our FIN counts as one queued byte */
        (void)setsockopt(l->socket, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    return now_ms < l->due_ms;
}

void pinned_backlog_collect(struct pinned_backlog *all, uint64_t now_ms)
{
    pthread_mutex_lock(&all->lock);
    list_for_each_safe (e, &all->list) {
        struct pinned_pages *l = list_entry(e, struct pinned_pages, link);
        if (now_ms != UINT64_MAX && must_stay_pinned(l, now_ms))
            continue;
        list_remove(e);
        pinned_pages_free(l);
    }
    pthread_mutex_unlock(&all->lock);
}
