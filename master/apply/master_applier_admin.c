/* SPDX-License-Identifier: Apache-2.0 */
/* Serves cv raft on the applier: forwards Raft commands to the journal, and flushes the database on demand. */
#include <errno.h>
#include <inttypes.h>

#include "master/apply/master_applier_internal.h"
#include "master/core/master_admin.h"

static void finish(struct master_admin *a, int result)
{
    list_remove(&a->link);
    a->result = result;
    master_admin_done(a);
}

/* ---- flush ------------------------------------------------------------------------------------------------------ */

static void respond_flushed(struct master_admin *a, uint64_t flushed)
{
    (void)buf_printf(&a->text, "{\"flushed\":%" PRIu64 "}", flushed);
    finish(a, 0);
}

void applier_admin_flushed(struct master_applier *s)
{
    uint64_t flushed = master_store_flushed(s->core->store);
    list_for_each_safe (e, &s->admins) {
        struct master_admin *a = list_entry(e, struct master_admin, link);
        if (a->context || flushed < a->flushed_to)
            continue;
        if (a->backup)
            applier_backup_flushed(s, a);
        else
            respond_flushed(a, flushed);
    }
}

bool applier_admin_wants_flush(const struct master_applier *s)
{
    list_for_each (e, &s->admins)
        if (!list_entry(e, struct master_admin, link)->context &&
            list_entry(e, struct master_admin, link)->flushed_to > master_store_flushed(s->core->store))
            return true;
    return false;
}

/* ---- requests for the journal ----------------------------------------------------------------------------------- */

static int forward_to_journal(struct master_applier *s, struct master_admin *a)
{
    const struct msg_raft_admin *m = &a->message;
    a->context = ++s->admin_context;
    struct msg_link_admin request = {.context = a->context,
                                     .command = m->command,
                                     .node = m->node,
                                     .address = m->address,
                                     .client_address = m->client_address,
                                     .flags = m->flags,
                                     .from = m->from,
                                     .to = m->to};
    return master_link_admin(s->link, &request);
}

/* Responds that this master has no link to its journal, and gives the reason. */
static void respond_without_journal(struct master_applier *s, struct master_admin *a)
{
    a->error = CV_UNREACHABLE;
    finish(a, master_link_why(s->link, &a->text));
}

static void admin_run(struct loop_job *job)
{
    struct master_admin *a = container_of(job, struct master_admin, job);
    struct master_applier *s = a->applier;
    list_push_back(&s->admins, &a->link);
    if (!s->stopping && applier_is_backup_request(a))
        return applier_on_backup_request(s, a);
    if (s->stopping)
        return finish(a, -CV_STOPPING);
    if (text_equal(a->message.command, TEXT("snapshot"))) {
        a->flushed_to = s->applied;
        if (master_store_flushed(s->core->store) >= a->flushed_to)
            respond_flushed(a, master_store_flushed(s->core->store));
        else
            applier_schedule(s);
        return;
    }
    int r = forward_to_journal(s, a);
    if (r == -CV_CLOSED)
        respond_without_journal(s, a);
    else if (r < 0)
        finish(a, r);
}

void master_applier_admin(struct master_applier *s, struct master_admin *a)
{
    a->applier = s;
    a->job.run = admin_run;
    loop_post(s->loop, &a->job);
}

void applier_on_admin_response(struct master_applier *s, const struct msg_link_admin_response *response)
{
    list_for_each_safe (e, &s->admins) {
        struct master_admin *a = list_entry(e, struct master_admin, link);
        if (a->context != response->context)
            continue;
        a->error = response->error;
        int r = buf_append(&a->text, response->text.p, response->text.n);
        return finish(a, r);
    }
}

/* Fails the requests that wait for the journal, whose link is lost. With `stopping`, it also fails those that wait for
 * a flush. */
void applier_admin_fail(struct master_applier *s, int error, bool stopping)
{
    list_for_each_safe (e, &s->admins) {
        struct master_admin *a = list_entry(e, struct master_admin, link);
        if ((a->context || stopping) && a != s->backup.admin)
            finish(a, error);
    }
}
