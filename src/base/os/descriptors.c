/* SPDX-License-Identifier: Apache-2.0 */
/* Divides the limit of open files among their uses, and counts each use (descriptors.h). */
#include "base/os/descriptors.h"

#include <stdatomic.h>
#include <sys/resource.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"

/* Each use's share of the limit of open files, in percent. The library has no cache files, stores or listeners:
 * those shares are for tests and tools that link such modules. */
static const uint8_t shares[][DESCRIPTORS_USES] = {
    /* clang-format off */
    /*                          cache  passed  store     store  workers  accepted
     *                          files  files   requests  idle */
    [DESCRIPTORS_OF_LIBRARY] = {50,    12,     25,       12,    25,      75},
    [DESCRIPTORS_OF_CV]      = {0,     15,     25,       10,    35,      0},
    [DESCRIPTORS_OF_MOUNT]   = {0,     45,     0,        0,     40,      0},
    [DESCRIPTORS_OF_GATEWAY] = {0,     12,     0,        0,     20,      55},
    [DESCRIPTORS_OF_WORKER]  = {25,    3,      13,       6,     12,      29},
    [DESCRIPTORS_OF_MASTER]  = {0,     0,      8,        4,     0,       75},
    [DESCRIPTORS_OF_JOURNAL] = {},
    /* clang-format on */
};

static enum descriptor_program this_program;
static rlim_t original_limit;       /* 0: the limit of open files was not raised */
static _Atomic uint32_t soft_limit; /* 0: the limit of open files was not read yet */
static _Atomic int64_t counts[DESCRIPTORS_USES];

/* ---- the limit ---- */

static struct rlimit read_limit(void)
{
    struct rlimit limit = {RLIM_INFINITY, RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &limit);
    return limit;
}

void descriptors_raise_limit(enum descriptor_program program)
{
    const struct rlimit limit = read_limit();
    this_program = program;
    if (setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max}) == 0)
        original_limit = limit.rlim_cur;
    descriptors_refresh();
}

uint64_t descriptors_original_limit(void)
{
    const struct rlimit limit = read_limit();
    return min(original_limit ?: limit.rlim_cur, limit.rlim_max);
}

void descriptors_restore_limit(void)
{
    (void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){descriptors_original_limit(), read_limit().rlim_max});
}

void descriptors_refresh(void)
{
    soft_limit = (uint32_t)min(read_limit().rlim_cur, (rlim_t)INT32_MAX);
}

static uint64_t known_limit(void)
{
    if (!soft_limit)
        descriptors_refresh();
    return soft_limit;
}

bool descriptors_are_nearly_out(int new_fd)
{
    return (uint64_t)new_fd >= known_limit() - known_limit() / 8;
}

/* ---- the shares ---- */

uint32_t descriptors_share(enum descriptor_use use)
{
    return (uint32_t)max(known_limit() * shares[this_program][use] / 100, (uint64_t)1);
}

void descriptors_add(enum descriptor_use use, int count)
{
    if (count)
        counts[use] += count;
}

int64_t descriptors_left(enum descriptor_use use)
{
    return descriptors_share(use) - counts[use];
}

uint64_t descriptors_idle_ns(int64_t space)
{
    const uint64_t usual_ns = bound(connection_idle_ms) * NS_PER_MS;
    return space > 0 ? usual_ns : space == 0 ? min(usual_ns, NS_PER_S) : 0;
}

void descriptors_reset_counts(void)
{
    for (size_t use = 0; use < array_size(counts); use++)
        counts[use] = 0;
}
