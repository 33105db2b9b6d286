/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What we have learned of the line to a store: how many requests it rewards, and when a response is late. Pure: times are arguments.
 *
 * While requests wait for a connection, the limit doubles for a round. It stays doubled if the line then carries a quarter more
 * (by Little's law: the limit times the speed of one request). Otherwise it goes back, and rests. SlowDown halves it, once for all requests
 * that were in flight; then it grows by an eighth for each limit's worth of answers.
 *
 * Requests whose response is late may be sent again, one in twenty at most (Dean and Barroso, "The Tail at Scale", 2013).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Requests that may be sent again, by how long their responses take. */
enum line_kind { LINE_ONCE, LINE_OBJECT, LINE_LISTING, LINE_KINDS };

struct ufs_line {
    unsigned limit;       /* requests in flight */
    unsigned first, most; /* of the limit */
    unsigned before;      /* the limit before it doubled; 0: this round is no trial */
    double rate_before;
    unsigned failed_rounds; /* of this trial */
    unsigned rest;          /* rounds until the next trial */
    uint64_t reduced_ns;
    struct {
        uint64_t began_ns, bytes, spent_ns;
        unsigned responses;
    } round;
    struct line_delay {
        uint64_t mean_ns, deviation_ns;
    } delays[LINE_KINDS];
    uint64_t least_delay_ns;
    uint64_t mib_ns; /* that one connection takes for a MiB; 0: not known */
    unsigned credit; /* answers that have not paid for a second request */
};

/* connections: the user's limit; 0: none. */
void ufs_line_init(struct ufs_line *l, unsigned connections);

/* A request has ended well. crowded: others wait for its connection. */
void ufs_line_done(struct ufs_line *l, uint64_t began_ns, uint64_t bytes, bool crowded, uint64_t now);
void ufs_line_slow_down(struct ufs_line *l, uint64_t began_ns, unsigned in_flight, uint64_t now);

/* A response has begun, so long after its request. */
void ufs_line_note_response(struct ufs_line *l, enum line_kind kind, uint64_t delay_ns);
uint64_t ufs_line_late_ns(const struct ufs_line *l, enum line_kind kind); /* 0: never */
bool ufs_line_take_resend(struct ufs_line *l);
bool ufs_line_is_distant(const struct ufs_line *l); /* false before the first response */

/* The body of a response has taken so long. */
void ufs_line_received(struct ufs_line *l, uint64_t bytes, uint64_t spent_ns);
/* What one connection carries in a quarter of a round trip: smaller requests are hardly faster. UINT32_MAX: not known. */
uint32_t ufs_line_part_bytes(const struct ufs_line *l);

/* Of so many free places in a queue with priorities, one goes to the request that has waited longest. So none starves. */
#define LINE_FAIR_SHARE 8u
