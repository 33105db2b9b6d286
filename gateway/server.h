/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP server of the gateway. It makes an exchange (exchange.h) of each request. Any thread may call these
 * functions. */
#pragma once

#include "gateway/gateway.h"

/* Starts to listen and serve. Errors are logged. */
int server_start(struct gateway *g, struct server **ret);
/* Stops accepting connections, and waits a few seconds for the requests in progress. */
void server_drain(struct server *s);
/* Stops the server; call this after gateway.stopping is set. It leaves jobs that the helpers still have to run. */
void server_stop(struct server *s);

/* Runs the server's periodic work. Call this once a second. */
void server_tick(struct server *s);
uint32_t server_connections(const struct server *s);
/* Returns the expiry of the certificate in ns since 1970 if that is soon or past, or else 0. */
uint64_t server_certificate_due(const struct server *s);
