/* SPDX-License-Identifier: Apache-2.0 */
/* Finds missing credentials and settings where the store vendor's tools keep them. They are read as the invoking
 * user. */
#pragma once

#include "cli/mount/attachment_params.h"

/* Adds the missing credentials and settings to p. Errors: -EINVAL with the reason in why; -ENOMEM. */
int store_keys_find(struct attachment_params *p, const char *scheme, const char *uri, char *why, size_t size);

/* After the leader has failed to reach the store, adds this shell's proxy or CA file to the parameters if that may
 * help. Returns whether it has added one. They are not tried first, since the daemons' hosts may lack the file, or
 * reach the store faster without the proxy. */
bool store_keys_find_way(struct attachment_params *p, const char *uri, int error, struct text reason);
