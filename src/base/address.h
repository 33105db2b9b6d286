/* SPDX-License-Identifier: Apache-2.0 */
/* The syntax of addresses: "host:port", "[v6]:port", ":port" (all interfaces), "unix:/path". Both io/net.h, which
 * connects, and the configuration use this module, so they accept the same addresses. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define ADDRESS_HOST_MAX 256
#define ADDRESS_PORT_MAX 8

/* Splits "host:port", and removes the brackets of the host. A missing port means default_port. If that is 0, the port
 * is required. Errors: -EINVAL. */
int address_split(const char *text, uint16_t default_port, char host[ADDRESS_HOST_MAX], char port[ADDRESS_PORT_MAX]);

/* Returns whether the text has the form of a host: an IPv4 or IPv6 address, a name, or "*" or "" for all interfaces. */
bool address_is_host(const char *host);
