/* SPDX-License-Identifier: Apache-2.0 */
/* Gathers the facts that decide whether imported names are fresh (meta_staleness.h). */
#include "meta/meta_staleness.h"

#include "meta/meta_core.h"

uint64_t meta_request_age_ns(const struct meta_request *q)
{
    return q->op->has_head ? q->message.head.age_ns : 0;
}

uint64_t meta_staleness_ns(const struct meta *m, uint32_t attachment)
{
    const struct registry_row *r = attachment ? registry_find(&m->attachments, attachment) : NULL;
    return r && r->now && r->attachment.mode == ATTACHMENT_CACHE ? r->staleness_ns : UINT64_MAX;
}

struct fresh_verdict judge_names(const struct run *u, uint64_t directory, uint64_t child, uint64_t allowed_ns)
{
    const struct meta *m = u->m;
    return fresh_judge((struct fresh_facts){
        .requested_ns = max(fresh_at(&m->listed, directory), child ? fresh_at(&m->looked_up, child) : 0),
        .allowed_ns = allowed_ns,
        .now_ns = u->q->as_of_ns,
        .age_ns = meta_request_age_ns(u->q),
        .took_ns = m->took.count ? fresh_at(&m->took, directory) : 0,
    });
}
