/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the mode of a copy that replaces a file by a rename. As with cp(1), a restricted file must stay
 * restricted. */
#pragma once

#include <stdbool.h>
#include <sys/stat.h>

#include "client/curvine.h"

/* Returns `mode` without the rights that the old file denies to the group and to others. keeps_group: the group's bits
 * of both modes apply to the same users. */
static inline uint32_t replacement_mode(uint32_t mode, uint32_t old, bool keeps_group)
{
    if (!S_ISREG(old))
        return mode;
    const uint32_t of_others = keeps_group ? old : old & old >> 3; /* the old group's members count as others then */
    const uint32_t others = of_others & S_IROTH ? (of_others & S_IRWXO) | S_IXOTH : 0;
    const uint32_t group = !keeps_group ? others << 3 : old & S_IRGRP ? (old & S_IRWXG) | S_IXGRP : 0;
    return mode & (~(uint32_t)(S_IRWXG | S_IRWXO) | group | others);
}

/* The same for a file of the namespace. The copy does not get the old ACL, so only its owner may use it then. */
static inline uint32_t replacement_mode_of(uint32_t mode, const struct curvine_attr *old, uint32_t gid)
{
    return replacement_mode(mode, old->flags & CURVINE_HAS_ACL ? old->mode & ~(uint32_t)ACCESSPERMS : old->mode,
                            old->gid == gid);
}
