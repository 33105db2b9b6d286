/* SPDX-License-Identifier: Apache-2.0 */
/* The operations that the tests of cv bench time. Every page that they write begins with its file and offset. So no
 * system can deduplicate pages, and a read that returns the wrong page fails the benchmark. The test "random" touches
 * no page twice, and runs for 3 s at most. */
#include <fcntl.h>
#include <inttypes.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/hash.h"
#include "cli/bench/bench.h"

#define GOLDEN 0x9e3779b97f4a7c15ull /* odd, with well mixed bits */
#define CREATE (O_WRONLY | O_CREAT | O_EXCL)

static const char *name_of(const struct bench_thread *t, const char *prefix, uint64_t file, char out[BENCH_NAME_SIZE])
{
    snprintf(out, BENCH_NAME_SIZE, "%s-%" PRIu64, prefix, file);
    return t->test->shared ? t->test->shared : out;
}

static int open_file(struct bench_thread *t, uint64_t file, int flags)
{
    struct bench_target *target = t->test->target;
    char name[BENCH_NAME_SIZE];
    return target->open(target, name_of(t, "file", file, name), flags | (t->test->bytes ? target->open_flags : 0),
                        &t->file);
}

/* Closes the thread's file. Returns r if that is an error, or else the result of the close. */
static int close_file(struct bench_thread *t, int r)
{
    int closed = t->test->target->close(t->test->target, t->file);
    return r < 0 ? r : closed;
}

static int write_at(struct bench_thread *t, uint64_t file, uint64_t offset)
{
    struct bench_target *target = t->test->target;
    uint64_t bytes = t->test->bytes, stamp = hash_u64(file + 1) + offset;
    for (uint64_t at = 0; at < bytes; at += BENCH_PAGE)
        put_le64(t->buffer + at, stamp + at);
    for (uint64_t at = 0; at < bytes;) {
        int64_t n = target->write(target, t->file, t->buffer + at, bytes - at, offset + at);
        if (n <= 0)
            return n < 0 ? (int)n : -EIO;
        at += (uint64_t)n;
    }
    return 0;
}

static int read_at(struct bench_thread *t, uint64_t file, uint64_t offset)
{
    struct bench_target *target = t->test->target;
    uint64_t bytes = t->test->bytes, stamp = hash_u64(file + 1) + offset;
    for (uint64_t at = 0; at < bytes;) {
        int64_t n = target->read(target, t->file, t->buffer + at, bytes - at, offset + at);
        if (n <= 0)
            return n < 0 ? (int)n : -ENODATA;
        at += (uint64_t)n;
    }
    for (uint64_t at = 0; at < bytes && !t->test->shared; at += BENCH_PAGE)
        if (get_le64(t->buffer + at) != stamp + at)
            return -CV_BAD_CHECKSUM;
    return 0;
}

/* ---- many files: empty ones, or small ones of test->bytes ------------------------------------------------------- */

static int create_one(struct bench_thread *t, uint64_t i)
{
    int r = open_file(t, i, CREATE);
    return r < 0 ? r : close_file(t, write_at(t, i, 0));
}

static int open_one(struct bench_thread *t, uint64_t i)
{
    int r = open_file(t, i, O_RDONLY);
    return r < 0 ? r : close_file(t, read_at(t, i, 0));
}

static int stat_one(struct bench_thread *t, uint64_t i)
{
    char name[BENCH_NAME_SIZE];
    return t->test->target->stat(t->test->target, name_of(t, "file", i, name));
}

static int rename_one(struct bench_thread *t, uint64_t i)
{
    char from[BENCH_NAME_SIZE], to[BENCH_NAME_SIZE];
    return t->test->target->rename(t->test->target, name_of(t, "file", i, from), name_of(t, "renamed", i, to));
}

static int delete_one(struct bench_thread *t, uint64_t i)
{
    char name[BENCH_NAME_SIZE];
    return t->test->target->unlink(t->test->target, name_of(t, "renamed", i, name));
}

static int remove_one(struct bench_thread *t, uint64_t i)
{
    char name[BENCH_NAME_SIZE];
    return t->test->target->unlink(t->test->target, name_of(t, "file", i, name));
}

static int forget_one(struct bench_thread *t, uint64_t i)
{
    struct bench_target *target = t->test->target;
    if (!target->forget)
        return 0;
    int r = open_file(t, i, O_RDONLY);
    return r < 0 ? r : close_file(t, target->forget(target, t->file));
}

const struct bench_steps bench_create = {.step = create_one};
const struct bench_steps bench_open = {.step = open_one};
const struct bench_steps bench_stat = {.step = stat_one};
const struct bench_steps bench_rename = {.step = rename_one};
const struct bench_steps bench_delete = {.step = delete_one};
const struct bench_steps bench_remove = {.step = remove_one};
const struct bench_steps bench_forget = {.step = forget_one};

/* ---- big files -------------------------------------------------------------------------------------------------- */

static int begin_new(struct bench_thread *t)
{
    return open_file(t, t->number, CREATE);
}

static int begin_writing(struct bench_thread *t)
{
    return open_file(t, t->number, O_WRONLY);
}

static int begin_reading(struct bench_thread *t)
{
    return open_file(t, t->number, O_RDONLY);
}

static int end_writing(struct bench_thread *t)
{
    return close_file(t, bench_stopped() ? -ECANCELED : t->test->target->sync(t->test->target, t->file));
}

static int end_reading(struct bench_thread *t)
{
    return close_file(t, 0);
}

static uint64_t offset_of(const struct bench_thread *t, uint64_t i)
{
    return (t->test->shared ? i : i - t->first) * t->test->bytes;
}

/* Maps operation i to a block, in a random order that visits each block of the thread's share once. So no read finds
 * its page cached by an earlier read. The rounds below permute the numbers up to the next power of two. They repeat
 * until the result is within the share ("cycle walking"). */
static uint64_t shuffled(const struct bench_thread *t, uint64_t i)
{
    uint32_t bits = 64u - (uint32_t)__builtin_clzll(t->count);
    uint64_t mask = (1ull << bits) - 1, x = i - t->first;
    do
        for (int round = 0; round < 3; round++) {
            x = (x * GOLDEN + t->prng.state) & mask;
            x ^= x >> (bits / 2 + 1);
        }
    while (x >= t->count);
    return t->first + x;
}

static int write_next(struct bench_thread *t, uint64_t i)
{
    return write_at(t, t->number, offset_of(t, i));
}

static int read_next(struct bench_thread *t, uint64_t i)
{
    return read_at(t, t->number, offset_of(t, i));
}

static int write_any(struct bench_thread *t, uint64_t i)
{
    return write_next(t, shuffled(t, i));
}

static int read_any(struct bench_thread *t, uint64_t i)
{
    return read_next(t, shuffled(t, i));
}

const struct bench_steps bench_write = {begin_new, write_next, end_writing};
const struct bench_steps bench_read = {begin_reading, read_next, end_reading};
const struct bench_steps bench_random_write = {begin_writing, write_any, end_writing};
const struct bench_steps bench_random_read = {begin_reading, read_any, end_reading};
