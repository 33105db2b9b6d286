/* SPDX-License-Identifier: Apache-2.0 */
/* Checks before a freeze whether the store keeps object versions, and whether we may list and read them. */
#include "master/attachments/master_versions.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "wire/freeze.h"

/* A margin that the freezing of an attachment adds to the store's current time, because servers cache the HTTP header
 * Date. The request to freeze gets its response only when the margin has passed. */
#define MARGIN_NS (2 * NS_PER_S)

static void time_has_come(struct loop_timer *timer)
{
    struct master_ufs_check *c = container_of(timer, struct master_ufs_check, margin);
    c->versions_done(c, 0);
}

static void set_freeze_time(struct master_ufs_check *c)
{
    struct rec_freeze *f = c->freeze;
    const bool has_history = f->versions == FREEZE_HISTORY;
    const uint64_t begin_ns = clock_ns(), left_ns = c->deadline_ns - min(c->deadline_ns, begin_ns);
    const uint64_t margin_ns = c->deadline_ns && left_ns < MARGIN_NS ? 0 : MARGIN_NS;
    const uint64_t listed_ns = c->store_ns + FREEZE_WAIT_S * NS_PER_S;
    const uint64_t now_ns = has_history ? listed_ns + margin_ns : clock_wall_ns();
    if (f->as_of_ns && (!has_history || f->as_of_ns > now_ns)) {
        snprintf(c->message, sizeof(c->message), "%s",
                 has_history ? "that time is still to come"
                             : "only a bucket whose old versions we may list can show an earlier time");
        return c->versions_done(c, -EINVAL);
    }
    f->as_of_ns = f->as_of_ns ?: now_ns;
    if (!has_history || f->as_of_ns <= listed_ns)
        return c->versions_done(c, 0);
    loop_timer_init(&c->margin, time_has_come);
    loop_timer_start(c->versions_loop, &c->margin, begin_ns + f->as_of_ns - listed_ns);
}

static void conclude(struct master_ufs_check *c, int r)
{
    const bool refused = r == -EOPNOTSUPP || r == -EACCES || r == -CV_BAD_MESSAGE;
    if (r < 0) {
        c->freeze->versions = FREEZE_NO_VERSIONS;
        snprintf(c->message, sizeof(c->message), "%s", r == -EOPNOTSUPP ? "" : c->op.message);
    }
    if (r == -EACCES)
        snprintf(c->message, sizeof(c->message), "the keys may not %s", c->versions_right);
    if (r < 0 && !refused)
        return c->versions_done(c, r);
    set_freeze_time(c);
}

/* Handles the test read of an object version. Only a denial counts, because the object may be archived or deleted by
 * now. */
static void on_version_stat(struct ufs_op *op)
{
    const bool counts = op->result == -EACCES || op->result == -ECANCELED;
    conclude(container_of(op, struct master_ufs_check, op), counts ? op->result : 0);
}

static int take_first(struct ufs_op *op, const struct ufs_entry *e)
{
    struct master_ufs_check *c = container_of(op, struct master_ufs_check, op);
    memcpy(c->first_version, e->version, sizeof(e->version));
    return buf_append(&c->first_key, e->key.p, e->key.n);
}

static void on_versions_listed(struct ufs_op *op)
{
    struct master_ufs_check *c = container_of(op, struct master_ufs_check, op);
    if (op->result < 0 || !*c->first_version)
        return conclude(c, op->result ?: -EOPNOTSUPP);
    c->versions_right = "read versions (s3:GetObjectVersion)";
    *op = (struct ufs_op){.deadline_ns = c->deadline_ns, .seek = UFS_SEEK_OBJECT, .version = c->first_version};
    ufs_stat(c->ufs, op, (struct text){(const char *)c->first_key.p, (uint32_t)c->first_key.n}, on_version_stat);
}

static void on_versioning_response(struct ufs_op *op)
{
    struct master_ufs_check *c = container_of(op, struct master_ufs_check, op);
    if (op->result < 0)
        return conclude(c, op->result);
    c->freeze->versions = op->entry.mtime_ns ? FREEZE_HISTORY : FREEZE_VERSIONS;
    c->store_ns = op->entry.mtime_ns;
    c->versions_right = "list versions (s3:ListBucketVersions)";
    *op = (struct ufs_op){.deadline_ns = c->deadline_ns, .as_of_ns = UINT64_MAX, .plain = true};
    ufs_list(c->ufs, op, TEXT(""), TEXT(""), 1, true, take_first, on_versions_listed);
}

void master_versions_query(struct master_ufs_check *c, struct loop *loop,
                           void (*done)(struct master_ufs_check *c, int result))
{
    c->versions_done = done;
    c->versions_loop = loop;
    c->message[0] = '\0';
    if (!c->freeze->versions)
        return conclude(c, 0);
    c->versions_right = "ask whether the bucket keeps versions (s3:GetBucketVersioning; storage.buckets.get at Google)";
    c->op = (struct ufs_op){.deadline_ns = c->deadline_ns};
    ufs_check_versions(c->ufs, &c->op, on_versioning_response);
}
