/* SPDX-License-Identifier: Apache-2.0 */
/*
 * CURVINE_KEEP_SMALL: the content of small files in memory. An entry belongs to one state of a file, which each open names. So nothing
 * has to invalidate it. Any thread for a light file, otherwise on the loop.
 */
#pragma once

#include "client/curvine.h"

/* q is a GET that has just opened f. Returns the number of bytes. Errors: -ENOENT read the file. */
int client_small_read(const struct curvine_file *f, const struct curvine_request *q);
/* It has read n bytes from f. */
void client_small_keep(const struct curvine_file *f, const struct curvine_request *q, uint32_t n);

void client_small_fini(struct curvine *cv);
