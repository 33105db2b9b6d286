/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moves the data of large RPCs, from 64 KiB to 1 MiB, by RDMA. Messages, permissions and deadlines stay on the TCP
 * connection, and callers and handlers notice no difference.
 *
 *      client                                          server
 *                 <-- HELLO: its provider --
 *                 -- rdma_offer: address, window -->   writes a token into the window
 *                 <-- rdma_verdict --
 *                 -- request with a window -->         reads the request's data from it, or writes the response's data into it
 *                 <-- response --
 *
 * Only the server starts transfers, so it exposes no memory. A *slot* is a registered buffer from a pool. A *window* is
 * a client's slot that the server may access; it is never a caller's buffer. The client reuses a slot only after the
 * response, so the server also responds to cancelled requests. A call whose transfer fails is sent again without a
 * window, and the connection then avoids RDMA for a while.
 *
 * Slots are locked in memory. They take up to half of worker.buffer_bytes, or a quarter of a client's memory_bytes.
 *
 *      rdma_caller.c, rdma_peer.c    the client's and the server's end of one connection
 *      rdma_fabric.c                 one endpoint for each loop, its slots and transfers
 *      rdma_library.c                loads libfabric
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define RDMA_BYTES_MIN  (64u << 10)
#define RDMA_BYTES_MAX  (1u << 20)
#define RDMA_REASON_MAX 160

/* The libfabric providers. The numbers travel in the lowest bits of hello_response.features. */
enum rdma_provider { RDMA_OFF, RDMA_VERBS, RDMA_EFA, RDMA_TCP };
#define RDMA_FEATURE_PROVIDER 15u
#define RDMA_FEATURE_WITHHELD 16u /* the server offers no RDMA here, because it would bypass the connection's TLS */
#define RDMA_WITHHELD_REASON  "the connection has TLS, and worker.rdma_in_clear is not set"

/* Limits the bytes of registered RDMA buffers. Any number of loops may share a budget, which must outlive them. */
struct rdma_budget {
    _Atomic uint64_t limit, used;
};

/* The RDMA settings that the loops of one server share. */
struct rdma_service {
    enum rdma_provider provider;
    bool beside_tls;
    struct rdma_budget budget;
};

/* Copies the reason why a client of this server last fell back to TCP, or "" if that was over ten minutes ago. Any
 * thread. */
void rdma_last_failure(char ret[RDMA_REASON_MAX]);
