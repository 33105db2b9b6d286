/* SPDX-License-Identifier: Apache-2.0 */
/* The shadow of an upload, on a fake library whose requests end in any order. A writer changes each block as soon as it
 * may. */
static enum mutant { NONE, trusts_live_read, copied_too_soon } mutant;
#define SHADOW_MUTANT(name)     (mutant == (name))
#define CHUNK_BYTES             24u
#define writeback_reader_submit fake_submit
#define writeback_reader_cancel fake_cancel
#include "mutated/worker/writeback/writeback_cow.c" // NOLINT(bugprone-suspicious-include)

#include "base/random.h"
#include "tests/unit/unit.h"

#define SHIFT 6
#define SIZE  500u
#define READS 3

struct curvine_file {
    uint8_t bytes[SIZE];
    uint64_t size;
    bool open;
};

static struct scene {
    struct prng prng;
    struct writeback_cow cow;
    struct curvine_file held, live, copy;
    struct writeback_request *running[READS + 1];
    struct reader {
        struct cow_read read;
        uint8_t bytes[SIZE];
        uint32_t offset, n; /* n 0: idle */
    } readers[READS];
    uint32_t count, space, sent; /* sent: the store has the bytes below */
    bool wrong, stopped;
} scene;

static uint32_t roll(uint32_t n)
{
    return prng_below(&scene.prng, n);
}

void fake_submit(struct writeback_reader *r, struct writeback_request *q)
{
    assert(scene.count < array_size(scene.running));
    scene.running[scene.count++] = q;
}

void fake_cancel(struct writeback_request *q)
{
    scene.space = 0;
}

static int execute(struct curvine_request *c)
{
    if (c->op == CURVINE_CREATE || c->op == CURVINE_RELEASE) {
        c->file = &scene.copy;
        scene.copy.open = c->op == CURVINE_CREATE;
        return 0;
    }
    if (c->op == CURVINE_READ) {
        const uint64_t left = c->file->size - min(c->file->size, c->offset), n = min((uint64_t)c->length, left);
        memcpy(c->buffer, c->file->bytes + c->offset, n);
        return (int)n;
    }
    if (c->value.n > scene.space)
        return -ENOSPC;
    scene.space -= (uint32_t)c->value.n;
    memcpy(c->file->bytes + c->offset, c->value.p, c->value.n);
    c->file->size = max(c->file->size, c->offset + c->value.n);
    return (int)c->value.n;
}

static void end_a_request(void)
{
    const uint32_t k = roll(scene.count);
    struct writeback_request *q = scene.running[k];
    scene.running[k] = scene.running[--scene.count];
    q->request.result = execute(&q->request);
    q->done(q);
}

static bool will_read(struct writeback_cow *s, uint64_t offset, uint64_t n)
{
    return offset + n > scene.sent;
}

static void writer_changes(struct writeback_cow *s)
{
    for (uint64_t at = s->copied_first << SHIFT; at < SIZE && at >> SHIFT < s->copied_end; at++)
        scene.live.bytes[at] = 0xff;
    if (s->copied_end == UINT64_MAX && roll(2))
        scene.live.size = min(scene.live.size, s->copied_first << SHIFT);
}

static void read_ended(struct cow_read *rd, int result)
{
    struct reader *r = container_of(rd, struct reader, read);
    scene.wrong |= result ? result != -ESTALE || r->offset >= scene.sent
                          : memcmp(r->bytes, scene.held.bytes + r->offset, r->n) != 0;
    r->n = 0;
}

static void begin_read(struct reader *r)
{
    if (r->n)
        return;
    r->offset = roll(SIZE);
    r->n = 1 + roll(SIZE - r->offset);
    r->read = (struct cow_read){r->offset, r->n, r->bytes, read_ended};
    writeback_cow_read(&scene.cow, &r->read);
}

static void has_stopped(struct writeback_cow *s)
{
    scene.stopped = true;
}

static bool reads_the_held_state(uint64_t seed)
{
    scene =
        (struct scene){.prng = {seed}, .held.size = SIZE, .space = seed % 50 ? SIZE : 100, .sent = seed % 3 ? 0 : 150};
    for (uint32_t at = 0; at < SIZE; at++)
        scene.held.bytes[at] = at / 100 % 2 == seed % 2 ? 0 : (uint8_t)(1 + roll(200));
    scene.live = scene.held;
    scene.cow = (struct writeback_cow){
        .live = &scene.live, .size = SIZE, .block_shift = SHIFT, .will_read = will_read, .copied = writer_changes};
    for (uint32_t steps = roll(300); steps; steps--) {
        const uint32_t what = roll(8), block = roll(10);
        if (what == 0)
            writeback_cow_want(&scene.cow, block, roll(4) ? block + 1 : UINT64_MAX);
        else if (what < 3)
            begin_read(&scene.readers[roll(READS)]);
        else if (scene.count)
            end_a_request();
    }
    while (scene.count > (scene.cow.busy ? 1u : 0u))
        end_a_request();
    writeback_cow_stop(&scene.cow, has_stopped);
    while (scene.count)
        end_a_request();
    return !scene.wrong && scene.stopped && !scene.copy.open;
}

TEST(reads_give_the_held_state_while_copied_blocks_change)
{
    mutant = NONE;
    for (uint64_t seed = 1; seed <= 300; seed++)
        ck_assert_msg(reads_the_held_state(seed), "seed %" PRIu64, seed);
}

TEST(each_mutant_is_caught)
{
    for (mutant = trusts_live_read; mutant <= copied_too_soon; mutant++)
        for (uint64_t seed = 1; reads_the_held_state(seed); seed++)
            ck_assert_msg(seed < 300, "mutant %d survives", mutant);
}
