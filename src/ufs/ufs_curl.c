/* SPDX-License-Identifier: Apache-2.0 */
/* Drives libcurl from an event loop. libcurl names the sockets to watch (socket_function) and its next timeout
 * (timer_function). We notify it of ready sockets, and then collect the requests that have ended. */
#include "ufs/ufs_curl.h"

#include <poll.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/os/descriptors.h"

#define BYTES_PER_ITERATION (1u << 20) /* the most bytes of one socket before the loop serves the others */
#define LOOKUPS_PER_S       32u        /* the most uncached DNS lookups a second, for one store on one loop */

struct socket_watch {
    struct io_watch watch;
    struct ufs_curl *curl;
};

/* Lets libcurl act on a socket, and collects the requests that have ended. When a request ends and libcurl has more
 * than CURLMOPT_MAXCONNECTS connections, it closes the oldest idle one. */
static void run_socket_action(struct ufs_curl *c, curl_socket_t s, int what)
{
    int count;
    curl_multi_setopt(c->multi, CURLMOPT_MAXCONNECTS,
                      descriptors_left(DESCRIPTORS_STORE_IDLE) > 0 ? (long)c->sockets_max : 1L);
    curl_multi_socket_action(c->multi, s, what, &count);
    for (const CURLMsg *m; (m = curl_multi_info_read(c->multi, &count));)
        if (m->msg == CURLMSG_DONE)
            c->ended(m->easy_handle, m->data.result);
}

/* Serves a ready socket several times in a row. libcurl 7 reads only one TLS record of 16 KiB in a call, and a loop
 * iteration for each record would cost as much as its decryption. */
static void on_ready(struct io_watch *watch, uint32_t events)
{
    struct ufs_curl *c = container_of(watch, struct socket_watch, watch)->curl;
    int what = (events & POLLIN ? CURL_CSELECT_IN : 0) | (events & POLLOUT ? CURL_CSELECT_OUT : 0);
    if (events & (POLLERR | POLLHUP))
        what |= CURL_CSELECT_IN | CURL_CSELECT_OUT;
    uint64_t before, until = c->moved_bytes + BYTES_PER_ITERATION;
    do {
        before = c->moved_bytes;
        run_socket_action(c, watch->fd, what);
    } while (c->moved_bytes > before && c->moved_bytes < until && !watch->stopping);
}

static void on_watch_stopped(struct io_watch *watch)
{
    struct socket_watch *w = container_of(watch, struct socket_watch, watch);
    struct ufs_curl *c = w->curl;
    free(w);
    if (--c->watches == 0 && c->closed)
        free(c);
}

static int socket_function(CURL *easy, curl_socket_t s, int what, void *user, void *socket_data)
{
    struct ufs_curl *c = user;
    struct socket_watch *w = socket_data;
    if (what == CURL_POLL_REMOVE) {
        if (w)
            io_watch_stop(&w->watch, on_watch_stopped);
        return 0;
    }
    uint32_t events = (what & CURL_POLL_IN ? POLLIN : 0) | (what & CURL_POLL_OUT ? POLLOUT : 0);
    if (w) {
        io_watch_change(&w->watch, events);
        return 0;
    }
    w = calloc(1, sizeof(*w));
    if (!w)
        return -1;
    w->curl = c;
    c->watches++;
    curl_multi_assign(c->multi, s, w);
    io_watch_start(c->loop, &w->watch, s, events, on_ready);
    return 0;
}

static void on_timer(struct loop_timer *timer)
{
    run_socket_action(container_of(timer, struct ufs_curl, timer), CURL_SOCKET_TIMEOUT, 0);
}

static int timer_function(CURLM *multi, long timeout_ms, void *user)
{
    struct ufs_curl *c = user;
    if (timeout_ms < 0)
        loop_timer_stop(c->loop, &c->timer);
    else
        loop_timer_start(c->loop, &c->timer, clock_ns() + (uint64_t)timeout_ms * NS_PER_MS);
    return 0;
}

/* ---- idle connections ---- */

static void count_idle(struct ufs_curl *c)
{
    const int count = max(c->sockets - c->requests, 0) + (c->multi && !c->requests ? UFS_CURL_DESCRIPTORS : 0);
    descriptors_add(DESCRIPTORS_STORE_IDLE, count - c->idle_count);
    c->idle_count = count;
}

static curl_socket_t open_socket(void *user, curlsocktype purpose, struct curl_sockaddr *address)
{
    struct ufs_curl *c = user;
    const int fd = socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
    const uint64_t now_s = loop_now(c->loop) / NS_PER_S;
    c->opened = c->opened_s == now_s ? c->opened + 1 : 1;
    c->opened_s = now_s;
    c->sockets += fd >= 0;
    count_idle(c);
    return fd;
}

static int close_socket(void *user, curl_socket_t s)
{
    struct ufs_curl *c = user;
    c->sockets--;
    count_idle(c);
    return close(s);
}

static void close_multi(struct ufs_curl *c)
{
    assert(!c->requests);
    if (c->multi)
        curl_multi_cleanup(c->multi); /* this also stops the watches of idle connections */
    c->multi = NULL;
    c->sockets = 0;
    loop_timer_stop(c->loop, &c->timer);
    loop_timer_stop(c->loop, &c->idle_timer);
    count_idle(c);
}

/* Closes the multi handle after a time without requests. That is the only way to close its connections, because libcurl
 * checks for old and dead ones only when a request begins. */
static void close_if_idle(struct loop_timer *timer)
{
    struct ufs_curl *c = container_of(timer, struct ufs_curl, idle_timer);
    const uint64_t now = loop_now(c->loop), idle_ns = descriptors_idle_ns(descriptors_left(DESCRIPTORS_STORE_IDLE));
    if (now >= c->used_ns + idle_ns)
        close_multi(c);
    else
        loop_timer_start(c->loop, timer, now + descriptors_idle_ns(0));
}

/* ---- requests ---- */

static bool open_multi(struct ufs_curl *c)
{
    if (!(c->multi = curl_multi_init()))
        return false;
    curl_multi_setopt(c->multi, CURLMOPT_SOCKETFUNCTION, socket_function);
    curl_multi_setopt(c->multi, CURLMOPT_SOCKETDATA, c);
    curl_multi_setopt(c->multi, CURLMOPT_TIMERFUNCTION, timer_function);
    curl_multi_setopt(c->multi, CURLMOPT_TIMERDATA, c);
    return true;
}

/* Spreads new connections over the store's IP addresses, because large stores limit the rate of each. libcurl shuffles
 * them only when it resolves the name, so we bypass its DNS cache. We do that at most LOOKUPS_PER_S times a second, or
 * a store that closes each connection would flood the resolver. */
static void spread_connections(const struct ufs_curl *c, CURL *easy)
{
    curl_easy_setopt(easy, CURLOPT_DNS_SHUFFLE_ADDRESSES, 1L);
    if (c->opened < LOOKUPS_PER_S || c->opened_s != loop_now(c->loop) / NS_PER_S)
        curl_easy_setopt(easy, CURLOPT_DNS_CACHE_TIMEOUT, 0L);
}

bool ufs_curl_add(struct ufs_curl *c, CURL *easy)
{
    curl_easy_setopt(easy, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    curl_easy_setopt(easy, CURLOPT_OPENSOCKETDATA, c);
    curl_easy_setopt(easy, CURLOPT_CLOSESOCKETFUNCTION, close_socket);
    curl_easy_setopt(easy, CURLOPT_CLOSESOCKETDATA, c);
    spread_connections(c, easy);
    loop_timer_stop(c->loop, &c->idle_timer);
    c->requests++;
    count_idle(c);
    return (c->multi || open_multi(c)) && curl_multi_add_handle(c->multi, easy) == CURLM_OK;
}

void ufs_curl_remove(struct ufs_curl *c, CURL *easy)
{
    if (c->multi)
        curl_multi_remove_handle(c->multi, easy);
    c->requests--;
    c->used_ns = loop_now(c->loop);
    count_idle(c);
    if (!c->requests)
        loop_timer_start(c->loop, &c->idle_timer,
                         c->used_ns + descriptors_idle_ns(min(descriptors_left(DESCRIPTORS_STORE_IDLE), (int64_t)0)));
}

/* ---- creating and closing ---- */

struct ufs_curl *ufs_curl_new(struct loop *loop, unsigned connections, void (*ended)(CURL *easy, CURLcode code))
{
    struct ufs_curl *c = malloc(sizeof(*c));
    if (!c)
        return NULL;
    *c = (struct ufs_curl){.loop = loop, .ended = ended, .sockets_max = (int)connections};
    loop_timer_init(&c->timer, on_timer);
    loop_timer_init(&c->idle_timer, close_if_idle);
    return c;
}

static void close_on_loop(struct loop_job *job)
{
    struct ufs_curl *c = container_of(job, struct ufs_curl, close_job);
    close_multi(c);
    c->closed = true;
    if (!c->watches)
        free(c);
}

void ufs_curl_close(struct ufs_curl *c)
{
    c->close_job.run = close_on_loop;
    loop_post(c->loop, &c->close_job);
}
