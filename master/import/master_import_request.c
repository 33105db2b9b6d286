/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a request that lacks a store's names into a wait for their import, and evaluates the finished wait. It runs
 * on the request's thread. */
#include <errno.h>

#include "base/error.h"
#include "master/import/master_import_internal.h"
#include "meta/meta_staleness.h"
#include "wire/early_page.h"
#include "wire/meta_flags.h"
#include "wire/prefix_page.h"

static struct text before_prefix_of(const struct meta_request *q)
{
    const uint32_t flags = q->type == MSG_readdir ? q->message.readdir.flags : 0;
    return flags & READDIR_PREFIX && flags & READDIR_ATTR && !(flags & READDIR_PREFIX_QUERIED)
               ? q->message.readdir.after
               : TEXT("");
}

struct master_import_wait master_import_wait_of(const struct meta_request *q, uint64_t received_ns)
{
    const struct meta_unlisted *u = &q->unlisted;
    const uint64_t age_ns = meta_request_age_ns(q), began_ns = received_ns - min(age_ns, received_ns);
    return (struct master_import_wait){
        .directory = u->directory,
        .prefix = u->key,
        .name = u->name,
        .undated = u->undated,
        .oldest_ns = u->oldest_ns,
        .staleness_ns = u->serves_ns
                            ?: u->oldest_ns ? began_ns - min(u->oldest_ns, began_ns)
                                            : UINT64_MAX,
        .session = q->type == MSG_compare ? q->message.head.session : 0,
        .patient = age_ns != 0,
        .wants_listing = u->wants_listing,
        .only_name = u->only_name,
        .known = u->known,
        .guess_lacks_name = u->guess_lacks_name,
        .sought = u->sought,
        .job_names =
            u->sought != SOUGHT_ANY && u->serves_ns ? q->message.head.job_names : 0, /* only for a path's last name */
        .in_tree = u->in_tree,
        .wants_early_page =
            q->type == MSG_readdir && q->message.readdir.flags & READDIR_EARLY && !u->known && !before_prefix_of(q).n,
        .before_prefix = before_prefix_of(q),
        .for_job = q->type == MSG_readdir && q->message.head.flags & OP_FRESH,
        .for_time = q->type == MSG_lookup || q->type == MSG_getattr,
    };
}

int master_import_outcome(struct master_import *m, const struct master_import_wait *w, struct meta_request *q)
{
    if (w->before_prefix.n && (w->result == -EINPROGRESS || w->result == -ERANGE)) {
        q->message.readdir.flags |= READDIR_PREFIX_QUERIED;
        q->unlisted.name = w->before_prefix;
        if (w->result == -EINPROGRESS)
            meta_unlisted_requested(q);
        return 0;
    }
    if (w->wants_early_page && w->result == -EINPROGRESS) {
        q->message.readdir.flags = (q->message.readdir.flags & ~READDIR_EARLY) | READDIR_EARLY_IMPORTED;
        return 0;
    }
    if (w->result == 0 || w->result == -ENOENT) {
        meta_unlisted_requested(q);
        return 0;
    }
    if (!w->known || !w->store_is_down)
        return w->result;
    master_ufs_count_stale(m->ufs, w->attachment);
    q->as_of_ns = 0;
    return 0;
}
