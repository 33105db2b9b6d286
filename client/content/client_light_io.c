/* SPDX-License-Identifier: Apache-2.0 */
/* Serves READ, RELEASE and some advice on a light file, without the control loop. Any thread. */
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "client/client_open_file.h"
#include "client/content/client_content.h"

struct light_read {
    struct client_light_fetch fetch;
    struct client_io *io;
    struct client_bytes *content; /* NULL: the data goes straight into the request's buffer */
};

static uint32_t length_of(const struct curvine_request *q)
{
    const uint64_t size = q->file->light->object.attr.size;
    return (uint32_t)min((uint64_t)q->length, size - min(q->offset, size));
}

static void set_result(struct client_io *io, uint64_t inode, int result)
{
    io->request->result = result;
    client_report_request(io->cv, io->request, 0, NULL, inode, io->began_ns);
}

/* ---- reads from memory ---- */

/* Serves a read from the light file's cached content. Errors: -EAGAIN the content is not in memory. */
static int use_content(struct curvine_request *q)
{
    struct client_bytes *content = client_light_content(q->file);
    const uint32_t n = q->op == CURVINE_READ ? length_of(q) : 0;
    if (!content)
        return q->op == CURVINE_READ && !n && client_light_holds(q->file) ? 0 : -EAGAIN;
    if (n)
        memcpy(q->buffer, content->p + q->offset, n);
    client_bytes_unref(content);
    return (int)n;
}

static bool is_in_use(const struct curvine_file *f)
{
    return f->users || f->light->had_locks || f->light->had_setattr;
}

static int serve(struct curvine_request *q)
{
    switch (q->op) {
    case CURVINE_READ: return use_content(q);
    case CURVINE_ADVISE:
        if (q->flags == CURVINE_ADVISE_WILLNEED)
            return use_content(q);
        if (q->flags != CURVINE_ADVISE_NORMAL && q->flags != CURVINE_ADVISE_RANDOM)
            return -EAGAIN;
        q->file->random = q->flags == CURVINE_ADVISE_RANDOM;
        return 0;
    case CURVINE_RELEASE:
        if (is_in_use(q->file) || !client_light_close(q->file))
            return -EAGAIN;
        q->file = NULL;
        return 0;
    default: return -EAGAIN;
    }
}

bool client_light_serve(struct client_io *io)
{
    const uint64_t inode = io->request->file->light->object.attr.inode;
    const int r = serve(io->request);
    if (r >= 0)
        set_result(io, inode, r);
    return r >= 0;
}

/* ---- reads from a worker ---- */

/* Ends a light file's read from a worker. Only the error of a replaced object is final. After other errors the
 * control loop takes over, since it can try other workers, a newer layout and pauses. */
static void end_read(struct light_read *r, int result)
{
    struct client_io *io = r->io;
    struct curvine_request *q = io->request;
    io->light_fetch = NULL;
    if (r->fetch.cancelled)
        io->error = -CV_CANCELLED;
    if (io->error || (result < 0 && result != -CV_STALE_IDENTITY) || !client_light_holds(q->file))
        return loop_post(io->cv->loop, &io->job);
    if (result == 0 && r->content) {
        memcpy(q->buffer, r->content->p + q->offset, length_of(q));
        client_light_keep(q->file, take(r->content));
    }
    set_result(io, r->fetch.read.block.inode, result ?: (int)length_of(q));
    client_io_end(io);
}

static void on_fetched(struct client_light_fetch *fetch, int result)
{
    struct light_read *r = container_of(fetch, struct light_read, fetch);
    struct curvine *cv = fetch->cv;
    pthread_rwlock_rdlock(&cv->content->endings);
    end_read(r, result);
    pthread_rwlock_unlock(&cv->content->endings);
    client_light_content_free(cv, r->content);
    free(r);
}

static struct rec_block block_of(const struct client_object *o)
{
    return (struct rec_block){.inode = o->attr.inode,
                              .version = o->layout.base_version,
                              .valid_length = (uint32_t)o->attr.size,
                              .base_version = o->layout.base_version,
                              .base_length = (uint32_t)o->attr.size,
                              .block_bytes = 1u << o->layout.block_shift,
                              .file_bytes = o->attr.size,
                              .attachment = o->layout.attachment};
}

/* Starts a light file's read from a worker. A CLIENT_READ_FIRST fetches the whole object, unless memory is lacking.
 * Other reads fetch only their own bytes. */
bool client_light_read(struct client_io *io)
{
    struct curvine_request *q = io->request;
    struct client_light *l = q->file->light;
    struct light_read *r =
        q->op == CURVINE_READ && l->object.layout.base_bytes && length_of(q) && client_light_holds(q->file)
            ? malloc(sizeof(*r))
            : NULL;
    if (!r)
        return false;
    struct client_bytes *content =
        q->flags == CLIENT_READ_FIRST ? client_light_content_new(io->cv, (uint32_t)l->object.attr.size) : NULL;
    *r = (struct light_read){.fetch = {.cv = io->cv,
                                       .read = {.block = block_of(&l->object),
                                                .offset = content ? 0 : (uint32_t)q->offset,
                                                .length = content ? content->n : length_of(q)},
                                       .buffer = content ? content->p : q->buffer,
                                       .deadline_ns = io->deadline_ns,
                                       .copy = &l->copy,
                                       .done = on_fetched},
                             .io = io,
                             .content = content};
    io->light_fetch = &r->fetch;
    client_io_begin(io);
    client_light_fetch_start(&r->fetch);
    return true;
}
