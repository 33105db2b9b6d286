/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "tests/unit/unit.h"

/* Bytes that this thread has read, without those of this file. */
static inline uint64_t bytes_read(void)
{
    static uint64_t own;
    char text[512] = "";
    int fd = open("/proc/thread-self/io", O_RDONLY);
    ssize_t n = read(fd, text, sizeof(text) - 1);
    ck_assert(n > 0 && close(fd) == 0 && strncmp(text, "rchar: ", 7) == 0);
    uint64_t all = strtoull(text + 7, NULL, 10) - own;
    own += (uint64_t)n;
    return all;
}
