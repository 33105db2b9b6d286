/* SPDX-License-Identifier: Apache-2.0 */
/*
 * TLS of one connection, between buffers: it does no I/O. For rpc_conn.h.
 *
 *      socket --> rpc_tls_inbox, rpc_tls_received --> rpc_tls_read --> frames
 *      socket <-- rpc_tls_outbox, rpc_tls_sent    <-- rpc_tls_write <-- frames
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#define RPC_TLS_BINDING_SIZE 32

struct rpc_tls; /* opaque */
struct ssl_st;

/* Takes the session, also when it fails. NULL: no memory. */
struct rpc_tls *rpc_tls_new(struct ssl_st *session);
void rpc_tls_free(struct rpc_tls *t);

/* Continue its handshake. Returns 1 once that is done; 0: it needs more bytes. Errors: -CV_TLS_FAILED. */
int rpc_tls_shake(struct rpc_tls *t);
/* What only the two ends of this session know: tls-exporter of RFC 9266. Errors: -CV_TLS_FAILED. */
int rpc_tls_binding(struct rpc_tls *t, uint8_t ret[RPC_TLS_BINDING_SIZE]);
/* Why it failed. Static storage. */
const char *rpc_tls_why(const struct rpc_tls *t);

/* Where to receive, after rpc_tls_shake() or rpc_tls_read() has returned 0. */
struct iovec rpc_tls_inbox(struct rpc_tls *t);
void rpc_tls_received(struct rpc_tls *t, uint32_t n);
/* Returns how many bytes; 0: it needs more. Errors: -CV_TLS_FAILED; -CV_CLOSED. */
int rpc_tls_read(struct rpc_tls *t, void *p, uint32_t n);

/* Takes all of it. Errors: -CV_TLS_FAILED. */
int rpc_tls_write(struct rpc_tls *t, const void *p, uint32_t n);
size_t rpc_tls_unsent(const struct rpc_tls *t);
/* What to send next. It stays in place until rpc_tls_sent(). */
struct iovec rpc_tls_outbox(struct rpc_tls *t);
void rpc_tls_sent(struct rpc_tls *t, uint32_t n);
