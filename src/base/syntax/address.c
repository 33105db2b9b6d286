/* SPDX-License-Identifier: Apache-2.0 */
/* Splits and validates network addresses (address.h). */
#include "base/syntax/address.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int address_split(const char *text, uint16_t default_port, char host[ADDRESS_HOST_MAX], char port[ADDRESS_PORT_MAX])
{
    const char *end, *colon;
    if (text[0] == '[') {
        text++;
        end = strchr(text, ']');
        if (!end || (end[1] != ':' && end[1] != 0))
            return -EINVAL;
        colon = end[1] ? end + 1 : NULL;
    } else {
        colon = strrchr(text, ':');
        end = colon ? colon : text + strlen(text);
        /* Refuse an IPv6 address without brackets: its port is ambiguous. */
        if (memchr(text, ':', (size_t)(end - text)))
            return -EINVAL;
    }
    if (end - text >= ADDRESS_HOST_MAX)
        return -EINVAL;
    memcpy(host, text, (size_t)(end - text));
    host[end - text] = 0;
    unsigned long p = default_port;
    if (colon) {
        char *junk;
        if (colon[1] < '0' || colon[1] > '9')
            return -EINVAL;
        p = strtoul(colon + 1, &junk, 10);
        if (*junk || p > UINT16_MAX)
            return -EINVAL;
    } else if (!default_port) {
        return -EINVAL;
    }
    snprintf(port, ADDRESS_PORT_MAX, "%lu", p);
    return 0;
}

char *address_join(const char *host, uint32_t port, char out[ADDRESS_TEXT_MAX])
{
    snprintf(out, ADDRESS_TEXT_MAX, strchr(host, ':') && *host != '[' ? "[%.255s]:%u" : "%.255s:%u", host,
             (uint16_t)port);
    return out;
}

bool address_is_complete(const char *text)
{
    char host[ADDRESS_HOST_MAX], port[ADDRESS_PORT_MAX];
    return address_split(text, 0, host, port) == 0 && *host && strcmp(port, "0") != 0;
}

bool address_has_host(struct text address, struct text host)
{
    const char *colon = address.n ? memrchr(address.p, ':', address.n) : NULL;
    const struct text its = {address.p, colon ? (uint32_t)(colon - address.p) : 0};
    return host.n && (text_equal(its, host) ||
                      (its.n > 2 && *its.p == '[' && text_equal((struct text){its.p + 1, its.n - 2}, host)));
}

bool address_is_wildcard(const char *host)
{
    return !*host || strcmp(host, "*") == 0 || strcmp(host, "::") == 0 || strcmp(host, "0.0.0.0") == 0;
}

bool address_is_host(const char *host)
{
    struct in6_addr v6;
    struct in_addr v4;
    if (!*host || strcmp(host, "*") == 0)
        return true;
    if (strchr(host, ':')) {
        char number[ADDRESS_HOST_MAX];
        size_t n = strcspn(host, "%"); /* an IPv6 address may name an interface: "fe80::1%eth0" */
        if (n >= sizeof(number))
            return false;
        memcpy(number, host, n);
        number[n] = 0;
        return inet_pton(AF_INET6, number, &v6) == 1;
    }
    if (!host[strspn(host, "0123456789.")])
        return inet_pton(AF_INET, host, &v4) == 1;
    for (const char *p = host; *p; p++)
        if (!isalnum((unsigned char)*p) && !strchr("-._", *p))
            return false;
    return true;
}
