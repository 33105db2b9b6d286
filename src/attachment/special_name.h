/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes well-known file names of other programs, such as _SUCCESS or *.tmp, that write-back treats specially.
 * special_names.def has all patterns. Any thread. */
#pragma once

#include "base/text.h"

enum special_name_kind {
    SPECIAL_MARKER,
    SPECIAL_MARKS_ALL,
    SPECIAL_MARKS_OWN,
    SPECIAL_LOG,
    SPECIAL_TABLE,
    SPECIAL_TEMPORARY,
    SPECIAL_JOB_SCRATCH,
    SPECIAL_JOB_UNIQUE,
    SPECIAL_NO_LINKS,
    SPECIAL_NO_MODE_FS,
};

struct special_name {
    enum special_name_kind kind;
    const char *pattern; /* the pattern of file names; NULL marks the end of the table */
};

extern const struct special_name special_names[];

/* Returns whether the key matches a pattern of this kind. `key` is a name or a path. For SPECIAL_MARKER, call
 * attachment_key_is_marker() instead. */
bool special_name_is(enum special_name_kind kind, struct text key);
