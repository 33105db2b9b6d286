/* SPDX-License-Identifier: Apache-2.0 */
/* Composes the delegations' messages to the leader and applies its responses: logged changes, requests for new
 * delegations, lease renewals and recalls. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "client/delegation/delegation_internal.h"

#define RENEW_SHARE 3 /* the lease for delegations is renewed after 1/RENEW_SHARE of its duration */

struct delegations *delegation_new(struct change_log *log, struct client_view *view, uint32_t uid, uint32_t gid)
{
    struct delegations *o = calloc(1, sizeof(*o));
    if (!o)
        return NULL;
    o->log = log;
    o->view = view;
    o->self = (struct rec_op_head){.uid = uid, .gid = gid};
    list_init(&o->trees);
    if (link_table_init(&o->nodes) < 0 || buf_reserve(&o->record, 2ul * DELEGATION_BODY_MAX) < 0 ||
        buf_reserve(&o->body, 2ul * DELEGATION_BODY_MAX) < 0 || buf_reserve(&o->list, DELEGATION_BODY_MAX) < 0)
        return delegation_free(o);
    return o;
}

static void free_trees(struct delegations *o)
{
    list_for_each_safe (e, &o->trees)
        delegation_tree_free(o, list_entry(e, struct delegation_tree, by_use));
    assert(o->bytes == 0);
}

struct delegations *delegation_free(struct delegations *o)
{
    if (!o)
        return NULL;
    free_trees(o);
    link_table_fini(&o->nodes);
    buf_fini(&o->record);
    buf_fini(&o->body);
    buf_fini(&o->list);
    buf_fini(&o->message);
    free(o);
    return NULL;
}

uint64_t delegation_reset(struct delegations *o, uint64_t session)
{
    uint64_t lost = change_log_reset(o->log, session);
    o->inherited = 0;
    free_trees(o);
    memset(o->candidates, 0, sizeof(o->candidates));
    o->logged = o->committed = o->last_give_back = o->claim = o->next_id = 0;
    o->terms = (struct rec_delegation_terms){};
    o->unreported = (struct quota_headroom){};
    return lost;
}

void delegation_inherit_log(struct delegations *o)
{
    o->logged = o->committed = o->log->last;
    for (uint32_t i = 0; i < CHANGE_LOG_ROOTS; i++)
        o->inherited += o->log->roots[i] != 0;
}

struct delegation_state delegation_state(const struct delegations *o)
{
    return (struct delegation_state){o->logged, o->committed, o->tree_count + (o->claim != 0) + o->inherited,
                                     o->inherited};
}

void delegation_note_mkdir(struct delegations *o, uint64_t directory)
{
    if (o->log->session && !o->inherited && o->tree_count < CHANGE_LOG_ROOTS - 1)
        o->candidates[directory % DELEGATION_CANDIDATES] = directory;
}

/* ---- giving back ---- */

/* Gives back the directories that were delegated to the previous daemon. This process requests no delegation before
 * that, so all entries of the log's roots are that daemon's. */
static void give_back_inherited(struct delegations *o)
{
    for (uint32_t i = 0; o->inherited && i < CHANGE_LOG_ROOTS; i++) {
        if (!o->log->roots[i])
            continue;
        if (!delegation_return(o, o->log->roots[i]))
            return;
        o->log->roots[i] = 0;
        o->inherited--;
    }
}

static void give_back_unused(struct delegations *o, uint64_t now_ns)
{
    give_back_inherited(o);
    list_for_each_safe (e, &o->trees) {
        const struct delegation_tree *t = list_entry(e, struct delegation_tree, by_use);
        if (now_ns < t->used_ns + bound(own_idle_ms) * NS_PER_MS || !delegation_return(o, t->root->attr.inode))
            return;
    }
}

/* Gives a recalled tree back; root 0: all trees. We ignore a recall that arrives before the response that grants the
 * delegation, and one for a tree that an uncommitted entry of the log may already give back. That is safe, since the
 * leader repeats its recalls. */
void delegation_on_recall(struct delegations *o, uint64_t root)
{
    if (!root)
        give_back_unused(o, UINT64_MAX);
    else if (delegation_node_find(o, root) || (root != o->claim && o->committed >= o->last_give_back))
        delegation_return(o, root);
}

bool delegation_tick(struct delegations *o, uint64_t now_ns)
{
    give_back_unused(o, now_ns);
    return o->tree_count && now_ns >= o->terms_sent.at_ns + o->terms.lease_ms * NS_PER_MS / RENEW_SHARE;
}

/* ---- messages ---- */

int delegation_next_message(struct delegations *o, uint64_t now_ns, struct msg_changes *ret)
{
    o->sent = (struct delegation_sent){now_ns, o->claim, o->near};
    if (o->claim)
        o->log->roots[0] = o->claim;
    *ret = (struct msg_changes){.head = o->self,
                                .session = o->log->session,
                                .claim = o->claim,
                                .near = o->near,
                                .marks = 1,
                                .budgets = 1,
                                .quotas = delegation_budgets_list(o)};
    return change_log_oldest(o->log, &o->message, &ret->changes);
}

static void take_terms(struct delegations *o, const struct rec_delegation_terms *terms, uint64_t now_ns)
{
    if (terms->ids_to != o->terms.ids_to)
        o->next_id = terms->ids_from;
    o->terms = *terms;
    o->terms.replicas = TEXT("");
    o->replicas.n = terms->replicas.n <= DELEGATION_REPLICAS_BYTES ? terms->replicas.n : 0;
    if (o->replicas.n)
        memcpy(o->replicas.packed, terms->replicas.p, o->replicas.n);
    o->terms_sent = o->sent;
    o->terms_ns = now_ns;
}

void delegation_on_response(struct delegations *o, const struct msg_changes_response *a, uint64_t now_ns)
{
    if (o->sent.claim)
        o->claim = o->candidates[o->sent.claim % DELEGATION_CANDIDATES] = 0;
    if (!a)
        return;
    o->committed += change_log_drop(o->log, a->done);
    take_terms(o, &a->terms, now_ns);
    if (a->claimed.inode && !delegation_tree_new(o, a, a->quota ? delegation_budget_get(o, a->quota) : NULL, now_ns))
        delegation_return(o, a->claimed.inode);
    delegation_budgets_take(o, a->headrooms);
    if (o->sent.claim)
        o->log->roots[0] = 0;
    if (a->terms.full)
        delegation_on_recall(o, 0);
}
