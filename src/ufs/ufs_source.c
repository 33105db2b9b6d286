/* SPDX-License-Identifier: Apache-2.0 */
/* Sources that read the bytes of a write from memory, a file or an object (ufs_source.h). */
#include "ufs/ufs_source.h"

#include <stdio.h>

#include "base/error.h"
#include "ufs/ufs_impl.h"
#include "ufs/ufs_segments.h"

static void memory_read(struct ufs_source *source, struct ufs_read *rd)
{
    const char *p = container_of(source, struct ufs_memory_source, source)->p;
    memcpy(rd->p, p + rd->offset, rd->n);
    rd->done(rd, 0);
}

struct ufs_source *ufs_memory_source_init(struct ufs_memory_source *s, const void *p)
{
    *s = (struct ufs_memory_source){{memory_read}, p};
    return &s->source;
}

/* ---- a file ---- */

struct fd_read {
    struct io_op io;
    const struct ufs_fd_source *source;
    struct ufs_read *rd;
    size_t got;
};

static void on_fd_read(struct io_op *io, int result)
{
    struct fd_read *f = container_of(io, struct fd_read, io);
    struct ufs_read *rd = f->rd;
    f->got += (size_t)max(result, 0);
    if (result > 0 && f->got < rd->n) {
        io_read(f->source->loop, io, f->source->fd, (char *)rd->p + f->got, rd->n - f->got, rd->offset + f->got,
                on_fd_read);
        return;
    }
    free(f);
    if (result == 0)
        snprintf(rd->message, sizeof(rd->message), "the file to upload is shorter than it was");
    rd->done(rd, result == 0 ? -EIO : min(result, 0));
}

static void fd_read(struct ufs_source *source, struct ufs_read *rd)
{
    const struct ufs_fd_source *s = container_of(source, struct ufs_fd_source, source);
    struct fd_read *f = malloc(sizeof(*f));
    if (!f) {
        rd->done(rd, -ENOMEM);
        return;
    }
    *f = (struct fd_read){.source = s, .rd = rd};
    io_read(s->loop, &f->io, s->fd, rd->p, rd->n, rd->offset, on_fd_read);
}

struct ufs_source *ufs_fd_source_init(struct ufs_fd_source *s, struct loop *loop, int fd)
{
    *s = (struct ufs_fd_source){{fd_read, .is_near = true}, loop, fd};
    return &s->source;
}

/* ---- an object ---- */

struct object_read {
    struct ufs_op op;
    struct ufs_read *rd;
    size_t got, requested;
    /* Set if the file is stored as several objects, each read by its own request. */
    const struct ufs_object_source *segments;
};

static int object_piece(struct ufs_op *op, const void *p, size_t n)
{
    struct object_read *o = container_of(op, struct object_read, op);
    assert(n <= o->rd->n - o->got);
    memcpy((char *)o->rd->p + o->got, p, n);
    o->got += n;
    return 0;
}

static void on_object_range(struct ufs_op *op);

static void object_request_range(struct object_read *o, struct ufs *u, struct text key,
                                 const struct ufs_identity *identity)
{
    const uint64_t at = o->rd->offset + o->got, left = o->rd->n - o->got;
    const uint64_t segment_bytes = o->segments ? ufs_segment_bytes(key, identity) : 0;
    const uint64_t n = segment_bytes ? min(left, segment_bytes - at % segment_bytes) : left;
    o->requested += n;
    o->op = (struct ufs_op){.watch = o->rd->watch};
    ufs_get(u, &o->op, key, identity, at, n, object_piece, on_object_range);
}

static void on_object_range(struct ufs_op *op)
{
    struct object_read *o = container_of(op, struct object_read, op);
    struct ufs_read *rd = o->rd;
    int r = op->result;
    if (r == 0 && o->got == o->requested && o->got < rd->n) {
        struct ufs *u = ufs_newest(o->segments->ufs);
        if (!u->closing)
            return object_request_range(o, u, o->segments->key, &o->segments->identity);
        r = -ECANCELED;
    }
    if (r == -CV_STALE_IDENTITY || r == -ENOENT || (r == 0 && o->got < rd->n))
        r = -CV_SOURCE_CHANGED;
    memcpy(rd->message, op->message, sizeof(rd->message));
    free(o);
    rd->done(rd, r);
}

static void object_cancel(struct ufs_read *rd)
{
    ufs_cancel(rd->state);
}

static void object_start(struct ufs *u, struct text key, const struct ufs_identity *identity,
                         const struct ufs_object_source *segments, struct ufs_read *rd)
{
    u = ufs_newest(u);
    struct object_read *o = u->closing ? NULL : calloc(1, sizeof(*o));
    if (!o) {
        rd->done(rd, u->closing ? -ECANCELED : -ENOMEM);
        return;
    }
    o->rd = rd;
    rd->state = &o->op;
    rd->cancel = object_cancel;
    o->segments = segments;
    object_request_range(o, u, key, identity);
}

void ufs_object_read(struct ufs *u, struct text key, const struct ufs_identity *identity, struct ufs_read *rd)
{
    object_start(u, key, identity, NULL, rd);
}

static void object_read(struct ufs_source *source, struct ufs_read *rd)
{
    const struct ufs_object_source *s = container_of(source, struct ufs_object_source, source);
    object_start(s->ufs, s->key, &s->identity, ufs_segment_bytes(s->key, &s->identity) ? s : NULL, rd);
}

struct ufs_source *ufs_object_source_init(struct ufs_object_source *s, struct ufs *u, struct text key,
                                          const struct ufs_identity *identity)
{
    *s = (struct ufs_object_source){{object_read}, u, key, *identity};
    ufs_busy(u);
    return &s->source;
}

void ufs_object_source_fini(struct ufs_object_source *s)
{
    if (s->ufs)
        ufs_idle(take(s->ufs));
}
