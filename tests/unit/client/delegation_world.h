/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two mounts with own directories, their leader, and a witness: a second leader that executes each request when it is
 * answered. The test decides when messages and calls arrive. `broken` names the first rule that did not hold.
 */
#pragma once

#include "client/delegation/delegation.h"
#include "tests/unit/meta/meta_rig.h"

#define MOUNTS 2

enum side { REAL, WITNESS, SIDES };

struct mount {
    struct delegations *own;
    struct change_log *log;
    uint64_t session[SIDES];
    struct buf message, older, response; /* encoded; `older` may arrive again at any time */
};

struct world {
    struct rig rigs[SIDES];
    struct leases leases;
    struct mount mounts[MOUNTS];
    struct prng prng;
    uint64_t top[SIDES]; /* the directory that everything happens in */
    uint64_t now_ns;
    const char *broken;
};

static void require(struct world *w, bool holds, const char *rule)
{
    if (!holds && !w->broken)
        w->broken = rule;
}

static uint32_t roll(struct world *w, uint32_t n)
{
    return prng_below(&w->prng, n);
}

static struct leases *leases_lock(void *arg, uint64_t *ret_now_ns)
{
    *ret_now_ns = 1;
    return arg;
}

static void leases_unlock(void *arg)
{
}

static void leases_due(struct lease_holder *h, bool urgent)
{
}

static void connect_mounts(struct world *w)
{
    leases_reset(&w->leases, 1);
    meta_on_leases(w->rigs[REAL].m, &(struct meta_lease_lock){leases_lock, leases_unlock, &w->leases});
    for (struct mount *m = w->mounts; m < w->mounts + MOUNTS; m++)
        leases_renew(&w->leases, m->session[REAL], LISTENS_FILES, m, 1);
}

/* The root, scratch space, or an attachment that writes back. */
static uint64_t make_top(struct rig *g, uint64_t kind)
{
    struct msg_attachment_add m = {
        .parent = META_ROOT, .name = TEXT("m"), .path = TEXT("/m"), .mode = ATTACHMENT_SCRATCH};
    if (kind == 0)
        return META_ROOT;
    if (kind == 2) {
        m.mode = ATTACHMENT_FS;
        m.flags = ATTACHMENT_WRITEBACK;
        m.uri = TEXT("s3://b");
    }
    ck_ok(rig_send(g, MSG_attachment_add, &m));
    struct meta_import listing = {.directory = g->q.response.attachment_add.attr.inode, .complete = true};
    if (kind == 2) {
        meta_request_reset(&g->q);
        meta_request_import(&g->q, &listing);
        ck_ok(rig_run(g, &g->q));
    }
    return listing.directory;
}

static void world_init(struct world *w, uint64_t seed)
{
    *w = (struct world){.prng = {seed}, .now_ns = NS_PER_S};
    for (enum side s = REAL; s < SIDES; s++) {
        rig_init(&w->rigs[s], &(struct meta_options){.trash_ms = 1000});
        w->top[s] = make_top(&w->rigs[s], seed % 3);
        ck_ok(SEND(&w->rigs[s], setattr, .inode = w->top[s], .valid = SETATTR_MODE, .mode = 0777));
        for (struct mount *m = w->mounts; m < w->mounts + MOUNTS; m++) {
            rig_open_session(&w->rigs[s], 0);
            m->session[s] = w->rigs[s].head.session;
        }
        w->rigs[s].head.session = 0;
    }
    for (struct mount *m = w->mounts; m < w->mounts + MOUNTS; m++) {
        m->log = malloc(change_log_size());
        change_log_init(m->log);
        m->own = delegation_new(m->log, NULL, 0, 0);
        delegation_reset(m->own, m->session[REAL]);
    }
    w->rigs[REAL].evict_chance = seed % 2 ? 3 : 0;
    ck_ok(leases_init(&w->leases, 1000, leases_due));
    connect_mounts(w);
}

static void world_fini(struct world *w)
{
    for (struct mount *m = w->mounts; m < w->mounts + MOUNTS; m++) {
        delegation_free(m->own);
        free(m->log);
        buf_fini(&m->message);
        buf_fini(&m->older);
        buf_fini(&m->response);
    }
    for (enum side s = REAL; s < SIDES; s++)
        rig_fini(&w->rigs[s]);
    leases_fini(&w->leases);
}

/* Not committed yet. */
static void execute_changes(struct world *w, const struct buf *message)
{
    struct msg_changes m;
    ck_ok(msg_changes_decode(message->p, message->n, &m));
    ck_ok(rig_send(&w->rigs[REAL], MSG_changes, &m));
    require(w, !w->rigs[REAL].q.response.changes.ended, "the leader executes all that was answered");
}

/* The mount's message goes one step: it is made, executed, or answered. */
static void move_message(struct world *w, struct mount *m)
{
    struct msg_changes changes;
    struct msg_changes_response a;
    if (!m->message.n) {
        ck_ok(delegation_next_message(m->own, w->now_ns, &changes));
        ck_ok(msg_changes_encode(&changes, &m->message));
    } else if (!m->response.n) {
        execute_changes(w, &m->message);
        ck_ok(meta_response_encode(&w->rigs[REAL].q, &m->response));
    } else {
        rig_commit(&w->rigs[REAL]);
        ck_ok(msg_changes_response_decode(m->response.p, m->response.n, &a));
        delegation_on_response(m->own, &a, w->now_ns);
        buf_fini(&m->older);
        m->older = m->message;
        m->message = (struct buf){};
        m->response.n = 0;
    }
}

static void deliver_calls(struct world *w, struct mount *m)
{
    struct lease_holder *h = leases_holder(&w->leases, m->session[REAL]);
    const struct wire_list notices = wire_list_of(&h->queue, h->queued);
    rec_for_each (notice, n, &notices)
        if (n.kind == NOTICE_GIVE_BACK && roll(w, 8))
            delegation_on_recall(m->own, n.inode);
    h->queue.n = h->queued = 0;
}

/* What was not committed may survive or not. Answers under way are lost. */
static void fail_over(struct world *w)
{
    struct rig *g = &w->rigs[REAL];
    rig_close(g);
    rig_crash(g, roll(w, 2) ? g->committed : g->log_count);
    for (struct mount *m = w->mounts; m < w->mounts + MOUNTS; m++)
        m->response.n = 0;
    connect_mounts(w);
}

/* The mount's answer, if it gives one, is decoded into *ret and lies in q->answer. */
static enum delegation_verdict ask_mount(struct world *w, struct mount *m, struct delegation_request *q,
                                         const void *message, union meta_response *ret)
{
    struct buf body cleanup(buf_fini) = {};
    ck_ok(wire_encode(message_desc(q->type), message, &body));
    q->body = (struct text){(const char *)body.p, (uint32_t)body.n};
    q->now_ns = q->wall_ns = w->now_ns;
    enum delegation_verdict verdict = delegation_handle_request(m->own, q);
    const struct wire_desc *d = message_desc(q->type + 0x8000);
    if (verdict == DELEGATION_SERVED && q->result == 0 && d)
        ck_ok(wire_decode(d, q->response->p, q->response->n, ret));
    return verdict;
}
