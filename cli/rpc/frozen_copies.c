/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the frozen files of which the cache may have the only copy (frozen_copies.h). */
#include "cli/rpc/frozen_copies.h"

#include <stdio.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/error.h"
#include "cli/progress/interrupt.h"
#include "client/rpc/client_query.h"
#include "client/tree/client_listing.h"
#include "wire/data_flags.h"
#include "wire/freeze.h"
#include "wire/meta_flags.h"

#define COMPARE_MS 3600000 /* the timeout for one directory with millions of names, in a distant store */

struct frozen_directory {
    uint64_t inode;
    bool is_compared;
    bool names_all; /* the response lists all changed objects, not only the first ones */
    struct buf body;
    struct msg_compare_response response;
    unsigned count;
    struct frozen_copy files[PRESENCE_MAX];
};

static bool is_loss(const struct rec_store_change *change)
{
    return change->what == STORE_CHANGED || change->what == STORE_GONE;
}

static void compare(struct curvine *cv, struct frozen_directory *d)
{
    const struct msg_compare m = {.head = cli_head(), .inode = d->inode};
    uint64_t named = 0;
    d->is_compared = true;
    if (client_query(cv, MSG_compare, msg_compare_desc(), &m, COMPARE_MS, &d->body) < 0 ||
        msg_compare_response_decode(d->body.p, d->body.n, &d->response) < 0)
        return;
    rec_for_each (store_change, change, &d->response.changes)
        named += is_loss(&change);
    d->names_all = named == d->response.changed + d->response.gone;
}

bool frozen_copy_is_sole(struct frozen_search *s, const struct frozen_copy *file)
{
    struct frozen_directory *d = s->directory;
    if (!d->is_compared)
        compare(s->cv, d);
    if (!d->names_all)
        return true;
    rec_for_each (store_change, change, &d->response.changes)
        if (is_loss(&change) && text_equal(change.name, text_of(strrchr(file->path, '/') + 1)))
            return true;
    return false;
}

bool frozen_is_safe_on(const struct rec_worker *w)
{
    return w->up && !w->draining && !w->avoid;
}

static int query_worker(struct frozen_search *s, struct frozen_directory *d, const struct rec_worker *w)
{
    uint8_t inodes[PRESENCE_MAX][sizeof(uint64_t)];
    struct buf body cleanup(buf_fini) = {};
    struct msg_presence_response response;
    for (unsigned i = 0; i < d->count; i++)
        put_le64(inodes[i], d->files[i].inode);
    const struct msg_presence m = {{(const char *)inodes, d->count * (uint32_t)sizeof(*inodes)}};
    int r = client_query_worker(s->cv, w->worker, MSG_presence, msg_presence_desc(), &m, NULL, 0, 0, &body);
    r = r ?: msg_presence_response_decode(body.p, body.n, &response);
    if (r < 0 || response.inodes.count != d->count)
        return r ?: -CV_BAD_MESSAGE;
    const bool is_chosen = s->is_chosen(s, w->worker);
    struct frozen_copy *f = d->files;
    rec_for_each (presence, p, &response.inodes) {
        f->bytes += is_chosen ? p.cached_bytes : 0;
        f->is_pinned |= is_chosen && p.flags & BLOCK_PINNED;
        f->is_elsewhere |= !is_chosen && frozen_is_safe_on(w) && p.cached_bytes >= f->size;
        f++;
    }
    return 0;
}

/* Queries the chosen workers for the batch of files, and passes those with cached bytes to found(). It does neither if
 * r is already an error. The batch is empty afterwards. */
static int flush_batch(struct frozen_search *s, struct frozen_directory *d, int r)
{
    unsigned held = 0;
    for (unsigned w = 0; r == 0 && d->count && w < s->map->count; w++)
        r = s->map->workers[w].up ? query_worker(s, d, &s->map->workers[w]) : 0;
    for (unsigned i = 0; i < d->count; i++)
        if (d->files[i].bytes)
            d->files[held++] = d->files[i];
        else
            free(d->files[i].path);
    s->directory = d;
    if (r == 0 && held)
        r = s->found(s, d->files, held);
    while (held)
        free(d->files[--held].path);
    d->count = 0;
    return r;
}

static bool is_at_or_below(const char *path, const char *top)
{
    size_t n = strlen(top);
    while (n && top[n - 1] == '/')
        n--;
    return strncmp(path, top, n) == 0 && (!path[n] || path[n] == '/');
}

static bool may_have_wanted(const struct frozen_search *s, const char *path)
{
    return !s->below || is_at_or_below(path, s->below) || is_at_or_below(s->below, path);
}

static int search_directory(struct frozen_search *s, uint64_t inode, const char *path)
{
    struct frozen_directory *d cleanup(freep) = calloc(1, sizeof(*d));
    struct client_listing l cleanup(client_listing_fini) = {.cv = s->cv, .inode = inode};
    int r = 0;
    if (!d)
        return -ENOMEM;
    d->inode = inode;
    while (r == 0 && (r = interrupted() ? -CV_CANCELLED : client_listing_next(&l)) > 0) {
        char *below cleanup(freep) = NULL;
        r = asprintf(&below, "%s/%s", path, l.name) < 0 ? -ENOMEM : 0;
        if (r < 0 || !may_have_wanted(s, below))
            continue;
        if (S_ISDIR(l.attr->mode))
            r = search_directory(s, l.attr->inode, below);
        else if (S_ISREG(l.attr->mode) && l.attr->size)
            d->files[d->count++] = (struct frozen_copy){take(below), l.attr->inode, l.attr->size};
        if (d->count == PRESENCE_MAX)
            r = flush_batch(s, d, r);
    }
    r = flush_batch(s, d, r == -EACCES && s->skips_forbidden ? 0 : r);
    buf_fini(&d->body);
    return r;
}

bool frozen_lacks_versions(const struct rec_attachment *m)
{
    return m->freeze.state == FREEZE_FROZEN && !m->freeze.versions;
}

int frozen_search_run(struct frozen_search *s)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    int r = cli_attachment_list(s->cv, &body, &list);
    if (r < 0)
        return r;
    rec_for_each (attachment, m, &list.attachments) {
        char *path cleanup(freep) = strndup(m.path.p, m.path.n > 1 ? m.path.n : 0);
        if (r < 0 || !frozen_lacks_versions(&m) || (path && !may_have_wanted(s, path)))
            continue;
        s->sets++;
        r = path ? search_directory(s, m.inode, path) : -ENOMEM;
    }
    return r;
}
