/* SPDX-License-Identifier: Apache-2.0 */
/* Requests whose bytes move on other loops. The test is the server: it takes each connection, and answers when it
 * chooses. */
#include "tests/unit/unit.h"

#include <arpa/inet.h>
#include <poll.h>
#include <semaphore.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "io/loop_group.h"
#include "io/loop_health.h"
#include "tests/unit/descriptors.h"
#include "ufs/ufs_http.h"
#include "ufs/ufs_piece.h"

#define MIB         (1u << 20)
#define FIRST_LIMIT 32u

static struct loop *home;
static struct loop_group *group;
static struct ufs_http *http;
static int listener;
static char url[64];
static uint8_t content[8 * MIB];

static struct call {
    struct ufs_http_request q;
    enum ufs_priority priority;
    struct list kept;
    bool keeps;
    _Atomic uint32_t got;
    _Atomic bool done;
} calls[48];

static _Atomic uint64_t moved_by[16], moved_at_home;

static ssize_t count_moved(ssize_t n)
{
    char name[16] = "";
    if (n > 0 && pthread_getname_np(pthread_self(), name, sizeof(name)) == 0)
        *(strncmp(name, "store", 5) == 0 ? &moved_by[strtoul(name + 5, NULL, 10)] : &moved_at_home) += (uint64_t)n;
    return n;
}

/* In place of the C library's, for libcurl. The server uses read() and write(). */
ssize_t recv(int fd, void *p, size_t n, int flags)
{
    return count_moved(recvfrom(fd, p, n, flags, NULL, NULL));
}

ssize_t send(int fd, const void *p, size_t n, int flags)
{
    return count_moved(sendto(fd, p, n, flags, NULL, 0));
}

/* ---- the client ---- */

static void begin(uint32_t loops, unsigned connections)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    listener = socket(AF_INET, SOCK_STREAM, 0);
    ck_ok(bind(listener, (struct sockaddr *)&a, sizeof(a)) ?: listen(listener, 64));
    ck_ok(getsockname(listener, (struct sockaddr *)&a, &(socklen_t){sizeof(a)}));
    snprintf(url, sizeof(url), "http://127.0.0.1:%u/", ntohs(a.sin_port));
    for (uint32_t i = 0; i < sizeof(content); i += 251)
        content[i] = (uint8_t)(i / 251);
    ck_ok(loop_new(&(struct loop_options){"home"}, &home));
    ck_ok(loop_group_new(home, &(struct loop_options){"store"}, loops, &group));
    ck_ok(ufs_http_new(home, &(struct ufs_http_options){connections}, &http));
    ck_ok(loop_start(home));
}

static int close_here(void *arg)
{
    for (size_t i = 0; i < array_size(calls); i++)
        if (calls[i].q.http && !calls[i].done) {
            ufs_http_cancel(&calls[i].q);
            return false;
        }
    ufs_http_close(http, NULL, NULL);
    return true;
}

static void end(void)
{
    until(loop_call(home, close_here, NULL));
    loop_stop(home);
    loop_join(home);
    loop_group_free(group);
    loop_free(home);
    ck_assert_uint_eq(moved_at_home, 0);
}

static int on_piece(struct ufs_http_request *q, const void *p, size_t n)
{
    struct call *c = container_of(q, struct call, q);
    ck_assert(loop_is_here(home) && memcmp(p, content + c->got, n) == 0);
    if (c->keeps) {
        struct ufs_piece *piece = ufs_piece_keep(p, n);
        ck_assert_ptr_eq(piece->p, p);
        list_push_back(&c->kept, &piece->link);
    }
    c->got += (uint32_t)n;
    return 0;
}

static void on_done(struct ufs_http_request *q)
{
    container_of(q, struct call, q)->done = true;
}

static int start_here(void *arg)
{
    struct call *c = arg;
    list_init(&c->kept);
    c->q.method = c->q.method ?: "GET";
    c->q.url = url;
    c->q.priority = &c->priority;
    c->q.piece = c->q.piece ?: on_piece;
    c->q.done = on_done;
    ufs_http_start(http, &c->q);
    return c->q.began_ns != 0;
}

/* Returns whether it was sent at once. */
static bool start(struct call *c)
{
    return loop_call(home, start_here, c);
}

static void expect_bytes(struct call *c, uint32_t n)
{
    until(c->done);
    ck_ok(c->q.result);
    ck_assert_uint_eq(c->got, n);
}

/* ---- the server ---- */

static int take_request(void)
{
    until(poll(&(struct pollfd){listener, POLLIN}, 1, 100) == 1);
    const int fd = accept(listener, NULL, NULL);
    uint32_t last = 0;
    for (uint8_t byte; last != 0x0d0a0d0a && read(fd, &byte, 1) == 1;)
        last = last << 8 | byte;
    return fd;
}

static void answer(int fd, uint32_t n)
{
    dprintf(fd, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %u\r\n\r\n", n);
    ck_assert_int_eq(write(fd, content, n), n);
    close(fd);
}

/* ---- spread ---- */

static void spread_over(uint32_t loops, bool sends)
{
    static uint8_t received[MIB];
    int fds[FIRST_LIMIT];
    struct loops_busy busy;
    begin(loops, 0);
    for (uint32_t i = 0; i < FIRST_LIMIT; i++) {
        if (sends)
            calls[i].q = (struct ufs_http_request){
                .method = "PUT", .before = {(char *)content, 1000}, .after = {(char *)content + 1000, MIB - 1000}};
        ck_assert(start(&calls[i]));
        fds[i] = take_request();
        loops_busy(&busy);
        ck_assert_uint_eq(busy.count, 1 + min(i + 1, loops)); /* they start on demand */
    }
    ck_assert(!start(&calls[FIRST_LIMIT])); /* and have one budget */
    for (uint32_t i = 0; i < FIRST_LIMIT; i++) {
        ck_assert(!sends || (recvfrom(fds[i], received, MIB, MSG_WAITALL, NULL, NULL) == MIB &&
                             memcmp(received, content, MIB) == 0));
        answer(fds[i], sends ? 0 : MIB);
        expect_bytes(&calls[i], sends ? 0 : MIB);
    }
    for (uint32_t i = 0; i < loops; i++)
        ck_assert_uint_eq(moved_by[i] / MIB, FIRST_LIMIT / loops);
    end();
}

TEST(one_loop_receives_all_bytes)
{
    spread_over(1, false);
}

TEST(four_loops_send_a_quarter_each)
{
    spread_over(4, true);
}

TEST(sixteen_loops_receive_a_sixteenth_each)
{
    spread_over(16, false);
}

/* ---- isolation ---- */

static int free_pieces(void *arg)
{
    struct call *c = arg;
    c->keeps = false;
    ufs_pieces_free(&c->kept);
    return 0;
}

static void *answer_all(void *fd)
{
    answer(*(int *)fd, sizeof(content));
    return NULL;
}

TEST(a_receiver_that_keeps_its_pieces_pauses_only_its_own_request)
{
    pthread_t server;
    begin(1, 0);
    calls[0].keeps = true;
    start(&calls[0]);
    int fd = take_request();
    ck_ok(-pthread_create(&server, NULL, answer_all, &fd));
    until(calls[0].got);
    for (int i = 1; i < 4; i++) {
        start(&calls[i]);
        answer(take_request(), sizeof(content));
        expect_bytes(&calls[i], sizeof(content));
    }
    ck_assert_uint_le(calls[0].got, (UFS_PIECES_KEPT + 1) * MIB);
    loop_call(home, free_pieces, &calls[0]);
    expect_bytes(&calls[0], sizeof(content));
    pthread_join(server, NULL);
    end();
}

static void hold(struct loop_job *job)
{
    until(calls[1].done);
}

static int hold_a_loop(void *job)
{
    const struct loop_choice choice = loop_group_take(home);
    loop_post(choice.loop, job);
    loop_group_release(home, choice.index);
    return 0;
}

TEST(requests_pass_a_loop_that_is_held)
{
    struct loop_job job = {.run = hold};
    begin(2, 0);
    loop_call(home, hold_a_loop, &job);
    start(&calls[0]);
    start(&calls[1]);
    for (int i = 1; i >= 0; i--) {
        answer(take_request(), MIB);
        expect_bytes(&calls[i], MIB);
    }
    end();
}

static unsigned readers_that_pass(unsigned connections)
{
    unsigned sent = 0;
    begin(2, connections);
    for (size_t i = 0; i < array_size(calls); i++) {
        calls[i].priority = i <= FIRST_LIMIT ? UFS_BULK : UFS_URGENT;
        sent += start(&calls[i]);
    }
    end();
    return sent - FIRST_LIMIT;
}

TEST(some_readers_do_not_wait_for_the_connections_of_a_load)
{
    ck_assert_uint_eq(readers_that_pass(0), FIRST_LIMIT / 4);
}

TEST(no_reader_passes_the_limit_of_the_user)
{
    ck_assert_uint_eq(readers_that_pass(FIRST_LIMIT), 0);
}

/* The last piece comes with the end of its request. So the connection becomes free before a timer can fire. */
static int outlast_a_waiter(struct ufs_http_request *q, const void *p, size_t n)
{
    calls[1].q.deadline_ns = clock_ns() + 10 * NS_PER_MS;
    ck_assert(!start_here(&calls[1]));
    until(clock_ns() > calls[1].q.deadline_ns);
    return 0;
}

TEST(a_request_is_not_sent_if_a_connection_is_free_only_after_its_deadline)
{
    begin(1, 1);
    calls[0].q.piece = outlast_a_waiter;
    start(&calls[0]);
    answer(take_request(), 1);
    until(calls[1].done);
    ck_assert_uint_eq(calls[1].q.began_ns, 0);
    ck_assert_int_eq(calls[1].q.result, -CV_DEADLINE);
    ck_assert_str_eq(calls[1].q.error, "no connection was free until the deadline (connections=1)");
    end();
}

/* ---- late answers ---- */

static void begin_race(unsigned connections, int fds[2])
{
    begin(2, connections);
    for (int i = 0; i < 20; i++)
        ufs_line_note_response((struct ufs_line *)(uintptr_t)ufs_http_line(http), LINE_OBJECT, 300 * NS_PER_MS);
    calls[0].q.kind = LINE_OBJECT;
    start(&calls[0]);
    fds[0] = take_request();
    fds[1] = take_request();
}

static void race(int winner)
{
    int fds[2];
    begin_race(0, fds);
    answer(fds[winner], 3 * MIB);
    expect_bytes(&calls[0], 3 * MIB);
    ck_assert(calls[0].q.resent);
    ck_assert_int_le(read(fds[!winner], &(char){0}, 1), 0);
    end();
}

TEST(a_late_response_can_still_win)
{
    race(0);
}

TEST(the_second_request_can_win)
{
    race(1);
}

TEST(a_second_request_that_fails_does_not_end_the_first)
{
    int fds[2];
    begin_race(0, fds);
    shutdown(fds[1], SHUT_WR);
    ck_assert_int_le(read(fds[1], &(char){0}, 1), 0);
    answer(fds[0], MIB);
    expect_bytes(&calls[0], MIB);
    end();
}

TEST(at_the_limit_of_the_user_the_second_request_replaces_the_first)
{
    int fds[2];
    begin_race(1, fds);
    ck_assert_int_le(read(fds[0], &(char){0}, 1), 0);
    answer(fds[1], MIB);
    expect_bytes(&calls[0], MIB);
    end();
}

/* ---- descriptors ---- */

static void answer_and_keep_alive(int fd)
{
    dprintf(fd, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
}

static bool is_closed_by_client(int fd)
{
    return poll(&(struct pollfd){fd, POLLRDHUP}, 1, 0) == 1;
}

TEST(idle_connections_are_closed_without_another_request)
{
    ck_ok(bounds_lower("connection_idle_ms=100"));
    begin(1, 0);
    for (int i = 0; i < 2; i++) {
        ck_assert(start(&calls[i]));
        const int fd = take_request();
        answer_and_keep_alive(fd);
        expect_bytes(&calls[i], 0);
        until(is_closed_by_client(fd));
    }
    end();
    ck_assert_int_eq(descriptors_left(DESCRIPTORS_STORE_IDLE), descriptors_share(DESCRIPTORS_STORE_IDLE));
    ck_assert_int_eq(descriptors_left(DESCRIPTORS_STORE_REQUESTS), descriptors_share(DESCRIPTORS_STORE_REQUESTS));
}

TEST(a_busy_store_keeps_only_its_share_of_idle_connections)
{
    enum { COUNT = 8, IDLE = 3 };
    int fds[COUNT];
    begin(1, 0);
    leave_descriptors(DESCRIPTORS_STORE_IDLE, IDLE);
    for (int i = 0; i < COUNT; i++) {
        ck_assert(start(&calls[i]));
        fds[i] = take_request();
    }
    int open = 0;
    for (int i = 1; i < COUNT; i++) {
        answer_and_keep_alive(fds[i]);
        expect_bytes(&calls[i], 0);
    }
    for (int i = 1; i <= COUNT - 1 - IDLE; i++)
        until(is_closed_by_client(fds[i]));
    for (int i = 1; i < COUNT; i++)
        open += !is_closed_by_client(fds[i]);
    ck_assert_int_eq(open, IDLE);
    end();
}

TEST(a_store_takes_half_of_the_descriptors_that_are_left_and_further_requests_wait)
{
    enum { SENT = 4 };
    begin(1, 0);
    leave_descriptors(DESCRIPTORS_STORE_REQUESTS, 2 * SENT + 2);
    for (int i = 0; i < 2 * SENT; i++)
        ck_assert_int_eq(start(&calls[i]), i < SENT);
    for (int i = 0; i < 2 * SENT; i++)
        answer(take_request(), 10);
    for (int i = 0; i < 2 * SENT; i++)
        expect_bytes(&calls[i], 10);
    end();
}
