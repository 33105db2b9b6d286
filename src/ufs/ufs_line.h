/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Congestion control for the connections to a store: estimates the best number of requests in flight, and when a
 * response is late. The module is pure: times are arguments.
 *
 * Throughput is measured in rounds of responses. While requests wait for a connection, the limit doubles on trial. It
 * stays doubled if the throughput grows by a quarter (by Little's law: the limit times the speed of one request).
 * Otherwise the limit returns, and trials pause. A throttling response (SlowDown) halves the limit, once for all
 * requests that were in flight. Then the limit grows by one for every eight responses.
 *
 * Requests whose response is late may be sent again, one in twenty at most (Dean and Barroso, "The Tail at Scale",
 * 2013).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* The classes of requests, each with its usual response time. A LINE_ONCE request is never sent twice. */
enum line_kind { LINE_ONCE, LINE_OBJECT, LINE_LISTING, LINE_KINDS };

struct ufs_line {
    unsigned limit;       /* the current limit of requests in flight */
    unsigned first, most; /* the initial and the highest limit */
    unsigned before;      /* the limit before it was doubled on trial; 0: no trial runs */
    double rate_before;
    unsigned failed_rounds; /* the rounds in which the doubled limit has brought no throughput */
    unsigned rest;          /* rounds of measurement until the limit may be doubled again */
    uint64_t reduced_ns;
    struct {
        uint64_t began_ns, bytes, spent_ns;
        unsigned responses;
    } round;
    struct line_delay {
        uint64_t mean_ns, deviation_ns;
    } delays[LINE_KINDS];
    uint64_t least_delay_ns;
    uint64_t mib_ns; /* the time that one connection takes for a MiB; 0: unknown */
    unsigned credit; /* the budget for hedged requests: each response adds 1, and each hedge costs 20 */
};

/* Initializes the state. `connections` is the user's limit, or 0 for none. */
void ufs_line_init(struct ufs_line *l, unsigned connections);

/* Records a successful request. crowded: other requests wait for a connection. */
void ufs_line_done(struct ufs_line *l, uint64_t began_ns, uint64_t bytes, bool crowded, uint64_t now);
void ufs_line_slow_down(struct ufs_line *l, uint64_t began_ns, unsigned in_flight, uint64_t now);

/* Records the delay between a request and the start of its response. */
void ufs_line_note_response(struct ufs_line *l, enum line_kind kind, uint64_t delay_ns);
/* Returns the delay after which a response is late; 0: never. */
uint64_t ufs_line_late_ns(const struct ufs_line *l, enum line_kind kind);
bool ufs_line_take_resend(struct ufs_line *l);
bool ufs_line_is_distant(const struct ufs_line *l); /* false before the first response */

/* Records how long the body of a response took. */
void ufs_line_received(struct ufs_line *l, uint64_t bytes, uint64_t spent_ns);
/* Returns the bytes that one connection carries in a quarter of a round trip, but at least 128 KiB. Smaller requests
 * are hardly faster. Returns UINT32_MAX if the speed is unknown, or if the store is not distant. */
uint32_t ufs_line_part_bytes(const struct ufs_line *l);

/* The queue of requests gives one in so many free connections to the request that has waited longest, whatever its
 * priority, so none starves. */
#define LINE_FAIR_SHARE 8u
