/* SPDX-License-Identifier: Apache-2.0 */
/* Calls from start to end: responses, data, errors, deadlines, cancellation, and requests that wait in the server. */
#include "tests/unit/rpc/rpc_test.h"

#include <fcntl.h>

#include "rpc/rpc_buffer.h"
#include "rpc/rpc_share.h"

TEST_TIMEOUT(many_calls_in_flight_get_one_response_each, 60)
{
    EACH_BACKEND(b)
    {
        for (int tcp = 0; tcp < 2; tcp++) {
            char path[160];
            path_of(path, sizeof(path));
            struct server s;
            struct caller c;
            server_start(&s, b, tcp ? "127.0.0.1:0" : path);
            caller_start(&c, b, s.address, "0123456789abcde");
            c.limit = 20000;
            loop_call(c.loop, start_window, &c);
            UNTIL(atomic_load(&c.finished));
            ck_assert_int_eq(c.ok, 20000);
            ck_assert_int_eq(c.connects, 1);
            ck_assert_uint_eq(counter_get(&s.metrics.requests), 20000);
            ck_assert_uint_eq(counter_get(&s.metrics.frames_in), 20001); /* and HELLO */
            ck_assert_uint_eq(counter_get(&s.metrics.frames_out), 20001);
            ck_assert_uint_lt(counter_get(&s.metrics.sends), 10000); /* many answers in one */
            caller_stop(&c);
            server_stop(&s);
        }
    }
}

/* Calls given up leave nothing behind: more of them than a client may have in flight. */
static struct {
    struct one one;
    int left;
} given_up;

static void on_given_up(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct caller *c = given_up.one.caller;
    ck_assert_ptr_null(f);
    if (result != -CV_CANCELLED)
        ck_abort_msg("%d, %d left", result, given_up.left);
    if (--given_up.left == 0) {
        atomic_store(&c->finished, true);
        return;
    }
    struct msg_session_renew m = {};
    rpc_client_call(c->client, call, MSG_session_renew, msg_session_renew_desc(), &m, UINT64_MAX);
    rpc_client_cancel(call);
}

static int give_up_many(void *arg)
{
    given_up.one.caller = arg;
    given_up.one.call.done = on_given_up;
    given_up.left = 70000;
    struct msg_session_renew m = {};
    rpc_client_call(given_up.one.caller->client, &given_up.one.call, MSG_session_renew, msg_session_renew_desc(), &m,
                    UINT64_MAX);
    rpc_client_cancel(&given_up.one.call);
    rpc_client_cancel(&given_up.one.call); /* twice is once */
    return 0;
}

TEST_TIMEOUT(calls_given_up_leave_nothing_behind, 60)
{
    EACH_BACKEND(b)
    {
        char path[160];
        path_of(path, sizeof(path));
        struct server s;
        struct caller c;
        server_start(&s, b, path);
        caller_start(&c, b, s.address, NULL);
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 20 * NS_PER_S), 0);
        atomic_store(&c.finished, false);
        loop_call(c.loop, give_up_many, &c);
        UNTIL(atomic_load(&c.finished));
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 20 * NS_PER_S), 0);
        ck_assert_int_eq(c.connects, 1);
        caller_stop(&c);
        server_stop(&s);
    }
}

/* The server takes as many requests as it may have in flight; the rest waits in the sockets and is answered later. */
#define MANY 2000
static struct one many[MANY];
static _Atomic int many_done;

static void on_one_of_many(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    ck_assert_int_eq(result, 0);
    atomic_fetch_add(&many_done, 1);
}

static int start_many(void *arg)
{
    struct caller *c = arg;
    for (int i = 0; i < MANY; i++) {
        many[i].call.done = on_one_of_many;
        rpc_client_call(c->client, &many[i].call, MSG_readlink, NULL, NULL, UINT64_MAX);
    }
    return 0;
}

TEST_TIMEOUT(requests_above_the_limit_wait, 60)
{
    EACH_BACKEND(b)
    {
        char path[160];
        path_of(path, sizeof(path));
        struct server s;
        struct caller c;
        server_start(&s, b, path);
        caller_start(&c, b, s.address, NULL);
        atomic_store(&many_done, 0);
        loop_call(c.loop, start_many, &c);
        UNTIL(atomic_load(&s.held_count) == 500);
        usleep(20000); /* time to take one too many */
        ck_assert_int_eq(s.held_count, 500);
        ck_assert_uint_eq(rpc_server_in_flight(s.server), 500);
        for (int taken = 500; taken <= MANY; taken += 500) {
            UNTIL(atomic_load(&s.held_count) == taken);
            loop_call(s.loop, answer_held, &s);
        }
        UNTIL(atomic_load(&many_done) == MANY);
        caller_stop(&c);
        server_stop(&s);
    }
}

static int cancel_single(void *arg)
{
    rpc_client_cancel(&single.call);
    return 0;
}

TEST_TIMEOUT(errors_deadlines_and_cancellation_end_calls, 60)
{
    EACH_BACKEND(b)
    {
        char path[160];
        path_of(path, sizeof(path));
        struct server s;
        struct caller c;
        server_start(&s, b, path);
        caller_start(&c, b, s.address, NULL);
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 7, 20 * NS_PER_S), -ENOENT);
        ck_assert_int_eq(call_once(&c, MSG_statfs, 0, 20 * NS_PER_S), -CV_UNKNOWN_MESSAGE);
        ck_assert_int_eq(call_once(&c, MSG_readlink, 0, 20 * NS_PER_MS), -CV_DEADLINE);
        UNTIL(atomic_load(&s.held_count) == 1);
        /* The late answer finds nobody, and the connection goes on. */
        loop_call(s.loop, answer_held, &s);
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 20 * NS_PER_S), 0);

        ask.type = MSG_readlink;
        ask.timeout_ns = 10 * NS_PER_S;
        loop_call(c.loop, start_single, &c);
        UNTIL(atomic_load(&s.held_count) == 2);
        loop_call(c.loop, cancel_single, &c);
        UNTIL(atomic_load(&c.finished));
        ck_assert_int_eq(c.last, -CV_CANCELLED);
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 20 * NS_PER_S), 0);
        loop_call(s.loop, answer_held, &s);
        ck_assert_int_ge(atomic_load(&s.cancelled_seen), 1);
        caller_stop(&c);
        server_stop(&s);
    }
}

TEST_TIMEOUT(data_goes_out_of_files_and_memory, 60)
{
    EACH_BACKEND(b)
    {
        char path[160], file[192];
        path_of(path, sizeof(path));
        snprintf(file, sizeof(file), "%s/data", unit_tempdir());
        struct server s;
        struct caller c;
        server_start(&s, b, path);
        uint8_t *bytes = malloc(400000);
        for (int i = 0; i < 400000; i++)
            bytes[i] = (uint8_t)(i * 7 + i / 251);
        s.file = open(file, O_CREAT | O_TRUNC | O_RDWR, 0600);
        ck_assert_int_eq(write(s.file, bytes, 400000), 400000);
        caller_start(&c, b, s.address, NULL);
        for (int i = 0; i < 20; i++) {
            ck_assert_int_eq(call_once(&c, MSG_getattr, 0, 5 * NS_PER_S), 0);
            ck_assert_uint_eq(c.data_n, 300000);
            ck_assert_uint_eq(c.crc, crc32c(0, bytes + 100, 300000));
            ck_assert_uint_eq(c.crc, crc32c(0, c.data, 300000)); /* the buffer is still held */
            rpc_buffer_free(c.held);
            ask.data = bytes;
            ask.data_n = 399999;
            ck_assert_int_eq(call_once(&c, MSG_setxattr, 0, 5 * NS_PER_S), 0);
            ck_assert_uint_eq(c.crc, crc32c(0, bytes, 399999));
            rpc_buffer_free(c.held);
            ask.data_n = 0;
        }
        ck_assert_int_eq(call_once(&c, MSG_listxattr, 0, 5 * NS_PER_S), 0);
        ck_assert_ptr_null(c.held);
        uint8_t some[1000];
        ck_assert_int_eq(pread(c.fd, some, sizeof(some), 5000), sizeof(some));
        ck_assert_mem_eq(some, bytes + 5000, sizeof(some));
        close(c.fd);
        /* A file shorter than promised ends the connection; the next call has a new one. */
        ck_assert_int_eq(ftruncate(s.file, 1000), 0);
        ck_assert_int_eq(call_once(&c, MSG_getattr, 0, 5 * NS_PER_S), -CV_CLOSED);
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 5 * NS_PER_S), 0);
        ck_assert_int_eq(c.connects, 2);
        /* Unless the receiver checks: then it gets zeros for the rest. */
        s.or_zeros = true;
        memset(bytes + 1000, 0, 300000);
        ck_assert_int_eq(call_once(&c, MSG_getattr, 0, 5 * NS_PER_S), 0);
        ck_assert_uint_eq(c.crc, crc32c(0, bytes + 100, 300000));
        rpc_buffer_free(c.held);
        ck_assert_int_eq(c.connects, 2);
        caller_stop(&c);
        server_stop(&s);
        close(s.file);
        free(bytes);
    }
}

TEST_TIMEOUT(calls_wait_for_the_connection_and_fail_without_one, 60)
{
    EACH_BACKEND(b)
    {
        char path[160];
        path_of(path, sizeof(path));
        struct caller c;
        caller_start(&c, b, path, NULL);
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 5 * NS_PER_S), -CV_UNREACHABLE);
        struct server s;
        server_start(&s, b, path);
        ck_assert_int_eq(call_once(&c, MSG_session_renew, 1, 5 * NS_PER_S), 0);
        /* A server that goes away with a call in flight: the outcome is unknown. */
        ask.type = MSG_readlink;
        ask.timeout_ns = 10 * NS_PER_S;
        loop_call(c.loop, start_single, &c);
        UNTIL(atomic_load(&s.held_count) == 1);
        loop_call(s.loop, stop_here, &s); /* waits for the held one, up to its grace */
        UNTIL(atomic_load(&c.finished));
        ck_assert_int_eq(c.last, -CV_CLOSED);
        loop_call(s.loop, answer_held, &s);
        loop_join(s.loop);
        rpc_server_free(s.server);
        loop_free(s.loop);
        caller_stop(&c);
    }
}

#define PARKERS     5
#define PARKED_EACH 450
_Static_assert(SHARE_REQUESTS < PARKERS * PARKED_EACH, "together they are beyond one client's share");

struct parker {
    struct caller caller;
    struct rpc_call calls[PARKED_EACH];
};

static void on_parked_ended(struct rpc_call *call, int result, const struct rpc_frame *f)
{
}

static int ask_to_be_parked(void *arg)
{
    struct parker *p = arg;
    for (struct rpc_call *call = p->calls; call < p->calls + PARKED_EACH; call++) {
        call->done = on_parked_ended;
        rpc_client_call(p->caller.client, call, MSG_readlink, msg_readlink_desc(), &(struct msg_readlink){},
                        UINT64_MAX);
    }
    return 0;
}

TEST_TIMEOUT(parked_requests_do_not_keep_a_renewal_from_being_read, 60)
{
    static struct parker all[PARKERS];
    struct server s;
    server_start(&s, LOOP_EPOLL, "127.0.0.1:0");
    s.parks = true;
    for (struct parker *p = all; p < all + PARKERS; p++) {
        caller_start(&p->caller, LOOP_EPOLL, s.address, NULL);
        loop_call(p->caller.loop, ask_to_be_parked, p);
    }
    UNTIL(s.held_count == PARKERS * PARKED_EACH);
    for (struct parker *p = all; p < all + PARKERS; p++)
        ck_assert_int_eq(call_once(&p->caller, MSG_session_renew, 1, 5 * NS_PER_S), 0);
    loop_call(s.loop, answer_held, &s);
    for (struct parker *p = all; p < all + PARKERS; p++)
        caller_stop(&p->caller);
    server_stop(&s);
}
