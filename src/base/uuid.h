/* SPDX-License-Identifier: Apache-2.0 */
/*
 * UUIDs, the ids of clusters: 128 random bits, written as "0f8fad5b-d9cb-469f-a165-70867728950e" (RFC 4122, version 4).
 * All zero means none.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "base/text.h"

#define UUID_SIZE   16
#define UUID_STRING 37 /* bytes of the text form, with the final zero */

struct uuid {
    uint8_t b[UUID_SIZE];
};

/* Returns a new random UUID. */
struct uuid uuid_new(void);

static inline bool uuid_equal(struct uuid a, struct uuid b)
{
    return memcmp(a.b, b.b, UUID_SIZE) == 0;
}

static inline bool uuid_is_none(struct uuid u)
{
    return uuid_equal(u, (struct uuid){});
}

/* Parses the text form, in upper or lower case. Errors: -EINVAL. */
int uuid_parse(const char *s, struct uuid *ret);

/* Formats the UUID into `out` (UUID_STRING bytes). Returns `out`. */
char *uuid_format(struct uuid u, char out[UUID_STRING]);

/* Returns the 16 bytes for the wire. The result borrows from *u. */
static inline struct text uuid_bytes(const struct uuid *u)
{
    return (struct text){(const char *)u->b, UUID_SIZE};
}

/* Decodes the wire form. Anything but exactly 16 bytes gives the zero UUID. */
static inline struct uuid uuid_from_bytes(struct text t)
{
    struct uuid u = {};
    if (t.n == UUID_SIZE)
        memcpy(u.b, t.p, UUID_SIZE);
    return u;
}
