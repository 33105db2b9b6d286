/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A table of change counters in shared memory, which clients of this host map. block_trust.c says what it is for;
 * block_store.h has its functions.
 */
#pragma once

#include <stdatomic.h>

#include "worker/block/block_store.h"

struct block_generations {
    _Atomic uint32_t *words;
    int fd;
};
