/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the states of one file's blocks from the workers, page by page (block_states.h). */
#include "cli/fs/block_states.h"

#include <errno.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/rpc/client_query.h"

int block_states_init(struct block_states *s, struct curvine *cv, const struct cluster_map *map, uint64_t inode)
{
    *s = (struct block_states){.cv = cv, .map = map, .inode = inode};
    s->bodies = calloc(map->count + 1, sizeof(*s->bodies));
    s->responses = calloc(map->count + 1, sizeof(*s->responses));
    s->errors = calloc(map->count + 1, sizeof(*s->errors));
    return s->bodies && s->responses && s->errors ? 0 : -ENOMEM;
}

void block_states_fini(struct block_states *s)
{
    for (unsigned w = 0; s->bodies && w < s->map->count; w++)
        buf_fini(&s->bodies[w]);
    free(s->bodies);
    free(s->responses);
    free(s->errors);
    *s = (struct block_states){};
}

int block_states_find(struct block_states *s, unsigned w, uint32_t index, struct rec_block_state *ret)
{
    if (!s->map->workers[w].up)
        return -CV_UNREACHABLE;
    struct msg_block_list_response *a = &s->responses[w];
    while (s->errors[w] == 0 && (s->bodies[w].n == 0 || (a->next && a->next <= index))) {
        struct msg_block_list request = {.inode = s->inode, .first = s->bodies[w].n ? a->next : 0};
        s->bodies[w].n = 0;
        int r = client_query_worker(s->cv, s->map->workers[w].worker, MSG_block_list, msg_block_list_desc(), &request,
                                    NULL, 0, 0, &s->bodies[w]);
        s->errors[w] = r ? r : msg_block_list_response_decode(s->bodies[w].p, s->bodies[w].n, a);
    }
    if (s->errors[w] < 0)
        return s->errors[w];
    rec_for_each (block_state, b, &a->blocks)
        if (b.index == index) {
            *ret = b;
            return 0;
        }
    return -ENOENT;
}
