/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A client's request as it passes between the master's threads. A network loop, its *home*, creates and prepares it,
 * and sends its response. The applier executes it. Requests travel in linked lists (chains), so that one post carries
 * all those for the same loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "io/loop.h"
#include "meta/meta.h"

struct master_applier;

enum master_home_state { HOME_CONTENT, HOME_WAITS, HOME_WOKEN };

/* The applier's handle on one network loop, to which it returns requests. */
struct master_home {
    struct loop *loop;
    /* Takes back a list of finished requests. It runs on the loop, with the job of the list's first request. */
    void (*take_back)(struct loop_job *job);
    uint32_t number; /* the loop's index in the applier, set by master_applier_add_home() */

    /* Lets the applier wake a loop whose read responses wait for a batch to become safe (core.safe), or for core.view
     * to change. The loop changes HOME_CONTENT (nothing waits) to HOME_WAITS, and checks those values once more. After
     * an update, the applier changes HOME_WAITS to HOME_WOKEN, and posts `wake` once. */
    _Atomic int state; /* enum master_home_state */
    struct loop_job wake;
};

struct master_request {
    struct meta_request meta;
    struct loop_job job;         /* used only in the first request of a chain */
    struct master_request *next; /* the next request in the chain */
    struct master_home *home;
    struct master_applier *applier; /* set by master_applier_push() */
    uint64_t deadline_ns;           /* when the request times out, by clock_ns(); UINT64_MAX: never */
    const _Atomic bool *cancelled;  /* set when the client no longer waits; may be NULL */
    bool install;                   /* the read has finished, and the applier only adds its fetched rows to the cache */
    uint64_t term, executed_ns;     /* the term and time at which memory was read; unused if `certain` */
    uint64_t taken_ns;              /* when the applier took the request from its queue */
    /* The response needs no further proof of leadership: master_core_certain() has passed, or it reveals no state. */
    bool certain;
    bool again; /* the request returned unexecuted because its rows were evicted: prepare it again */
};

/* A linked list of requests. All zero is an empty list. */
struct master_chain {
    struct master_request *first, *last;
    uint32_t n;
};

static inline void master_chain_add(struct master_chain *c, struct master_request *q)
{
    q->next = NULL;
    if (c->last)
        c->last->next = q;
    else
        c->first = q;
    c->last = q;
    c->n++;
}

static inline void master_chain_put_first(struct master_chain *c, struct master_request *q)
{
    q->next = c->first;
    c->first = q;
    if (!c->last)
        c->last = q;
    c->n++;
}

static inline struct master_request *master_chain_take(struct master_chain *c)
{
    struct master_request *q = c->first;
    if (!q)
        return NULL;
    c->first = q->next;
    if (!c->first)
        c->last = NULL;
    c->n--;
    q->next = NULL;
    return q;
}

/* Moves all of src to the end of dst. */
static inline void master_chain_append(struct master_chain *dst, struct master_chain *src)
{
    if (!src->first)
        return;
    if (dst->last)
        dst->last->next = src->first;
    else
        dst->first = src->first;
    dst->last = src->last;
    dst->n += src->n;
    *src = (struct master_chain){};
}
