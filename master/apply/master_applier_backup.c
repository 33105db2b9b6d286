/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The applier's part of cv backup. It creates a checkpoint beside the state, which a program on this host copies and
 * then releases. A checkpoint that was never released is removed at the master's next start.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "master/apply/master_applier_internal.h"
#include "master/core/master_admin.h"
#include "master/db/master_checkpoint.h"

bool applier_is_backup_request(const struct master_admin *a)
{
    return text_equal(a->message.command, TEXT("backup")) || text_equal(a->message.command, TEXT("backup-end"));
}

static void finish(struct master_admin *a, int error)
{
    list_remove(&a->link);
    a->error = (uint32_t)-error;
    master_admin_done(a);
}

static int make_checkpoint(void *arg)
{
    struct master_applier *s = arg;
    return master_checkpoint_make(s->core->store, s->o.cluster, s->o.dir, MASTER_BACKUP_PREFIX,
                                  s->backup.admin->message.node, master_clock_wall_ns(&s->core->clock),
                                  &s->backup.manifest);
}

static void on_checkpoint_made(struct io_op *op, int result)
{
    struct master_applier *s = container_of(op, struct master_applier, backup.op);
    struct master_admin *a = take(s->backup.admin);
    const struct manifest *m = &s->backup.manifest;
    if (result == 0)
        (void)buf_printf(&a->text,
                         "{\"directory\":\"%s/" MASTER_BACKUP_PREFIX "%016" PRIx64 "\",\"index\":%" PRIu64
                         ",\"bytes\":%" PRIu64 ",\"files\":%u}",
                         s->o.dir, a->message.node, m->index, manifest_bytes(m), m->file_count);
    else
        (void)buf_printf(&a->text, "checkpoint of the metadata in %s: %s", s->o.dir, cv_error_text(result));
    manifest_fini(&s->backup.manifest);
    finish(a, result);
    applier_schedule(s); /* a stop may be waiting for this operation */
}

static int remove_checkpoint(void *arg)
{
    struct master_applier *s = arg;
    char *path cleanup(freep) = master_checkpoint_path(s->o.dir, MASTER_BACKUP_PREFIX, s->backup.admin->message.node);
    return path ? manifest_remove_dir(path) : -ENOMEM;
}

static void on_checkpoint_removed(struct io_op *op, int result)
{
    struct master_applier *s = container_of(op, struct master_applier, backup.op);
    finish(take(s->backup.admin), result);
    applier_schedule(s);
}

void applier_backup_flushed(struct master_applier *s, struct master_admin *a)
{
    if (s->backup.admin == a)
        return;
    if (s->backup.admin)
        return finish(a, -CV_BUSY);
    s->backup.admin = a;
    io_work(s->loop, &s->backup.op, make_checkpoint, s, on_checkpoint_made);
}

void applier_on_backup_request(struct master_applier *s, struct master_admin *a)
{
    char host[256] = "";
    (void)gethostname(host, sizeof(host) - 1);
    a->backup = true;
    a->flushed_to = 0;
    if (!text_equal(a->message.address, text_of(host))) {
        (void)buf_printf(&a->text, "this master is on host %s: a backup is made on a host of a master", host);
        return finish(a, -EXDEV);
    }
    if (!s->o.dir || a->message.node == 0)
        return finish(a, -EINVAL);
    if (s->backup.admin)
        return finish(a, -CV_BUSY);
    if (text_equal(a->message.command, TEXT("backup-end"))) {
        s->backup.admin = a;
        io_work(s->loop, &s->backup.op, remove_checkpoint, s, on_checkpoint_removed);
        return;
    }
    if (s->applied < a->message.to) {
        (void)buf_printf(&a->text, "this master is behind the leader, see: cv raft status");
        return finish(a, -EAGAIN);
    }
    a->flushed_to = s->applied;
    if (master_store_flushed(s->core->store) >= a->flushed_to)
        applier_backup_flushed(s, a);
    else
        applier_schedule(s);
}
