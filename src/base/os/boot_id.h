/* SPDX-License-Identifier: Apache-2.0 */
/* The id of this boot of this machine. If the id has changed, data that was only in memory is lost. */
#pragma once

#include "base/uuid.h"

/* Reads the boot id. Errors: those of open(2) and read(2); -EINVAL the kernel's text is not a UUID. */
int boot_id_read(struct uuid *ret);

/* Formats the id into `out`, or "" if it cannot be read. Returns `out`. */
char *boot_id_text(char out[UUID_STRING]);
