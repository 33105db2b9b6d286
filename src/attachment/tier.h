/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the tiers of cache media (memory, SSD, HDD), and the parameters of an attachment that say how workers cache
 * it: tier, cache_share, ttl and evict (docs/operating/disks.md). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

/* The kinds of cache media, from the fastest. The numbers are stored in a data directory's identity. */
enum tier { TIER_MEM, TIER_SSD, TIER_HDD, TIERS };

/* In a set of tiers, bit t stands for tier t. */
#define TIER_SET_ALL   ((1u << TIERS) - 1)
#define TIER_SET_DISKS (TIER_SET_ALL & ~(1u << TIER_MEM))
#define TIER_NAMES     "MEM, SSD or HDD"
#define TIER_SET_TEXT  16

const char *tier_name(enum tier tier); /* returns a name such as "SSD" */

/* Parses a name such as "SSD", ignoring case. Errors: -EINVAL. */
int tier_parse(struct text name, enum tier *ret);

/* Parse and format a set such as "MEM,SSD". Errors: -EINVAL. */
int tier_set_parse(struct text names, uint8_t *ret);
const char *tier_set_format(unsigned set, char out[TIER_SET_TEXT]);

/* The values of `state` in REC volume. */
#define VOLUME_STATE_SERVING "serving"
#define VOLUME_STATE_LEAVING "leaving"
#define VOLUME_STATE_FAILED  "failed"

#define ATTACHMENT_TIER  "tier"
#define ATTACHMENT_SHARE "cache_share"
#define ATTACHMENT_TTL   "ttl"
#define ATTACHMENT_EVICT "evict"

/* An attachment's cache parameters. All zero: none is set. */
struct attachment_cache {
    uint8_t tiers;         /* the set of allowed tiers, one bit each */
    uint8_t share_percent; /* the part of each volume that the attachment may fill */
    uint64_t ttl_ms;
    uint64_t evict_bytes; /* the size limit that scratch space keeps by deleting old files; 0: none */
};

/* Applies one of the parameters tier, cache_share, ttl and evict, and returns 1. Returns 0 for any other name. An empty
 * value selects the default. Errors: -EINVAL, and *expected (may be NULL) describes the valid values. */
int attachment_cache_set(struct attachment_cache *c, struct text name, struct text value, const char **expected);

bool attachment_is_cache_param(struct text name);
bool attachment_is_scratch_param(struct text name); /* whether scratch space may have the parameter */

struct wire_list;

/* Builds the struct from parameters (REC attachment_param) that the master has validated. */
struct attachment_cache attachment_cache_of(const struct wire_list *params);
