/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cache of the ETags and headers of objects (their records, wire/objects.h) that one client key has read. Each entry
 * is valid for one state of its file. The catalog has no ETags, so without this cache each GET would need a request to
 * the master. The caches of all keys together may take as much memory as one catalog. Any thread may call these
 * functions.
 */
#pragma once

#include "client/curvine.h"
#include "gateway/arena.h"

struct record_cache;

struct record_cache *record_cache_new(void);
void record_cache_free(struct record_cache *c); /* NULL is fine */

char *record_cache_get(struct record_cache *c, const struct curvine_attr *attr,
                       struct arena *arena); /* returns NULL if the record is not cached */
void record_cache_put(struct record_cache *c, const struct curvine_attr *attr, const char *text);
void record_cache_forget(struct record_cache *c, uint64_t inode);
