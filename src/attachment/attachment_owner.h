/* SPDX-License-Identifier: Apache-2.0 */
/* The attachment parameters uid, gid, umask, file_mode and dir_mode. They set the owner and the permissions that the
 * files of an attached store have in the namespace. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

struct attachment_owner {
    /* Whether the attachment sets uid, gid and umask; if not, the store's value or the default applies. */
    bool has_uid, has_gid, has_umask;
    uint32_t uid, gid, umask;
    uint32_t file_mode, dir_mode; /* used where the store has no mode; 0: not given */
};

/* Applies a parameter. Returns 1 if it is one that sets the owner or the mode of files, or else 0.
 * Errors: -EINVAL uid or gid is not a number, or another value is not octal up to 777. */
int attachment_owner_set(struct attachment_owner *o, struct text name, struct text value);

/* Returns the permission bits of a file or directory. `mode` is its mode in the store, or 0 if it has none. */
uint32_t attachment_owner_mode(const struct attachment_owner *o, uint32_t mode, bool directory);
