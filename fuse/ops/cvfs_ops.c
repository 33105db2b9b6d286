/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the handler of a request. Checks header, fixed struct and names against the bytes that came, so handlers find
 * them complete.
 */
#include <errno.h>
#include <fcntl.h>

#include "base/clock.h"
#include "base/error.h"
#include "fuse/ops/cvfs_ops.h"

/* The table of operations, indexed by opcode. */
static const struct cvfs_op ops[] = {
#define CVFS_OP(name_, argument, names_, run_)                                                                         \
    [FUSE_##name_] = {                                                                                                 \
        .name = #run_,                                                                                                 \
        .argument_bytes = sizeof(argument),                                                                            \
        .names = names_,                                                                                               \
        .run = cvfs_op_##run_,                                                                                         \
    },
#include "fuse/cvfs_ops.def"
};

/* Takes a zero-terminated text at *p, and moves *p past it. */
static bool take_name(const char **p, const char *end, struct curvine_text *ret)
{
    const char *zero = memchr(*p, '\0', (size_t)(end - *p));
    if (!zero)
        return false;
    *ret = (struct curvine_text){*p, (uint32_t)(zero - *p)};
    *p = zero + 1;
    return true;
}

/* Finds the operation, argument and names of a request. Errors: -EINVAL the request is shorter than it says, or than
 * its operation needs; -ENOSYS. */
static int parse(struct cvfs_request *r, size_t n)
{
    const struct fuse_in_header *in = r->in;
    if (n < sizeof(*in) || in->len != n)
        return -EINVAL;
    const struct cvfs_op *op = in->opcode < array_size(ops) && ops[in->opcode].run ? &ops[in->opcode] : NULL;
    if (!op)
        return -ENOSYS;
    const char *p = (const char *)(in + 1), *end = (const char *)in + n;
    size_t extensions = (size_t)cvfs_in_extlen(in) * 8;
    if (extensions > (size_t)(end - p))
        return -EINVAL;
    end -= extensions;
    if ((size_t)(end - p) < op->argument_bytes)
        return -EINVAL;
    r->op = op;
    r->arg = p;
    p += op->argument_bytes;
    if (op->names > 0 && !take_name(&p, end, &r->a))
        return -EINVAL;
    if (op->names > 1 && !take_name(&p, end, &r->b))
        return -EINVAL;
    if (op->names < 2)
        r->b = (struct curvine_text){p, (uint32_t)(end - p)};
    return 0;
}

static uint32_t append_mark(const struct cvfs_request *r)
{
    const struct fuse_write_in *in = r->arg;
    return cvfs_is_append(r) ? cvfs_row_mark(r->fs, in->fh) : 0;
}

/* Returns whether a request of the previous daemon may run again. An append may not if the file got writes since it
 * began, since those may be the append itself. Nor may a request that was running in CVFS_FAULTS_MAX crashes. */
static bool may_be_repeated(const struct cvfs_request *r)
{
    uint32_t mark = append_mark(r);
    return (!mark || mark == r->record->append_mark) && r->record->faults < CVFS_FAULTS_MAX;
}

/* Returns whether a request of this kind leaves the kernel without cached attributes of the mount's root, if it had
 * none before. Any other request may make the kernel cache them. */
static bool leaves_root_new(uint32_t opcode)
{
    return opcode == FUSE_GETATTR || opcode == FUSE_STATX || opcode == FUSE_STATFS || opcode == FUSE_INTERRUPT;
}

void cvfs_run(struct cvfs_request *r)
{
    struct cvfs_record *record = r->record;
    if (record->unique != r->in->unique) {
        atomic_store_explicit(&record->handle, 0, memory_order_relaxed);
        record->faults = 0;
        record->append_mark = append_mark(r);
        memset(&record->change, 0, sizeof(record->change));
        atomic_store_explicit(&record->unique, r->in->unique, memory_order_release);
    } else if (!may_be_repeated(r)) {
        return cvfs_write_fail(r, -CV_DAEMON_CRASHED);
    }
    if (r->fs->notify.root_is_new && !leaves_root_new(r->in->opcode))
        r->fs->notify.root_is_new = false;
    r->op->run(r);
}

/* Holds a write back while the daemon prepares to be replaced. r->unique is set before we check `holding`, and
 * cvfs_leave() does the reverse. So one of us sees the other. */
static bool hold_write_for_restart(struct cvfs_request *r)
{
    struct cvfs_channel *c = &r->fs->channel;
    if (!c->holding || !cvfs_writes_content(r->in))
        return false;
    pthread_mutex_lock(&c->lock);
    bool held = atomic_load(&c->holding);
    r->held = held;
    if (held)
        list_push_back(&c->held, &r->link);
    pthread_mutex_unlock(&c->lock);
    return held;
}

void cvfs_dispatch(struct cvfs_request *r, size_t n)
{
    r->in = (const void *)(r->slot + CVFS_WRITE_AT);
    r->start_ns = clock_ns();
    r->hops = (struct hops){.last_ns = r->start_ns};
    memset(&r->q, 0, offsetof(struct curvine_request, reserved));
    atomic_store(&r->unique, n >= sizeof(*r->in) ? r->in->unique : 0);
    cvfs_interrupts_check(r);
    int error = parse(r, n);
    if (error < 0 && n < sizeof(*r->in))
        cvfs_reply_none(r); /* the kernel never sends a partial header, which names no request to respond to */
    else if (error < 0)
        cvfs_reply_error(r, error);
    else if (!hold_write_for_restart(r))
        cvfs_run(r);
}

void cvfs_op_destroy(struct cvfs_request *r)
{
    cvfs_reply_error(r, 0);
}
