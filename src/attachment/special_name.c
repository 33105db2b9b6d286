/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Matches keys against the well-known file names of special_names.def. cli/sync/sync_removed.c uses the TABLE names: it
 * treats a prefix as a table if its top level has only those, directories such as day=1, and names that begin with '.'
 * or '_'.
 */
#include "attachment/special_name.h"

#include <assert.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>

#define HEX4 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define UUID HEX4 HEX4 "-" HEX4 "-" HEX4 "-" HEX4 "-" HEX4 HEX4 HEX4

const struct special_name special_names[] = {
#define NAME(kind, pattern, whose) {SPECIAL_##kind, pattern},
#include "attachment/special_names.def"
#undef NAME
    {},
};

bool special_name_is(enum special_name_kind kind, struct text key)
{
    char path[PATH_MAX];
    assert(kind != SPECIAL_MARKER);
    snprintf(path, sizeof(path), "/" TEXT_FMT, (int)key.n, key.n ? key.p : "");
    const char *name = strrchr(path, '/') + 1;
    for (const struct special_name *s = special_names; s->pattern; s++)
        if (s->kind == kind && fnmatch(s->pattern, strchr(s->pattern, '/') ? path : name, 0) == 0)
            return true;
    return false;
}
