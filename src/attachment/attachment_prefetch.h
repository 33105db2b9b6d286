/* SPDX-License-Identifier: Apache-2.0 */
/* The attachment parameter prefetch: whether names and files may be fetched before anybody requests them. */
#pragma once

#include "base/text.h"

#define ATTACHMENT_PREFETCH "prefetch"
#define PREFETCH_REST_BYTES (16u << 20) /* a client prefetches the rest of a file only from this file size on */

/* Returns whether a parameter is prefetch=no. The caller may pass any of an attachment's parameters. */
static inline bool attachment_prefetch_is_off(struct text name, struct text value)
{
    return text_equal(name, TEXT(ATTACHMENT_PREFETCH)) && text_equal(value, TEXT("no"));
}

static inline bool attachment_prefetch_is_bad(struct text name, struct text value)
{
    return text_equal(name, TEXT(ATTACHMENT_PREFETCH)) && value.n && !text_equal(value, TEXT("yes")) &&
           !text_equal(value, TEXT("no"));
}
