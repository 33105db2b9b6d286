/* SPDX-License-Identifier: Apache-2.0 */
/* What a store needs and was not given, from where its maker's tools take it. It is read as the user who types. */
#pragma once

#include "cli/mount/attachment_params.h"

/* Errors: -EINVAL with the reason in why; -ENOMEM. */
int store_keys_find(struct attachment_params *p, const char *scheme, const char *uri, char *why, size_t size);

/* The leader has not reached the store. Add this shell's proxy or CA if that may help, and return whether it was added. They come
 * only second, since the daemons' hosts may lack the file, or have a faster way. */
bool store_keys_find_way(struct attachment_params *p, const char *uri, int error, struct text reason);
