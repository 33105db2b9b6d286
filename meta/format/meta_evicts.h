/* SPDX-License-Identifier: Apache-2.0 */
/* Reads an attachment's eviction limit from its parameters. Scratch space with such a limit removes old files by itself
 * (step/meta_eviction.h). */
#pragma once

#include "meta/format/meta_format.h"
#include "wire/meta_flags.h"
#include "attachment/tier.h"

/* The attachment's limit in bytes; 0: it does not evict. */
static inline uint64_t eviction_limit_of(const struct meta_attachment_row *row)
{
    struct attachment_cache cache = {};
    if (row->mode != ATTACHMENT_SCRATCH)
        return 0;
    for (struct text left = row->params, name, value; meta_param_next(&left, &name, &value);)
        if (text_equal(name, TEXT(ATTACHMENT_EVICT)))
            (void)attachment_cache_set(&cache, name, value, NULL);
    return cache.evict_bytes;
}
