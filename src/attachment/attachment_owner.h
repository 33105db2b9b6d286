/* SPDX-License-Identifier: Apache-2.0 */
/* The attachment parameters uid, gid and umask: to whom everything in an attached store belongs here, and who may use it. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

struct attachment_owner {
    bool has_uid, has_gid, has_umask; /* false: what the store says, or the default */
    uint32_t uid, gid, umask;
    uint32_t file_mode, dir_mode; /* where the store has none; 0: not given */
};

/* Take a parameter. Returns 1 if it is one of these, 0 if not.
 * Errors: -EINVAL: uid, gid: no number; others: not octal up to 777. */
int attachment_owner_set(struct attachment_owner *o, struct text name, struct text value);

/* Permission bits of a name. mode: in the store; 0: it has none. */
uint32_t attachment_owner_mode(const struct attachment_owner *o, uint32_t mode, bool directory);
