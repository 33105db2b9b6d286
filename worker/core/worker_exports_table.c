/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps in memory which sessions hold descriptors of which files. There are two sorted arrays: the pairs of (file,
 * session), tens of thousands at most, and the last release of each session. */
#include "base/array.h"
#include "base/bound.h"
#include "base/error.h"
#include "base/data/search.h"
#include "worker/core/worker_exports_internal.h"

uint32_t exports_place(const struct worker_exports *x, struct held h)
{
    return search_first(i, x->count,
                        x->held[i].file != h.file ? x->held[i].file > h.file : x->held[i].session >= h.session);
}

bool exports_is_at(const struct worker_exports *x, uint32_t i, struct held h)
{
    return i < x->count && x->held[i].file == h.file && x->held[i].session == h.session;
}

bool exports_anyone_has(const struct worker_exports *x, uint64_t file)
{
    uint32_t i = exports_place(x, (struct held){.file = file});
    return i < x->count && x->held[i].file == file;
}

uint32_t exports_holder_place(const struct worker_exports *x, uint64_t session)
{
    return search_first(i, x->holder_count, x->holders[i].session >= session);
}

int exports_holder_of(struct worker_exports *x, uint64_t session, struct holder **ret)
{
    uint32_t i = exports_holder_place(x, session);
    if (i == x->holder_count || x->holders[i].session != session) {
        int r = array_reserve(&x->holders, &x->holder_capacity, x->holder_count + 1, 64);
        if (r < 0)
            return r;
        memmove(&x->holders[i + 1], &x->holders[i], (x->holder_count - i) * sizeof(*x->holders));
        x->holders[i] = (struct holder){.session = session};
        x->holder_count++;
    }
    *ret = &x->holders[i];
    return 0;
}

int exports_insert(struct worker_exports *x, struct held h)
{
    struct holder *who;
    int r = exports_holder_of(x, h.session, &who);
    if (r < 0)
        return r;
    if (h.order && h.order <= who->ended)
        return -CV_CANCELLED;
    uint32_t i = exports_place(x, h);
    if (exports_is_at(x, i, h)) {
        x->held[i].order = max(x->held[i].order, h.order);
        return 0;
    }
    if (x->count >= bound(worker_exports))
        return -CV_NO_SPACE;
    r = array_reserve(&x->held, &x->capacity, x->count + 1, 64);
    if (r < 0)
        return r;
    memmove(&x->held[i + 1], &x->held[i], (x->count - i) * sizeof(h));
    x->held[i] = h;
    x->count++;
    return 1;
}

void exports_erase(struct worker_exports *x, uint32_t i)
{
    x->count--;
    memmove(&x->held[i], &x->held[i + 1], (x->count - i) * sizeof(*x->held));
}
