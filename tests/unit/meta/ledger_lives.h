/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Plays a job in the world of ledger_world.h, with several seeds or with a deliberate bug. Include it first.
 * WRITEBACK_SEEDS=n plays more seeds, from WRITEBACK_SEED on. WRITEBACK_TRACE=1 and WRITEBACK_SHOW=1 explain a failure.
 * WRITEBACK_MUTANT=n plays them with that deliberate bug, to find a seed that catches it.
 */
#pragma once

#include "tests/unit/meta/ledger_mutants.h"

#include <sys/wait.h>

#include "tests/unit/meta/ledger_world.h"

static inline void saves_sparse(struct world *w, const char *key)
{
    writes(w, key, REWRITES);
    const struct thing *t = find(w->names, key);
    DO(w, setattr, .inode = t->inode, .handle = t->handle, .valid = SETATTR_SIZE, .size = 2ull << 30);
    closes(w, key, CLOSES);
}

static const char *live(void (*job)(struct world *), uint64_t seed)
{
    world_dirty_age = "10h";
    world_uri = hash_u64(seed) % 5 < 2 ? "file:///b" : "s3://b";
    bounds_lower(seed % 4 == 3 ? "writeback_page=2" : "writeback_page=128");
    bounds_lower(seed % 3 == 2 ? "writeback_early_bytes=2097152" : "writeback_early_bytes=67108864");
    return play(job, seed, ATTACHMENT_FS);
}

static void live_seeds(void (*job)(struct world *), const char *seeds)
{
    const uint64_t first = strtoull(getenv("WRITEBACK_SEED") ?: "1", NULL, 10),
                   count = strtoull(getenv("WRITEBACK_SEEDS") ?: seeds, NULL, 10);
    uint32_t failed = 0;
    mutant = (enum mutant)strtoul(getenv("WRITEBACK_MUTANT") ?: "0", NULL, 10);
    for (uint64_t seed = first; seed < first + count && failed < 8; seed++) {
        TRACE("seed %" PRIu64, seed);
        const char *why = live(job, seed);
        if (*why)
            fprintf(stderr, "WRITEBACK_SEED=%" PRIu64 " in %s%s: %s\n", seed, world_uri,
                    has_neighbours ? " with neighbours" : "", why);
        failed += *why != '\0';
    }
    ck_assert_uint_eq(failed, 0);
}

struct catcher {
    void (*job)(struct world *);
    uint64_t seed; /* the search begins there */
};

/* Some end in an assertion, so each lives in a process of its own. */
static bool is_caught(const struct catcher *catchers, enum mutant m, uint64_t seed)
{
    int status;
    const pid_t child = fork();
    if (child == 0) {
        mutant = m;
        close(STDERR_FILENO);
        _exit(*live(catchers[m].job, seed) != '\0');
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    return status != 0;
}

static void catch_mutants(const struct catcher *catchers, enum mutant from, enum mutant to)
{
    uint32_t living = 0;
    for (enum mutant m = from; m < to; m++) {
        ck_assert(catchers[m].job);
        const uint64_t first = catchers[m].seed ?: 1, end = first + 60;
        uint64_t seed = first;
        while (seed < end && !is_caught(catchers, m, seed))
            seed++;
        if (seed > first)
            fprintf(stderr, "mutant %d %s seed %" PRIu64 "\n", m, seed < end ? "needs" : "lives up to", seed);
        living += seed == end;
    }
    ck_assert_uint_eq(living, 0);
}
