/* SPDX-License-Identifier: Apache-2.0 */
/* Starts writes to a store. Also runs UFS_WRITE_PROBE: a few writes to a hidden key that test our permissions, and
 * which conditional writes the store enforces. */
#include "ufs/ufs_write.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "ufs/ufs_change.h"

#define CLEAN_NS (5 * NS_PER_S) /* the time for each request that cleans up after a failed probe */

static const struct ufs_identity another = {.etag = "0123456789abcdef0123456789abcdef", .size = 1};

static const struct probe_step {
    enum ufs_write_kind kind;
    unsigned tests; /* the condition that this step tests; the store enforces it only if it refuses the step */
    const struct ufs_identity *expect;
} steps[] = {
    /* Test the right to delete before writing the test object. Credentials that may write but not delete would leave
     * that object behind. */
    {UFS_WRITE_DELETE},
    {UFS_WRITE_PUT},
    {UFS_WRITE_DESCRIBE}, /* a changed object keeps its tags only if we may read them */
    {UFS_WRITE_PUT, UFS_ENFORCES_PUT | UFS_ENFORCES_CREATE, &ufs_absent},
    {UFS_WRITE_PUT, UFS_ENFORCES_PUT, &another},
    {UFS_WRITE_DELETE, UFS_ENFORCES_DELETE, &another},
    {UFS_WRITE_DELETE},
};

struct probe {
    struct ufs_op *op, step;
    unsigned at, enforced;
    int result;
    bool cancelled, cleans, needs_conditions;
    bool written;  /* the probe's test object may exist in the store */
    bool in_doubt; /* the store may still execute a PUT, even after our DELETE */
    char key[sizeof(UFS_HIDDEN) + 32];
    struct buf description;
    /* The fields below are for the test of whether a multipart upload enforces its condition. */
    const struct ufs_identity *expect;
    struct ufs_memory_source memory;
    struct ufs_part part;
    char upload_id[UFS_UPLOAD_ID_MAX];
};

static bool has_conditions(const struct ufs *u)
{
    const char *usual;
    return ufs_param_row(u->ops->scheme, "conditions", &usual);
}

static void probe_send(struct probe *p, const struct ufs_write *w, void (*done)(struct ufs_op *))
{
    ufs_catch_up(p->op);
    p->step.deadline_ns = p->cleans ? clock_ns() + CLEAN_NS : p->op->deadline_ns;
    p->step.watch = p->cleans ? NULL : p->op->watch;
    ufs_change_start(p->op->ufs, &p->step, w, true, done);
}

/* ---- ending ---- */

static void probe_finish(struct probe *p)
{
    struct ufs_op *op = p->op;
    const int result = p->result;
    char why[sizeof(op->message)];
    if (p->written)
        log_warn(p->step.result, "delete the test object '%s' in %s, leaving it", p->key, op->ufs->uri);
    if (result < 0 && !p->expect && (p->written || p->in_doubt)) {
        memcpy(why, op->message, sizeof(why));
        snprintf(op->message, sizeof(op->message), UFS_PROBE_LEFT " (%s): %.310s", p->key, why);
    }
    buf_fini(&p->description);
    free(p);
    ufs_finish(op, result);
}

static void probe_cleaned(struct ufs_op *step);

/* Ends the probe with p->result. First it aborts the upload and deletes the object, if the steps have not. These
 * requests have their own time, since the probe's deadline may have passed, or it was cancelled. */
static void probe_clean(struct probe *p)
{
    const struct ufs_write w = {.kind = *p->upload_id ? UFS_WRITE_ABORT : UFS_WRITE_DELETE,
                                .key = text_of(p->key),
                                .upload_id = text_of(p->upload_id)};
    if (!p->written || ufs_newest(p->op->ufs)->closing)
        return probe_finish(p);
    p->cleans = true;
    probe_send(p, &w, probe_cleaned);
}

static void probe_cleaned(struct ufs_op *step)
{
    struct probe *p = container_of(step, struct probe, step);
    if (*p->upload_id) {
        p->upload_id[0] = '\0';
        return probe_clean(p);
    }
    p->written = step->result < 0;
    probe_finish(p);
}

/* ---- permissions and conditions ---- */

static void probe_end(struct probe *p, int result)
{
    struct ufs_op *op = p->op;
    if (result < 0)
        memcpy(op->message, p->step.message, sizeof(op->message));
    else
        op->ufs->enforced = p->enforced;
    if (result == 0 && !(p->enforced & UFS_ENFORCES_PUT))
        snprintf(op->message, sizeof(op->message),
                 "the service does not enforce conditional writes: Curvine looks before each write, and misses only a "
                 "change in that moment, which is lost unless the bucket has versioning%s",
                 ufs_abilities(op->ufs) & (UFS_GUARDS_ABSENT | UFS_MAY_CHECK_FIRST)
                     ? ""
                     : ". That includes O_EXCL. With --rw, exclusive renames are refused: if no other program commits "
                       "here, give --param "
                       "exclusive=look");
    const bool is_unsafe = op->ufs->only_creates || (p->needs_conditions && !(p->enforced & UFS_ENFORCES_PUT));
    if (result == 0 && is_unsafe && !op->ufs->keeps_versions && !*ufs_param(op->ufs, "conditions")) {
        snprintf(
            op->message, sizeof(op->message),
            "the service has no If-Match, so what another program writes to a key during our upload of that key would "
            "be lost: %s, or accept this with --param conditions=%s",
            op->ufs->only_creates ? "turn on the bucket's versioning"
                                  : "give --mode fs if no other program writes here",
            ufs_enforced_names[p->enforced]);
        result = -EOPNOTSUPP;
    }
    p->result = result;
    probe_clean(p);
}

static void probe_stepped(struct ufs_op *step);

static void probe_step(struct probe *p)
{
    const struct ufs_write w = {.kind = steps[p->at].kind,
                                .key = text_of(p->key),
                                .expect = steps[p->at].expect,
                                .ret_description = &p->description,
                                .in_doubt = steps[p->at].kind == UFS_WRITE_PUT ? &p->in_doubt : NULL};
    probe_send(p, &w, probe_stepped);
}

static void probe_stepped(struct ufs_op *step)
{
    struct probe *p = container_of(step, struct probe, step);
    const unsigned last = array_size(steps) - 1;
    const bool may_fail = steps[p->at].tests || (steps[p->at].kind == UFS_WRITE_DESCRIBE && step->result != -EACCES);
    int r = may_fail ? 0 : step->result;
    if (steps[p->at].kind == UFS_WRITE_PUT)
        p->written |= step->result == 0 || step->result == -CV_DEADLINE || step->result == -ECANCELED || p->in_doubt;
    p->written &= p->at < last || step->result < 0;
    if (step->result != -CV_STALE_IDENTITY)
        p->enforced &= ~steps[p->at].tests;
    if (p->cancelled || r < 0 || p->at == last) {
        probe_end(p, p->cancelled ? -ECANCELED : r);
        return;
    }
    if (steps[p->at + 1].kind == UFS_WRITE_DESCRIBE && !(ufs_abilities(p->op->ufs) & UFS_CAN_DESCRIBE))
        p->at++;
    p->at = has_conditions(p->op->ufs) || !steps[p->at + 1].tests ? p->at + 1 : last;
    probe_step(p);
}

/* ---- some stores enforce the condition of a PUT, but ignore it at the end of an upload in parts ---- */

static const enum ufs_write_kind parts_steps[] = {UFS_WRITE_PUT,      UFS_WRITE_BEGIN, UFS_WRITE_PART,
                                                  UFS_WRITE_COMPLETE, UFS_WRITE_ABORT, UFS_WRITE_DELETE};
enum { PARTS_CLEANING = 4 };

static unsigned guard_of_parts(const struct ufs_identity *expect)
{
    return ufs_is_absent(expect) ? UFS_GUARDS_PARTS_ABSENT : UFS_GUARDS_PARTS_MATCH;
}

bool ufs_guards_parts(const struct ufs *u, const struct ufs_identity *expect)
{
    return u->only_creates || u->abilities & (UFS_GUARDS_COPY | UFS_CAN_RENAME | guard_of_parts(expect));
}

static void parts_stepped(struct ufs_op *step);

static void parts_step(struct probe *p)
{
    const struct ufs_write w = {.kind = parts_steps[p->at],
                                .key = text_of(p->key),
                                .expect = parts_steps[p->at] == UFS_WRITE_COMPLETE ? p->expect : NULL,
                                .source = ufs_memory_source_init(&p->memory, "x"),
                                .size = 1,
                                .upload_id = text_of(p->upload_id),
                                .ret_upload_id = p->upload_id,
                                .number = 1,
                                .parts = &p->part,
                                .part_count = 1};
    probe_send(p, &w, parts_stepped);
}

static void parts_stepped(struct ufs_op *step)
{
    struct probe *p = container_of(step, struct probe, step);
    struct ufs_op *op = p->op;
    int r = step->result;
    if (parts_steps[p->at] == UFS_WRITE_PART)
        memcpy(p->part.etag, step->entry.identity.etag, sizeof(p->part.etag));
    if (parts_steps[p->at] == UFS_WRITE_COMPLETE)
        r = r == -CV_STALE_IDENTITY ? 0 : r == 0 || r == -EOPNOTSUPP ? -CV_NO_CONDITIONS : r;
    if (p->at++ < PARTS_CLEANING && r < 0) {
        p->result = r;
        p->at = PARTS_CLEANING;
        memcpy(op->message, step->message, sizeof(op->message));
    }
    if (!p->cancelled && p->at < array_size(parts_steps))
        return parts_step(p);
    p->result = p->cancelled ? -ECANCELED : p->result;
    if (p->result == 0)
        op->ufs->abilities |= guard_of_parts(p->expect);
    p->written = p->cancelled || step->result < 0;
    probe_clean(p);
}

/* ---- entry points ---- */

static void probe_cancel(struct ufs_op *op)
{
    struct probe *p = op->state;
    p->cancelled = true;
    if (!p->cleans)
        ufs_cancel(&p->step);
}

void ufs_write(struct ufs *u, struct ufs_op *op, const struct ufs_write *w, void (*done)(struct ufs_op *))
{
    if (w->kind != UFS_WRITE_PROBE) {
        ufs_change_start(u, op, w, false, done);
        return;
    }
    struct probe *p = calloc(1, sizeof(*p));
    if (!p)
        log_fatal(-ENOMEM, "probe %s", u->uri);
    ufs_begin(u, op, done);
    op->state = p;
    op->cancel = probe_cancel;
    p->op = op;
    p->needs_conditions = w->atomic && has_conditions(u);
    p->enforced = u->only_creates ? UFS_ENFORCES_CREATE : UFS_ENFORCES_PUT | UFS_ENFORCES_DELETE;
    snprintf(p->key, sizeof(p->key), UFS_HIDDEN "probe-%016" PRIx64, random_u64());
    if (!w->expect)
        return probe_step(op->state);
    p->expect = ufs_is_absent(w->expect) ? &ufs_absent : &another;
    p->part = (struct ufs_part){.number = 1, .size = 1};
    parts_step(op->state);
}

const char *ufs_uri(const struct ufs *u)
{
    return u->uri;
}

unsigned ufs_abilities(const struct ufs *u)
{
    const bool puts = u->enforced & UFS_ENFORCES_PUT && has_conditions(u);
    const bool creates = puts || u->enforced & UFS_ENFORCES_CREATE || u->abilities & UFS_CAN_RENAME;
    const bool deletes = u->enforced & UFS_ENFORCES_DELETE && has_conditions(u);
    return u->abilities | (deletes ? UFS_GUARDS_DELETE : 0) | (puts ? UFS_GUARDS_MATCH : 0) |
           (creates ? UFS_GUARDS_ABSENT : 0);
}

bool ufs_same_store(const struct ufs *to, const struct ufs *from)
{
    static const char *const same[] = {"endpoint",         "region",  "access_key",  "credentials", "profile",  "api",
                                       "credentials_json", "account", "account_key", "sas_token",   "client_id"};
    const char *usual;
    if (to->scheme != from->scheme || !(to->abilities & UFS_CAN_COPY))
        return false;
    for (size_t i = 0; i < array_size(same); i++)
        if (ufs_param_row(to->ops->scheme, same[i], &usual) &&
            strcmp(ufs_param(to, same[i]), ufs_param(from, same[i])) != 0)
            return false;
    return true;
}

const char *ufs_conditions(const struct ufs *u)
{
    return has_conditions(u) ? ufs_enforced_names[u->enforced] : NULL;
}
