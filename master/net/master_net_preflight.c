/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the store of an attachment that a request adds or updates, and encrypts its secrets. Only then does the core
 * run the request. */
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "master/attachments/master_params.h"
#include "master/net/master_keys.h"
#include "master/net/master_net.h"
#include "meta/access/meta_access.h"
#include "wire/meta_flags.h"

static void refuse_attachment(struct net_request *q, const struct master_ufs_check *c)
{
    const struct msg_attachment_add_response add = {.reason = text_of(c->message), .error = (uint32_t)-c->result};
    const struct msg_attachment_update_response update = {.reason = add.reason, .error = add.error};
    bool adds = q->op == MASTER_OP_attachment_add;
    net_count_response(q, c->result, clock_ns());
    rpc_respond(q->rpc, 0, q->net->core->released_index,
                adds ? msg_attachment_add_response_desc() : msg_attachment_update_response_desc(),
                adds ? (const void *)&add : (const void *)&update);
    net_request_drop(q);
}

static void encrypt_and_continue(struct net_request *q)
{
    union meta_message *m = &q->base.meta.message;
    bool adds = q->op == MASTER_OP_attachment_add;
    int r = master_keys_encrypt(q->net->core, adds ? 0 : m->attachment_update.attachment,
                                adds ? &m->attachment_add.params : &m->attachment_update.params, &q->encrypted);
    if (r < 0)
        net_respond(q, r, clock_ns());
    else
        net_schedule(q);
}

static void checked_run(struct loop_job *job)
{
    struct net_request *q = container_of(job, struct net_request, back);
    const struct master_ufs_check *c = q->check; /* the check's remark goes into the response */
    /* An update of parameters accepts an empty store: the prefix was right when it was attached. */
    bool emptied = q->op == MASTER_OP_attachment_update && c->result == -ENOENT;
    union meta_message *m = &q->base.meta.message;
    master_ufs_check_amend(q->check, q->op == MASTER_OP_attachment_add ? &m->attachment_add.params
                                                                       : &m->attachment_update.params);
    master_params_fix_commit(q->check, &m->attachment_add.params);
    hops_note(&q->hops, HOP_bucket, loop_now(q->net->loop));
    /* An empty store is an error if no parameter changes, because cv doctor must report a directory that is gone. */
    if (c->result == 0 || (emptied && m->attachment_update.params.count))
        encrypt_and_continue(q);
    else if (c->result == -CV_STOPPING || c->result == -ECANCELED)
        net_respond(q, -CV_STOPPING, clock_ns());
    else
        refuse_attachment(q, c);
}

/* Returns a finished check of a store to the request's loop. Runs on the thread ufs. */
static void check_done(struct master_ufs_check *c)
{
    struct net_request *q = c->arg;
    loop_post(q->net->loop, &q->back);
}

/* Builds the check for an update: the attachment's parameters with the changes. There is no check if the attachment
 * does not exist, which the core reports. */
static int check_of_update(struct net_request *q)
{
    const struct msg_attachment_update *m = &q->base.meta.message.attachment_update;
    struct master_core *core = q->net->core;
    struct meta_attachment_row row;
    struct buf texts = {};
    struct wire_list params;
    int r = 0;
    if (m->freezes && m->freeze.state != FREEZE_LISTING)
        return 0;
    master_core_read_lock(core);
    if (meta_attachment_find(core->meta, m->attachment, &row) && row.uri.n &&
        !(m->freezes && row.flags & ATTACHMENT_WRITEBACK)) {
        /* A writable attachment is checked with a write to the store. */
        const bool writes = meta_access_writes(&row, m->flags);
        r = writes && row.freeze_state ? -CV_FROZEN : meta_params_merge(&row, &m->params, &texts, &params);
        r = r < 0 ? r : master_ufs_check_new(row.uri, &params, writes, &q->check);
        if (r == 0)
            q->check->is_shared = row.mode == ATTACHMENT_CACHE;
        texts.n = 0;
        if (r == 0 && (r = meta_params_merge(&row, &(struct wire_list){}, &texts, &params)) == 0)
            master_params_guard_api(q->check, &params);
    }
    master_core_unlock(core);
    if (texts.p)
        explicit_bzero(texts.p, texts.capacity);
    buf_fini(&texts);
    return r;
}

/* Checks the limits of a subtree's administrator. That key may not use secrets that others have encrypted, nor
 * directories of the daemons' hosts unless cluster.file_stores names some. */
static int check_confined(struct net_request *q)
{
    const union meta_message *m = &q->base.meta.message;
    bool adds = q->op == MASTER_OP_attachment_add;
    rec_for_each (attachment_param, p, adds ? &m->attachment_add.params : &m->attachment_update.params)
        if (auth_encrypted_issuer(p.value).n)
            return -CV_KEY_TOO_WEAK;
    const struct text uri = adds ? m->attachment_add.uri : TEXT("");
    if (uri.n >= strlen("file:") && strncasecmp(uri.p, "file:", strlen("file:")) == 0 && !ufs_files_are_confined())
        return -CV_KEY_TOO_WEAK;
    return 0;
}

/* Decides whether the attachment may use the daemons' identity. A refusal sets the check's result. */
static void decide_identity(struct net_request *q)
{
    struct master_ufs_check *c = q->check;
    union meta_message *m = &q->base.meta.message;
    const bool confined = q->base.meta.rights.confined;
    c->is_new = q->op == MASTER_OP_attachment_add;
    c->takes_host_settings = c->is_new && m->attachment_add.takes_host_settings && !confined;
    struct wire_list *given = c->is_new ? &m->attachment_add.params : &m->attachment_update.params;
    if (confined) {
        master_params_guard_tokens(c, given);
        master_params_guard_identity(c, given);
    }
    if (c->result == 0 && c->is_new && !c->takes_host_settings)
        master_params_withhold_identity(c, given);
}

static int preflight(struct net_request *q)
{
    const struct msg_attachment_add *m = &q->base.meta.message.attachment_add;
    int r = net_early_error(q, clock_ns());
    if (r < 0)
        return r;
    if (q->base.meta.caller.uid != 0)
        return -EPERM;
    if (q->base.meta.rights.confined && (r = check_confined(q)) < 0)
        return r;
    if (q->op == MASTER_OP_attachment_update)
        r = check_of_update(q);
    else if (m->uri.n)
        r = master_ufs_check_new(m->uri, &m->params, m->flags & ATTACHMENT_WRITEBACK, &q->check);
    if (r < 0)
        return r;
    if (!q->check) { /* the attachment is scratch space, or does not exist */
        net_schedule(q);
        return 0;
    }
    if (q->op == MASTER_OP_attachment_add)
        q->check->is_shared = m->mode == ATTACHMENT_CACHE;
    decide_identity(q);
    if (q->check->result < 0) {
        refuse_attachment(q, q->check);
        return 0;
    }
    q->back.run = checked_run;
    q->check->done = check_done;
    q->check->arg = q;
    if (!q->check->is_new && q->base.meta.message.attachment_update.freezes) {
        q->check->freeze = &q->base.meta.message.attachment_update.freeze;
        q->check->deadline_ns = net_store_deadline_ns(q);
    }
    master_ufs_check(q->net->o->ufs, q->check);
    return 0;
}

static int scope_work(void *arg)
{
    struct net_request *q = arg;
    struct master_core *c = q->net->core;
    for (;;) {
        master_core_read_lock(c);
        int r = meta_check_subtree(c->meta, &q->base.meta);
        master_core_unlock(c);
        if (r != -CV_NOT_PREPARED || (r = meta_fetch(&c->base, &q->base.meta, false)) < 0)
            return r;
    }
}

static void scope_done(struct io_op *op, int result)
{
    struct net_request *q = container_of(op, struct net_request, fetch);
    int r = result < 0 ? result : preflight(q);
    if (r == 0)
        return;
    q->outcome = r;
    net_respond_locally(q, clock_ns());
}

/* Checks the caller's rights before the store is contacted, which happens before the core runs the request. A key for a
 * subtree must not make the master contact the store of another's attachment. */
int net_preflight(struct net_request *q)
{
    if (!q->base.meta.rights.subtree)
        return preflight(q);
    io_work(q->net->loop, &q->fetch, scope_work, q, scope_done);
    return 0;
}
