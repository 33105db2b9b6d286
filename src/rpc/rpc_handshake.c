/* SPDX-License-Identifier: Apache-2.0 */
/* Authenticates both ends of a new connection, and watches that it stays allowed (rpc_handshake.h). */
#include "rpc/rpc_handshake.h"

#include <assert.h>
#include <fcntl.h>
#include <limits.h>

#include "auth/auth_refusal.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "io/fork.h"
#include "rpc/rpc_hello.h"
#include "rpc/rpc_tls.h"

#define NONCE_SIZE 16
#define WATCH_MS   1000
#define FRESH_MS   100 /* a handshake uses key files that were read at most so long ago */
#define HOST_SIZE  256
#define BATCH      8 /* TLS handshakes that begin together; BATCH_MS or a longer loop iteration follows */
#define BATCH_MS   2

#define BY_CLIENT "handshake, client"
#define BY_SERVER "handshake, server"

enum step { AWAIT_GREETING, AWAIT_BATCH, AWAIT_CHALLENGE, AWAIT_TLS, AWAIT_PROOF, AWAIT_VERDICT, AWAIT_RESPONSE, DONE };

struct handshake {
    struct rpc_guard guard;
    struct loop *loop;
    struct rpc_conn *conn;
    struct rpc_accept o; /* the accepting end's options; the connecting end sets only o.ring */
    bool accepts, by_tcp;
    bool has_secrets; /* the accepting end only: it is no worker, or its peer has asked for TLS */
    enum step step;
    struct frame_header greeting; /* the greeting's header; its body is the first part of the transcript */
    struct buf transcript;        /* the bytes that the proofs cover */
    struct auth_key key;          /* wiped when the handshake is done */
    struct auth_principal principal;
    uint64_t generation; /* the generation of the key ring when the handshake began */
    struct loop_timer watch;
    struct list in_queue; /* links the handshake into o.queue during AWAIT_BATCH */
    char host[HOST_SIZE], redirect[NET_TEXT_MAX];
};

/* The fields that both kinds of greeting have. */
struct greeting {
    struct rec_auth_offer offer;
    struct text host, program;
    uint32_t pid;
    bool probes;
};

/* ---- both ends ---- */

static struct text text_in(const struct buf *b)
{
    return (struct text){(const char *)b->p, (uint32_t)b->n};
}

/* Appends a part to the transcript with its length, so that different parts never give the same transcript. */
static int add_to_transcript(struct handshake *h, const void *p, uint32_t n)
{
    uint8_t length[4];
    put_le32(length, n);
    int r = buf_append(&h->transcript, length, sizeof(length));
    return r < 0 || !n ? r : buf_append(&h->transcript, p, n);
}

static int send_step(struct handshake *h, uint16_t type, const void *message)
{
    const struct frame_header header = {.type = type, .flags = FRAME_ONE_WAY};
    return rpc_conn_send(h->conn, &header, message_desc(type), message);
}

static int send_and_note(struct handshake *h, const struct frame_header *header, const void *message)
{
    struct buf body cleanup(buf_fini) = {};
    int r = wire_encode(message_desc(header->type), message, &body);
    r = r ? r : add_to_transcript(h, body.p, (uint32_t)body.n);
    return r ? r : rpc_conn_send_body(h->conn, header, body.p, (uint32_t)body.n);
}

static int decode(const struct rpc_frame *f, uint16_t type, void *ret)
{
    return f->header.type == type ? wire_decode(message_desc(type), f->body, f->header.body_len, ret) : -CV_BAD_MESSAGE;
}

static int start_tls(struct handshake *h)
{
    fork_lock(); /* a forked child must not inherit a lock that OpenSSL holds */
    struct ssl_st *session = auth_ring_tls(h->o.ring, h->accepts ? NULL : h->host);
    fork_unlock();
    h->step = AWAIT_TLS;
    h->principal.encrypted = true;
    return session ? rpc_conn_start_tls(h->conn, session) : -CV_TLS_FAILED;
}

static bool has_proved(const struct handshake *h)
{
    return h->principal.proof == AUTH_BY_CLUSTER_KEY || h->principal.proof == AUTH_BY_CLIENT_KEY;
}

static bool needs_proof(const struct handshake *h)
{
    return h->by_tcp && auth_ring_mode(h->o.ring) > ACCESS_OPEN;
}

static bool needs_tls(const struct handshake *h)
{
    return h->by_tcp && (h->accepts ? auth_ring_mode(h->o.ring) == ACCESS_TLS : auth_ring_needs_tls(h->o.ring));
}

/* Returns whether the accepting end wants TLS with a peer that it challenges. */
static bool chooses_tls(const struct handshake *h)
{
    return needs_tls(h) || (h->by_tcp && h->has_secrets);
}

static void take_key(struct handshake *h)
{
    struct auth_principal *p = &h->principal;
    bool cluster = auth_id_is_cluster(text_of(h->key.id));
    memcpy(p->key, h->key.id, sizeof(p->key));
    snprintf(p->name, sizeof(p->name), "%s", cluster ? "cluster" : h->key.id);
    p->proof = cluster ? AUTH_BY_CLUSTER_KEY : AUTH_BY_CLIENT_KEY;
    p->role = cluster ? AUTH_DAEMON : AUTH_NOBODY;
    p->holder = auth_id_holder(text_of(h->key.id));
    p->outsider = false;
}

/* Returns whether an established connection would still be admitted with the current keys and security mode. */
static bool is_still_allowed(struct handshake *h)
{
    struct auth_principal again = h->principal;
    if (auth_ring_refresh(h->o.ring, WATCH_MS) != h->generation && h->principal.knows_keys)
        return false;
    if (needs_proof(h) && !has_proved(h))
        return false;
    if (!h->accepts)
        return true;
    const bool owner_decides = h->o.admit && (again.proof == AUTH_BY_CLIENT_KEY || again.outsider);
    return (h->principal.encrypted ? chooses_tls(h) : !needs_tls(h)) &&
           (!owner_decides || h->o.admit(&again, h->o.user) == 0);
}

static void on_watch(struct loop_timer *timer)
{
    struct handshake *h = container_of(timer, struct handshake, watch);
    if (is_still_allowed(h))
        loop_timer_start(h->loop, timer, clock_ns() + WATCH_MS * NS_PER_MS);
    else
        rpc_conn_close(h->conn, -CV_CLOSED); /* the client reconnects, and that handshake reports the reason */
}

/* Ends the handshake. The connection's owner gets this frame, and all after it. */
static void finish(struct handshake *h, const struct rpc_frame *f)
{
    h->step = DONE;
    auth_key_wipe(&h->key);
    bool only_pings = h->accepts && !has_proved(h) && h->principal.role == AUTH_NOBODY;
    if (h->o.ring && !only_pings && (h->by_tcp || h->principal.knows_keys || h->principal.outsider))
        loop_timer_start(h->loop, &h->watch, clock_ns() + WATCH_MS * NS_PER_MS);
    rpc_conn_pass(h->conn, f);
    buf_fini(&h->transcript);
}

/* ---- the accepting end ---- */

static struct rpc_frame stored_greeting(const struct handshake *h)
{
    const uint8_t *body = h->transcript.p + sizeof(uint32_t);
    return (struct rpc_frame){.header = h->greeting, .body = body, .data = body + h->greeting.body_len};
}

static int read_greeting(const struct handshake *h, const struct rpc_frame *f, struct greeting *ret)
{
    struct msg_hello hello = {};
    struct msg_peer_hello peer = {};
    bool of_journal = h->o.greeting == MSG_peer_hello;
    int r = decode(f, h->o.greeting, of_journal ? (void *)&peer : (void *)&hello);
    const struct text offer = of_journal ? peer.nonce : hello.nonce;
    *ret = (struct greeting){.host = of_journal ? peer.address : hello.host,
                             .program = of_journal ? peer.program : hello.program,
                             .pid = hello.pid,
                             .probes = hello.role == RPC_PROBE};
    if (r == 0 && offer.n && rec_auth_offer_decode(offer.p, offer.n, &ret->offer) < 0)
        ret->offer = (struct rec_auth_offer){.has_key = 0};
    return r;
}

static void audit(const struct handshake *h, int error, struct text key)
{
    const struct rpc_frame f = stored_greeting(h);
    struct greeting g;
    (void)read_greeting(h, &f, &g);
    auth_refusal_note(&(struct rec_refusal){.op = TEXT("connect"),
                                            .about = g.program,
                                            .error = (uint32_t)-error,
                                            .host = g.host,
                                            .address = text_of(rpc_conn_peer(h->conn)),
                                            .pid = g.pid,
                                            .key = key});
}

/* Refuses a program from before authentication existed, with a response that it understands. */
static void refuse_older(struct handshake *h)
{
    const struct text why = needs_tls(h) ? TEXT("the cluster requires TLS and a key: upgrade this program")
                                         : TEXT("the cluster is closed: upgrade this program, and give it a key");
    const struct frame_header header = {.type = MSG_hello_response,
                                        .flags = FRAME_RESPONSE,
                                        .request_id = h->greeting.request_id,
                                        .aux = CV_AUTH_FAILED};
    if (h->o.greeting == MSG_hello)
        (void)rpc_conn_send(h->conn, &header, msg_hello_response_desc(), &(struct msg_hello_response){.reason = why});
    else
        (void)send_step(h, MSG_peer_hello_response,
                        &(struct msg_peer_hello_response){.error = CV_AUTH_FAILED, .reason = why});
    audit(h, needs_tls(h) ? -CV_TLS_NEEDED : -CV_KEY_NEEDED, TEXT(""));
    rpc_conn_finish(h->conn, -CV_AUTH_FAILED);
}

static bool is_in_local_group(const struct handshake *h, gid_t primary)
{
    gid_t *groups cleanup(freep) = malloc(NGROUPS_MAX * sizeof(*groups));
    const int count = groups ? rpc_conn_groups(h->conn, groups, NGROUPS_MAX) : 0;
    return auth_ring_is_local_member(h->o.ring, &primary, 1) ||
           auth_ring_is_local_member(h->o.ring, groups, (size_t)max(count, 0));
}

/* Admits a peer without a key if the kernel identifies it, or the cluster is open. The owner decides on outsiders. */
static int admit_without_key(struct handshake *h)
{
    struct auth_principal *p = &h->principal;
    struct net_credentials who;
    if (needs_proof(h))
        return -CV_KEY_NEEDED;
    p->role = AUTH_DAEMON;
    if (h->by_tcp)
        return 0;
    int r = rpc_conn_credentials(h->conn, &who);
    if (r < 0)
        return r;
    bool ours = who.uid == 0 || who.uid == geteuid();
    p->proof = AUTH_BY_KERNEL;
    p->role = ours ? AUTH_DAEMON : AUTH_READ_WRITE;
    p->holder = ours ? HOLDER_CLUSTER : HOLDER_USER(who.uid);
    p->uid = who.uid;
    p->gid = who.gid;
    p->outsider = !ours && !is_in_local_group(h, who.gid);
    return p->outsider && h->o.admit ? h->o.admit(p, h->o.user) : 0;
}

static int challenge(struct handshake *h)
{
    char nonce[NONCE_SIZE], issuers[AUTH_FILE_KEYS * AUTH_ISSUER_SIZE];
    auth_random(nonce, sizeof(nonce));
    const struct msg_auth_challenge m = {.nonce = {nonce, sizeof(nonce)},
                                         .issuers = auth_ring_issuers(h->o.ring, issuers),
                                         .tls = chooses_tls(h),
                                         .socket =
                                             text_of(needs_proof(h) && h->principal.loopback ? h->o.socket : NULL)};
    int r = send_and_note(h, &(struct frame_header){.type = MSG_auth_challenge, .flags = FRAME_ONE_WAY}, &m);
    h->step = AWAIT_PROOF;
    return r == 0 && m.tls ? start_tls(h) : r;
}

static void count_begun(struct rpc_handshake_queue *q)
{
    if (!q->begun++)
        loop_timer_start(q->loop, &q->timer, clock_ns() + BATCH_MS * NS_PER_MS);
}

static void on_next_batch(struct loop_timer *timer)
{
    struct rpc_handshake_queue *q = container_of(timer, struct rpc_handshake_queue, timer);
    q->begun = 0;
    for (struct list *e; q->begun < BATCH && (e = list_pop_front(&q->waiting));) {
        struct handshake *h = list_entry(e, struct handshake, in_queue);
        if (!rpc_conn_is_open(h->conn))
            continue;
        count_begun(q);
        const int r = challenge(h);
        if (r < 0)
            rpc_conn_close(h->conn, r);
        else
            rpc_conn_resume(h->conn);
    }
}

void rpc_handshake_queue_init(struct rpc_handshake_queue *q, struct loop *loop)
{
    *q = (struct rpc_handshake_queue){.loop = loop};
    list_init(&q->waiting);
    loop_timer_init(&q->timer, on_next_batch);
}

static int challenge_or_queue(struct handshake *h)
{
    struct rpc_handshake_queue *q = chooses_tls(h) ? h->o.queue : NULL;
    if (q && q->begun == BATCH) {
        h->step = AWAIT_BATCH;
        list_push_front(&q->waiting, &h->in_queue);
        rpc_conn_pause(h->conn);
        return 0;
    }
    if (q)
        count_begun(q);
    return challenge(h);
}

static int on_greeting(struct handshake *h, const struct rpc_frame *f)
{
    char buffer[AUTH_FILE_KEYS * AUTH_ISSUER_SIZE];
    struct greeting g;
    if (read_greeting(h, f, &g) < 0 || (g.probes && h->by_tcp)) { /* an anonymous peer may only ping */
        finish(h, f);
        return 0;
    }
    h->greeting = f->header;
    h->greeting.data_len = 0;
    h->principal.knows_keys = g.offer.nonce.n == NONCE_SIZE;
    h->has_secrets = !h->o.serves_content || g.offer.wants_tls;
    h->generation = auth_ring_refresh(h->o.ring, FRESH_MS);
    int r = add_to_transcript(h, f->body, f->header.body_len);
    if (r < 0)
        return r;
    const struct text issuers = auth_ring_issuers(h->o.ring, buffer);
    if (h->principal.knows_keys && (needs_proof(h) || (g.offer.has_key && issuers.n)))
        return challenge_or_queue(h);
    if (admit_without_key(h) == 0)
        finish(h, f);
    else if (h->principal.knows_keys)
        return challenge(h); /* the verdict carries the refusal */
    else
        refuse_older(h);
    return 0;
}

static int check_proof(struct handshake *h, const struct msg_auth_proof *m)
{
    char buffer[AUTH_FILE_KEYS * AUTH_ISSUER_SIZE];
    if (needs_proof(h) && !auth_ring_issuers(h->o.ring, buffer).n)
        return -CV_NO_CLUSTER_KEY;
    if (!m->key.n)
        return admit_without_key(h);
    if (!auth_ring_find(h->o.ring, m->key, &h->key))
        return -CV_KEY_FOREIGN;
    int r = add_to_transcript(h, m->key.p, m->key.n);
    if (r < 0 || !auth_key_check(&h->key, BY_CLIENT, text_in(&h->transcript), m->proof))
        return r < 0 ? r : -CV_KEY_WRONG;
    take_key(h);
    if (h->principal.proof == AUTH_BY_CLUSTER_KEY)
        return 0;
    return h->o.admit ? h->o.admit(&h->principal, h->o.user) : -CV_KEY_TOO_WEAK;
}

static int on_proof(struct handshake *h, const struct rpc_frame *f)
{
    uint8_t proof[AUTH_PROOF_SIZE];
    struct msg_auth_proof m;
    int r = decode(f, MSG_auth_proof, &m);
    if (r < 0)
        return r;
    int error = check_proof(h, &m);
    struct msg_auth_verdict verdict = {.error = (uint32_t)-error, .access = (uint8_t)auth_ring_mode(h->o.ring)};
    if (error == 0 && has_proved(h) && (r = add_to_transcript(h, &verdict.access, 1)) == 0) {
        auth_key_prove(&h->key, BY_SERVER, text_in(&h->transcript), proof);
        verdict.proof = (struct text){(const char *)proof, sizeof(proof)};
    }
    r = r ? r : send_step(h, MSG_auth_verdict, &verdict);
    if (auth_is_refusal(error))
        audit(h, error, has_proved(h) ? text_of(h->principal.name) : m.key);
    const struct rpc_frame greeting = stored_greeting(h);
    if (r == 0 && error == 0)
        finish(h, &greeting);
    else if (r == 0)
        rpc_conn_finish(h->conn, error);
    return r;
}

/* ---- the connecting end ---- */

static int send_proof(struct handshake *h)
{
    uint8_t proof[AUTH_PROOF_SIZE];
    struct msg_auth_proof m = {.key = text_of(h->key.id)};
    h->step = AWAIT_VERDICT;
    if (m.key.n) {
        int r = add_to_transcript(h, m.key.p, m.key.n);
        if (r < 0)
            return r;
        auth_key_prove(&h->key, BY_CLIENT, text_in(&h->transcript), proof);
        m.proof = (struct text){(const char *)proof, sizeof(proof)};
    }
    return send_step(h, MSG_auth_proof, &m);
}

/* Finds the unix socket at which this local server would admit us without a key. The kernel identifies the peer of a
 * unix socket. A loopback port proves nothing, because a tunnel may end there. */
static bool find_redirect(struct handshake *h, struct text socket)
{
    if (!h->principal.loopback || !socket.n || *socket.p != '/' || socket.n + sizeof("unix:") > sizeof(h->redirect))
        return false;
    snprintf(h->redirect, sizeof(h->redirect), "unix:" TEXT_FMT, TEXT_ARG(socket));
    if (faccessat(AT_FDCWD, h->redirect + strlen("unix:"), W_OK, AT_EACCESS) < 0)
        h->redirect[0] = '\0';
    return h->redirect[0];
}

static int on_response(struct handshake *h, const struct rpc_frame *f)
{
    if (needs_proof(h) && !has_proved(h))
        return -CV_PEER_UNPROVEN;
    if (needs_tls(h) && !h->principal.encrypted)
        return -CV_TLS_NEEDED;
    finish(h, f);
    return 0;
}

static int on_challenge(struct handshake *h, const struct rpc_frame *f)
{
    struct msg_auth_challenge m;
    if (f->header.type != MSG_auth_challenge)
        return on_response(h, f);
    int r = decode(f, MSG_auth_challenge, &m);
    r = r ? r : add_to_transcript(h, f->body, f->header.body_len);
    if (r < 0)
        return r;
    /* A client that demands the server's proof is not redirected: over a unix socket the server proves no key. */
    const bool demands_proof = needs_proof(h) && auth_ring_has_key(h->o.ring);
    if (!auth_ring_choose(h->o.ring, m.issuers, &h->key) && !demands_proof && find_redirect(h, m.socket))
        return -CV_KEY_NEEDED;
    if (m.tls)
        return h->by_tcp ? start_tls(h) : -CV_BAD_MESSAGE;
    return needs_tls(h) ? -CV_TLS_NEEDED : send_proof(h);
}

static int on_verdict(struct handshake *h, const struct rpc_frame *f)
{
    struct msg_auth_verdict m;
    int r = decode(f, MSG_auth_verdict, &m);
    if (r == 0 && m.error == CV_KEY_NEEDED && !h->by_tcp)
        return -CV_NOT_ADMITTED;
    if (r < 0 || m.error)
        return r == 0 && m.error <= INT16_MAX ? -(int)m.error : -CV_BAD_MESSAGE;
    h->step = AWAIT_RESPONSE;
    if (!h->key.id[0])
        return 0;
    r = add_to_transcript(h, &m.access, 1);
    if (r < 0 || !auth_key_check(&h->key, BY_SERVER, text_in(&h->transcript), m.proof))
        return r < 0 ? r : -CV_PEER_UNPROVEN;
    take_key(h);
    auth_ring_receive_mode(h->o.ring, m.access);
    return 0;
}

/* ---- callbacks of the connection ---- */

static void on_frame(struct rpc_guard *guard, const struct rpc_frame *f)
{
    struct handshake *h = container_of(guard, struct handshake, guard);
    int r = -CV_BAD_MESSAGE;
    switch (h->step) {
    case AWAIT_GREETING: r = on_greeting(h, f); break;
    case AWAIT_CHALLENGE: r = on_challenge(h, f); break;
    case AWAIT_PROOF: r = on_proof(h, f); break;
    case AWAIT_VERDICT: r = on_verdict(h, f); break;
    case AWAIT_RESPONSE: r = on_response(h, f); break;
    default: break;
    }
    if (r < 0)
        rpc_conn_close(h->conn, r);
}

static void on_secured(struct rpc_guard *guard, const uint8_t *binding)
{
    struct handshake *h = container_of(guard, struct handshake, guard);
    assert(h->step == AWAIT_TLS);
    int r = add_to_transcript(h, binding, RPC_TLS_BINDING_SIZE);
    h->step = AWAIT_PROOF;
    if (r == 0 && !h->accepts)
        r = send_proof(h);
    if (r < 0)
        rpc_conn_close(h->conn, r);
}

static void on_end(struct rpc_guard *guard, int reason)
{
    struct handshake *h = container_of(guard, struct handshake, guard);
    if (h->accepts && h->step == AWAIT_TLS && reason != -CV_CLOSED && reason != -CV_STOPPING && reason != -ECONNRESET)
        audit(h, reason == -CV_BAD_MESSAGE ? -CV_TLS_NEEDED : -CV_TLS_FAILED, TEXT(""));
    loop_timer_stop(h->loop, &h->watch);
    list_remove(&h->in_queue);
    auth_key_wipe(&h->key);
    buf_fini(&h->transcript);
    free(h);
}

/* A connection to one of the host's own addresses has that address at both ends, except within 127.0.0.0/8. */
static bool stays_on_host(const struct rpc_conn *c)
{
    const struct net_address ends[] = {rpc_conn_address(c, false), rpc_conn_address(c, true)};
    char ours[NET_TEXT_MAX], theirs[NET_TEXT_MAX];
    const char *port = strrchr(net_text(&ends[0], ours), ':');
    return strncmp(rpc_conn_peer(c), "127.", 4) == 0 ||
           strncmp(ours, net_text(&ends[1], theirs), (size_t)(port + 1 - ours)) == 0;
}

static struct handshake *handshake_new(struct loop *loop, struct rpc_conn *c, const struct rpc_accept *o)
{
    struct net_credentials who;
    struct handshake *h = malloc(sizeof(*h));
    if (!h)
        return NULL;
    *h = (struct handshake){.guard = {on_frame, on_secured, on_end},
                            .loop = loop,
                            .conn = c,
                            .o = *o,
                            .by_tcp = rpc_conn_credentials(c, &who) < 0};
    h->principal.loopback = h->by_tcp && stays_on_host(c);
    loop_timer_init(&h->watch, on_watch);
    list_init(&h->in_queue);
    rpc_conn_set_guard(c, &h->guard);
    return h;
}

int rpc_handshake_accept(struct loop *loop, struct rpc_conn *c, const struct rpc_accept *options)
{
    struct handshake *h = handshake_new(loop, c, options);
    if (!h)
        return -ENOMEM;
    h->accepts = true;
    return 0;
}

/* Copies the host of "host", "host:port" or "[v6]:port". */
static void host_of(const char *address, char out[HOST_SIZE])
{
    bool v6 = *address == '[';
    snprintf(out, HOST_SIZE, "%.*s", (int)strcspn(address + v6, v6 ? "]" : ":"), address + v6);
}

int rpc_handshake_connect(struct loop *loop, struct rpc_conn *c, struct auth_ring *ring, const char *address,
                          bool wants_tls, const struct frame_header *header, const void *greeting)
{
    struct buf offer cleanup(buf_fini) = {};
    char nonce[NONCE_SIZE];
    struct handshake *h = handshake_new(loop, c, &(struct rpc_accept){.ring = ring});
    if (!h)
        return -ENOMEM;
    h->step = AWAIT_CHALLENGE;
    h->principal.knows_keys = true;
    h->generation = auth_ring_refresh(ring, FRESH_MS);
    host_of(address, h->host);
    auth_random(nonce, sizeof(nonce));
    int r = rec_auth_offer_encode(&(struct rec_auth_offer){{nonce, sizeof(nonce)}, auth_ring_has_key(ring), wants_tls},
                                  &offer);
    if (r < 0)
        return r;
    if (header->type == MSG_hello) {
        struct msg_hello m = *(const struct msg_hello *)greeting;
        m.nonce = text_in(&offer);
        return send_and_note(h, header, &m);
    }
    struct msg_peer_hello m = *(const struct msg_peer_hello *)greeting;
    m.nonce = text_in(&offer);
    return send_and_note(h, header, &m);
}

const struct auth_principal *rpc_handshake_principal(const struct rpc_conn *c)
{
    return &container_of(rpc_conn_guard(c), struct handshake, guard)->principal;
}

const char *rpc_handshake_redirect(const struct rpc_conn *c)
{
    const struct handshake *h = rpc_conn_guard(c) ? container_of(rpc_conn_guard(c), struct handshake, guard) : NULL;
    return h && h->redirect[0] ? h->redirect : NULL;
}
