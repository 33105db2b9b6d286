/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Caches the content of small files for CURVINE_KEEP_SMALL. An entry belongs to one state of a file: its size, version,
 * ctime and count of overwrites. Each open names the current state, so nothing has to invalidate an entry. Any thread
 * for a light file, otherwise on the loop.
 */
#pragma once

#include "client/curvine.h"

/* Serves q, a GET that has just opened f. Returns the number of bytes. Errors: -ENOENT not cached, so read the file. */
int client_small_read(const struct curvine_file *f, const struct curvine_request *q);
/* Offers the n bytes that q has read from f to the cache. */
void client_small_keep(const struct curvine_file *f, const struct curvine_request *q, uint32_t n);

void client_small_fini(struct curvine *cv);
