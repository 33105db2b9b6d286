/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the id map of a key, and translates ids with it (id_map.h). */
#include "wire/id_map.h"

#include <errno.h>

#include "base/bytes.h"

#define RANGE_BYTES 13u

uint32_t id_map_count(struct text map)
{
    return map.n / RANGE_BYTES;
}

static struct text text_in(const struct buf *map)
{
    return (struct text){(const char *)map->p, (uint32_t)map->n};
}

struct id_range id_map_at(struct text map, uint32_t index)
{
    const char *p = map.p + (size_t)index * RANGE_BYTES;
    return (struct id_range){(uint8_t)*p, {get_le32(p + 1), get_le32(p + 5)}, get_le32(p + 9)};
}

static bool translate(struct text map, enum id_kind kind, enum id_side from, uint32_t id, uint32_t *ret)
{
    for (uint32_t i = 0; i < id_map_count(map); i++) {
        const struct id_range r = id_map_at(map, i);
        if (r.kind == kind && id - r.first[from] < r.count) {
            *ret = id - r.first[from] + r.first[from == ID_CLIENT ? ID_CLUSTER : ID_CLIENT];
            return true;
        }
    }
    return false;
}

bool id_map_to_cluster(struct text map, enum id_kind kind, uint32_t id, uint32_t *ret)
{
    return translate(map, kind, ID_CLIENT, id, ret);
}

bool id_map_to_client(struct text map, enum id_kind kind, uint32_t id, uint32_t *ret)
{
    return translate(map, kind, ID_CLUSTER, id, ret);
}

static bool overlap(const struct id_range *a, const struct id_range *b, enum id_side side)
{
    return a->first[side] < b->first[side] + b->count && b->first[side] < a->first[side] + a->count;
}

int id_map_add(struct buf *map, const struct id_range *r)
{
    uint8_t bytes[RANGE_BYTES] = {r->kind};
    uint32_t of_kind = 0;
    if (!r->count || r->count > UINT32_MAX - r->first[ID_CLIENT] || r->count > UINT32_MAX - r->first[ID_CLUSTER])
        return -EINVAL;
    for (uint32_t i = 0; i < id_map_count(text_in(map)); i++) {
        const struct id_range other = id_map_at(text_in(map), i);
        if (other.kind == r->kind && (overlap(r, &other, ID_CLIENT) || overlap(r, &other, ID_CLUSTER)))
            return -EEXIST;
        of_kind += other.kind == r->kind;
    }
    put_le32(bytes + 1, r->first[ID_CLIENT]);
    put_le32(bytes + 5, r->first[ID_CLUSTER]);
    put_le32(bytes + 9, r->count);
    return of_kind < ID_RANGES_MAX ? buf_append(map, bytes, sizeof(bytes)) : -E2BIG;
}

int id_map_complete(struct buf *map)
{
    const uint32_t count = id_map_count(text_in(map));
    int e = 0;
    for (uint32_t i = 1; i < count; i++)
        if (id_map_at(text_in(map), i).kind != id_map_at(text_in(map), 0).kind)
            return 0;
    for (uint32_t i = 0; e == 0 && i < count; i++) {
        struct id_range r = id_map_at(text_in(map), i);
        r.kind = r.kind == ID_USER ? ID_GROUP : ID_USER;
        e = id_map_add(map, &r);
    }
    return e;
}
