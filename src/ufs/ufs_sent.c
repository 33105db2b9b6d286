/* SPDX-License-Identifier: Apache-2.0 */
/* A direct-mapped cache of the hashes of uploaded parts (ufs_sent.h). */
#include "ufs/ufs_sent.h"

#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/hash.h"
#include "ufs/ufs_write.h"

#define SLOTS 65536u /* enough for a TiB in parts of 16 MiB; only the slots in use take memory */

struct ufs_sent_slot {
    uint64_t name, hash;
};

/* Returns a part's slot in the cache. The parts of one upload are neighbours, so they never displace each other. */
static uint32_t place_of(const char *upload_id, const struct ufs_part *part)
{
    return (uint32_t)((hash_bytes(0, upload_id, strlen(upload_id)) + part->number) % SLOTS);
}

static uint64_t name_of(const char *upload_id, const struct ufs_part *part)
{
    const uint64_t seed = hash_bytes(part->size * UFS_PARTS_MAX + part->number, upload_id, strlen(upload_id));
    return hash_bytes(seed, part->etag, strlen(part->etag));
}

void ufs_sent_put(struct ufs_sent *s, const char *upload_id, const struct ufs_part *part, uint64_t hash)
{
    /* All zeros is no real ETag: Azure parts get it when their MD5 was not known in time. */
    if (!part->etag[strspn(part->etag, "0")])
        return;
    if (s->slots || (s->slots = calloc(SLOTS, sizeof(*s->slots))))
        s->slots[place_of(upload_id, part)] = (struct ufs_sent_slot){name_of(upload_id, part), hash};
}

uint64_t ufs_sent_find(const struct ufs_sent *s, const char *upload_id, const struct ufs_part *part)
{
    const struct ufs_sent_slot *slot = s->slots ? &s->slots[place_of(upload_id, part)] : NULL;
    return slot && slot->name == name_of(upload_id, part) ? slot->hash : 0;
}

void ufs_sent_fini(struct ufs_sent *s)
{
    free(take(s->slots));
}
