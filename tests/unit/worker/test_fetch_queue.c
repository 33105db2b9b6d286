/* SPDX-License-Identifier: Apache-2.0 */
/* The order in which fetches get the only slot of a worker. */
#include "tests/unit/unit.h"

#define worker_attachments_peek no_store
#include "worker/fill/fetch_queue.c" // NOLINT(bugprone-suspicious-include)

const struct ufs *no_store(struct worker_attachments *m, uint32_t attachment)
{
    return NULL;
}

static struct fetch *running;

static void start(struct fetch *f)
{
    ck_assert_ptr_null(running);
    running = f;
}

/* Each letter is a fetch: of a Reader, Ahead, or of a Load. */
static void check_order(const char *arrivals, const char *expected)
{
    static struct worker_options options = {.fill_parallel_total = 1};
    const struct worker_core core = {.options = &options};
    struct fetch fetches[16];
    char order[array_size(fetches) + 1] = "";
    struct fetch_queue q;
    struct loop *loop;
    ck_ok(loop_new(&(struct loop_options){}, &loop));
    fetch_queue_init(&q, loop, &core, NULL);
    for (size_t i = 0; arrivals[i]; i++) {
        fetches[i] = (struct fetch){start, arrivals[i] == 'R' ? UFS_URGENT : arrivals[i] == 'A' ? UFS_AHEAD : UFS_BULK};
        ck_ok(fetch_queue_add(&q, &fetches[i]));
    }
    for (size_t i = 0; arrivals[i]; i++) {
        fetch_queue_run(&q);
        ck_assert_ptr_nonnull(running);
        order[i] = arrivals[running - fetches];
        fetch_queue_end(&q, take(running));
    }
    ck_assert_str_eq(order, expected);
    loop_free(loop);
}

TEST(readers_come_first_then_read_ahead_then_loads)
{
    check_order("LARLAR", "RRAALL");
}

TEST(a_load_gets_one_fetch_in_eight)
{
    check_order("LLRRRRRRRRR", "RRRRRRRLRRL");
}
