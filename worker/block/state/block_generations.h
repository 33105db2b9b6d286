/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A table of change counters in shared memory, by which clients of this host notice that a block's state has changed.
 * block_trust.c has the rules, and block_store.h the functions.
 */
#pragma once

#include <stdatomic.h>

#include "worker/block/block_store.h"

struct block_generations {
    _Atomic uint32_t *words;
    int fd;
};
