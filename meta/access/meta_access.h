/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes an attachment's flags when it is switched between read-only and writable. In mode cache, an
 * attachment_update with ATTACHMENT_WRITEBACK does that, and its flag ATTACHMENT_WRITABLE gives the direction. The row
 * keeps ATTACHMENT_WRITEBACK once it has had it, and with that its counter row and its fences.
 */
#pragma once

#include "meta/format/meta_format.h"
#include "wire/meta_flags.h"

/* Returns the row's flags after an update with the flags `update`. */
static inline uint32_t meta_access_flags(const struct meta_attachment_row *row, uint32_t update)
{
    if (!(update & ATTACHMENT_WRITEBACK) || !((update ^ row->flags) & ATTACHMENT_WRITABLE))
        return row->flags;
    return (row->flags ^ ATTACHMENT_WRITABLE) | ATTACHMENT_WRITEBACK;
}

/* Must the store accept writes after this update? */
static inline bool meta_access_writes(const struct meta_attachment_row *row, uint32_t update)
{
    const uint32_t flags = meta_access_flags(row, update);
    return flags & ATTACHMENT_WRITEBACK && (row->mode != ATTACHMENT_CACHE || flags & ATTACHMENT_WRITABLE);
}
