/* SPDX-License-Identifier: Apache-2.0 */
/* The preflight: checks a store before an attachment is created or changed (master_ufs.h). */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/error.h"
#include "master/attachments/master_sample.h"
#include "master/attachments/master_ufs_internal.h"
#include "master/attachments/master_versions.h"
#include "ufs/ufs_write.h"

int master_ufs_check_new(struct text uri, const struct wire_list *params, bool writes, struct master_ufs_check **ret)
{
    struct master_ufs_check *c = calloc(1, sizeof(*c));
    if (!c)
        return -ENOMEM;
    list_init(&c->link);
    c->writes = writes;
    c->uri = master_ufs_copy_text(uri);
    int r = master_ufs_copy_params(params, &c->params, &c->count);
    if (!c->uri || r < 0) {
        master_ufs_check_free(c);
        return r < 0 ? r : -EINVAL;
    }
    *ret = c;
    return 0;
}

struct master_ufs_check *master_ufs_check_free(struct master_ufs_check *c)
{
    if (!c)
        return NULL;
    master_ufs_free_params(c->params, c->count);
    if (c->amended.p)
        explicit_bzero(c->amended.p, c->amended.n);
    buf_fini(&c->amended);
    buf_fini(&c->first_key);
    free(c->uri);
    free(c);
    return NULL;
}

__attribute__((format(printf, 2, 3))) static void add_remark(struct master_ufs_check *c, const char *format, ...)
{
    size_t n = strlen(c->message);
    va_list args;
    if (n && n + strlen("; ") < sizeof(c->message))
        n = (size_t)(stpcpy(c->message + n, "; ") - c->message);
    va_start(args, format);
    vsnprintf(c->message + n, sizeof(c->message) - n, format, args);
    va_end(args);
}

static void check_open(struct master_ufs_check *c);

/* Repeats the preflight with only the user's parameters, without the settings from the leader's environment. A public
 * bucket may refuse the leader's identity, or be at another endpoint. */
static void retry_as_given(struct master_ufs_check *c, int result)
{
    c->host_result = result;
    add_remark(c, "this used the leader's environment");
    memcpy(c->host_message, c->message, sizeof(c->host_message));
    c->host.count = 0;
    if (c->ufs)
        master_ufs_close(c->u, c->ufs);
    c->ufs = NULL;
    check_open(c);
}

static void check_end(struct master_ufs_check *c, int result)
{
    struct master_ufs *u = c->u;
    if (result < 0 && c->host.count && !u->refusing)
        return retry_as_given(c, result);
    if (result < 0 && c->host_result && !u->refusing) {
        result = c->host_result;
        memcpy(c->message, c->host_message, sizeof(c->message));
    }
    for (unsigned i = 0; result == 0 && i < c->host.count; i++)
        add_remark(c, "%s=%s comes from the leader's environment", c->host.params[i].name, c->host.params[i].value);
    c->result = result;
    c->is_cluster = c->ufs && ufs_is_cluster(c->ufs);
    if (result == 0 && !c->freeze && *ufs_variables(c->ufs))
        add_remark(c, "it relies on %s in the leader's environment: each master and worker needs that at every start",
                   ufs_variables(c->ufs));
    list_remove(&c->link);
    if (c->ufs)
        master_ufs_close(u, c->ufs);
    c->ufs = NULL;
    c->done(c);
    master_ufs_stop_if_done(u);
}

static int count_upload(struct ufs_op *op, const struct ufs_open_upload *upload)
{
    container_of(op, struct master_ufs_check, op)->open_uploads++;
    return 0;
}

/* Unfinished uploads may belong to another cluster, so they are only reported. */
static void uploads_counted(struct ufs_op *op)
{
    struct master_ufs_check *c = container_of(op, struct master_ufs_check, op);
    if (c->open_uploads)
        add_remark(c,
                   "unfinished uploads: %u. Their parts are billed. Unless another cluster or a copy writes here, "
                   "delete them: "
                   "gcloud storage rm '%s%s.curvine-upload-*'",
                   c->open_uploads, c->uri, c->uri[strlen(c->uri) - 1] == '/' ? "" : "/");
    check_end(c, op->result == -ECANCELED ? op->result : 0);
}

static void probe_done(struct ufs_op *op)
{
    struct master_ufs_check *c = container_of(op, struct master_ufs_check, op);
    if (op->result < 0 || op->message[0])
        snprintf(c->message, sizeof(c->message), "%s", op->message);
    if (op->result == 0 && ufs_conditions(c->ufs))
        snprintf(c->conditions, sizeof(c->conditions), "%s", ufs_conditions(c->ufs));
    if (op->result < 0 || !c->is_new || !(ufs_abilities(c->ufs) & UFS_PARTS_ARE_OBJECTS))
        return check_end(c, op->result);
    *op = (struct ufs_op){.deadline_ns = clock_ns() + CHECK_NS};
    ufs_write(c->ufs, op, &(struct ufs_write){UFS_WRITE_LIST_UPLOADS, TEXT(""), .each_upload = count_upload},
              uploads_counted);
}

bool master_ufs_check_add(struct master_ufs_check *c, struct wire_list *params, const char *name, const char *value)
{
    const struct rec_attachment_param found = {text_of(name), text_of(value)};
    rec_for_each (attachment_param, given, params)
        if (text_equal(given.name, found.name))
            return false;
    if (!found.value.n)
        return false;
    int r = c->amended.n ? 0 : buf_append(&c->amended, params->p, params->bytes);
    r = r ?: rec_attachment_param_append(&c->amended, &found);
    if (r == 0)
        *params = wire_list_of(&c->amended, params->count + 1);
    c->result = r ?: c->result;
    return r == 0;
}

void master_ufs_check_amend(struct master_ufs_check *c, struct wire_list *params)
{
    for (unsigned i = 0; i < c->host.count; i++)
        master_ufs_check_add(c, params, c->host.params[i].name, c->host.params[i].value);
    /* A new read-only attachment of another Curvine cluster shows that cluster's permissions. Its private files would
     * otherwise be public here. One of a bucket that Curvine has written shows the stored symlinks and modes. */
    if (c->is_new && (c->is_cluster || c->sample.is_ours) && !c->writes)
        master_ufs_check_add(c, params, "attributes", "metadata");
    else
        master_ufs_check_add(c, params, "conditions", c->conditions);
}

static bool needs_sample(const struct master_ufs_check *c)
{
    for (unsigned i = 0; i < c->count; i++)
        if (strcmp(c->params[i].name, "attributes") == 0)
            return false;
    return c->is_new && !c->writes && ufs_abilities(c->ufs) & UFS_CAN_DESCRIBE && !ufs_is_cluster(c->ufs);
}

static void sampled(struct master_ufs_check *c, int result)
{
    if (c->sample.is_ours)
        add_remark(c, "Curvine has written objects here, so attributes=metadata shows their symlinks and modes");
    else if (c->sample.is_unknown)
        add_remark(c, "the store has not shown whether Curvine wrote its objects: if so, give attributes=metadata");
    check_end(c, result);
}

static void check_done(struct ufs_op *op)
{
    struct master_ufs_check *c = container_of(op, struct master_ufs_check, op);
    snprintf(c->message, sizeof(c->message), "%s", op->message);
    /* An empty bucket prefix is acceptable, but a real directory must exist. */
    bool empty = op->result == -ENOENT && !(ufs_abilities(c->ufs) & UFS_CAN_RENAME);
    if (c->freeze && op->result == 0)
        return master_versions_query(c, c->u->loop, check_end);
    if (op->result == 0 && needs_sample(c))
        return master_sample_query(c, sampled);
    if (!c->writes || (op->result < 0 && !empty))
        return check_end(c, op->result);
    if (empty)
        snprintf(c->message, sizeof(c->message), "the prefix has no objects yet");
    *op = (struct ufs_op){.deadline_ns = clock_ns() + CHECK_NS};
    ufs_write(c->ufs, op, &(struct ufs_write){.kind = UFS_WRITE_PROBE, .atomic = c->is_shared}, probe_done);
}

static void check_open(struct master_ufs_check *c)
{
    memcpy(c->params + c->count, c->host.params, c->host.count * sizeof(*c->params));
    int r = ufs_open(c->u->loop, c->uri, c->params, c->count + c->host.count, &c->ufs, c->message, sizeof(c->message));
    if (r < 0)
        return check_end(c, r);
    c->op = (struct ufs_op){.deadline_ns = c->deadline_ns ?: clock_ns() + CHECK_NS};
    ufs_check(c->ufs, &c->op, check_done);
}

static void check_run(struct loop_job *job)
{
    struct master_ufs_check *c = container_of(job, struct master_ufs_check, job);
    list_push_back(&c->u->checks, &c->link);
    if (c->u->refusing)
        return check_end(c, -CV_STOPPING);
    if (c->takes_host_settings)
        host_settings_find(c->uri, c->params, c->count, &c->host);
    check_open(c);
}

void master_ufs_check(struct master_ufs *u, struct master_ufs_check *c)
{
    c->u = u;
    c->job.run = check_run;
    loop_post(u->loop, &c->job);
}
