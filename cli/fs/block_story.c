/* SPDX-License-Identifier: Apache-2.0 */
/* Describes for cv why how a block came to its worker, or why it is not there (block_story.h). */
#include "cli/fs/block_story.h"

#include "cli/out/out.h"
#include "client/rpc/client_query.h"
#include "wire/check.h"
#include "wire/data_flags.h"

static const char *const causes[FETCH_CAUSES] = {
    [FETCH_READ] = "for a read", [FETCH_AHEAD] = "ahead of a reader",   [FETCH_LOAD] = "by cv load",
    [FETCH_PIN] = "by cv pin",   [FETCH_WRITE] = "for a write into it",
};

/* Queries a worker for the history of a block. The response borrows from body, and is all zero after a failure. */
static struct msg_block_history_response query_history(struct curvine *cv, uint64_t worker, const struct rec_block *b,
                                                       struct buf *body)
{
    const struct msg_block_history request = {.inode = b->inode, .index = b->index, .version = b->version};
    struct msg_block_history_response a;
    int r = client_query_worker(cv, worker, MSG_block_history, msg_block_history_desc(), &request, NULL, 0, 0, body);
    return r == 0 && msg_block_history_response_decode(body->p, body->n, &a) == 0
               ? a
               : (struct msg_block_history_response){};
}

uint64_t block_story_holder(struct curvine *cv, uint64_t worker, const struct rec_block *b)
{
    struct buf body cleanup(buf_fini) = {};
    return query_history(cv, worker, b, &body).holder;
}

void block_story(struct curvine *cv, uint64_t worker, const struct rec_block *b, const struct rec_block_state *s,
                 char out[BLOCK_STORY_MAX])
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_block_history_response a = query_history(cv, worker, b, &body);
    const char *since = !s ? "; evicted or freed since" : s->flags & BLOCK_PINNED ? "; pinned" : "";
    char ago[32], how[48] = "fetched";
    if (a.peer)
        snprintf(how, sizeof(how), "copied from worker %016llx", (unsigned long long)a.peer);
    if (a.cause && a.cause < FETCH_CAUSES)
        snprintf(out, BLOCK_STORY_MAX, "%s %s ago %s%s" TEXT_FMT "%s", how,
                 out_format_duration(a.ago_ms, ago, sizeof(ago)), causes[a.cause], a.client.n ? ", " : "",
                 TEXT_ARG(a.client), since);
    else if (s)
        snprintf(out, BLOCK_STORY_MAX, "%s%s",
                 s->epoch ? "written here, then saved to the store" : "cached earlier than the worker remembers",
                 since);
    else
        snprintf(out, BLOCK_STORY_MAX, "the worker remembers no fetch");
}
