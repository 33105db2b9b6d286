/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The id map of a key translates the users and groups of its clients into those of the cluster. It is stored as a
 * sequence of ranges:
 *
 *      u8 enum id_kind, u32 first id at the client, u32 first id in the cluster, u32 count
 *
 * No two ranges of a kind overlap on either side, so the map works both ways.
 */
#pragma once

#include "base/text.h"

#define ID_RANGES_MAX 340    /* the most ranges of each kind, as in Linux */
#define ID_UNKNOWN    65534u /* shown to a client for an id that its map lacks */

enum id_kind { ID_USER = 1, ID_GROUP = 2 };
enum id_side { ID_CLIENT, ID_CLUSTER };

struct id_range {
    uint8_t kind;
    uint32_t first[2], count; /* `first` has the range's first id at the client and in the cluster */
};

uint32_t id_map_count(struct text map);
struct id_range id_map_at(struct text map, uint32_t index);

/* Translate an id in either direction. Both return false, and leave *ret alone, if the map lacks the id. */
bool id_map_to_cluster(struct text map, enum id_kind kind, uint32_t id, uint32_t *ret);
bool id_map_to_client(struct text map, enum id_kind kind, uint32_t id, uint32_t *ret);

/* Adds a range to the map. UINT32_MAX is no id. Errors: -EINVAL; -EEXIST two overlap; -E2BIG too many; -ENOMEM. */
int id_map_add(struct buf *map, const struct id_range *r);
/* Completes the map for users and groups. A kind without ranges gets those of the other. Errors: -ENOMEM. */
int id_map_complete(struct buf *map);
