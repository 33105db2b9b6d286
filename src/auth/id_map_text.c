/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and prints the map that translates a client's uids and gids into the cluster's (id_map_text.h). */
#include "auth/id_map_text.h"

#include <errno.h>
#include <stdlib.h>

/* Parses a number, and moves *text past it and the character after it. Returns that character, or -1 if there is no
 * valid number. */
static int take_number(const char **text, uint32_t *ret)
{
    char *end;
    unsigned long long number = strtoull(*text, &end, 10);
    if (**text < '0' || **text > '9' || number > UINT32_MAX)
        return -1;
    *ret = (uint32_t)number;
    *text = end + 1;
    return (unsigned char)*end;
}

int id_map_parse(struct buf *map, enum id_kind kind, const char *text)
{
    for (;;) {
        struct id_range r = {.kind = (uint8_t)kind};
        bool begins = take_number(&text, &r.first[ID_CLIENT]) == ':' && take_number(&text, &r.first[ID_CLUSTER]) == ':';
        int after = begins ? take_number(&text, &r.count) : -1;
        int e = after == ',' || after == '\0' ? id_map_add(map, &r) : -EINVAL;
        if (e < 0 || after == '\0')
            return e;
    }
}

int id_map_format(struct text map, enum id_kind kind, struct buf *out)
{
    const size_t before = out->n;
    int e = 0;
    for (uint32_t i = 0; e == 0 && i < id_map_count(map); i++) {
        const struct id_range r = id_map_at(map, i);
        if (r.kind == kind)
            e = buf_printf(out, "%s%u:%u:%u", out->n > before ? "," : "", r.first[ID_CLIENT], r.first[ID_CLUSTER],
                           r.count);
    }
    return e;
}
