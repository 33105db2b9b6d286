/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who holds which file: both sides of block_open and block_release (client_holds.c, worker_open.c, worker_exports.c) on
 * a real block store, without network and threads. The model decides by a seed which message is taken next, whose work
 * on a file thread is done next, which answer arrives next; connections break, calls are given up, sessions end,
 * workers start again, while the store evicts, fills and writes. After each step what clients have open must be what
 * they were told it is: never zeros. In the end nobody holds anything, and nothing is charged for it.
 */
#include "tests/unit/block/fake_index.h"

#include "tests/unit/block/block_test.h"

#include "client/core/client_holds.h"
#include "worker/fill/fill_prefetch.h"
#include "worker/core/worker_exports.h"
#include "worker/request/worker_request.h"

#define INODES   6
#define BLOCKS   2 /* of a file: then single ones are punched */
#define CLIENTS  2
#define CAPACITY (6 * MIB)
#ifndef SEEDS
#define SEEDS 20
#endif

enum place { ON_ITS_WAY, AT_WORK, ANSWERED };

struct client;

/* A call, from both ends. */
struct call {
    struct list link;
    enum place place;
    struct client *client;
    uint32_t connection;
    uint64_t session; /* the connection speaks for */
    bool given_up;    /* the client does not wait for it any more */
    struct client_opening opening;
    uint32_t inode, index;
    uint64_t version;
    uint16_t type;
    struct buf body;
    struct worker_request q;
    int (*work)(struct worker_request *q);
    void (*back)(struct worker_request *q, int result);
    int result, fd;
    struct msg_block_open_response response;
    struct rpc_request rpc; /* has an open end */
};

/* What a client has open of a block. */
struct view {
    struct client_backing *backing; /* NULL: nothing */
    uint64_t version, fd_offset;
    uint64_t newest; /* version that may be written over it; behind it the file is another one */
};

struct client {
    uint64_t session;
    uint32_t connection;
    struct client_holds holds;
    struct view views[INODES][BLOCKS];
};

static struct model {
    struct prng random;
    struct block_store *store;
    struct worker_core core;
    struct worker_net net;
    struct client clients[CLIENTS];
    struct list calls;
    unsigned call_count;
    uint64_t sessions, epochs, versions[INODES];
    bool by_arrival; /* mutant: a release ends whatever the worker knows of when it comes to it */
    bool wrong;      /* a client read what it must not */
    unsigned opened; /* files that clients got */
} m;

static bool chance(unsigned percent)
{
    return prng_below(&m.random, 100) < percent;
}

/* Small ones are packed. */
static uint64_t size_of_file(uint32_t inode)
{
    return inode % 3 == 0 ? 50 * KIB : MIB + 200 * KIB;
}

static uint32_t length_of(uint32_t inode, uint32_t index)
{
    uint64_t size = size_of_file(inode), start = (uint64_t)index * MIB;
    return size > start ? (uint32_t)min(size - start, (uint64_t)MIB) : 0;
}

static struct block_shape place_in(uint32_t inode, uint32_t index)
{
    return (struct block_shape){
        .block_bytes = MIB, .length = length_of(inode, index), .file_bytes = size_of_file(inode), .attachment = 3};
}

static struct block_key current(uint32_t inode, uint32_t index)
{
    return key_of(100 + inode, index, m.versions[inode]);
}

static void call_free(struct call *c)
{
    list_remove(&c->link);
    m.call_count--;
    close_fd(c->fd);
    buf_fini(&c->body);
    buf_fini(&c->q.out);
    free(c);
}

/* ---- in place of the volumes, fetches, worker_request.c and the rpc server ---- */

struct fill_prefetch *worker_fill_prefetch(const struct worker_fill *f)
{
    return NULL;
}

bool fill_prefetch_has_charge(const struct fill_prefetch *p, const struct rec_block *b)
{
    return false;
}

void fill_prefetch_used(struct fill_prefetch *p, const struct rec_block *b)
{
}

int worker_volumes_each(struct worker_volumes *v, int (*visit)(struct block_store *s, void *arg), void *arg)
{
    return 0; /* no power is cut here */
}

void worker_volumes_describe(struct worker_volumes *v, void (*visit)(void *, const struct rec_volume *), void *arg)
{
}

int worker_volumes_export_release(struct worker_volumes *v, uint64_t file_id)
{
    return block_export_release(m.store, file_id);
}

int worker_volumes_export_left(struct worker_volumes *v, uint64_t after, uint64_t *out, int max)
{
    return block_export_left(m.store, after, out, max);
}

int worker_volumes_work_at_home(struct worker_volumes *v, int (*work)(void *arg), void *arg)
{
    return work(arg);
}

bool worker_route_failed(const struct worker_route *r)
{
    return false;
}

bool worker_route_may_move(const struct worker_route *r)
{
    return false;
}

uint64_t worker_route_free_space(const struct worker_route *r)
{
    return UINT64_MAX;
}

int worker_request_route(struct worker_request *q, bool may_block)
{
    return 0;
}

static struct call *call_of_rpc(struct rpc_request *rpc)
{
    return container_of(rpc, struct call, rpc);
}

void worker_request_work(struct worker_request *q, int (*work)(struct worker_request *),
                         void (*back)(struct worker_request *, int))
{
    struct call *c = call_of_rpc(q->rpc);
    c->place = AT_WORK;
    c->work = work;
    c->back = back;
}

void worker_request_end(struct worker_request *q, int error, const struct wire_desc *desc, const void *record)
{
    struct call *c = call_of_rpc(q->rpc);
    c->place = ANSWERED;
    c->result = error;
    if (error == 0 && desc)
        c->response = *(const struct msg_block_open_response *)record;
}

void worker_request_done(struct worker_request *q, int error)
{
}

void rpc_respond_fds(struct rpc_request *rpc, uint64_t index, const struct wire_desc *desc, const void *record,
                     const int *fds, unsigned n, struct rpc_release *release)
{
    struct call *c = call_of_rpc(rpc);
    worker_request_end(&c->q, 0, desc, record);
    c->fd = dup(fds[0]);
    release->run(release);
}

int rpc_peer_credentials(const struct rpc_peer *p, struct net_credentials *ret)
{
    return 0;
}

void *rpc_peer_user(const struct rpc_peer *p)
{
    return NULL;
}

/* ---- clients ---- */

static struct call *send_call(struct client *c, uint16_t type)
{
    struct call *call = calloc(1, sizeof(*call));
    ck_assert_ptr_nonnull(call);
    call->client = c;
    call->connection = c->connection;
    call->session = c->session;
    call->type = type;
    call->fd = -1;
    list_push_back(&m.calls, &call->link);
    m.call_count++;
    return call;
}

static void let_go(struct view *v)
{
    if (v->backing)
        client_backing_unref(v->backing);
    *v = (struct view){};
}

static void let_go_of_all(struct client *c)
{
    for (uint32_t i = 0; i < INODES * BLOCKS; i++)
        let_go(&c->views[i / BLOCKS][i % BLOCKS]);
}

static void open_block(struct client *c, uint32_t inode, uint32_t index)
{
    struct call *call = send_call(c, MSG_block_open);
    struct client_backing *have = c->views[inode][0].backing;
    call->inode = inode;
    call->index = index;
    call->version = m.versions[inode];
    ck_ok(client_opening_begin(&c->holds, &call->opening, have));
    struct msg_block_open q = {.block = {.inode = 100 + inode,
                                         .index = index,
                                         .version = call->version,
                                         .base_version = call->version,
                                         .base_length = length_of(inode, index),
                                         .block_bytes = MIB,
                                         .file_bytes = size_of_file(inode),
                                         .attachment = 3},
                               .have = have ? have->file : 0,
                               .order = call->opening.order};
    ck_ok(msg_block_open_encode(&q, &call->body));
}

static void tell(struct client *c)
{
    struct msg_block_release q;
    client_holds_sweep(&c->holds);
    if (!client_holds_next_release(&c->holds, &q))
        return;
    ck_ok(msg_block_release_encode(&q, &send_call(c, MSG_block_release)->body));
}

/* The client's part of a call ends; f: with the answer. */
static void end_call(struct call *call, bool answered)
{
    struct client *c = call->client;
    struct view *v = &c->views[call->inode][call->index];
    if (call->given_up)
        return;
    call->given_up = true;
    if (call->type == MSG_block_release) {
        client_holds_release_done(&c->holds, answered ? call->result : -CV_CLOSED);
        return;
    }
    if (!answered || call->result < 0) {
        client_opening_end(&c->holds, &call->opening, !answered);
        return;
    }
    struct client_backing *b = client_opening_given(&c->holds, &call->opening, call->response.file, &call->fd);
    m.opened += b != NULL;
    if (b && call->version == m.versions[call->inode] && call->response.readable & 1) {
        let_go(v);
        *v = (struct view){b, call->version, call->response.fd_offset, UINT64_MAX};
    } else if (b) {
        client_backing_unref(b);
    }
}

/* What is on its way to the worker may still arrive. */
static void break_connection(struct client *c)
{
    list_for_each_safe (e, &m.calls) {
        struct call *call = list_entry(e, struct call, link);
        if (call->client != c || call->connection != c->connection)
            continue;
        end_call(call, false);
        if (call->place == ANSWERED || (call->place == ON_ITS_WAY && chance(50)))
            call_free(call);
    }
    c->connection++;
}

static void end_session(struct client *c)
{
    let_go_of_all(c);
    client_holds_forget(&c->holds);
    break_connection(c);
    client_holds_forget(&c->holds);
    c->session = ++m.sessions;
}

static bool is_right(const struct view *v, uint32_t inode, uint32_t index, uint32_t offset)
{
    uint64_t got = 0, want;
    if (pread(v->backing->fd, &got, sizeof(got), (off_t)(v->fd_offset + offset)) != sizeof(got))
        return false;
    for (uint64_t version = v->version; version <= min(v->newest, m.versions[inode]); version++) {
        struct block_key k = key_of(100 + inode, index, version);
        pattern(&k, offset, &want, sizeof(want));
        if (got == want)
            return true;
    }
    return false;
}

static void look_at_everything(void)
{
    for (uint32_t i = 0; i < CLIENTS * INODES * BLOCKS; i++) {
        uint32_t inode = i / BLOCKS % INODES, index = i % BLOCKS;
        const struct view *v = &m.clients[i / BLOCKS / INODES].views[inode][index];
        m.wrong |= v->backing && !is_right(v, inode, index, 4096);
    }
}

/* ---- the worker ---- */

static void begin_call(struct call *call)
{
    call->rpc.header = (struct frame_header){.type = call->type, .body_len = (uint32_t)call->body.n};
    call->rpc.body = call->body.p;
    call->q = (struct worker_request){
        .store = m.store, .rpc = &call->rpc, .net = &m.net, .session = call->session, .read.fd = -1, .export.fd = -1};
    if (call->type == MSG_block_open)
        worker_open_begin(&call->q);
    else
        worker_release_begin(&call->q);
}

/* Any message, any file thread, any answer: only what is on one connection stays in order until the worker has it. */
static void go_on(struct call *call)
{
    if (call->place == AT_WORK) {
        if (m.by_arrival && call->type == MSG_block_release)
            call->q.order = call->client->holds.order;
        int r = call->work(&call->q);
        if (r == -CV_BUSY && ++call->q.tries < 5)
            return;
        call->back(&call->q, r);
        if (call->connection != call->client->connection)
            call_free(call);
        return;
    }
    if (call->place == ANSWERED) {
        end_call(call, true);
        call_free(call);
        return;
    }
    list_for_each (e, &m.calls) {
        struct call *before = list_entry(e, struct call, link);
        if (before->client == call->client && before->connection == call->connection && before->place == ON_ITS_WAY) {
            begin_call(before);
            return;
        }
    }
}

static void any_call_goes_on(void)
{
    if (!m.call_count)
        return;
    struct list *e = m.calls.next;
    for (uint32_t n = prng_below(&m.random, m.call_count); n; n--)
        e = e->next;
    go_on(list_entry(e, struct call, link));
}

static void fill_block(uint32_t inode, uint32_t index)
{
    if (length_of(inode, index))
        (void)fill(m.store, current(inode, index), place_in(inode, index));
}

/* It changed at home: what comes from there now must not be written over what clients have open. */
static void change_file(uint32_t inode)
{
    for (uint32_t i = 0; i < CLIENTS * BLOCKS; i++) {
        struct view *v = &m.clients[i / BLOCKS].views[inode][i % BLOCKS];
        v->newest = min(v->newest, m.versions[inode]);
    }
    m.versions[inode]++;
}

/* First contact with a grant, new content, and then the under file system has it. */
static void write_file(uint32_t inode)
{
    char *p cleanup(freep) = malloc(MIB);
    int r = 0;
    m.epochs++;
    m.versions[inode]++;
    for (uint32_t index = 0; r == 0 && length_of(inode, index); index++) {
        struct block_key k = current(inode, index);
        struct block_grant g = {.key = k,
                                .epoch = m.epochs,
                                .place = place_in(inode, index),
                                .base_version = k.version - 1,
                                .base_length = length_of(inode, index)};
        pattern(&k, 0, p, g.base_length);
        r = block_write_begin(m.store, &g);
        if (r == 0)
            r = block_write(m.store, &k, g.epoch, 0, p, g.base_length);
        if (r == 0)
            r = block_write_clean(m.store, &k, g.epoch);
    }
    if (r == 0)
        return;
    (void)block_store_remove(m.store, 100 + inode, BLOCK_REMOVE_ALL);
    change_file(inode);
}

static void restart_worker(void)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        break_connection(&m.clients[i]);
    while (!list_empty(&m.calls))
        call_free(list_entry(m.calls.next, struct call, link));
    worker_exports_free(m.core.exports);
    ck_ok(worker_exports_open(unit_tempdir(), NULL, &m.core.exports));
}

/* As worker_periodic.c asks the master. */
static void check_sessions(void)
{
    uint64_t sessions[64];
    uint32_t n = worker_exports_sessions(m.core.exports, 0, sessions, array_size(sessions));
    for (uint32_t i = 0; i < n; i++) {
        bool open = false;
        for (unsigned k = 0; k < CLIENTS; k++)
            open |= m.clients[k].session == sessions[i];
        if (!open)
            ck_ok(worker_exports_session_ended(m.core.exports, sessions[i]));
    }
}

/* ---- the play ---- */

static void step(void)
{
    struct client *c = &m.clients[prng_below(&m.random, CLIENTS)];
    uint32_t inode = prng_below(&m.random, INODES), index = prng_below(&m.random, BLOCKS);
    uint32_t what = prng_below(&m.random, 1000);
    uint64_t freed;
    if (what < 480)
        any_call_goes_on();
    else if (what < 620)
        open_block(c, inode, index);
    else if (what < 700)
        let_go(&c->views[inode][index]);
    else if (what < 780)
        tell(c);
    else if (what < 900)
        fill_block(inode, index);
    else if (what < 940)
        (void)block_store_evict(m.store, MIB, &freed);
    else if (what < 950)
        change_file(inode);
    else if (what < 965)
        write_file(inode);
    else if (what < 980)
        break_connection(c);
    else if (what < 988)
        end_session(c);
    else if (what < 996)
        check_sessions();
    else
        restart_worker();
}

static void start(bool by_arrival)
{
    m = (struct model){.store = test_new(CAPACITY), .by_arrival = by_arrival};
    static const struct worker_options options = {.verify = VERIFY_DISK};
    m.core.options = &options;
    m.net.core = &m.core;
    list_init(&m.calls);
    ck_ok(worker_exports_open(unit_tempdir(), NULL, &m.core.exports));
    for (uint32_t i = 0; i < INODES; i++)
        m.versions[i] = 1;
    for (unsigned i = 0; i < CLIENTS; i++) {
        client_holds_init(&m.clients[i].holds);
        m.clients[i].session = ++m.sessions;
    }
}

static void play(uint64_t seed, unsigned steps)
{
    m.random.state = seed;
    for (unsigned i = 0; i < steps && !m.wrong; i++) {
        step();
        look_at_everything();
    }
}

/* Everything arrives, everybody closes everything and says so. */
static void settle(void)
{
    bool busy = true;
    for (unsigned round = 0; busy; round++) {
        ck_assert_uint_lt(round, 100);
        busy = false;
        while (m.call_count)
            any_call_goes_on();
        for (unsigned i = 0; i < CLIENTS; i++) {
            struct client *c = &m.clients[i];
            let_go_of_all(c);
            tell(c);
            check_sessions();
            busy |= m.call_count || client_holds_unreported(&c->holds);
        }
    }
}

static void finish(void)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        client_holds_fini(&m.clients[i].holds);
    worker_exports_free(m.core.exports);
    block_store_free(m.store);
}

TEST_TIMEOUT(what_clients_have_open_stays_what_it_was, 60)
{
    start(false);
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        play(seed, 1000);
        ck_assert_msg(!m.wrong, "seed %llu", (unsigned long long)seed);
        settle();
        ck_assert_msg(worker_exports_count(m.core.exports) == 0, "seed %llu: %u files are held by nobody",
                      (unsigned long long)seed, worker_exports_count(m.core.exports));
        ck_assert_uint_eq(status_of(m.store).left_bytes, 0);
    }
    ck_assert_uint_gt(m.opened, SEEDS * 10);
    finish();
}

/* The play is worth something: a worker that ends what it has when it comes to a release, as that of the first release
 * did, soon has clients reading zeros. */
TEST_TIMEOUT(without_an_order_files_are_taken_from_their_readers, 60)
{
    start(true);
    for (uint64_t seed = 1; seed <= SEEDS && !m.wrong; seed++)
        play(seed, 1000);
    ck_assert(m.wrong);
}
