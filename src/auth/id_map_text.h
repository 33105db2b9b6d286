/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and prints a key's id map, which translates a client's uids and gids into the cluster's, in the form that
 * users write. */
#pragma once

#include "wire/id_map.h"

/* Adds to the map the ranges "CLIENT:CLUSTER:COUNT[,...]". Errors: -EINVAL; -EEXIST two overlap; -E2BIG too many;
 * -ENOMEM. */
int id_map_parse(struct buf *map, enum id_kind kind, const char *text);
/* Appends the ranges of one kind as "CLIENT:CLUSTER:COUNT[,...]". Errors: -ENOMEM. */
int id_map_format(struct text map, enum id_kind kind, struct buf *out);
