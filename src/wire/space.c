/* SPDX-License-Identifier: Apache-2.0 */
/* Sums and describes the parts of the workers' capacity (space.h). */
#include "wire/space.h"

#include <stdio.h>

#include "base/cleanup.h"

struct rec_space space_complete(struct rec_space counted, uint64_t capacity, uint64_t used)
{
    struct rec_space s = {.known = counted.known || !used, .cached = min(used, capacity)};
    s.free = capacity - s.cached;
    s.cached -= s.upload = min(counted.upload, s.cached);
    s.cached -= s.scratch = min(counted.scratch, s.cached);
    s.cached -= s.pinned = min(counted.pinned, s.cached);
    return s;
}

void space_add(struct rec_space *sum, const struct rec_space *s)
{
    sum->known &= s->known;
    sum->cached += s->cached;
    sum->pinned += s->pinned;
    sum->upload += s->upload;
    sum->scratch += s->scratch;
    sum->trash += s->trash;
    sum->free += s->free;
}

const char *space_held_text(const struct rec_space *s, char out[SPACE_TEXT_SIZE])
{
    const uint64_t bytes[] = {s->pinned, s->upload, s->scratch, s->trash};
    char sizes[array_size(bytes)][24];
    for (size_t i = 0; i < array_size(bytes); i++)
        format_size(bytes[i], sizes[i], sizeof(sizes[i]));
    snprintf(out, SPACE_TEXT_SIZE, "%s pinned, %s waiting for upload, %s scratch, %s trash", sizes[0], sizes[1],
             sizes[2], sizes[3]);
    return out;
}

const char *space_advice(const struct rec_space *s, char out[SPACE_TEXT_SIZE])
{
    const struct {
        uint64_t bytes;
        const char *holder, *action;
    } parts[] = {
        {s->pinned, "pinned files hold", "cv unpin frees that"},
        {s->upload, "files that wait for upload hold", "cv sync status shows them"},
        {s->scratch, "scratch space holds", "cv fs du shows the files to delete"},
        {s->trash, "the trash holds", "cv trash purge frees that"},
    };
    size_t most = 0;
    char size[24], capacity[24];
    for (size_t i = 1; i < array_size(parts); i++)
        most = parts[i].bytes > parts[most].bytes ? i : most;
    if (!s->known || parts[most].bytes <= space_capacity(s) / 10)
        return NULL;
    snprintf(out, SPACE_TEXT_SIZE, "%s %s of %s: %s", parts[most].holder,
             format_size(parts[most].bytes, size, sizeof(size)),
             format_size(space_capacity(s), capacity, sizeof(capacity)), parts[most].action);
    return out;
}
