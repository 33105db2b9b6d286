/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limits the rate of history entries from each source. A source may add a burst of entries, and its allowance refills
 * over time. Further entries are merged into one, until the source pauses or ten seconds have passed. Merged removals
 * keep their count and their common directory. So an rm -r of an hour takes about 1,700 of the 20,000 entries that fit.
 */
#include "base/hash.h"
#include "master/history/history_internal.h"

#define PAUSE_NS (2 * NS_PER_S)
#define MERGE_NS (10 * NS_PER_S)

static const struct {
    uint32_t burst_part; /* the stream's burst is bound(history_burst) divided by this */
    uint64_t earn_ns;    /* the time after which a source may add one more entry */
} rules[HISTORY_STREAMS] = {
    [HISTORY_SLOW] = {1, NS_PER_S},
    [HISTORY_EVENTS] = {4, 10 * NS_PER_S},
    [HISTORY_LOG_LINES] = {4, 60 * NS_PER_S},
    [HISTORY_REMOVALS] = {1, 10 * NS_PER_S},
};

static void end_merging(struct master_history *h, struct history_source *s)
{
    struct rec_history_entry e;
    if (s->merged.n && rec_history_entry_decode(s->merged.p, s->merged.n, &e) == 0)
        history_pages_add(h, s->stream, &e);
    buf_fini(&s->merged);
    s->merged = (struct buf){};
}

/* Finds or adds the rate limit of the entry's source, which its user, role, host and key identify. Renames count
 * separately, since programs save files that way. A new source replaces the one whose limit is replenished earliest. */
static struct history_source *source_of(struct master_history *h, enum history_stream stream,
                                        const struct rec_history_entry *e)
{
    const uint64_t who = hash_u64(e->user) + hash_u64(stream << 9 | (e->new_path.n > 0) << 8 | e->role);
    const uint64_t id = hash_bytes(hash_bytes(who, e->host.p, e->host.n), e->key.p, e->key.n);
    struct history_source *rested = h->sources;
    for (struct history_source *s = h->sources; s < h->sources + HISTORY_SOURCES; s++) {
        if (s->id == id)
            return s;
        rested = s->rested_ns < rested->rested_ns ? s : rested;
    }
    end_merging(h, rested);
    *rested = (struct history_source){.id = id, .stream = stream};
    return rested;
}

/* Returns the longest common ancestor of both paths, which may be one of them. An empty b is ignored. */
static struct text path_above(struct text a, struct text b)
{
    uint32_t common = 1;
    for (uint32_t i = 1; i <= min(a.n, b.n) && a.p[i - 1] == b.p[i - 1]; i++)
        if ((i == a.n || a.p[i] == '/') && (i == b.n || b.p[i] == '/'))
            common = i;
    return b.n ? (struct text){a.p, common} : a;
}

static void merge_removal(struct rec_history_entry *e, const struct rec_history_entry *before)
{
    const struct text above = path_above(path_above(path_above(e->path, e->new_path), before->path), before->new_path);
    if (!text_equal(above, e->path) || text_equal(above, before->path) || !text_equal(e->op, TEXT(REMOVAL_REMOVE)))
        e->op = TEXT(REMOVAL_SEVERAL);
    e->path = above;
    e->new_path = TEXT("");
    e->count += before->count;
    e->pid = e->pid == before->pid ? e->pid : 0;
    e->program = text_equal(e->program, before->program) ? e->program : TEXT("");
}

static void merge(struct history_source *s, struct rec_history_entry e, uint64_t now_ns)
{
    struct buf merged = {};
    struct rec_history_entry before;
    if (!s->merged.n || rec_history_entry_decode(s->merged.p, s->merged.n, &before) < 0)
        s->began_ns = now_ns;
    else if (s->stream == HISTORY_REMOVALS)
        merge_removal(&e, &before);
    else
        e.skipped += before.skipped + 1;
    s->latest_ns = now_ns;
    (void)rec_history_entry_encode(&e, &merged);
    buf_fini(&s->merged);
    s->merged = merged;
}

void history_add(struct master_history *h, enum history_stream stream, const struct rec_history_entry *e)
{
    const uint64_t now_ns = clock_ns(), earn_ns = rules[stream].earn_ns;
    struct history_source *s = source_of(h, stream, e);
    if (s->rested_ns + earn_ns > now_ns + bound(history_burst) / rules[stream].burst_part * earn_ns)
        return merge(s, *e, now_ns);
    s->rested_ns = max(s->rested_ns, now_ns) + earn_ns;
    history_pages_add(h, stream, e);
}

void history_floods_end(struct master_history *h, bool all)
{
    const uint64_t now_ns = clock_ns();
    for (struct history_source *s = h->sources; s < h->sources + HISTORY_SOURCES; s++)
        if (s->merged.n && (all || now_ns >= s->latest_ns + PAUSE_NS || now_ns >= s->began_ns + MERGE_NS))
            end_merging(h, s);
}
