/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Enforces quotas in delegated directories. Each response of the leader says what is free in their quotas. We
 * acknowledge a change only if it fits into a share of that (the *budget*), together with all changes that the leader
 * lacks. Otherwise the change waits until the log is committed, and may then use all that is free. A change that still
 * does not fit goes to the leader, which refuses it.
 */
#include <errno.h>

#include "base/bytes.h"
#include "client/delegation/delegation_internal.h"

struct delegation_budget *delegation_budget_get(struct delegations *o, uint64_t quota)
{
    struct delegation_budget *unused = NULL;
    for (struct delegation_budget *b = o->budgets; b < o->budgets + DELEGATION_QUOTAS_MAX; b++) {
        if (b->trees && b->quota == quota)
            return b;
        if (!b->trees && !unused)
            unused = b;
    }
    if (unused)
        *unused = (struct delegation_budget){.quota = quota};
    return unused;
}

struct text delegation_budgets_list(struct delegations *o)
{
    uint32_t n = 0;
    for (const struct delegation_budget *b = o->budgets; b < o->budgets + DELEGATION_QUOTAS_MAX; b++)
        if (b->trees)
            put_le64(o->budget_list + sizeof(uint64_t) * n++, b->quota);
    return (struct text){o->budget_list, n * (uint32_t)sizeof(uint64_t)};
}

/* Updates the quota that delegated changes may still use, from the leader's response. What we have used without the
 * leader knowing is one sum for all quotas, and is reset only when the log is empty. So that sum is never too low. */
void delegation_budgets_take(struct delegations *o, struct text headrooms)
{
    for (uint32_t at = 0; at + DELEGATION_HEADROOM_BYTES <= headrooms.n; at += DELEGATION_HEADROOM_BYTES) {
        struct delegation_budget *b = delegation_budget_get(o, get_le64(headrooms.p + at));
        if (b)
            b->headroom = (struct quota_headroom){get_le64(headrooms.p + at + 8), get_le64(headrooms.p + at + 16)};
    }
    if (o->committed == o->logged)
        o->unreported = (struct quota_headroom){};
}

int delegation_budget_check(const struct delegation_run *u, struct quota_headroom wanted)
{
    const struct delegations *o = u->o;
    const struct delegation_budget *b = u->node->tree->budget;
    if (!b || (o->unreported.bytes + wanted.bytes <= b->headroom.bytes / QUOTA_SHARE &&
               o->unreported.files + wanted.files <= b->headroom.files / QUOTA_SHARE))
        return 0;
    if (o->logged > o->committed)
        return DELEGATION_LATER;
    return wanted.bytes <= b->headroom.bytes && wanted.files <= b->headroom.files ? 0 : DELEGATION_CANNOT;
}

int delegation_budget_check_size(const struct delegation_run *u, uint64_t size)
{
    const uint64_t now = u->node->attr.size;
    return size > now ? delegation_budget_check(u, (struct quota_headroom){size - now, 0}) : 0;
}

void delegation_budget_spend(const struct delegation_run *u, struct quota_headroom spent)
{
    if (!u->node->tree->budget)
        return;
    u->o->unreported.bytes += spent.bytes;
    u->o->unreported.files += spent.files;
}

uint64_t delegation_size_limit(const struct delegation_run *u, uint64_t size)
{
    const struct delegation_budget *b = u->node->tree->budget;
    if (!b || b->headroom.bytes == QUOTA_ENDLESS)
        return 0;
    return quota_size_limit(size, b->headroom.bytes - min(b->headroom.bytes, u->o->unreported.bytes));
}

int delegation_op_quota_grow(struct delegation_run *u, const struct msg_quota_grow *m)
{
    int r = m->size > INT64_MAX ? DELEGATION_CANNOT : delegation_budget_check_size(u, m->size);
    return r ? r : DELEGATION_RESPOND(u, quota_grow, delegation_size_limit(u, u->node->attr.size));
}
