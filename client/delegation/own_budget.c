/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Budgets of own directories below quotas. Each response of the leader says what is free in these quotas. We answer a change only if it
 * fits into a share of that, together with all that the leader has not heard of. Otherwise it waits for the log, and then has all
 * the room. What still does not fit goes to the leader, who refuses it.
 */
#include <errno.h>

#include "base/bytes.h"
#include "client/delegation/own_internal.h"

struct own_budget *own_budget_get(struct own *o, uint64_t quota)
{
    struct own_budget *unused = NULL;
    for (struct own_budget *b = o->budgets; b < o->budgets + OWN_QUOTAS_MAX; b++) {
        if (b->trees && b->quota == quota)
            return b;
        if (!b->trees && !unused)
            unused = b;
    }
    if (unused)
        *unused = (struct own_budget){.quota = quota};
    return unused;
}

struct text own_budgets_list(struct own *o)
{
    uint32_t n = 0;
    for (const struct own_budget *b = o->budgets; b < o->budgets + OWN_QUOTAS_MAX; b++)
        if (b->trees)
            put_le64(o->budget_list + sizeof(uint64_t) * n++, b->quota);
    return (struct text){o->budget_list, n * (uint32_t)sizeof(uint64_t)};
}

/* What is untold is counted for all quotas together, and until the log is empty. So it is never too little. */
void own_budgets_take(struct own *o, struct text rooms)
{
    for (uint32_t at = 0; at + OWN_ROOM_BYTES <= rooms.n; at += OWN_ROOM_BYTES) {
        struct own_budget *b = own_budget_get(o, get_le64(rooms.p + at));
        if (b)
            b->room = (struct quota_room){get_le64(rooms.p + at + 8), get_le64(rooms.p + at + 16)};
    }
    if (o->committed == o->logged)
        o->unreported = (struct quota_room){0};
}

int own_budget_check(const struct own_run *u, struct quota_room wanted)
{
    const struct own *o = u->o;
    const struct own_budget *b = u->node->tree->budget;
    if (!b || (o->unreported.bytes + wanted.bytes <= b->room.bytes / QUOTA_SHARE &&
               o->unreported.files + wanted.files <= b->room.files / QUOTA_SHARE))
        return 0;
    if (o->logged > o->committed)
        return OWN_LATER;
    return wanted.bytes <= b->room.bytes && wanted.files <= b->room.files ? 0 : OWN_CANNOT;
}

int own_budget_check_size(const struct own_run *u, uint64_t size)
{
    const uint64_t now = u->node->attr.size;
    return size > now ? own_budget_check(u, (struct quota_room){size - now, 0}) : 0;
}

void own_budget_spend(const struct own_run *u, struct quota_room spent)
{
    if (!u->node->tree->budget)
        return;
    u->o->unreported.bytes += spent.bytes;
    u->o->unreported.files += spent.files;
}

uint64_t own_size_limit(const struct own_run *u, uint64_t size)
{
    const struct own_budget *b = u->node->tree->budget;
    if (!b || b->room.bytes == QUOTA_ENDLESS)
        return 0;
    return quota_size_limit(size, b->room.bytes - min(b->room.bytes, u->o->unreported.bytes));
}

int own_op_quota_grow(struct own_run *u, const struct msg_quota_grow *m)
{
    int r = m->size > INT64_MAX ? OWN_CANNOT : own_budget_check_size(u, m->size);
    return r ? r : DELEGATION_RESPOND(u, quota_grow, own_size_limit(u, u->node->attr.size));
}
