/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the requests to a store, and prices them by an attachment's parameters "prices" and "budget". The enums are
 * stored, so never reorder them. */
#pragma once

#include "base/text.h"

enum ufs_verb { UFS_GET, UFS_HEAD, UFS_PUT, UFS_DELETE, UFS_LIST, UFS_POST, UFS_VERBS };

enum store_outcome {
    OUTCOME_OK,        /* 2xx, 3xx */
    OUTCOME_MISSING,   /* 404 */
    OUTCOME_CONFLICT,  /* 409, 412, 416 */
    OUTCOME_REFUSED,   /* other 4xx */
    OUTCOME_THROTTLED, /* 429, 503 */
    OUTCOME_FAILED,    /* other 5xx */
    OUTCOME_NO_RESPONSE,
    OUTCOMES
};

#define USAGE_WORDS (UFS_VERBS * OUTCOMES + 3)
#define USAGE_BYTES (USAGE_WORDS * sizeof(uint64_t))

union store_usage {
    uint64_t words[USAGE_WORDS];
    struct {
        uint64_t requests[UFS_VERBS][OUTCOMES];
        uint64_t downloaded, uploaded; /* bytes */
        uint64_t waited_us;            /* the sum of the durations of all requests */
    };
};

/* Classifies an HTTP status. Status 0 means that there was no response. */
enum store_outcome store_outcome_of(int http_status);
void store_usage_add(union store_usage *to, const union store_usage *u);
/* Returns the number of requests with this verb and outcome. Pass UFS_VERBS for any verb, and OUTCOMES for any
 * outcome. */
uint64_t store_usage_requests(const union store_usage *u, enum ufs_verb verb, enum store_outcome outcome);
/* Encodes the usage for messages and records, as little-endian words. A reader takes missing words as 0. */
struct text store_usage_pack(const union store_usage *u, uint8_t out[USAGE_BYTES]);
union store_usage store_usage_unpack(struct text packed);

/* The usage of a store by month. Months are numbers such as 202612, in UTC. */
struct store_months {
    uint32_t month;
    union store_usage usage, previous;
};
uint32_t store_month_of(uint64_t wall_ns);
uint32_t store_month_before(uint32_t month);
/* Begins a new month if `month` is later than the current one. A clock that goes back changes nothing. */
void store_months_roll_over(struct store_months *m, uint32_t month);

/* Amounts are millionths of the user's currency. All zero: no prices and no budget. */
#define MONEY_UNIT 1000000
enum { PRICE_DOWNLOAD = UFS_VERBS, PRICE_UPLOAD, PRICES };
struct store_prices {
    uint64_t of[PRICES]; /* the price of 1,000 requests of a verb, or of a GiB */
    uint64_t budget;     /* the spending limit of a month */
    bool given;
};

/* Applies the parameter prices or budget, and ignores all others. Errors: -EINVAL. */
int store_prices_set(struct store_prices *p, struct text name, struct text value);
/* Returns the cost of the usage. Stores charge nothing for their own failures. */
uint64_t store_cost(const struct store_prices *p, const union store_usage *u);
