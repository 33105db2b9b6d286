/* SPDX-License-Identifier: Apache-2.0 */
/* Formats cells for people, with three digits and a unit, so that columns keep their width. */
#pragma once

#include "report/rows.h"

struct words {
    char s[32];
};

struct words dash_format(enum unit unit, uint64_t value);
struct words dash_format_of(struct row row, enum field field); /* a number; "-" if it is absent */

bool unit_is_text(enum unit unit);
int unit_width(enum unit unit); /* columns that its numbers need; 0: variable */

/* The name in JSON, with its unit: read_bytes_per_s. */
struct words field_json_name(enum field field);
/* Accepts the plain or the JSON name. Returns F_NONE if there is no such field. */
enum field field_by_name(const char *name);
