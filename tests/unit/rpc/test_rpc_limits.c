/* SPDX-License-Identifier: Apache-2.0 */
/* What one client may take of a server: connections, turns, parked requests and unread answers. Clients are plain
 * sockets. */
#include <netinet/in.h>
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "rpc/rpc_server.h"
#include "rpc/rpc_share.h"
#include "tests/unit/rpc/raw_frame.h"

enum { ANSWERED = MSG_getattr, PARKED = MSG_readlink, LARGE = MSG_readdir, LARGE_BYTES = 1 << 20 };

#define UNTIL(condition)                                                                                               \
    for (uint64_t until = unit_deadline_ns(20); !(condition); sched_yield())                                           \
        if (clock_ns() > until)                                                                                        \
    ck_abort_msg("waited for: " #condition)

static struct loop *loop;
static struct rpc_server *server;
static struct rpc_metrics metrics;
static struct list parked;
static _Atomic uint32_t taken[2]; /* PARKED, LARGE */
static char path[160];
static uint8_t zeros[LARGE_BYTES], body[LARGE_BYTES];

static void nothing(struct rpc_release *r)
{
}

static void on_request(struct rpc_request *q, void *user)
{
    static struct rpc_release release = {nothing};
    if (q->header.type == ANSWERED)
        return rpc_respond(q, 0, 0, NULL, NULL);
    taken[q->header.type == LARGE]++;
    if (q->header.type == LARGE)
        return rpc_respond_lent(q, 0, NULL, NULL, zeros, sizeof(zeros), &release);
    rpc_request_park(q);
    list_push_back(&parked, &q->link);
}

static void begin(uint32_t connections)
{
    const struct rpc_server_options o = {.self = {.role = RPC_MASTER, .program = "test"},
                                         .connections_max = connections,
                                         .hello_ms = 60000,
                                         .limits = {.send_high = 128 << 20, .send_max = 256 << 20, .metrics = &metrics},
                                         .request = on_request};
    log_set_level(LOG_LEVEL_ERROR);
    list_init(&parked);
    snprintf(path, sizeof(path), "unix:%s/s", unit_tempdir());
    ck_assert_int_eq(loop_new(&(struct loop_options){.name = "server", .backend = LOOP_EPOLL}, &loop), 0);
    ck_assert_int_eq(rpc_server_new(loop, &o, &server), 0);
    ck_assert_int_eq(rpc_server_listen(server, "127.0.0.1:0", 0, 0), 0);
    ck_assert_int_eq(rpc_server_listen(server, path, 0, 0600), 0);
    ck_assert_int_eq(loop_start(loop), 0);
}

static void on_stopped(void *arg)
{
    loop_stop(loop);
}

static int stop(void *arg)
{
    rpc_server_stop(server, 0, on_stopped, NULL);
    for (struct list *e; (e = list_pop_front(&parked));)
        rpc_respond(list_entry(e, struct rpc_request, link), 0, 0, NULL, NULL);
    return 0;
}

static void end(void)
{
    loop_call(loop, stop, NULL);
    loop_join(loop);
    rpc_server_free(server);
    loop_free(loop);
}

/* From 127.0.0.HOST; host 0 takes the unix socket. */
static int dial(uint32_t host)
{
    const struct sockaddr_in from = {AF_INET, 0, {htonl(INADDR_LOOPBACK - 1 + host)}};
    struct net_address a;
    int fd = socket(host ? AF_INET : AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(net_parse(host ? "127.0.0.1" : path, rpc_server_port(server), &a), 0);
    ck_assert(!host || bind(fd, (const struct sockaddr *)&from, sizeof(from)) == 0);
    ck_assert_int_eq(connect(fd, &a.any, a.n), 0);
    return fd;
}

/* The error in the next answer. */
static uint32_t answer_of(int fd)
{
    struct frame_header h;
    ck_assert(raw_frame(fd, &h, body, sizeof(body), ENDS_MS));
    return h.aux;
}

/* The socket, or the error with which it is refused. */
static int greet(uint32_t host, enum rpc_role role)
{
    struct buf encoded cleanup(buf_fini) = {};
    struct msg_hello hello;
    int fd = dial(host);
    rpc_hello_fill(&(struct rpc_self){.role = role, .program = "test"}, &hello);
    ck_assert_int_eq(msg_hello_encode(&hello, &encoded), 0);
    raw_send(fd, MSG_hello, encoded.p, encoded.n, NULL, 0);
    uint32_t error = answer_of(fd);
    if (error)
        raw_ends(fd);
    return error ? -(int)error : fd;
}

/* At most what the socket holds. */
static void ask(int fd, uint16_t type, uint32_t count)
{
    for (size_t i = 0; i < count; i++)
        frame_encode(&(struct frame_header){.type = type, .request_id = i}, body + i * FRAME_HEADER_SIZE);
    ck_assert_int_eq(write(fd, body, (size_t)count * FRAME_HEADER_SIZE), (ssize_t)count * FRAME_HEADER_SIZE);
}

/* Each takes the server a turn, in which it would have read the others. */
static void is_served(int fd)
{
    for (int i = 0; i < 100; i++) {
        ask(fd, ANSWERED, 1);
        ck_assert_uint_eq(answer_of(fd), 0);
    }
}

TEST_TIMEOUT(a_client_gets_half_of_the_connections_and_some_are_kept_for_daemons, 60)
{
    int last = -1;
    begin(160);
    for (int i = 0; i < 80; i++)
        ck_assert_int_ge(last = greet(1, RPC_CLIENT), 0);
    ck_assert_int_eq(greet(1, RPC_CLIENT), -CV_BUSY);
    UNTIL(rpc_server_connections(server) == 80);
    for (int i = 0; i < 70; i++)
        ck_assert_int_ge(greet(2, RPC_FUSE), 0);
    ck_assert_int_eq(greet(3, RPC_CLIENT), -CV_BUSY);
    UNTIL(rpc_server_connections(server) == 150);
    for (int i = 0; i < 10; i++)
        ck_assert_int_ge(greet(1, RPC_WORKER), 0);
    raw_ends(dial(3));
    close(last);
    UNTIL(rpc_server_connections(server) == 159);
    is_served(greet(1, RPC_CLIENT));
    end();
}

TEST_TIMEOUT(silent_connections_make_way_oldest_first, 60)
{
    int silent[16];
    uint8_t byte;
    begin(array_size(silent));
    for (size_t i = 0; i < array_size(silent); i++)
        silent[i] = dial(1);
    is_served(greet(2, RPC_CLIENT));
    raw_ends(silent[0]);
    ck_assert_int_eq(raw_receive(silent[1], &byte, 1, STAYS_MS), -1);
    end();
}

TEST_TIMEOUT(parked_requests_of_a_client_are_bounded_by_their_memory, 60)
{
    enum { CONNECTIONS = 10, EACH = 2000, MOST = SHARE_BYTES / SHARE_OVERHEAD };
    begin(0);
    for (int i = 0; i < CONNECTIONS; i++)
        ask(greet(0, RPC_CLIENT), PARKED, EACH);
    UNTIL(taken[0] >= MOST);
    is_served(greet(1, RPC_CLIENT));
    ck_assert_uint_le(taken[0], MOST + CONNECTIONS);
    end();
}

TEST_TIMEOUT(unread_responses_are_bounded_over_all_connections_of_a_client, 60)
{
    enum { CONNECTIONS = 4, EACH = 100, MOST = SHARE_UNSENT / LARGE_BYTES };
    int fds[CONNECTIONS];
    begin(0);
    for (int i = 0; i < CONNECTIONS; i++)
        ask(fds[i] = greet(0, RPC_CLIENT), LARGE, EACH);
    UNTIL(taken[1] >= MOST);
    is_served(greet(0, RPC_CLIENT));
    ck_assert_uint_le(taken[1], MOST + 2 * CONNECTIONS);
    for (int i = 0; i < CONNECTIONS * EACH; i++)
        ck_assert_uint_eq(answer_of(fds[i / EACH]), 0);
    end();
}

static sem_t stands, may_go_on;

static void stand_still(struct loop_job *job)
{
    sem_post(&stands);
    sem_wait(&may_go_on);
}

/* Until may_go_on is posted. */
static void hold_server(void)
{
    static struct loop_job job = {.run = stand_still};
    sem_init(&stands, 0, 0);
    sem_init(&may_go_on, 0, 0);
    loop_post(loop, &job);
    sem_wait(&stands);
}

TEST_TIMEOUT(the_connections_of_a_busy_client_take_turns_with_many_requests_each, 60)
{
    enum { CONNECTIONS = 32, EACH = 1000 };
    int fds[CONNECTIONS];
    begin(0);
    for (int i = 0; i < CONNECTIONS; i++)
        fds[i] = greet(0, RPC_CLIENT);
    hold_server();
    for (int i = 0; i < CONNECTIONS; i++)
        ask(fds[i], ANSWERED, EACH);
    close(fds[1]); /* it leaves the line */
    sem_post(&may_go_on);
    for (int i = 0; i < CONNECTIONS * EACH; i++)
        ck_assert(i / EACH == 1 || answer_of(fds[i / EACH]) == 0);
    end();
    ck_assert_uint_lt(counter_get(&metrics.sends), CONNECTIONS * 8);
}

TEST_TIMEOUT(waiting_connections_are_accepted_many_in_an_iteration, 60)
{
    enum { CONNECTIONS = 120 };
    struct loop_stats before, after;
    begin(0);
    hold_server();
    for (int i = 0; i < CONNECTIONS; i++)
        ck_assert_int_ge(dial(0), 0);
    loop_get_stats(loop, &before);
    sem_post(&may_go_on);
    UNTIL(rpc_server_connections(server) == CONNECTIONS);
    loop_get_stats(loop, &after);
    end();
    ck_assert_uint_lt(after.iterations - before.iterations, CONNECTIONS / 8);
}

/* Both ends of each connection are in this process, so it comes near its limit before the server has used its share. */
TEST(a_server_leaves_the_last_descriptors_to_the_rest_of_its_process)
{
    ck_ok(setrlimit(RLIMIT_NOFILE, &(struct rlimit){128, 128}));
    begin(0);
    int fd;
    while ((fd = greet(1, RPC_WORKER)) < 128 - 128 / 8 - 3)
        ck_assert_int_ge(fd, 0);
    ck_assert_int_ge(dup(fd), 0);
    ck_assert_int_ge(dup(fd), 0);
    const uint32_t before = rpc_server_connections(server);
    const int refused = dial(1);
    is_served(fd);
    ck_assert_uint_eq(rpc_server_connections(server), before);
    raw_ends(refused);
    end();
}
