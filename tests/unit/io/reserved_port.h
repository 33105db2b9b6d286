/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include <arpa/inet.h>

#include "tests/unit/unit.h"

/* A port on loopback for a server that starts later. A socket stays bound to it until the test ends, so the kernel
 * gives it to nobody else. The server may listen there, since both have SO_REUSEADDR. */
static inline uint16_t reserved_port(void)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_ok(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)));
    ck_ok(bind(fd, (struct sockaddr *)&a, sizeof(a)));
    ck_ok(getsockname(fd, (struct sockaddr *)&a, &(socklen_t){sizeof(a)}));
    return ntohs(a.sin_port);
}
