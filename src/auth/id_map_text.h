/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and prints the id map of a key, in the form that users write. */
#pragma once

#include "wire/id_map.h"

/* Add the ranges "CLIENT:CLUSTER:COUNT[,...]". Errors: -EINVAL; -EEXIST two overlap; -E2BIG too many; -ENOMEM. */
int id_map_parse(struct buf *map, enum id_kind kind, const char *text);
/* Append the ranges of one kind in that form. Errors: -ENOMEM. */
int id_map_format(struct text map, enum id_kind kind, struct buf *out);
