/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a file's blocks to a scratch file before writers change them, so that an upload reads one state. */
#include "worker/writeback/writeback_cow.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "wire/meta_flags.h"

#ifndef CHUNK_BYTES
#define CHUNK_BYTES (4u << 20)
#endif

enum cow_state { LIVE, COPIED, SKIPPED };

static uint64_t block_count(const struct writeback_cow *s)
{
    return s->size ? ((s->size - 1) >> s->block_shift) + 1 : 0;
}

static uint64_t block_end(const struct writeback_cow *s, uint64_t offset)
{
    return min(((offset >> s->block_shift) + 1) << s->block_shift, s->size);
}

static enum cow_state state_at(const struct writeback_cow *s, uint64_t offset)
{
    assert(offset < s->size);
    return s->states ? s->states[offset >> s->block_shift] : LIVE;
}

/* ---- reading ---------------------------------------------------------------------------------------------------- */

/* Returns how many of the n bytes lie in blocks with the same state as the first. */
static uint64_t run_length(const struct writeback_cow *s, uint64_t offset, uint64_t n)
{
    uint64_t end = s->states ? offset : offset + n;
    while (end < offset + n && state_at(s, end) == state_at(s, offset))
        end = block_end(s, end);
    return min(end - offset, n);
}

/* Handles the end of one partial read. The read is repeated if one of its blocks was copied aside while it ran, because
 * a writer may then have changed that block. */
static void piece_read(struct writeback_request *q)
{
    struct cow_read *rd = container_of(q, struct cow_read, request);
    struct writeback_cow *s = rd->cow;
    const uint32_t n = q->request.length;
    const bool was_live = q->request.file == s->live;
    if (was_live && (state_at(s, rd->offset) != LIVE || run_length(s, rd->offset, n) < n))
        return writeback_cow_read(s, rd);
    if (q->request.result != (int)n)
        return rd->done(rd, was_live && q->request.result < 0 ? q->request.result : -ESTALE);
    s->read_bytes += n;
    rd->offset += n;
    rd->p += n;
    rd->n -= n;
    rd->was_read = NULL;
    if (rd->n)
        writeback_cow_read(s, rd);
    else
        rd->done(rd, 0);
}

static void piece_was_read(struct writeback_request *q)
{
    struct cow_read *rd = container_of(q, struct cow_read, request);
    rd->was_read(rd);
}

void writeback_cow_read(struct writeback_cow *s, struct cow_read *rd)
{
    assert(!s->stopped && rd->n && rd->offset + rd->n <= s->size);
    const enum cow_state state = state_at(s, rd->offset);
    if (state == SKIPPED)
        return rd->done(rd, -ESTALE);
    rd->cow = s;
    rd->request = (struct writeback_request){{.op = CURVINE_READ,
                                              .file = state == LIVE ? s->live : s->file,
                                              .offset = rd->offset,
                                              .length = (uint32_t)run_length(s, rd->offset, rd->n),
                                              .buffer = rd->p},
                                             piece_read};
    assert(rd->request.request.file);
    if (rd->was_read && rd->request.request.length == rd->n && s->read_bytes) /* the first read has to open a block */
        rd->request.was_read = piece_was_read;
    writeback_reader_submit(s->reader, &rd->request);
}

/* ---- copying ---------------------------------------------------------------------------------------------------- */

static void request_ended(struct writeback_request *q);

static void submit(struct writeback_cow *s, const struct curvine_request *request)
{
    assert(!s->busy);
    s->busy = true;
    s->request = (struct writeback_request){*request, request_ended};
    writeback_reader_submit(s->reader, &s->request);
}

static void copy_failed(struct writeback_cow *s, int error)
{
    s->failed = true;
    log_warn(error, "cannot copy blocks of inode %" PRIu64 " for its upload, so changes of that file wait", s->inode);
}

/* Reports the range of blocks that were copied aside, and that writers may now change. The range includes neighbouring
 * blocks that need no further copy, so that changing those needs no request. */
static void report_copied(struct writeback_cow *s)
{
    const uint64_t count = block_count(s);
    uint64_t first = s->wanted_first, end = first;
    while (first && s->states[first - 1] != LIVE)
        first--;
    while (end < count && s->states[end] != LIVE)
        end++;
    assert(end >= s->wanted_end);
    s->copied_first = first;
    s->copied_end = end < count ? end : UINT64_MAX;
    free(take(s->chunk));
    s->copied(s);
}

static void copy_next(struct writeback_cow *s)
{
    const uint64_t end = min(s->wanted_end << s->block_shift, s->size);
    for (; s->at < end; s->at = block_end(s, s->at)) {
        const uint64_t block = s->at >> s->block_shift, start = block << s->block_shift;
        if (s->states[block] == LIVE && !s->will_read(s, start, block_end(s, start) - start))
            s->states[block] = SKIPPED;
        if (s->states[block] == LIVE)
            break;
    }
    if (s->at >= end)
        return report_copied(s);
    if (!s->file)
        return submit(
            s, &(struct curvine_request){
                   .op = CURVINE_CREATE, .inode = CURVINE_ROOT, .mode = 0600, .flags = O_RDWR | O_EXCL | OPEN_UNNAMED});
    if (!s->chunk && !(s->chunk = malloc(CHUNK_BYTES)))
        return copy_failed(s, -ENOMEM);
    const uint32_t n = (uint32_t)min(block_end(s, s->at) - s->at, (uint64_t)CHUNK_BYTES);
    submit(s, &(struct curvine_request){
                  .op = CURVINE_READ, .file = s->live, .offset = s->at, .length = n, .buffer = s->chunk});
}

/* Writes a chunk to the copy. Of a chunk of zeros only the last byte is written, since holes take no space. */
static void write_chunk(struct writeback_cow *s, uint32_t n)
{
    const uint32_t skip = !s->chunk[0] && memcmp(s->chunk, s->chunk + 1, n - 1) == 0 ? n - 1 : 0;
    s->read_bytes += n;
    s->at += skip;
    submit(s, &(struct curvine_request){.op = CURVINE_WRITE,
                                        .file = s->file,
                                        .offset = s->at,
                                        .value = {(const char *)s->chunk + skip, n - skip}});
}

static void chunk_written(struct writeback_cow *s, uint32_t n)
{
    assert(state_at(s, s->at) == LIVE);
    if (s->at + n == block_end(s, s->at))
        s->states[s->at >> s->block_shift] = COPIED;
    s->at += n;
    copy_next(s);
}

static void request_ended(struct writeback_request *q)
{
    struct writeback_cow *s = container_of(q, struct writeback_cow, request);
    const struct curvine_request *c = &q->request;
    s->busy = false;
    if (c->op == CURVINE_CREATE && c->result >= 0)
        s->file = c->file;
    if (s->stopped)
        writeback_cow_stop(s, s->stopped);
    else if (c->op == CURVINE_CREATE && s->file)
        copy_next(s);
    else if (c->op == CURVINE_READ && c->result == (int)c->length)
        write_chunk(s, c->length);
    else if (c->op == CURVINE_WRITE && c->result == (int)c->value.n)
        chunk_written(s, (uint32_t)c->result);
    else
        copy_failed(s, c->result < 0 ? c->result : -ESTALE);
}

void writeback_cow_want(struct writeback_cow *s, uint64_t first, uint64_t end)
{
    if (s->busy || s->failed || s->stopped || first >= end || (s->copied_first <= first && end <= s->copied_end))
        return;
    if (!s->states && !(s->states = calloc(block_count(s) + 1, 1)))
        return copy_failed(s, -ENOMEM);
    s->wanted_first = min(first, block_count(s));
    s->wanted_end = min(end, block_count(s));
    s->at = s->wanted_first << s->block_shift;
    copy_next(s);
}

void writeback_cow_stop(struct writeback_cow *s, void (*stopped)(struct writeback_cow *s))
{
    s->stopped = stopped;
    if (s->busy)
        return writeback_reader_cancel(&s->request);
    if (s->file)
        return submit(s, &(struct curvine_request){.op = CURVINE_RELEASE, .file = take(s->file)});
    free(take(s->states));
    free(take(s->chunk));
    stopped(s);
}
