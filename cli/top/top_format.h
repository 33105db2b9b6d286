/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the numbers of cv top for people, with three digits and a unit, so that columns keep their width. */
#pragma once

#include "report/rows.h"

struct words {
    char s[32];
};

struct words top_format(enum unit unit, uint64_t value);
struct words top_format_of(struct row row, enum field field); /* formats a number; "-" if it is absent */

bool unit_is_text(enum unit unit);
int unit_width(enum unit unit); /* the columns that numbers of this unit need; 0: variable */

/* Returns a field's name in JSON, with its unit: read_bytes_per_s. */
struct words field_json_name(enum field field);
/* Finds a field by its plain or its JSON name. Returns F_NONE if there is no such field. */
enum field field_by_name(const char *name);
