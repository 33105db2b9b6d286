/* SPDX-License-Identifier: Apache-2.0 */
/* What users, workers and leaders do in both test_writeback_sim.c and test_writeback_order.c. */
#pragma once

#include "tests/unit/meta/writeback_world.h"

static inline void user_begins(struct world *w, enum call_kind kind, const char *key, const char *to)
{
    struct call *c = &w->calls[roll(w, array_size(w->calls))];
    if (c->kind)
        return;
    c->kind = kind;
    strcpy(c->key, key);
    strcpy(c->to, to);
    if (!is_again(user_calls(w, c)))
        c->kind = NO_CALL;
}

/* The old leader has just planned steps, which nobody will commit. The new one hears of open files a little later. */
static inline void fail_over(struct world *w)
{
    SEND(&w->rig, writeback_take, .worker = 1, .attachment = w->attachment, .slots = 8, .slots_large = 8);
    if (roll(w, 2)) /* the steps are committed, and their answer is lost */
        rig_commit(&w->rig);
    TRACE("failover");
    rig_crash(&w->rig, w->rig.committed);
    work(w);
    each_of (t, w->names)
        if (t->handle)
            meta_reassert(w->rig.m, w->rig.head.session, t->inode, t->handle, open_flags(t));
    meta_allow_purge(w->rig.m);
}

/* Everything proceeds for some seconds, but the upload to this key, which ends up in *slow. */
static inline void work_except(struct world *w, const char *key, struct task *slow)
{
    for (int round = 0; round < 200; round++) {
        pass_time(w, 30);
        worker_take(w, TASKS);
        each_of (t, w->tasks) {
            if (t->phase == GIVEN && strcmp(t->object.key, key) == 0)
                *slow = *t, t->phase = FREE;
            while (t->phase != FREE)
                task_advance(w, t);
        }
        slow->report.outcome = WRITEBACK_RUNNING;
        if (slow->phase)
            task_report(w, slow);
    }
}

static inline void end_slowly(struct world *w, struct task *slow)
{
    while (slow->phase != FREE)
        task_advance(w, slow);
    settle(w);
    check_equal(w);
    check_no_rows(w);
}
