/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Authenticates every connection between clients, masters, workers and journals. The handshake runs between the
 * greeting (hello, or peer_hello of a journal) and its response. Its result is the peer's identity, a principal. The
 * owner of the connection receives only the greeting and the response.
 *
 *      the client                                      the server
 *        greeting, with a nonce ---------------------->    nothing to prove, or an older program: the response at once
 *        <---------------------- auth_challenge: a nonce
 *        <========== TLS 1.3 begins, if the challenge says so ==========>
 *        auth_proof: id of a key, HMAC --------------->    checks it, and has its owner admit a client key
 *        <---------------------- auth_verdict: HMAC
 *        <---------------------- the response to the greeting
 *
 * This is mutual authentication in three passes (ISO/IEC 9798-4). Both proofs cover the greeting, the challenge and the
 * binding of the TLS session (RFC 9266). So a proof is of no use on another connection, and nobody in between can take
 * TLS away.
 *
 * With keys, masters and journals always choose TLS. A worker chooses it in the mode ACCESS_TLS, and for a client whose
 * greeting asks for it. Every connection that may carry a secret asks. Otherwise somebody in between could have a
 * worker prove the key in place of the master, and then read the requests in clear.
 *
 * Afterwards both ends check once a second that the connection is still allowed. It ends when its key was revoked or
 * has expired, when the key files have changed, or when the cluster's mode no longer allows it. Owner: the connection,
 * which frees it.
 */
#pragma once

#include "auth/auth_rights.h"
#include "auth/auth_ring.h"
#include "rpc/rpc_conn.h"

/* Both ends wait this much longer for a handshake whose TLS has begun. The peer is alive then, and another attempt
 * would repeat the expensive part. */
#define RPC_TLS_PATIENCE_MS 15000

#define RPC_GREETING_MAX 16384 /* bytes in the body of a frame before a connection is admitted */

/* Paces the TLS handshakes of one loop. When thousands of clients connect at once, handshakes that all run together
 * would all time out, and delay the requests of other clients. So only a few begin at a time. The newest greeting goes
 * first, because the client of an old one may give up before the work is of use. */
struct rpc_handshake_queue {
    struct loop *loop;
    struct list waiting;
    struct loop_timer
        timer; /* runs while `begun` is above 0; the owner stops it after the last connection has closed */
    uint32_t begun;
};

void rpc_handshake_queue_init(struct rpc_handshake_queue *q, struct loop *loop);

struct rpc_accept {
    struct auth_ring *ring;
    uint16_t greeting;  /* MSG_hello or MSG_peer_hello */
    const char *socket; /* the daemon's unix socket, or NULL; borrowed */
    /* Called for a genuine client key, to fill in its rights or refuse it. Also called for an outsider, whom
     * -CV_KEY_NEEDED refuses. Called again each second. NULL: client keys are refused. */
    int (*admit)(struct auth_principal *p, void *user);
    void *user;
    bool serves_content;               /* a worker: TLS only if the mode or the client asks for it */
    struct rpc_handshake_queue *queue; /* NULL: every handshake begins at once */
};

/* Runs the server's handshake on a new connection. The owner gets the first frame once the peer is admitted. A frame
 * that is no greeting comes at once, for the owner to refuse. Errors: -ENOMEM. */
int rpc_handshake_accept(struct loop *loop, struct rpc_conn *c, const struct rpc_accept *options);

/* Runs the client's handshake on a new connection: fills in the greeting's nonce, and sends it. The first frame that
 * comes is the response. address: as it was dialed. wants_tls: the connection may carry secrets. Errors: those of
 * rpc_conn_send(). */
int rpc_handshake_connect(struct loop *loop, struct rpc_conn *c, struct auth_ring *ring, const char *address,
                          bool wants_tls, const struct frame_header *header, const void *greeting);

/* Returns the authenticated peer of an accepted connection, from its first frame on. */
const struct auth_principal *rpc_handshake_principal(const struct rpc_conn *c);

/* Call it in closed() of a connection that we made. Returns the address of a unix socket at which this daemon admits us
 * without a key, or NULL. */
const char *rpc_handshake_redirect(const struct rpc_conn *c);
