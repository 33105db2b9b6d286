/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Any frames into either end of the handshake of a closed cluster, with and without TLS: nobody is admitted. The same
 * bytes go into the parsers of key files and of sealed text. The first byte chooses the end, the mode, and whether it
 * is a journal; each further step is one of these:
 *
 *      0 n bytes...         n bytes as they are               2 kind n bytes...    a frame of the handshake with this body
 *      1                    a greeting with a nonce           3 n bytes...         a challenge, or a proof of the cluster key, with these
 */
#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <netinet/in.h>

#include "base/hash.h"
#include "base/log.h"
#include "rpc/rpc_handshake.h"
#include "rpc/rpc_hello.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define INPUT_MAX 8000

static struct auth_key key;
static struct auth_ring *ring;
static struct loop *loop;
static int listener;
static uint16_t greeting;

static void set_up(void)
{
    char dir[] = "/tmp/cv-fuzz-XXXXXX", config[PATH_MAX], path[PATH_MAX];
    const struct sockaddr_in a = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
    log_set_level(LOG_LEVEL_ERROR);
    bool made = mkdtemp(dir);
    snprintf(config, sizeof(config), "%s/curvine.yaml", dir);
    snprintf(path, sizeof(path), "%s/" AUTH_CLUSTER_FILE, dir);
    auth_key_new_cluster(&key);
    listener = socket(AF_INET, SOCK_STREAM, 0);
    made = made && auth_file_write(path, &(struct auth_file){{key}, 1, ACCESS_CLOSED}, (gid_t)-1, false) == 0 &&
           auth_ring_new(&(struct auth_ring_options){.config_path = config, .data_dir = dir}, &ring) == 0 &&
           unlink(path) == 0 && rmdir(dir) == 0 && bind(listener, (const struct sockaddr *)&a, sizeof(a)) == 0 &&
           listen(listener, 1) == 0;
    assert(made);
}

static void put_frame(struct buf *out, uint16_t type, const void *body, size_t n)
{
    uint8_t head[FRAME_HEADER_SIZE];
    frame_encode(&(struct frame_header){.type = type, .body_len = (uint32_t)n, .body_crc = crc32c(0, body, n)}, head);
    (void)buf_append(out, head, sizeof(head));
    if (n)
        (void)buf_append(out, body, n);
}

static void put_message(struct buf *out, uint16_t type, const void *message)
{
    struct buf body cleanup(buf_fini) = {};
    (void)wire_encode(message_desc(type), message, &body);
    put_frame(out, type, body.p, body.n);
}

/* Returns what it used of the input; 0 at the end. */
static size_t step(struct buf *out, bool accepts, const uint8_t *p, size_t n)
{
    static const uint16_t kinds[] = {MSG_hello,        MSG_hello_response, MSG_auth_challenge,     MSG_auth_proof,
                                     MSG_auth_verdict, MSG_peer_hello,     MSG_peer_hello_response};
    struct buf offer cleanup(buf_fini) = {};
    if (n < 3 || out->n > INPUT_MAX)
        return 0;
    const struct text bytes = {(const char *)p + 3, (uint32_t)min((size_t)p[2], n - 3)};
    switch (p[0] % 4) {
    case 0: (void)buf_append(out, bytes.p, bytes.n); break;
    case 1:
        (void)rec_auth_offer_encode(&(struct rec_auth_offer){TEXT("sixteen bytes..."), 1}, &offer);
        if (greeting == MSG_hello)
            put_message(out, greeting, &(struct msg_hello){.nonce = {(const char *)offer.p, (uint32_t)offer.n}});
        else
            put_message(out, greeting, &(struct msg_peer_hello){.nonce = {(const char *)offer.p, (uint32_t)offer.n}});
        return 1;
    case 2: put_frame(out, kinds[p[1] % array_size(kinds)], bytes.p, bytes.n); break;
    default:
        if (accepts)
            put_message(out, MSG_auth_proof, &(struct msg_auth_proof){text_of(key.id), bytes});
        else
            put_message(out, MSG_auth_challenge, &(struct msg_auth_challenge){bytes, bytes, p[1] & 1});
    }
    return 3 + bytes.n;
}

static void on_frame(struct rpc_conn *c, const struct rpc_frame *f, void *accepts)
{
    assert(*(bool *)accepts && rpc_handshake_principal(c)->role == AUTH_NOBODY && !rpc_handshake_principal(c)->key[0]);
    rpc_conn_close(c, -EPERM);
}

static void on_closed(struct rpc_conn *c, int reason, void *accepts)
{
    loop_stop(loop);
}

static void feed(bool accepts, const struct buf *stream)
{
    static const struct rpc_conn_ops ops = {.frame = on_frame, .closed = on_closed};
    struct net_address a;
    struct rpc_conn *c;
    int theirs = socket(AF_INET, SOCK_STREAM, 0);
    bool good =
        net_local(listener, &a) == 0 && connect(theirs, &a.any, a.n) == 0 &&
        write(theirs, stream->p, stream->n) == (ssize_t)stream->n && shutdown(theirs, SHUT_WR) == 0 &&
        loop_new(&(struct loop_options){.backend = LOOP_EPOLL}, &loop) == 0 &&
        rpc_conn_new(loop, accept4(listener, NULL, NULL, SOCK_NONBLOCK), &ops, &accepts, NULL, &c) == 0 &&
        (accepts ? rpc_handshake_accept(loop, c, &(struct rpc_accept){ring, greeting})
                 : rpc_handshake_connect(loop, c, ring, "127.0.0.1", true, &(struct frame_header){.type = MSG_hello},
                                         &(struct msg_hello){})) == 0 &&
        loop_run(loop) == 0;
    assert(good);
    setsockopt(theirs, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
    close(theirs);
    loop_free(loop);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf stream cleanup(buf_fini) = {}, clear cleanup(buf_fini) = {};
    const struct text all = {(const char *)data, (uint32_t)size};
    struct auth_file file;
    if (!ring)
        set_up();
    if (!size)
        return 0;
    greeting = data[0] & 4 ? MSG_peer_hello : MSG_hello;
    (void)auth_file_parse(all, &file);
    assert(auth_key_decrypt(&key, TEXT("name"), all, &clear) < 0);
    auth_ring_obey(ring, data[0] & 2 ? ACCESS_TLS : ACCESS_CLOSED); /* its directory is gone: nothing is stored */
    for (size_t at = 1, used; at < size && (used = step(&stream, data[0] & 1, data + at, size - at)); at += used)
        ;
    feed(data[0] & 1, &stream);
    return 0;
}
