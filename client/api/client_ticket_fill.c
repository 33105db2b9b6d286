/* SPDX-License-Identifier: Apache-2.0 */
/* Fills the tickets of many files with one request: see client_ticket_fill.h. */
#include "client/api/client_ticket_fill.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/api/client_ticket.h"

#define CALL_MS     5000u
#define PATHS_BYTES (256u << 10) /* the limit for all paths of one request */

struct fill {
    struct client_master_call call;
    struct path_call *p;
    uint32_t count, requested;
    uint32_t places[CATALOG_RENEW_MAX]; /* the index in `samples` of each path in the request */
    struct sample {
        struct curvine_ticket *ticket, *directory; /* other processes write to them too; directory may be NULL */
        uint64_t salt;
        bool is_filled; /* the ticket was filled, even if a notice has outdated it since */
    } samples[];
};

static bool is_by_etag(const struct fill *f)
{
    return f->p->request->flags & CLIENT_FILL_BY_ETAG;
}

/* Fills a ticket that is bound to an ETag. The reader compares the ETag with the store's, so the age of the name does
 * not matter. */
static void put_object(struct fill *f, const struct rec_catalog_path_state *e)
{
    const struct rec_catalog_object *o = &e->object;
    if (o->inode && o->etag.n)
        *f->samples[f->places[e->index]].ticket =
            client_ticket_of_object(f->p->cv, o, client_ticket_salt_of_etag(f->p->caller.uid, o->size, o->etag), 0);
}

static void put_state(struct fill *f, const struct rec_catalog_path_state *e)
{
    struct curvine *cv = f->p->cv;
    struct sample *sample = &f->samples[f->places[e->index]];
    struct catalog_state s = catalog_state_decode(e->state.p, e->state.n);
    s.renew_ms = e->renew_ms;
    if (sample->directory && s.attachment_state)
        *sample->directory =
            client_ticket_of_directory(cv, sample->directory, &s, call_of(&f->call.q)->sent_ns, sample->salt);
    /* Without a directory's ticket, fill the file's ticket only if the leader's listing of its name has not expired. No
     * later read would check the age of that listing. */
    const bool is_fresh = s.until_ns > s.now_ns;
    if (e->object.inode && (sample->directory || is_fresh))
        *sample->ticket = client_ticket_of_object(cv, &e->object, sample->salt, s.directory_state);
    sample->is_filled = e->object.inode && is_fresh && (!sample->directory || s.attachment_state);
}

static bool is_filled(const struct fill *f, const struct sample *s)
{
    return is_by_etag(f) ? !client_ticket_is_empty(s->ticket)
                         : s->is_filled || client_ticket_is_valid(f->p->cv, s->ticket, s->directory, s->salt);
}

static void end_fill(struct fill *f, int result)
{
    struct path_call *p = f->p;
    struct curvine_sample *results = (void *)(uintptr_t)p->request->name.p;
    for (uint32_t i = 0; i < f->count; i++)
        results[i].is_filled = is_filled(f, &f->samples[i]);
    free(f);
    path_end(p, p->cancelled ? -CV_CANCELLED : result);
}

/* Fills the tickets from the response. An error is dropped, since the reads report their own. Only a caller of
 * curvine_urls_fill_tickets() gets the error, so that it learns of an outage and does not wait for the cluster
 * again. */
static void on_response(struct client_master_call *m, int result)
{
    struct fill *f = container_of(m, struct fill, call);
    struct msg_catalog_renew_response a;
    if (result == 0 && msg_catalog_renew_response_decode(m->response.p, m->response.n, &a) == 0)
        rec_for_each (catalog_path_state, e, &a.states)
            if (e.index < f->requested)
                is_by_etag(f) ? put_object(f, &e) : put_state(f, &e);
    client_master_call_fini(m);
    end_fill(f, is_by_etag(f) ? result : 0);
}

/* Adds a path to the request if its ticket needs filling or renewal. A directory's ticket is valid only under the
 * leases of the name cache. So if the client has no name cache, a path that comes with such a ticket is skipped. */
static void request_if_due(struct fill *f, uint32_t place, const char *path, struct buf *list)
{
    struct curvine *cv = f->p->cv;
    const struct sample *s = &f->samples[place];
    const char *slash = strrchr(path, '/');
    if (f->requested == CATALOG_RENEW_MAX || list->n >= PATHS_BYTES || *path != '/' || (s->directory && !cv->view) ||
        !(is_by_etag(f) ? client_ticket_is_empty(s->ticket)
                        : client_ticket_is_due(cv, s->ticket, s->directory, s->salt)))
        return;
    const struct rec_catalog_path use = {.path = {path, (uint32_t)(slash + 1 - path)},
                                         .uses = !is_by_etag(f) +
                                                 (s->directory ? client_ticket_take_uses(s->directory) : 0),
                                         .name = text_of(slash + 1)};
    if (rec_catalog_path_append(list, &use) == 0)
        f->places[f->requested++] = place;
}

/* Lists the paths whose tickets need filling. Errors: -EINVAL. */
static int choose_paths(struct fill *f, struct buf *list)
{
    const struct curvine_request *q = f->p->request;
    const struct curvine_sample *given = (const void *)q->name.p;
    struct curvine_ticket *all = q->buffer;
    const char *path = q->path2;
    for (uint32_t i = 0; i < f->count; i++, path += strlen(path) + 1) {
        const bool is_checked = given[i].directory != CURVINE_NO_TICKET;
        if (given[i].ticket >= q->size || (is_checked && given[i].directory >= q->size))
            return -EINVAL;
        f->samples[i] = (struct sample){&all[given[i].ticket], is_checked ? &all[given[i].directory] : NULL,
                                        client_ticket_salt(&f->p->caller, path)};
        request_if_due(f, i, path, list);
    }
    return 0;
}

void client_ticket_fill(struct loop_job *job)
{
    struct path_call *p = container_of(job, struct path_call, end_job);
    const struct curvine_request *q = p->request;
    const uint32_t count = q->name.n / sizeof(struct curvine_sample);
    struct buf list cleanup(buf_fini) = {};
    uint8_t groups[4 * CLIENT_GROUPS_MAX];
    struct fill *f cleanup(freep) = calloc(1, sizeof(*f) + count * sizeof(*f->samples));
    p->may_end = true;
    if (!f || !q->buffer || !q->path2)
        return path_end(p, f ? -EINVAL : -ENOMEM);
    f->p = p;
    f->count = count;
    const int r = choose_paths(f, &list);
    if (r < 0)
        return path_end(p, r);
    if (!f->requested)
        return end_fill(take(f), 0);
    const struct msg_catalog_renew m = {client_head_of(&p->caller, groups), .paths = wire_list_of(&list, f->requested),
                                        .by_etag = is_by_etag(f)};
    const uint32_t timeout_ms = min(q->timeout_ms ?: p->cv->options.timeout_ms, CALL_MS);
    client_master_call(p->cv, &take(f)->call, MSG_catalog_renew, false, false, msg_catalog_renew_desc(), &m,
                       clock_ns() + timeout_ms * NS_PER_MS, on_response);
}
