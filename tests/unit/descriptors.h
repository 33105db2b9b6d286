/* SPDX-License-Identifier: Apache-2.0 */
/* For tests of the shares in base/os/descriptors.h. */
#pragma once

#include <dirent.h>

#include "base/os/descriptors.h"
#include "tests/unit/unit.h"

/* Pretend that others use all of a share but so many. */
static inline void leave_descriptors(enum descriptor_use use, int64_t count)
{
    descriptors_add(use, (int)(descriptors_left(use) - count));
}

/* The same for idle connections to workers, which may use three quarters of their share. */
static inline void leave_idle_connections(int64_t count)
{
    leave_descriptors(DESCRIPTORS_WORKERS, count + (descriptors_share(DESCRIPTORS_WORKERS) + 3) / 4);
}

static inline int open_descriptors(void)
{
    int count = 0;
    DIR *d = opendir("/proc/self/fd");
    ck_assert_ptr_nonnull(d);
    while (readdir(d))
        count++;
    closedir(d);
    return count;
}
