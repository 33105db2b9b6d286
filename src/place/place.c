/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the workers for a block by weighted rendezvous hashing, in fixed-point arithmetic (place.h). */
#include "place/place.h"

#include <stddef.h>

#include "base/hash.h"

#define LOG_BITS 20 /* fractional bits of a fixed-point logarithm */

/* Returns -log2(h / 2^64) in fixed point, at least 1. The fraction is computed bit by bit, by squaring. */
static uint64_t minus_log2(uint64_t h)
{
    if (!h)
        return 64ull << LOG_BITS;
    unsigned top = 63 - (unsigned)__builtin_clzll(h);
    uint64_t log = (uint64_t)top << LOG_BITS;
    uint64_t x = h << (63 - top); /* h scaled into [1, 2), in fixed point with 63 fractional bits */
    for (int bit = LOG_BITS - 1; bit >= 0; bit--) {
        unsigned __int128 square = (unsigned __int128)x * x; /* in [1, 4), with 126 fractional bits */
        bool two = square >> 127;
        x = (uint64_t)(square >> (two ? 64 : 63));
        log |= (uint64_t)two << bit;
    }
    return (64ull << LOG_BITS) - log;
}

struct score {
    uint64_t hash, log, worker;
    uint32_t weight;
    unsigned rank;
};

/* A score is better if its rank is lower, or weight / -log2(hash) is larger. Ties are broken by hash and then by id,
 * never by the order of the map. */
static bool better(const struct score *a, const struct score *b)
{
    if (a->rank != b->rank)
        return a->rank < b->rank;
    uint64_t left = a->weight * b->log, right = b->weight * a->log; /* the products have at most 32 + 27 bits */
    if (left != right)
        return left > right;
    return a->hash != b->hash ? a->hash > b->hash : a->worker < b->worker;
}

/* Computes a member's score. Returns false if the member surely scores below `rival` (NULL: none). That saves nearly
 * all logarithms in a large map: -log2(x) >= 1 - x, and minus_log2() only rounds up. */
static bool score_of(const struct place_member *m, uint64_t inode, uint32_t index, const struct score *rival,
                     struct score *ret)
{
    const uint64_t hash = hash_u64(hash_u64(inode * 0x9e3779b97f4a7c15ull + index) ^ hash_u64(m->worker));
    const uint32_t weight = m->weight ? m->weight : 1;
    if (rival && weight * rival->log < rival->weight * (~hash >> (64 - LOG_BITS)))
        return false;
    *ret = (struct score){.hash = hash, .log = minus_log2(hash), .worker = m->worker, .weight = weight};
    return true;
}

unsigned place_order_ranked(const struct place_member *members, unsigned count, uint64_t inode, uint32_t index,
                            unsigned (*rank)(const void *arg, unsigned member), const void *arg, unsigned max,
                            uint64_t *ret)
{
    struct score best[16];
    unsigned n = 0;
    if (max > 16)
        max = 16;
    for (unsigned i = 0; i < count && max > 0; i++) {
        struct score s;
        const struct score *rival = n == max && best[n - 1].rank == 0 ? &best[n - 1] : NULL;
        if (!members[i].in || !score_of(&members[i], inode, index, rival, &s))
            continue;
        s.rank = rank ? rank(arg, i) : 0;
        unsigned at = n;
        while (at > 0 && better(&s, &best[at - 1]))
            at--;
        if (at == max)
            continue;
        if (n < max)
            n++;
        for (unsigned j = n - 1; j > at; j--)
            best[j] = best[j - 1];
        best[at] = s;
    }
    for (unsigned i = 0; i < n; i++)
        ret[i] = best[i].worker;
    return n;
}

unsigned place_order(const struct place_member *members, unsigned count, uint64_t inode, uint32_t index, unsigned max,
                     uint64_t *ret)
{
    return place_order_ranked(members, count, inode, index, NULL, NULL, max, ret);
}

const struct place_member *place_another(const struct place_member *members, unsigned count, uint64_t inode,
                                         uint32_t index, const struct place_member *have, unsigned have_count)
{
    const struct place_member *best = NULL;
    struct score best_score = {};
    unsigned best_neighbours = 0;
    for (const struct place_member *m = members; m < members + count; m++) {
        unsigned neighbours = 0; /* replicas in the candidate's rack */
        bool fits = m->in;
        for (unsigned k = 0; k < have_count && fits; k++) {
            fits = have[k].worker != m->worker && have[k].host != m->host;
            neighbours += m->rack && have[k].rack == m->rack;
        }
        if (!fits || (best && neighbours > best_neighbours))
            continue;
        const struct score *rival = best && neighbours == best_neighbours ? &best_score : NULL;
        struct score s;
        if (!score_of(m, inode, index, rival, &s) || (rival && !better(&s, rival)))
            continue;
        best = m;
        best_score = s;
        best_neighbours = neighbours;
    }
    return best;
}
