/* SPDX-License-Identifier: Apache-2.0 */
/* The syntax of addresses: "host:port", "[v6]:port", ":port" (all interfaces), "unix:/path". Both io/net.h, which
 * connects, and the configuration use this module, so they accept the same addresses. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

#define ADDRESS_HOST_MAX 256
#define ADDRESS_PORT_MAX 8
#define ADDRESS_TEXT_MAX (ADDRESS_HOST_MAX + ADDRESS_PORT_MAX + 2)

/* Splits "host:port", and removes the brackets of the host. A missing port means default_port. If that is 0, the port
 * is required. Errors: -EINVAL. */
int address_split(const char *text, uint16_t default_port, char host[ADDRESS_HOST_MAX], char port[ADDRESS_PORT_MAX]);

/* Formats "host:port", with brackets around an IPv6 address. Returns out. */
char *address_join(const char *host, uint32_t port, char out[ADDRESS_TEXT_MAX]);

/* Returns whether the text is "host:port" with a host and a port at which others could connect. */
bool address_is_complete(const char *text);

/* Returns whether "host:port" has this host. An IPv6 address may be given with or without its brackets. */
bool address_has_host(struct text address, struct text host);

/* Returns whether a listener on this host has all interfaces: "::", "*" and "" for IPv4 and IPv6, "0.0.0.0" for
 * IPv4. */
bool address_is_wildcard(const char *host);

/* Returns whether the text has the form of a host: an IPv4 or IPv6 address, a name, or "*" or "" for all interfaces. */
bool address_is_host(const char *host);
