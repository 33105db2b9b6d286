/* SPDX-License-Identifier: Apache-2.0 */
/* The attachment parameter prefetch: whether names and files may be fetched before anybody requests them. */
#pragma once

#include "base/text.h"

#define ATTACHMENT_PREFETCH "prefetch"
#define PREFETCH_REST_BYTES (16u << 20) /* the rest of a smaller file is not prefetched */

/* This function and the next accept any parameter, and return false for all but "prefetch". */
static inline bool attachment_prefetch_is_off(struct text name, struct text value)
{
    return text_equal(name, TEXT(ATTACHMENT_PREFETCH)) && text_equal(value, TEXT("no"));
}

static inline bool attachment_prefetch_is_bad(struct text name, struct text value)
{
    return text_equal(name, TEXT(ATTACHMENT_PREFETCH)) && value.n && !text_equal(value, TEXT("yes")) &&
           !text_equal(value, TEXT("no"));
}
