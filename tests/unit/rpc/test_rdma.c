/* SPDX-License-Identifier: Apache-2.0 */
/*
 * RDMA between two loops, with libfabric's provider tcp. RDMA_ADDRESS=IP uses verbs on that address.
 * libfabric inside, so not for the thread sanitizer.
 */
#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/error.h"
#include "rpc/rdma_library.h"
#include "rpc/rpc_client.h"
#include "rpc/rpc_server.h"
#include "tests/unit/test_clock.h"
#include "tests/unit/unit.h"

#include <rdma/fi_domain.h>

#define MIB RDMA_BYTES_MAX

static struct loop *near, *far;
static struct rpc_server *server;
static struct rpc_client *client;
static struct rpc_metrics counts;
static struct rdma_service service = {RDMA_TCP, .budget = {8 * MIB}};
static struct rdma_budget budget = {8 * MIB};
static struct rpc_request *_Atomic held;
static _Atomic unsigned writes;
static uint8_t content[2 * MIB];
static int file;

/* Its index says which part of the content it is about. */
static struct transfer {
    struct rpc_call call;
    struct rpc_pinned_buffers pinned;
    _Atomic int result;
    enum kind { READ, READ_FILE, READ_HELD, WRITE } kind;
    uint8_t bytes[MIB];
} transfers[6];

static int do_nothing(void *arg)
{
    return 0;
}

/* A transfer has two seconds. So time passes only while both loops turn. */
static void pass_time(void)
{
    loop_call(near, do_nothing, NULL);
    loop_call(far, do_nothing, NULL);
    test_clock_move();
}

#define run_until(condition) until((pass_time(), (condition)))

static void ignore(struct rpc_release *release)
{
}

static int answer(void *request)
{
    static struct rpc_release release = {ignore, true};
    struct rpc_request *q = request;
    if (*q->body == READ_FILE)
        rpc_respond_file(q, 0, NULL, NULL, file, q->header.index, MIB, &release);
    else
        rpc_respond_lent(q, 0, NULL, NULL, content + q->header.index, MIB, &release);
    return 0;
}

static void on_request(struct rpc_request *q, void *user)
{
    writes += *q->body == WRITE;
    if (*q->body == WRITE)
        rpc_respond(q, q->header.data_len == MIB && !memcmp(q->data, content + q->header.index, MIB) ? 0 : -EIO, 0,
                    NULL, NULL);
    else if (*q->body == READ_HELD)
        held = q;
    else
        answer(q);
}

static void on_done(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    container_of(call, struct transfer, call)->result = result;
}

static int send_call(void *transfer)
{
    struct transfer *t = transfer;
    const uint64_t index = (uint64_t)(t - transfers);
    t->pinned = (struct rpc_pinned_buffers){t->kind == WRITE ? NULL : t->bytes, MIB};
    t->call = (struct rpc_call){on_done, &t->pinned};
    rpc_client_call_body(client, &t->call, MSG_block_read, index, &(uint8_t){t->kind}, 1, content + index,
                         t->kind == WRITE ? MIB : 0, UINT64_MAX);
    return 0;
}

static void start(unsigned i, enum kind kind)
{
    transfers[i].kind = kind;
    transfers[i].result = 1;
    memset(transfers[i].bytes, 0, MIB);
    loop_call(near, send_call, &transfers[i]);
}

static struct rpc_request *start_held(unsigned i)
{
    start(i, READ_HELD);
    run_until(held);
    return atomic_exchange(&held, NULL);
}

static void expect(unsigned i, int result)
{
    run_until(transfers[i].result != 1);
    ck_error(transfers[i].result, result);
    ck_assert(result || transfers[i].kind == WRITE || memcmp(transfers[i].bytes, content + i, MIB) == 0);
}

static void move_each_kind(void)
{
    start(3, READ);
    start(4, READ_FILE);
    start(5, WRITE);
    for (unsigned i = 3; i < 6; i++)
        expect(i, 0);
}

static int try_rdma(void *c)
{
    char reason[RDMA_REASON_MAX];
    rpc_client_connect(c);
    return rpc_client_try_rdma(c, reason);
}

static struct rpc_client *join(void)
{
    char address[64];
    struct rpc_client *c = NULL;
    snprintf(address, sizeof(address), "%s:%u", getenv("RDMA_ADDRESS") ?: "127.0.0.1", rpc_server_port(server));
    ck_ok(rpc_client_new(
        near, &(struct rpc_client_options){address, .self = {RPC_CLIENT, .program = "test"}, .rdma = &budget}, &c));
    run_until(loop_call(near, try_rdma, c) == 1);
    return c;
}

static void begin(void)
{
    char address[64];
    for (uint32_t i = 0; i < sizeof(content); i++)
        content[i] = (uint8_t)(1 + i % 251);
    file = memfd_create("content", 0);
    ck_assert_int_eq(write(file, content, sizeof(content)), sizeof(content));
    service.provider = getenv("RDMA_ADDRESS") ? RDMA_VERBS : RDMA_TCP;
    snprintf(address, sizeof(address), "%s:0", getenv("RDMA_ADDRESS") ?: "127.0.0.1");
    ck_ok(loop_new(NULL, &near));
    ck_ok(loop_new(NULL, &far));
    const struct rpc_server_options o = {
        {RPC_WORKER, .program = "test"}, .limits.metrics = &counts, .rdma = &service, .request = on_request};
    ck_ok(rpc_server_new(far, &o, &server));
    ck_ok(rpc_server_listen(server, address, 0, 0));
    ck_ok(loop_start(near));
    ck_ok(loop_start(far));
    client = join();
}

static void stop_loop(void *loop)
{
    if (loop)
        loop_stop(loop);
}

static int close_client(void *loop)
{
    rpc_client_close(client, stop_loop, loop);
    return 0;
}

static int stop_server(void *arg)
{
    rpc_server_stop(server, 0, stop_loop, far);
    return 0;
}

static void end(void)
{
    test_clock.on_read = test_clock_move;
    loop_call(near, close_client, near);
    loop_call(far, stop_server, NULL);
    ck_ok(loop_join(near));
    ck_ok(loop_join(far));
    rpc_server_free(server);
    loop_free(near);
    loop_free(far);
    ck_assert_uint_eq(budget.used + service.budget.used, 0);
}

TEST(large_data_does_not_cross_the_socket)
{
    begin();
    move_each_kind();
    ck_assert_uint_eq(counter_get(&counts.rdma_bytes_out), 2 * MIB);
    ck_assert_uint_eq(counter_get(&counts.rdma_bytes_in), MIB);
    ck_assert_uint_lt(counter_get(&counts.bytes_in) + counter_get(&counts.bytes_out), 4096);
    run_until(budget.used + service.budget.used == 0);
    end();
}

TEST(beyond_either_budget_data_goes_by_tcp)
{
    begin();
    service.budget.limit = MIB - 1;
    move_each_kind();
    service.budget.limit = 8 * MIB;
    budget.limit = MIB - 1;
    run_until(budget.used == 0);
    move_each_kind();
    ck_assert_uint_eq(counter_get(&counts.rdma_bytes_out) + counter_get(&counts.rdma_bytes_in), 0);
    ck_assert_uint_eq(writes, 2);
    end();
}

static int cancel(void *call)
{
    rpc_client_cancel(call);
    return 0;
}

TEST(a_cancelled_call_keeps_its_slot_until_the_late_write)
{
    begin();
    struct rpc_request *late = start_held(0);
    loop_call(near, cancel, &transfers[0].call);
    expect(0, -CV_CANCELLED);
    struct rpc_request *next = start_held(1);
    ck_assert_uint_ge(budget.used, 2 * MIB);
    loop_call(far, answer, next);
    loop_call(far, answer, late);
    expect(1, 0);
    run_until(budget.used == 0);
    ck_assert_uint_eq(counter_get(&counts.rdma_bytes_out), 2 * MIB);
    ck_assert_uint_eq(transfers[0].bytes[0], 0);
    end();
}

static int deafen(void *request)
{
    rpc_conn_pause(rpc_peer_conn(((struct rpc_request *)request)->peer));
    return 0;
}

static int ping(void *arg)
{
    return rpc_client_notify(client, MSG_ping, NULL, NULL);
}

/* The server does not notice that the first connection has ended. The second one shares both endpoints with it. */
TEST(a_write_after_its_key_was_closed_harms_nobody_and_rdma_returns)
{
    begin();
    struct rpc_client *second = join();
    struct rpc_request *late = start_held(0);
    const uint64_t receives = counter_get(&counts.receives);
    loop_call(far, deafen, late);
    ck_ok(loop_call(near, ping, NULL)); /* ends the receive that was under way */
    run_until(counter_get(&counts.receives) > receives);
    loop_call(near, close_client, NULL);
    expect(0, -CV_CLOSED);
    client = second;
    loop_call(far, answer, late);
    move_each_kind();
    run_until(counter_get(&counts.rdma_failures) > 0);
    ck_assert_uint_eq(transfers[0].bytes[0], 0);
    ck_assert_uint_eq(writes, 1);
    const uint64_t before = counter_get(&counts.rdma_bytes_in);
    run_until(loop_call(near, try_rdma, client) == 1 &&
              (move_each_kind(), counter_get(&counts.rdma_bytes_in) > before));
    end();
}

static int sleep_through_the_transfer(void *request)
{
    loop_call(far, answer, request);
    until((test_clock_move(), counter_get(&counts.rdma_failures) == 1));
    return 0;
}

TEST(a_transfer_that_runs_out_of_time_is_repeated_by_tcp)
{
    if (getenv("RDMA_ADDRESS")) /* verbs need no help from the client */
        return;
    begin();
    loop_call(near, sleep_through_the_transfer, start_held(0));
    run_until(held);
    loop_call(far, answer, held);
    expect(0, 0);
    ck_assert_uint_eq(counter_get(&counts.rdma_bytes_out), 0);
    run_until(loop_call(near, try_rdma, client) == 1);
    move_each_kind();
    ck_assert_uint_eq(counter_get(&counts.rdma_bytes_out), 2 * MIB);
    end();
}

TEST(a_file_that_was_truncated_is_served_as_by_tcp)
{
    begin();
    ck_ok(ftruncate(file, MIB / 2));
    memset(content + MIB / 2, 0, MIB);
    start(0, READ_FILE);
    expect(0, 0);
    ck_assert_uint_eq(counter_get(&counts.rdma_failures), 0);
    end();
}

static int find(enum rdma_provider provider)
{
    char reason[RDMA_REASON_MAX];
    struct fi_info *info;
    int r = rdma_library_find(provider, "127.0.0.1", &info, reason);
    if (r == 0)
        rdma_library.freeinfo(info);
    return r;
}

/* Each object of the library makes the next, down to the address vector, whose calls are counted. */
static struct {
    typeof(fi_fabric) *open;
    pthread_mutex_t lock; /* client and server share the tables below; the first one fills them */
    struct fi_ops_fabric *fabric, own_fabric;
    struct fi_ops_domain *domain, own_domain;
    struct fi_ops_av *av, own_av;
    _Atomic unsigned inserted, removed;
} spy = {.lock = PTHREAD_MUTEX_INITIALIZER};

static int spy_insert(struct fid_av *av, const void *address, size_t n, fi_addr_t *ret, uint64_t flags, void *context)
{
    spy.inserted++;
    return spy.av->insert(av, address, n, ret, flags, context);
}

static int spy_remove(struct fid_av *av, fi_addr_t *entries, size_t n, uint64_t flags)
{
    spy.removed++;
    return spy.av->remove(av, entries, n, flags);
}

static int spy_av(struct fid_domain *domain, struct fi_av_attr *attr, struct fid_av **ret, void *context)
{
    ck_ok(spy.domain->av_open(domain, attr, ret, context));
    pthread_mutex_lock(&spy.lock);
    if (!spy.av) {
        spy.av = (*ret)->ops;
        spy.own_av = *spy.av;
        spy.own_av.insert = spy_insert;
        spy.own_av.remove = spy_remove;
    }
    pthread_mutex_unlock(&spy.lock);
    (*ret)->ops = &spy.own_av;
    return 0;
}

static int spy_domain(struct fid_fabric *fabric, struct fi_info *info, struct fid_domain **ret, void *context)
{
    ck_ok(spy.fabric->domain(fabric, info, ret, context));
    pthread_mutex_lock(&spy.lock);
    if (!spy.domain) {
        spy.domain = (*ret)->ops;
        spy.own_domain = *spy.domain;
        spy.own_domain.av_open = spy_av;
    }
    pthread_mutex_unlock(&spy.lock);
    (*ret)->ops = &spy.own_domain;
    return 0;
}

static int spy_fabric(struct fi_fabric_attr *attr, struct fid_fabric **ret, void *context)
{
    ck_ok(spy.open(attr, ret, context));
    pthread_mutex_lock(&spy.lock);
    if (!spy.fabric) {
        spy.fabric = (*ret)->ops;
        spy.own_fabric = *spy.fabric;
        spy.own_fabric.domain = spy_domain;
    }
    pthread_mutex_unlock(&spy.lock);
    (*ret)->ops = &spy.own_fabric;
    return 0;
}

TEST(connections_of_one_peer_share_its_address_until_the_last_ends)
{
    ck_ok(find(RDMA_TCP));
    spy.open = rdma_library.fabric;
    rdma_library.fabric = spy_fabric;
    begin();
    struct rpc_client *second = join();
    ck_assert_uint_eq(spy.inserted, 1);
    loop_call(near, close_client, NULL);
    client = second;
    move_each_kind();
    ck_assert_uint_eq(counter_get(&counts.rdma_bytes_out), 2 * MIB);
    ck_assert_uint_eq(spy.removed, 0);
    end();
    ck_assert_uint_eq(spy.removed, 1);
}

static uint32_t installed_version, asked_version;

static uint32_t tell_version(void)
{
    return installed_version;
}

static int note_version(uint32_t version, const char *node, const char *port, uint64_t flags,
                        const struct fi_info *hints, struct fi_info **ret)
{
    asked_version = version;
    return -FI_ENODATA;
}

TEST(efa_gets_the_api_with_real_rdma_if_the_library_has_it)
{
    static const uint32_t rows[][2] = {{FI_VERSION(1, 17), FI_VERSION(1, 11)},
                                       {FI_VERSION(1, 18), FI_VERSION(1, 18)},
                                       {FI_VERSION(2, 1), FI_VERSION(1, 18)}};
    ck_ok(find(RDMA_TCP));
    rdma_library.version = tell_version;
    rdma_library.getinfo = note_version;
    for (size_t i = 0; i < array_size(rows); i++) {
        installed_version = rows[i][0];
        ck_error(find(RDMA_EFA), -ENODEV);
        ck_assert_uint_eq(asked_version, rows[i][1]);
    }
}

TEST(signals_and_environment_stay_and_a_child_leaves_the_library_alone)
{
    struct sigaction before, after;
    int status;
    sigaction(SIGSEGV, NULL, &before);
    begin();
    sigaction(SIGSEGV, NULL, &after);
    ck_assert(before.sa_handler == after.sa_handler && !getenv("FI_UNIVERSE_SIZE"));
    ck_assert_pstr_eq(getenv("FI_OFI_RXM_USE_SRX"), "1");
    struct rpc_request *q = start_held(0);
    const pid_t child = fork();
    if (!child)
        _exit(rdma_library_claim());
    loop_call(far, answer, q);
    expect(0, 0);
    ck_assert(waitpid(child, &status, 0) == child && status == 0);
    end();
}
