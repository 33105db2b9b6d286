/* SPDX-License-Identifier: Apache-2.0 */
/* Parses tiers and the cache parameters of an attachment (tier.h). */
#include "attachment/tier.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "wire/message.h"
#include "attachment/attachment_replicas.h"

#define EVICT_MIN_BYTES (1u << 20)
#define TTL_MIN_MS      1000ull
#define TTL_MAX_MS      (3650 * 86400000ull)

const char *tier_name(enum tier tier)
{
    static const char *const names[TIERS] = {"MEM", "SSD", "HDD"};
    return tier < TIERS ? names[tier] : "?";
}

int tier_parse(struct text name, enum tier *ret)
{
    for (enum tier t = TIER_MEM; t < TIERS; t++)
        if (name.n == strlen(tier_name(t)) && strncasecmp(name.p, tier_name(t), name.n) == 0) {
            *ret = t;
            return 0;
        }
    return -EINVAL;
}

int tier_set_parse(struct text names, uint8_t *ret)
{
    uint8_t set = 0;
    for (uint32_t from = 0, to = 0; to <= names.n; to++) {
        enum tier tier;
        if (to < names.n && names.p[to] != ',')
            continue;
        if (to == from || tier_parse((struct text){names.p + from, to - from}, &tier) < 0)
            return -EINVAL;
        set |= (uint8_t)(1u << tier);
        from = to + 1;
    }
    *ret = set;
    return 0;
}

const char *tier_set_format(unsigned set, char out[TIER_SET_TEXT])
{
    int n = 0;
    out[0] = '\0';
    for (enum tier t = TIER_MEM; t < TIERS; t++)
        if (set >> t & 1)
            n += snprintf(out + n, TIER_SET_TEXT - (size_t)n, "%s%s", n ? "," : "", tier_name(t));
    return out;
}

static bool parse_share(const char *word, uint8_t *ret)
{
    char *end;
    unsigned long percent = strtoul(word, &end, 10);
    *ret = (uint8_t)percent;
    return word[0] >= '1' && word[0] <= '9' && percent <= 100 && strcmp(end, "%") == 0;
}

/* Parses a time to live. The unit is required, because a bare number would delete files sooner than anybody meant. */
static bool parse_ttl(const char *word, uint64_t *ret_ms)
{
    return word[strspn(word, "0123456789")] && parse_duration_ms(word, ret_ms) == 0 && *ret_ms >= TTL_MIN_MS &&
           *ret_ms <= TTL_MAX_MS;
}

int attachment_cache_set(struct attachment_cache *c, struct text name, struct text value, const char **expected)
{
    struct attachment_cache next = *c;
    char word[32] = "";
    const char *allowed;
    bool ok;
    if (value.n && value.n < sizeof(word) && !memchr(value.p, 0, value.n))
        memcpy(word, value.p, value.n);
    if (text_equal(name, TEXT(ATTACHMENT_TIER))) {
        allowed = TIER_NAMES ", or several with commas";
        next.tiers = 0;
        ok = !value.n || tier_set_parse(value, &next.tiers) == 0;
    } else if (text_equal(name, TEXT(ATTACHMENT_SHARE))) {
        allowed = "a share from 1% to 100%";
        next.share_percent = 0;
        ok = !value.n || parse_share(word, &next.share_percent);
    } else if (text_equal(name, TEXT(ATTACHMENT_TTL))) {
        allowed = "a duration from 1s to 3650d, such as 12h or 7d";
        next.ttl_ms = 0;
        ok = !value.n || parse_ttl(word, &next.ttl_ms);
    } else if (text_equal(name, TEXT(ATTACHMENT_EVICT))) {
        allowed = "a size of at least 1MiB, such as 500GiB";
        next.evict_bytes = 0;
        ok = !value.n || (parse_size(word, &next.evict_bytes) == 0 && next.evict_bytes >= EVICT_MIN_BYTES);
    } else {
        return 0;
    }
    if (!ok && expected)
        *expected = allowed;
    if (ok)
        *c = next;
    return ok ? 1 : -EINVAL;
}

struct attachment_cache attachment_cache_of(const struct wire_list *params)
{
    struct attachment_cache c = {};
    rec_for_each (attachment_param, p, params)
        (void)attachment_cache_set(&c, p.name, p.value, NULL);
    return c;
}

bool attachment_is_cache_param(struct text name)
{
    return attachment_cache_set(&(struct attachment_cache){}, name, TEXT(""), NULL);
}

bool attachment_is_scratch_param(struct text name)
{
    return text_equal(name, TEXT(ATTACHMENT_TIER)) || text_equal(name, TEXT(ATTACHMENT_TTL)) ||
           text_equal(name, TEXT(ATTACHMENT_EVICT)) || attachment_is_replica_param(name);
}
