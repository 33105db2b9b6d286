/* SPDX-License-Identifier: Apache-2.0 */
/* The names of the four modes of attachments, as the manual and cv show them. Two of them are stored as
 * ATTACHMENT_CACHE, and differ in a flag. */
#pragma once

#include <stdint.h>

#include "wire/meta_flags.h"

static inline const char *attachment_mode_name(uint8_t mode, uint32_t flags)
{
    return mode == ATTACHMENT_FS         ? "fs"
           : mode == ATTACHMENT_SCRATCH  ? "scratch"
           : mode != ATTACHMENT_CACHE    ? "?"
           : flags & ATTACHMENT_WRITABLE ? "rw"
                                         : "read-only";
}
