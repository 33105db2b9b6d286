/* SPDX-License-Identifier: Apache-2.0 */
/* A server of a closed cluster on the loopback, its clients, and a relay between them that records and changes what
 * passes. */
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <limits.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "auth/auth_refusal.h"
#include "base/hash.h"
#include "base/log.h"
#include "rpc/rpc_client.h"
#include "rpc/rpc_server.h"

#define CONTENT_BYTES        (3u << 20 | 12345)
#define TLS_HANDSHAKE_RECORD 22
#define WORDS                "words that only the two ends may read"

static struct {
    struct loop *loop;
    struct rpc_server *server;
    struct auth_ring *ring;
    struct auth_key cluster;
    enum rpc_role role;  /* 0: a worker */
    bool has_secrets;    /* of its clients */
    uint32_t connect_ms; /* of its clients; 0: a minute */
    uint16_t port;
    uint8_t *content;
    int file;
    _Atomic int requests, admits, stopped;
    char last_name[AUTH_NAME_MAX + 1];
} s;

/* ---- the server ---- */

static void released(struct rpc_release *release)
{
}

/* offset says how the content is to be sent. */
static void on_request(struct rpc_request *q, void *user)
{
    static struct rpc_release strict = {released}, lenient = {released, true};
    struct msg_block_read m;
    ck_ok(msg_block_read_decode(q->body, q->header.body_len, &m));
    snprintf(s.last_name, sizeof(s.last_name), "%s", rpc_peer_principal(q->peer)->name);
    s.requests++;
    if (m.offset == 0)
        rpc_respond_body_data(q, 0, 0, NULL, 0, q->data, q->header.data_len);
    else if (m.offset == 1)
        rpc_respond_lent(q, 0, NULL, NULL, s.content, m.length, &strict);
    else
        rpc_respond_file(q, 0, NULL, NULL, s.file, 0, m.length, &lenient);
}

static int admit(struct auth_principal *p, void *user)
{
    p->role = AUTH_READ_ONLY;
    return s.admits;
}

static int listen_here(void *arg)
{
    ck_ok(rpc_server_listen(s.server, "127.0.0.1:0", 0, 0));
    s.port = rpc_server_port(s.server);
    return 0;
}

/* ACCESS_UNSET: it has no key. */
static void serve(enum access_mode mode)
{
    char config[PATH_MAX], path[PATH_MAX];
    const char *dir = unit_tempdir();
    log_set_level(LOG_LEVEL_ERROR);
    snprintf(config, sizeof(config), "%s/curvine.yaml", dir);
    snprintf(path, sizeof(path), "%s/" AUTH_CLUSTER_FILE, dir);
    auth_key_new_cluster(&s.cluster);
    if (mode)
        ck_ok(auth_file_write(path, &(struct auth_file){{s.cluster}, 1, mode}, (gid_t)-1, false));
    ck_ok(auth_ring_new(&(struct auth_ring_options){.config_path = config, .data_dir = dir}, &s.ring));
    s.content = malloc(CONTENT_BYTES);
    for (uint32_t i = 0; i < CONTENT_BYTES; i++)
        s.content[i] = (uint8_t)(i * 7 + i / 251);
    s.file = memfd_create("content", MFD_CLOEXEC);
    ck_assert_int_eq(write(s.file, s.content, CONTENT_BYTES), CONTENT_BYTES);
    ck_ok(loop_new(NULL, &s.loop));
    const struct rpc_server_options o = {.self = {.role = s.role ?: RPC_WORKER, .program = "server", .ring = s.ring},
                                         .admit = admit,
                                         .request = on_request};
    ck_ok(rpc_server_new(s.loop, &o, &s.server));
    ck_ok(loop_start(s.loop));
    loop_call(s.loop, listen_here, NULL);
}

static void count_stop(void *arg)
{
    s.stopped++;
}

static int stop_here(void *arg)
{
    rpc_server_stop(s.server, 0, count_stop, NULL);
    return 0;
}

static void end_server(void)
{
    s.stopped = 0;
    loop_call(s.loop, stop_here, NULL);
    until(s.stopped);
    loop_stop(s.loop);
    loop_join(s.loop);
    rpc_server_free(s.server);
    loop_free(s.loop);
    auth_ring_free(s.ring);
    free(s.content);
}

/* Was this refusal noted for the audit log since the last look? */
static bool audited(int error)
{
    struct buf list cleanup(buf_fini) = {};
    uint32_t count = auth_refusals_take(&list);
    const struct wire_list all = wire_list_of(&list, count);
    rec_for_each (refusal, r, &all)
        if (r.error == (uint32_t)-error)
            return true;
    return false;
}

/* ---- a client, on the server's loop ---- */

struct client {
    struct auth_ring *ring;
    struct rpc_client *rpc;
    struct rpc_call call;
    struct msg_block_read request;
    struct text data;
    struct buf got;
    _Atomic int done, result, lost;
};

static void on_done(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct client *c = container_of(call, struct client, call);
    c->got.n = 0;
    if (f && f->header.data_len)
        ck_ok(buf_append(&c->got, f->data, f->header.data_len));
    c->result = result;
    c->done = true;
}

static void on_state(struct rpc_client *rpc, int error, const struct msg_hello_response *a, const char *reason,
                     void *user)
{
    ((struct client *)user)->lost += error < 0;
}

static void client_open(struct client *c, const struct auth_key *key, uint16_t port)
{
    char text[AUTH_KEY_TEXT], address[32];
    *c = (struct client){.call.done = on_done};
    snprintf(address, sizeof(address), "127.0.0.1:%u", port);
    if (key)
        ck_ok(auth_ring_new(&(struct auth_ring_options){.key = auth_key_format(key, text)}, &c->ring));
    const struct rpc_client_options o = {.address = address,
                                         .self = {.role = RPC_CLIENT, .program = "client", .ring = c->ring},
                                         .connect_timeout_ms = s.connect_ms ?: 60000,
                                         .without_secrets = !s.has_secrets,
                                         .state = on_state,
                                         .user = c};
    ck_ok(rpc_client_new(s.loop, &o, &c->rpc));
}

static int close_here(void *arg)
{
    rpc_client_close(arg, count_stop, NULL);
    return 0;
}

static void client_close(struct client *c)
{
    s.stopped = 0;
    loop_call(s.loop, close_here, c->rpc);
    until(s.stopped);
    auth_ring_free(c->ring);
    buf_fini(&c->got);
}

static int call_here(void *arg)
{
    struct client *c = arg;
    struct buf body cleanup(buf_fini) = {};
    ck_ok(msg_block_read_encode(&c->request, &body));
    rpc_client_call_body(c->rpc, &c->call, MSG_block_read, 0, body.p, (uint32_t)body.n, c->data.p, c->data.n,
                         UINT64_MAX);
    return 0;
}

static int call(struct client *c, uint32_t how, struct text data, uint32_t length)
{
    c->request = (struct msg_block_read){.offset = how, .length = length};
    c->data = data;
    c->done = false;
    loop_call(s.loop, call_here, c);
    until(c->done);
    return c->result;
}

static int try_key(const struct auth_key *key, uint16_t port)
{
    struct client c;
    client_open(&c, key, port);
    int r = call(&c, 0, TEXT(WORDS), 0);
    client_close(&c);
    return r;
}

static struct auth_key client_key(void)
{
    char id[AUTH_ID_SIZE + 1];
    struct auth_key k;
    auth_id_new(auth_id_issuer(text_of(s.cluster.id)), TEXT("hosts"), id);
    auth_key_derive(&s.cluster, text_of(id), &k);
    return k;
}

/* ---- the relay, for one connection ---- */

static struct {
    pthread_t thread;
    int listener;
    uint16_t port;
    bool strips_tls, strips_wish;
    uint32_t tls_delay_ms; /* before it passes on the first bytes of TLS */
    struct buf said;       /* by the client */
} relay;

static int dial(void)
{
    const struct sockaddr_in a = {AF_INET, htons(s.port), {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_ok(connect(fd, (const struct sockaddr *)&a, sizeof(a)));
    return fd;
}

static void strip_tls(uint8_t *frame)
{
    struct buf body cleanup(buf_fini) = {};
    struct frame_header h;
    struct msg_auth_challenge m;
    if (frame_decode(frame, &h) < 0 || h.type != MSG_auth_challenge)
        return;
    ck_ok(msg_auth_challenge_decode(frame + FRAME_HEADER_SIZE, h.body_len, &m));
    m.tls = 0;
    ck_ok(msg_auth_challenge_encode(&m, &body));
    h.body_crc = crc32c(0, memcpy(frame + FRAME_HEADER_SIZE, body.p, body.n), body.n);
    frame_encode(&h, frame);
}

/* The greeting's offer ends with wants_tls. */
static void strip_wish(uint8_t *frame)
{
    struct frame_header h;
    struct msg_hello m;
    if (frame_decode(frame, &h) < 0 || h.type != MSG_hello)
        return;
    ck_ok(msg_hello_decode(frame + FRAME_HEADER_SIZE, h.body_len, &m));
    uint8_t *wish = frame + ((const uint8_t *)m.nonce.p - frame) + m.nonce.n - 1;
    ck_assert_int_eq(*wish, 1);
    *wish = 0;
    h.body_crc = crc32c(0, frame + FRAME_HEADER_SIZE, h.body_len);
    frame_encode(&h, frame);
}

static void *relay_main(void *arg)
{
    struct pollfd ends[2] = {{accept(relay.listener, NULL, NULL), POLLIN}, {dial(), POLLIN}};
    uint8_t bytes[65536];
    for (ssize_t n = 1; n > 0 && poll(ends, 2, -1) > 0;) {
        int from = !ends[0].revents;
        n = read(ends[from].fd, bytes, sizeof(bytes));
        if (n > 0 && from == 0)
            (void)buf_append(&relay.said, bytes, (size_t)n);
        if (n > 0 && from == 0 && bytes[0] == TLS_HANDSHAKE_RECORD)
            usleep(relay.tls_delay_ms * 1000);
        if (n >= FRAME_HEADER_SIZE && relay.strips_tls)
            strip_tls(bytes);
        if (n >= FRAME_HEADER_SIZE && relay.strips_wish)
            strip_wish(bytes);
        n = n > 0 ? send(ends[!from].fd, bytes, (size_t)n, MSG_NOSIGNAL) : 0;
    }
    close(ends[0].fd);
    close(ends[1].fd);
    return NULL;
}

static int try_through_relay(void)
{
    struct sockaddr_in a = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof(a);
    relay.listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert(bind(relay.listener, (struct sockaddr *)&a, size) == 0 && listen(relay.listener, 1) == 0);
    ck_ok(getsockname(relay.listener, (struct sockaddr *)&a, &size));
    ck_ok(pthread_create(&relay.thread, NULL, relay_main, NULL));
    int r = try_key(&s.cluster, ntohs(a.sin_port));
    pthread_join(relay.thread, NULL);
    close(relay.listener);
    return r;
}

/* Until the server hangs up. */
static void send_raw(const void *p, size_t n)
{
    char answer[4096];
    int fd cleanup(closep) = dial();
    ck_assert_int_eq(write(fd, p, n), (ssize_t)n);
    while (read(fd, answer, sizeof(answer)) > 0)
        ;
}

/* ---- tests ---- */

TEST(a_closed_server_takes_only_its_own_keys)
{
    serve(ACCESS_CLOSED);
    struct auth_key k = client_key(), foreign;
    ck_ok(try_key(&s.cluster, s.port));
    ck_assert_str_eq(s.last_name, "cluster");
    ck_ok(try_key(&k, s.port));
    ck_assert_str_eq(s.last_name, k.id);
    ck_error(try_key(NULL, s.port), -CV_KEY_NEEDED);
    ck_assert(audited(-CV_KEY_NEEDED));
    k.secret[31] ^= 1;
    ck_error(try_key(&k, s.port), -CV_KEY_WRONG);
    ck_assert(audited(-CV_KEY_WRONG));
    k.secret[31] ^= 1;
    memcpy(k.id, s.cluster.id, sizeof(k.id)); /* a client's secret is not the cluster's */
    ck_error(try_key(&k, s.port), -CV_KEY_WRONG);
    auth_key_new_cluster(&foreign);
    ck_error(try_key(&foreign, s.port), -CV_KEY_FOREIGN);
    ck_assert(audited(-CV_KEY_FOREIGN));
    ck_assert_int_eq(s.requests, 2);
    end_server();
}

TEST(a_recorded_handshake_opens_no_second_connection)
{
    serve(ACCESS_CLOSED);
    ck_ok(try_through_relay());
    ck_assert_ptr_nonnull(memmem(relay.said.p, relay.said.n, WORDS, strlen(WORDS)));
    ck_assert_ptr_null(memmem(relay.said.p, relay.said.n, s.cluster.secret, 8));
    send_raw(relay.said.p, relay.said.n);
    ck_assert(audited(-CV_KEY_WRONG));
    ck_assert_int_eq(s.requests, 1);
    end_server();
}

TEST(tls_hides_what_is_said_and_cannot_be_taken_away)
{
    serve(ACCESS_TLS);
    ck_ok(try_through_relay());
    ck_assert_ptr_null(memmem(relay.said.p, relay.said.n, WORDS, strlen(WORDS)));
    send_raw(relay.said.p, relay.said.n); /* it does not wait for the challenge */
    until(audited(-CV_TLS_NEEDED));
    relay.strips_tls = true;
    ck_assert_int_lt(try_through_relay(), 0);
    until(audited(-CV_TLS_FAILED));
    ck_assert_int_eq(s.requests, 1);
    end_server();
}

/* Clients of the last release do not ask. */
TEST(a_closed_master_encrypts_for_a_client_that_does_not_ask)
{
    s.role = RPC_MASTER;
    serve(ACCESS_CLOSED);
    ck_ok(try_through_relay());
    relay.strips_tls = true;
    ck_assert_int_lt(try_through_relay(), 0);
    ck_assert_ptr_null(memmem(relay.said.p, relay.said.n, WORDS, strlen(WORDS)));
    ck_assert_int_eq(s.requests, 1);
    end_server();
}

TEST(secrets_stay_encrypted_if_a_worker_answers_in_place_of_the_master)
{
    s.has_secrets = true;
    serve(ACCESS_CLOSED);
    ck_ok(try_through_relay());
    relay.strips_wish = true;
    ck_error(try_through_relay(), -CV_KEY_WRONG);
    ck_assert_ptr_null(memmem(relay.said.p, relay.said.n, WORDS, strlen(WORDS)));
    ck_assert_int_eq(s.requests, 1);
    end_server();
}

TEST(a_connection_for_secrets_outlasts_the_end_of_tls_for_content)
{
    struct client with_secrets, with_content;
    serve(ACCESS_TLS);
    client_open(&with_content, &s.cluster, s.port);
    s.has_secrets = true;
    client_open(&with_secrets, &s.cluster, s.port);
    ck_ok(call(&with_secrets, 0, TEXT(""), 0)); /* first, so that its connection is also checked first */
    ck_ok(call(&with_content, 0, TEXT(""), 0));
    auth_ring_obey(s.ring, ACCESS_CLOSED);
    until(with_content.lost);
    ck_ok(call(&with_secrets, 0, TEXT(""), 0));
    ck_assert_int_eq(with_secrets.lost, 0);
    client_close(&with_secrets);
    client_close(&with_content);
    end_server();
}

TEST(a_handshake_whose_tls_has_begun_outlasts_the_timeout_for_connecting)
{
    s.has_secrets = true;
    s.connect_ms = 1000;
    relay.tls_delay_ms = 1200;
    serve(ACCESS_CLOSED);
    ck_ok(try_through_relay());
    end_server();
}

static int count_challenges(const int *greeted, int n)
{
    int count = 0;
    for (int i = 0; i < n; i++)
        count += recv(greeted[i], &(char){0}, 1, MSG_PEEK | MSG_DONTWAIT) == 1;
    return count;
}

enum { CROWD = 40 };

/* Runs on the server's loop, so that all greetings are there before it reads the first. */
static int greet_together(const int *greeted)
{
    struct buf offer cleanup(buf_fini) = {}, body cleanup(buf_fini) = {};
    uint8_t header[FRAME_HEADER_SIZE];
    struct msg_hello m;
    rpc_hello_fill(&(struct rpc_self){.role = RPC_CLIENT, .program = "client"}, &m);
    ck_ok(rec_auth_offer_encode(&(struct rec_auth_offer){TEXT("sixteen bytes..."), 1, 1}, &offer));
    m.nonce = (struct text){(const char *)offer.p, (uint32_t)offer.n};
    ck_ok(msg_hello_encode(&m, &body));
    frame_encode(
        &(struct frame_header){.type = MSG_hello, .body_len = (uint32_t)body.n, .body_crc = crc32c(0, body.p, body.n)},
        header);
    for (int i = 0; i < CROWD; i++)
        ck_assert(writev(greeted[i], (struct iovec[]){{header, sizeof(header)}, {body.p, body.n}}, 2) > 0);
    return 0;
}

static struct {
    struct loop_timer timer;
    int greeted[CROWD];
    _Atomic int seen, most_at_once;
} watcher;

/* Fires in every iteration of the server's loop. */
static void on_iteration(struct loop_timer *timer)
{
    const int seen = count_challenges(watcher.greeted, CROWD);
    watcher.most_at_once = max((int)watcher.most_at_once, seen - watcher.seen);
    watcher.seen = seen;
    if (seen < CROWD)
        loop_timer_start(s.loop, timer, clock_ns());
}

static int greet_and_watch(void *arg)
{
    loop_timer_init(&watcher.timer, on_iteration);
    loop_timer_start(s.loop, &watcher.timer, 0);
    return greet_together(watcher.greeted);
}

TEST(a_crowd_gets_its_challenges_in_batches)
{
    serve(ACCESS_CLOSED);
    for (int i = 0; i < CROWD; i++)
        watcher.greeted[i] = dial();
    until(rpc_server_connections(s.server) == CROWD);
    loop_call(s.loop, greet_and_watch, NULL);
    until(watcher.seen == CROWD);
    ck_assert_int_le(watcher.most_at_once, 16); /* one batch may end, and the next begin */
    for (int i = 0; i < CROWD; i++)
        close(watcher.greeted[i]);
    end_server();
}

static int call_all_here(void *arg)
{
    for (int i = 0; i < CROWD; i++)
        call_here((struct client *)arg + i);
    return 0;
}

TEST(clients_that_have_waited_for_their_challenge_are_served)
{
    static struct client clients[CROWD];
    s.has_secrets = true;
    serve(ACCESS_CLOSED);
    for (int i = 0; i < CROWD; i++)
        client_open(&clients[i], &s.cluster, s.port);
    loop_call(s.loop, call_all_here, clients);
    for (int i = 0; i < CROWD; i++) {
        until(clients[i].done);
        ck_ok(clients[i].result);
        client_close(&clients[i]);
    }
    end_server();
}

TEST(tls_carries_copied_lent_and_file_content_of_any_size)
{
    static const uint32_t sizes[] = {0, 1, 16383, 16384, 16385, 65536, 262144, 262145, CONTENT_BYTES};
    struct client c;
    serve(ACCESS_TLS);
    client_open(&c, &s.cluster, s.port);
    for (uint32_t how = 0; how < 3; how++)
        for (size_t i = 0; i < array_size(sizes); i++) {
            const struct text content = {(const char *)s.content, sizes[i]};
            ck_ok(call(&c, how, how ? TEXT("") : content, sizes[i]));
            ck_assert(text_equal((struct text){(const char *)c.got.p, (uint32_t)c.got.n}, content));
        }
    ck_ok(call(&c, 2, TEXT(""), CONTENT_BYTES + 100)); /* the file is too short: zeros follow */
    ck_assert(c.got.n == CONTENT_BYTES + 100 && memcmp(c.got.p, s.content, CONTENT_BYTES) == 0 &&
              !c.got.p[CONTENT_BYTES]);
    ck_assert_int_eq(c.lost, 0);
    client_close(&c);
    end_server();
}

TEST(a_client_with_a_key_refuses_a_server_without_one)
{
    serve(ACCESS_UNSET);
    const struct auth_key k = client_key();
    ck_ok(try_key(NULL, s.port));
    ck_error(try_key(&k, s.port), -CV_PEER_UNPROVEN);
    ck_assert_int_eq(s.requests, 1);
    end_server();
}

TEST(connections_end_when_the_cluster_closes_and_when_their_key_does)
{
    struct client stranger, holder;
    serve(ACCESS_OPEN);
    const struct auth_key k = client_key();
    client_open(&stranger, NULL, s.port);
    client_open(&holder, &k, s.port);
    ck_ok(call(&stranger, 0, TEXT(""), 0));
    ck_ok(call(&holder, 0, TEXT(""), 0));
    auth_ring_obey(s.ring, ACCESS_CLOSED);
    until(stranger.lost);
    ck_error(call(&stranger, 0, TEXT(""), 0), -CV_KEY_NEEDED);
    ck_assert_int_eq(holder.lost, 0);
    s.admits = -CV_KEY_REVOKED;
    until(holder.lost);
    ck_error(call(&holder, 0, TEXT(""), 0), -CV_KEY_REVOKED);
    client_close(&stranger);
    client_close(&holder);
    end_server();
}

TEST(a_greeting_above_the_limit_is_refused_at_its_header)
{
    uint8_t frame[FRAME_HEADER_SIZE];
    serve(ACCESS_CLOSED);
    frame_encode(&(struct frame_header){.type = MSG_hello, .body_len = RPC_GREETING_MAX + 1}, frame);
    send_raw(frame, sizeof(frame));
    ck_assert_int_eq(s.requests, 0);
    end_server();
}
