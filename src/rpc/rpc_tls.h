/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encrypts and decrypts the bytes of one RPC connection (rpc_conn.h) with TLS. It works on buffers, and does no I/O.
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

/* Creates the TLS state, and takes ownership of the session, also on failure. Returns NULL if memory runs out. */
struct rpc_tls *rpc_tls_new(struct ssl_st *session);
void rpc_tls_free(struct rpc_tls *t);

/* Continues the handshake. Returns 1 once it is done, or 0 if it needs more bytes. Errors: -CV_TLS_FAILED. */
int rpc_tls_shake(struct rpc_tls *t);
/* Returns the channel binding, which only the two ends know: tls-exporter of RFC 9266. Errors: -CV_TLS_FAILED. */
int rpc_tls_binding(struct rpc_tls *t, uint8_t ret[RPC_TLS_BINDING_SIZE]);
/* Returns the reason of the last failure, as a static text. */
const char *rpc_tls_why(const struct rpc_tls *t);

/* Returns the buffer for the next receive, after rpc_tls_shake() or rpc_tls_read() has returned 0. */
struct iovec rpc_tls_inbox(struct rpc_tls *t);
void rpc_tls_received(struct rpc_tls *t, uint32_t n);
/* Decrypts up to n bytes. Returns their number, or 0 if more must be received. Errors: -CV_TLS_FAILED; -CV_CLOSED. */
int rpc_tls_read(struct rpc_tls *t, void *p, uint32_t n);

/* Encrypts all n bytes. Errors: -CV_TLS_FAILED. */
int rpc_tls_write(struct rpc_tls *t, const void *p, uint32_t n);
size_t rpc_tls_unsent(const struct rpc_tls *t);
/* Returns the bytes to send next. They stay in place until rpc_tls_sent(). */
struct iovec rpc_tls_outbox(struct rpc_tls *t);
void rpc_tls_sent(struct rpc_tls *t, uint32_t n);
