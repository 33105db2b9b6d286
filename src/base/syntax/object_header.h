/* SPDX-License-Identifier: Apache-2.0 */
/* Validates the HTTP headers that an S3 client may store with an object, and defines their limits. The gateway refuses
 * other headers before it acknowledges a write. */
#pragma once

#include <string.h>

#include "base/text.h"

#define OBJECT_HEADERS_MAX       125 /* headers that a client may give */
#define OBJECT_HEADERS_ADDED     4   /* headers that we add: content type, checksum, tags and their directive */
#define OBJECT_HEADER_NAME_BYTES 250 /* a header's name must be shorter than this */

static inline bool object_header_is_valid(struct text name, struct text value)
{
    for (uint32_t i = 0; i < name.n; i++)
        if (name.p[i] <= ' ' || name.p[i] > '~' || strchr("\"(),/:;<=>?@[\\]{}", name.p[i]))
            return false;
    for (uint32_t i = 0; i < value.n; i++)
        if ((unsigned char)value.p[i] < ' ' && value.p[i] != '\t')
            return false;
    return name.n;
}
