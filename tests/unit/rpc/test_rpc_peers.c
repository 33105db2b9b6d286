/* SPDX-License-Identifier: Apache-2.0 */
/* Wrong peers: an old daemon, another cluster or node, and one that sends damaged frames or reads nothing. */
#include "tests/unit/rpc/rpc_test.h"

#include <fcntl.h>

#include "base/log.h"

TEST(both_ends_refuse_a_daemon_before_0_5_and_no_client)
{
    static const struct {
        enum rpc_role role;
        const char *program;
        int result;
    } peers[] = {
        {RPC_CLIENT, "cv 0.1.0", 0},
        {RPC_WORKER, "cv-worker 0.7.0", 0},
        {RPC_MASTER, "cv-master 0.10.0", 0},
        {RPC_MASTER, "cv-master 1.0.0", 0},
        {RPC_MASTER, "cv-master", 0},
        {RPC_WORKER, "cv-worker 0.1.0", -CV_DAEMON_TOO_OLD},
        {RPC_MASTER, "cv-master 0.6.0", -CV_DAEMON_TOO_OLD},
    };
    const struct rpc_self self = {.role = RPC_MASTER, .program = "cv-master " CV_VERSION};
    for (size_t n = 0; n < array_size(peers); n++) {
        const struct rpc_self peer = {.role = peers[n].role, .program = peers[n].program};
        struct msg_hello hello;
        struct msg_hello_response response;
        rpc_hello_fill(&peer, &hello);
        ck_assert_int_eq(rpc_hello_check(&self, &hello, &response), peers[n].result);
        ck_assert(!peers[n].result || memmem(response.reason.p, response.reason.n, "upgrade them all", 16));
        rpc_hello_fill(&self, &hello);
        ck_ok(rpc_hello_check(&peer, &hello, &response));
        ck_assert_int_eq(rpc_hello_accept(&self, &response), peers[n].result);
        ck_assert(!rpc_hello_old_daemon_ns() == !peers[n].result);
    }
}

TEST_TIMEOUT(another_cluster_is_refused, 60)
{
    EACH_BACKEND(b)
    {
        char path[160];
        path_of(path, sizeof(path));
        struct server s;
        struct caller c;
        server_start(&s, b, path);
        caller_start(&c, b, s.address, "other cluster..");
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 5 * NS_PER_S), -CV_WRONG_CLUSTER);
        ck_assert_int_eq(c.connects, 0);
        caller_stop(&c);
        server_stop(&s);
    }
}

TEST_TIMEOUT(a_node_cannot_be_reached_where_another_one_responds, 60)
{
    EACH_BACKEND(b)
    {
        char path[160];
        path_of(path, sizeof(path));
        struct server s;
        struct caller c;
        server_start(&s, b, path);
        for (uint64_t node = SERVER_NODE; node <= SERVER_NODE + 1; node++) {
            bool other = node != SERVER_NODE;
            caller_start_for(&c, b, s.address, NULL, node);
            ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 5 * NS_PER_S), other ? -CV_UNREACHABLE : 0);
            ck_assert_int_eq(c.connects, !other);
            caller_stop(&c);
        }
        server_stop(&s);
    }
}

/* ---- broken peers: raw bytes into the server -------------------------------------------------------------------- */

static void expect_closed(const char *address, const void *bytes, size_t n)
{
    struct net_address a;
    int fd;
    ck_assert_int_eq(net_parse(address, 0, &a), 0);
    ck_assert_int_eq(net_socket(&a, &fd), 0);
    fcntl(fd, F_SETFL, 0);
    ck_assert_int_eq(connect(fd, &a.any, a.n), 0);
    ck_assert_int_eq(send(fd, bytes, n, MSG_NOSIGNAL), (ssize_t)n);
    char answer[4096];
    ssize_t r;
    while ((r = recv(fd, answer, sizeof(answer), 0)) > 0)
        ;
    ck_assert(r == 0 || errno == ECONNRESET);
    close(fd);
}

TEST_TIMEOUT(corrupted_and_oversized_frames_close_the_connection_only, 60)
{
    log_set_level(LOG_LEVEL_ERROR);
    hello_ms = 2000;
    EACH_BACKEND(b)
    {
        char path[160];
        path_of(path, sizeof(path));
        struct server s;
        server_start(&s, b, path);
        uint8_t raw[256] = {};
        expect_closed(path, "GET / HTTP/1.1\r\nHost: localhost.localdomain\r\n\r\n", 48);
        struct frame_header h = {.type = MSG_hello, .body_len = 10, .body_crc = 1};
        frame_encode(&h, raw);
        expect_closed(path, raw, 58); /* body does not match its checksum */
        h = (struct frame_header){.type = MSG_ping};
        frame_encode(&h, raw);
        expect_closed(path, raw, 48); /* no HELLO */
        h = (struct frame_header){.type = MSG_hello, .body_len = FRAME_BODY_MAX + 1};
        frame_encode(&h, raw);
        expect_closed(path, raw, 48);
        h = (struct frame_header){.type = MSG_hello, .data_len = FRAME_DATA_MAX + 1};
        frame_encode(&h, raw);
        expect_closed(path, raw, 48);
        h.data_len = 0;
        frame_encode(&h, raw);
        raw[9] ^= 4;
        expect_closed(path, raw, 48);
        h = (struct frame_header){.type = MSG_hello, .body_len = 20000}; /* more than a stranger may say */
        frame_encode(&h, raw);
        expect_closed(path, raw, 48);
        UNTIL(counter_get(&s.metrics.connections_refused) + counter_get(&s.metrics.connections_broken) == 7);
        ck_assert_uint_eq(counter_get(&s.metrics.requests), 0);
        struct caller c;
        caller_start(&c, b, path, NULL);
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 5 * NS_PER_S), 0);
        expect_closed(path, raw, 40); /* says nothing more, in time */
        UNTIL(counter_get(&s.metrics.connections_refused) == 2);
        ck_assert_uint_eq(counter_get(&s.metrics.connections_broken), 6);
        /* The caller was silent for longer, but it has said HELLO. */
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 5 * NS_PER_S), 0);
        ck_assert_int_eq(c.connects, 1);
        caller_stop(&c);
        server_stop(&s);
    }
}

/* A peer that asks for more and more and reads nothing: memory stays bounded, others are served. */
TEST_TIMEOUT(a_peer_that_does_not_read_is_not_read_on, 60)
{
    log_set_level(LOG_LEVEL_ERROR);
    EACH_BACKEND(b)
    {
        char path[160];
        path_of(path, sizeof(path));
        struct server s;
        server_start(&s, b, path);
        struct net_address a;
        int fd;
        ck_assert_int_eq(net_parse(path, 0, &a), 0);
        ck_assert_int_eq(net_socket(&a, &fd), 0);
        fcntl(fd, F_SETFL, 0);
        ck_assert_int_eq(connect(fd, &a.any, a.n), 0);
        struct rpc_self self = {.role = RPC_CLIENT, .program = "rude"};
        struct msg_hello hello;
        rpc_hello_fill(&self, &hello);
        struct buf body = {};
        ck_assert_int_eq(msg_hello_encode(&hello, &body), 0);
        uint8_t raw[FRAME_HEADER_SIZE];
        struct frame_header h = {
            .type = MSG_hello, .body_len = (uint32_t)body.n, .body_crc = crc32c(0, body.p, body.n)};
        frame_encode(&h, raw);
        ck_assert_int_eq(write(fd, raw, sizeof(raw)), sizeof(raw));
        ck_assert_int_eq(write(fd, body.p, body.n), (ssize_t)body.n);
        /* Each asks for 200,000 bytes back. */
        uint8_t *big = calloc(1, 200000);
        h = (struct frame_header){.type = MSG_setxattr, .request_id = 1, .data_len = 200000};
        frame_encode(&h, raw);
        fcntl(fd, F_SETFL, O_NONBLOCK);
        size_t accepted = 0, at = 0;
        for (uint64_t quiet = clock_ns(); clock_ns() - quiet < 300 * NS_PER_MS && accepted < 100u << 20;) {
            size_t whole = sizeof(raw) + 200000;
            ssize_t n = at < sizeof(raw) ? write(fd, raw + at, sizeof(raw) - at)
                                         : write(fd, big + at - sizeof(raw), whole - at);
            if (n > 0) {
                at = (at + (size_t)n) % whole;
                accepted += (size_t)n;
                quiet = clock_ns();
            }
        }
        ck_assert_uint_lt(accepted, 40u << 20);
        struct caller c;
        caller_start(&c, b, path, NULL);
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 5 * NS_PER_S), 0);
        caller_stop(&c);
        close(fd);
        UNTIL(atomic_load(&s.gone) >= 2);
        server_stop(&s);
        free(big);
        buf_fini(&body);
    }
}
