/* SPDX-License-Identifier: Apache-2.0 */
/* Counts and prices the requests to a store (store_usage.h). */
#include "attachment/store_usage.h"

#include <errno.h>
#include <strings.h>
#include <time.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/clock.h"

#define AMOUNT_MAX      (1000000000000ull * MONEY_UNIT)
#define PRICED_REQUESTS 1000
#define PRICED_BYTES    (1 << 30)

enum store_outcome store_outcome_of(int http_status)
{
    switch (http_status) {
    case 404: return OUTCOME_MISSING;
    case 409:
    case 412:
    case 416: return OUTCOME_CONFLICT;
    case 429:
    case 503: return OUTCOME_THROTTLED;
    default: break;
    }
    return http_status < 200   ? OUTCOME_NO_RESPONSE
           : http_status < 400 ? OUTCOME_OK
           : http_status < 500 ? OUTCOME_REFUSED
                               : OUTCOME_FAILED;
}

void store_usage_add(union store_usage *to, const union store_usage *u)
{
    for (size_t i = 0; i < USAGE_WORDS; i++)
        to->words[i] += u->words[i];
}

uint64_t store_usage_requests(const union store_usage *u, enum ufs_verb verb, enum store_outcome outcome)
{
    uint64_t sum = 0;
    for (enum ufs_verb v = 0; v < UFS_VERBS; v++)
        for (enum store_outcome o = 0; o < OUTCOMES; o++)
            if ((verb == UFS_VERBS || verb == v) && (outcome == OUTCOMES || outcome == o))
                sum += u->requests[v][o];
    return sum;
}

struct text store_usage_pack(const union store_usage *u, uint8_t out[USAGE_BYTES])
{
    for (size_t i = 0; i < USAGE_WORDS; i++)
        put_le64(out + i * sizeof(uint64_t), u->words[i]);
    return (struct text){(const char *)out, USAGE_BYTES};
}

union store_usage store_usage_unpack(struct text packed)
{
    union store_usage u = {};
    for (size_t i = 0; i < USAGE_WORDS && i < packed.n / sizeof(uint64_t); i++)
        u.words[i] = get_le64((const uint8_t *)packed.p + i * sizeof(uint64_t));
    return u;
}

uint32_t store_month_of(uint64_t wall_ns)
{
    struct tm tm;
    gmtime_r(&(time_t){(time_t)(wall_ns / NS_PER_S)}, &tm);
    return (uint32_t)((tm.tm_year + 1900) * 100 + tm.tm_mon + 1);
}

uint32_t store_month_before(uint32_t month)
{
    return month % 100 == 1 ? (month / 100 - 1) * 100 + 12 : month - 1;
}

void store_months_roll_over(struct store_months *m, uint32_t month)
{
    if (month <= m->month)
        return;
    m->previous = m->month == store_month_before(month) ? m->usage : (union store_usage){};
    m->usage = (union store_usage){};
    m->month = month;
}

/* ---- prices ---- */

/* Removes the text up to a separator from *rest, and returns it without surrounding blanks. */
static struct text next_word(struct text *rest, char separator)
{
    const char *end = rest->n ? memchr(rest->p, separator, rest->n) : NULL;
    struct text word = {rest->p, end ? (uint32_t)(end - rest->p) : rest->n};
    *rest = end ? (struct text){end + 1, rest->n - word.n - 1} : (struct text){};
    while (word.n && word.p[0] == ' ')
        word = (struct text){word.p + 1, word.n - 1};
    while (word.n && word.p[word.n - 1] == ' ')
        word.n--;
    return word;
}

static int parse_amount(struct text t, uint64_t *ret)
{
    struct text whole = next_word(&t, '.');
    uint64_t amount = 0, unit = MONEY_UNIT;
    for (uint32_t i = 0; i < whole.n + t.n; i++) {
        uint64_t digit = (uint64_t)((i < whole.n ? whole.p[i] : t.p[i - whole.n]) - '0');
        if (digit > 9 || amount > AMOUNT_MAX)
            return -EINVAL;
        if (i < whole.n)
            amount *= 10;
        else
            unit /= 10;
        amount += digit * unit;
    }
    *ret = amount;
    return whole.n + t.n ? 0 : -EINVAL;
}

static int set_price(struct store_prices *p, struct text pair)
{
    static const struct {
        const char *name;
        unsigned prices;
    } names[] = {
        {"read", 1 << UFS_GET | 1 << UFS_HEAD},
        {"write", 1 << UFS_PUT | 1 << UFS_POST | 1 << UFS_LIST},
        {"get", 1 << UFS_GET},
        {"head", 1 << UFS_HEAD},
        {"put", 1 << UFS_PUT},
        {"post", 1 << UFS_POST},
        {"list", 1 << UFS_LIST},
        {"delete", 1 << UFS_DELETE},
        {"download", 1 << PRICE_DOWNLOAD},
        {"upload", 1 << PRICE_UPLOAD},
    };
    struct text name = next_word(&pair, ':');
    unsigned prices = 0;
    uint64_t amount;
    for (size_t i = 0; i < array_size(names); i++)
        if (name.n && name.n == strlen(names[i].name) && strncasecmp(name.p, names[i].name, name.n) == 0)
            prices = names[i].prices;
    if (!prices || parse_amount(pair, &amount) < 0)
        return -EINVAL;
    for (int i = 0; i < PRICES; i++)
        if (prices & 1u << i)
            p->of[i] = amount;
    p->given = true;
    return 0;
}

int store_prices_set(struct store_prices *p, struct text name, struct text value)
{
    int r = text_equal(name, TEXT("budget")) && value.n ? parse_amount(value, &p->budget) : 0;
    while (r == 0 && text_equal(name, TEXT("prices")) && value.n)
        r = set_price(p, next_word(&value, ','));
    return r;
}

uint64_t store_cost(const struct store_prices *p, const union store_usage *u)
{
    double cost =
        ((double)u->downloaded * (double)p->of[PRICE_DOWNLOAD] + (double)u->uploaded * (double)p->of[PRICE_UPLOAD]) /
        PRICED_BYTES;
    for (int v = 0; v < UFS_VERBS; v++)
        for (int o = 0; o < OUTCOME_THROTTLED; o++)
            cost += (double)u->requests[v][o] * (double)p->of[v] / PRICED_REQUESTS;
    return (uint64_t)min(cost, (double)AMOUNT_MAX);
}
