/* SPDX-License-Identifier: Apache-2.0 */
/* What own directories exchange with the leader: the log, claims, terms and calls. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "client/delegation/own_internal.h"

#define RENEW_SHARE 3 /* of the lease */

struct own *own_new(struct own_log *log, struct client_view *view, uint32_t uid, uint32_t gid)
{
    struct own *o = calloc(1, sizeof(*o));
    if (!o)
        return NULL;
    o->log = log;
    o->view = view;
    o->self = (struct rec_op_head){.uid = uid, .gid = gid};
    list_init(&o->trees);
    if (link_table_init(&o->nodes) < 0 || buf_reserve(&o->record, 2ul * OWN_BODY_MAX) < 0 ||
        buf_reserve(&o->body, 2ul * OWN_BODY_MAX) < 0 || buf_reserve(&o->list, OWN_BODY_MAX) < 0)
        return own_free(o);
    return o;
}

static void free_trees(struct own *o)
{
    list_for_each_safe (e, &o->trees)
        own_tree_free(o, list_entry(e, struct own_tree, by_use));
    assert(o->bytes == 0);
}

struct own *own_free(struct own *o)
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

uint64_t own_reset(struct own *o, uint64_t session)
{
    uint64_t lost = own_log_reset(o->log, session);
    o->inherited = 0;
    free_trees(o);
    memset(o->candidates, 0, sizeof(o->candidates));
    o->logged = o->committed = o->last_give_back = o->claim = o->next_id = 0;
    o->terms = (struct rec_own_terms){0};
    o->unreported = (struct quota_room){0};
    return lost;
}

void own_inherit_log(struct own *o)
{
    o->logged = o->committed = o->log->last;
    for (uint32_t i = 0; i < OWN_ROOTS; i++)
        o->inherited += o->log->roots[i] != 0;
}

struct own_state own_state(const struct own *o)
{
    return (struct own_state){o->logged, o->committed, o->tree_count + (o->claim != 0) + o->inherited, o->inherited};
}

void own_made(struct own *o, uint64_t directory)
{
    if (o->log->session && !o->inherited && o->tree_count < OWN_ROOTS - 1)
        o->candidates[directory % OWN_CANDIDATES] = directory;
}

/* ---- giving back ---- */

/* Nothing is claimed meanwhile, so all entries are the predecessor's. */
static void give_back_inherited(struct own *o)
{
    for (uint32_t i = 0; o->inherited && i < OWN_ROOTS; i++) {
        if (!o->log->roots[i])
            continue;
        if (!own_give_back(o, o->log->roots[i]))
            return;
        o->log->roots[i] = 0;
        o->inherited--;
    }
}

static void give_back_unused(struct own *o, uint64_t now_ns)
{
    give_back_inherited(o);
    list_for_each_safe (e, &o->trees) {
        const struct own_tree *t = list_entry(e, struct own_tree, by_use);
        if (now_ns < t->used_ns + bound(own_idle_ms) * NS_PER_MS || !own_give_back(o, t->root->attr.inode))
            return;
    }
}

/* The leader repeats its calls. So we may ignore one that overtakes the response to its claim, or that the log may answer already. */
void own_called(struct own *o, uint64_t root)
{
    if (!root)
        give_back_unused(o, UINT64_MAX);
    else if (own_node_find(o, root) || (root != o->claim && o->committed >= o->last_give_back))
        own_give_back(o, root);
}

bool own_tick(struct own *o, uint64_t now_ns)
{
    give_back_unused(o, now_ns);
    return o->tree_count && now_ns >= o->terms_sent.at_ns + o->terms.lease_ms * NS_PER_MS / RENEW_SHARE;
}

/* ---- messages ---- */

int delegation_next_message(struct own *o, uint64_t now_ns, struct msg_changes *ret)
{
    o->sent = (struct own_sent){now_ns, o->claim, o->near};
    if (o->claim)
        o->log->roots[0] = o->claim;
    *ret = (struct msg_changes){.head = o->self,
                                .session = o->log->session,
                                .claim = o->claim,
                                .near = o->near,
                                .marks = 1,
                                .budgets = 1,
                                .quotas = own_budgets_list(o)};
    return own_log_oldest(o->log, &o->message, &ret->changes);
}

static void take_terms(struct own *o, const struct rec_own_terms *terms, uint64_t now_ns)
{
    if (terms->ids_to != o->terms.ids_to)
        o->next_id = terms->ids_from;
    o->terms = *terms;
    o->terms.replicas = TEXT("");
    o->replicas.n = terms->replicas.n <= OWN_REPLICAS_BYTES ? terms->replicas.n : 0;
    if (o->replicas.n)
        memcpy(o->replicas.packed, terms->replicas.p, o->replicas.n);
    o->terms_sent = o->sent;
    o->terms_ns = now_ns;
}

void delegation_on_response(struct own *o, const struct msg_changes_response *a, uint64_t now_ns)
{
    if (o->sent.claim)
        o->claim = o->candidates[o->sent.claim % OWN_CANDIDATES] = 0;
    if (!a)
        return;
    o->committed += own_log_drop(o->log, a->done);
    take_terms(o, &a->terms, now_ns);
    if (a->claimed.inode && !own_tree_new(o, a, a->quota ? own_budget_get(o, a->quota) : NULL, now_ns))
        own_give_back(o, a->claimed.inode);
    own_budgets_take(o, a->rooms);
    if (o->sent.claim)
        o->log->roots[0] = 0;
    if (a->terms.full)
        own_called(o, 0);
}
