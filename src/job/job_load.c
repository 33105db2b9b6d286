/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the jobs load, pin and verify. Each block of a file is one unit of work, a *part*: the worker that owns the
 * block fetches or checks it. With JOB_EVERYWHERE a block is a part for each worker. These parts follow each
 * other, so the workers copy a block from each other while it is fetched.
 *
 * After a timeout, an ended session or a change of the leader, a load tries a block at least three times.
 */
#include <stdio.h>

#include "attachment/tier.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/rpc/client_questions.h"
#include "job/job_pass.h"
#include "wire/data_flags.h"
#include "wire/replica.h"
#include "wire/written_copy.h"

#define BLOCK_MS         300000 /* one attempt at a block */
#define AGAIN_MS         1000
#define CHUNK            (1u << 20)
#define STEPS_PER_SECOND 8 /* under a rate limit, a block is fetched in so many requests a second */
/* Blocks above this size have their own, lower limit of concurrent fetches. A few of them saturate the network, and
 * with more the fetches would miss their deadlines. */
#define LARGE_BYTES (4u << 20)
#define TRIES       3

/* One unit of work: the bytes [begin, end) of a block. */
struct part {
    struct block_place place;
    uint32_t begin, end;
    uint64_t worker; /* the worker that must get the block; 0: the block's owner, or one of its replicas */
    bool counts;     /* the part's bytes count towards the file's progress */
    /* The error of the first attempt, which load_group() made at requested_ms. 0: there was no such attempt, or it is
     * ignored because the worker was lost or had no space. */
    int error;
    uint64_t requested_ms;
    uint64_t replicas[REPLICAS_MAX]; /* the workers of a written block */
};

static bool is_among(uint64_t worker, const uint64_t *workers, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (workers[i] == worker)
            return true;
    return false;
}

/* Returns a file's part with this number. With JOB_EVERYWHERE each block has a part for each worker. A written block
 * that may have no host copies is handled only once, so its other parts are empty. */
static struct part part_of(const struct job_pass *p, const struct job_item *item, uint32_t number)
{
    const uint32_t place = number % job_copies(p);
    struct part part = ((const struct part *)item->data)[number / job_copies(p)];
    part.counts = place == job_copies(p) - 1;
    if (p->everyone.n && (!part.place.written || part.place.copy_version))
        part.worker = ((const uint64_t *)(const void *)p->everyone.p)[place];
    else if (!part.counts)
        part.end = part.begin;
    if (part.place.copy_version && !is_among(part.worker, part.replicas, REPLICAS_MAX)) {
        part.place.block.copy_version = part.place.copy_version;
        part.place.block.holder = part.place.worker;
    }
    part.place.worker = part.worker ?: part.place.worker;
    return part;
}

static uint32_t chunks_of(uint32_t begin, uint32_t end)
{
    return (end + CHUNK - 1) / CHUNK - begin / CHUNK;
}

/* Returns whether the error is one of the transient ones that a failover can cause. */
static bool is_passing(int r)
{
    return r == -CV_DEADLINE || r == -CV_SESSION_ENDED || r == -CV_NOT_LEADER;
}

/* Sends a part's request to its worker. The block's owner stands in for a worker that has gone down since the pass
 * began. */
static int request_from_holder(struct job_pass *p, const struct part *part, struct job_call *c)
{
    const struct block_place *place = &part->place;
    uint64_t owner = part->worker;
    c->timeout_ms = BLOCK_MS;
    return place->written ? job_workers_call(p, place->worker, c)
                          : job_workers_call_owner(p, place->block.inode, place->block.index, &owner, c);
}

/* ---- the parts of a file ---------------------------------------------------------------------------------------- */

struct splitting {
    struct job_pass *pass;
    struct buf parts;
    uint64_t bytes;
    bool is_unfinished; /* a written block cannot be copied to every worker */
};

static int add_part(const struct block_place *place, void *arg)
{
    struct splitting *c = arg;
    const struct rec_block *b = &place->block;
    const struct job_range range = job_range_of(c->pass->spec, b->file_bytes);
    const struct job_pass *p = c->pass;
    /* No copy of a written block is pinned, since nothing would unpin it after the next write. */
    const bool copies = place->written && p->everyone.n && p->began.job.kind != JOB_PIN;
    c->is_unfinished |= copies && !place->copy_version && b->file_bytes >= WRITTEN_COPY_BYTES_MIN;
    /* Written data exists only in the cache, so a load skips it unless it makes copies, but a verify checks it. */
    const bool is_handled = place->written && (p->began.job.kind == JOB_VERIFY || (copies && place->copy_version));
    const uint32_t length = is_handled ? b->valid_length : b->base_length;
    const uint64_t start = (uint64_t)b->index * b->block_bytes;
    const uint64_t begin = max(range.begin, start), end = min(range.end, start + length);
    if (begin >= end)
        return 0;
    struct part part = {*place, (uint32_t)(begin - start), (uint32_t)(end - start)};
    part.place.copy_version = copies ? place->copy_version : 0;
    for (size_t i = min(place->replicas.n / 8, (uint32_t)REPLICAS_MAX); copies && i-- > 0;) {
        part.replicas[i] = get_le64(place->replicas.p + 8 * i);
        if (is_among(part.replicas[i], (const void *)p->everyone.p, job_copies(p)))
            part.place.worker = part.replicas[i];
    }
    c->bytes += end - begin;
    return buf_append(&c->parts, &part, sizeof(part));
}

static int add_parts(struct splitting *c, const struct job_item *item)
{
    static const struct cluster_map no_map; /* empty, because each part looks up its worker only when it runs */
    const struct job_layout known = job_layouts_find(c->pass, item), *l = &known;
    if (!l->base_version)
        return cluster_each_block(c->pass->cv, &no_map, item->inode, add_part, c);
    const struct rec_layout layout = {.base_version = l->base_version,
                                      .base_bytes = l->size,
                                      .block_shift = l->block_shift,
                                      .attachment = l->attachment};
    return cluster_layout_blocks(&no_map, &(struct rec_attr){.inode = item->inode, .size = l->size}, &layout, add_part,
                                 c);
}

static int split_file(void *pass, struct job_item *item)
{
    struct job_pass *p = pass;
    struct splitting c = {.pass = p};
    int r = item->bytes ? -CV_DEADLINE : 0;
    for (unsigned i = 0; is_passing(r) && i < TRIES; i++) {
        c.bytes = c.parts.n = 0;
        r = add_parts(&c, item);
    }
    item->data = c.parts.p;
    const uint64_t parts = c.parts.n / sizeof(struct part) * job_copies(p);
    item->parts = (uint32_t)parts;
    if (r == 0 && parts > UINT32_MAX)
        r = -EFBIG;
    if (r < 0)
        return job_run_note(p->run, item, r, "find its blocks: %s", cv_error_text(r));
    if (c.is_unfinished)
        (void)job_run_note(p->run, item, 0,
                           "its written data is only on its replicas, because a program still writes it");
    if (p->began.job.kind != JOB_VERIFY)
        job_run_resize(p->run, item, c.bytes);
    return 0;
}

/* Returns whether the job handles all bytes of a hub's file. The item must have parts. */
static bool is_whole_file_of_hub(const struct job_pass *p, const struct job_item *item)
{
    const struct rec_block *b = &((const struct part *)item->data)->place.block;
    const struct job_range range = job_range_of(p->spec, b->file_bytes);
    return job_digest_is_hub(p, b->attachment) && range.end - range.begin == b->file_bytes;
}

/* ---- load and pin ----------------------------------------------------------------------------------------------- */

/* Fetches a block within an adaptive limit on concurrent fetches (slots). A block that is being fetched cannot be
 * evicted, so a small cache takes fewer blocks at once than there are threads. A block that finds no space lowers the
 * limit, and is fetched again when others are done. Successes raise the limit again. */
static int fill_in_slot(struct job_pass *p, const struct part *part, struct job_call *c)
{
    int r;
    bool again;
    const bool large = part->end - part->begin > LARGE_BYTES;
    pthread_mutex_lock(&p->mutex);
    do {
        while (p->slots_used >= p->slots_open || (large && !p->large_slots))
            pthread_cond_wait(&p->slot_free, &p->mutex);
        const bool alone = p->slots_open == 1;
        p->slots_used++;
        p->large_slots -= large;
        pthread_mutex_unlock(&p->mutex);
        r = *client_thread.give_up ? -ECANCELED : request_from_holder(p, part, c);
        pthread_mutex_lock(&p->mutex);
        p->slots_used--;
        p->large_slots += large;
        again = r == -CV_NO_SPACE && !alone;
        if (again) {
            p->slots_open = max(min(p->slots_open - 1, p->slots_used), 1u);
            p->slots_good = 0;
        } else if (r == 0 && ++p->slots_good > p->slots_open && p->slots_open < p->threads) {
            p->slots_open++;
            p->slots_good = 0;
        }
        pthread_cond_broadcast(&p->slot_free);
    } while (again);
    pthread_mutex_unlock(&p->mutex);
    return r;
}

/* Fetches a block, and retries until the job's deadline, which counts from the last progress. Adds to *fetched. */
static int fill_with_retries(struct job_pass *p, const struct part *part, const struct msg_block_fill *m,
                             uint64_t *fetched)
{
    uint64_t moved_ms = part->error ? part->requested_ms : clock_ms();
    for (unsigned failures = 0, attempt = 0;; attempt++) {
        struct msg_block_fill_response a = {};
        struct job_call c cleanup(job_call_fini) = {MSG_block_fill, m, &a};
        const int r = !attempt && part->error ? part->error : fill_in_slot(p, part, &c);
        /* If several workers load this block, they may wait for one download from the store. `missed` counts its bytes
         * for one of them, while `filled` would count them for each. */
        *fetched += part->worker ? a.missed : a.filled;
        moved_ms = r == -CV_STORE_WORKS ? clock_ms() : moved_ms;
        if (r == -CV_STORE_WORKS || (is_passing(r) && ++failures < TRIES) ||
            (r == -CV_NO_SPACE && clock_ms() < moved_ms + job_deadline_ms(p->cv) && job_workers_await_trash(p)))
            continue;
        if (r != -CV_DEADLINE || clock_ms() >= moved_ms + job_deadline_ms(p->cv) || job_run_wait(p->run, AGAIN_MS))
            return r;
    }
}

static struct msg_block_fill request_of(const struct job_pass *p, const struct part *part, uint32_t begin, uint32_t end)
{
    const uint32_t tiers = p->began.job.flags >> JOB_TIERS_SHIFT & TIER_SET_ALL;
    return (struct msg_block_fill){.block = part->place.block,
                                   .first = begin / CHUNK,
                                   .count = chunks_of(begin, end),
                                   .flags = BLOCK_LOAD | BLOCK_PATIENT |
                                            (p->began.job.kind == JOB_PIN ? BLOCK_PIN : 0) |
                                            (part->worker ? BLOCK_HOST_COPY : 0) | tiers << BLOCK_TIERS_SHIFT};
}

static int fill_range(struct job_pass *p, struct job_item *item, const struct part *part, uint32_t begin, uint32_t end)
{
    const struct msg_block_fill m = request_of(p, part, begin, end);
    const uint32_t length = part->place.copy_version ? m.block.valid_length : m.block.base_length;
    const uint64_t cost = job_run_limit(p->run) ? min(m.count * CHUNK, length - m.first * CHUNK) : 0;
    uint64_t fetched = 0;
    int r = cost ? job_run_pace(p->run, cost, UINT32_MAX) : 0;
    r = r ? r : fill_with_retries(p, part, &m, &fetched);
    job_run_refund(p->run, cost - min(cost, fetched));
    if (r < 0)
        return job_run_note(p->run, item, r, "fetch block %u: %s%s", m.block.index, cv_error_text(r),
                            r == -EACCES || r == -CV_UFS_FAILED ? "; cv top events shows the store's message" : "");
    /* A load counts as unsaved_bytes the written data that it has put on every worker. */
    const uint32_t bytes = part->counts ? end - begin : 0;
    job_run_count(p->run, item,
                  &(struct rec_job_counters){
                      .bytes = bytes, .moved_bytes = fetched, .unsaved_bytes = part->place.copy_version ? bytes : 0});
    return 0;
}

static int load_part(void *pass, struct job_item *item, uint32_t number)
{
    struct job_pass *p = pass;
    const struct part one = part_of(p, item, number), *part = &one;
    int r = 0;
    for (uint32_t at = part->begin, end; r == 0 && at < part->end; at = end) {
        const uint64_t limit = job_run_limit(p->run),
                       step_end = (at / CHUNK + limit / STEPS_PER_SECOND / CHUNK + 1) * CHUNK;
        end = limit && step_end < part->end ? (uint32_t)step_end : part->end;
        r = fill_range(p, item, part, at, end);
    }
    return r;
}

/* Handles the response to one fetch of load_group(). After an error, the item keeps its part, so that load_part()
 * retries it. A lost or full worker does not count as a failed attempt. */
static void take_response(struct job_pass *p, struct job_item *item, const struct client_question *q)
{
    struct part *part = item->data;
    struct msg_block_fill_response a = {};
    int r = q->result;
    if (r == 0 || r == -CV_STORE_WORKS)
        r = msg_block_fill_response_decode(q->response.p, q->response.n, &a) ?: q->result;
    job_run_count(p->run, item, &(struct rec_job_counters){.moved_bytes = a.filled});
    part->error = job_workers_is_loss(r) || r == -CV_NO_SPACE ? 0 : r;
    item->parts = r < 0;
}

/* Makes the first attempt at many small files from one thread, because a thread for each would cost more than its
 * fetch. */
static int load_group(void *pass, struct job_item **items, unsigned n)
{
    struct job_pass *p = pass;
    struct job_item *requested[JOB_GROUP_MAX];
    struct msg_block_fill requests[JOB_GROUP_MAX];
    struct client_question questions[JOB_GROUP_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < n; i++) {
        if (*client_thread.give_up)
            return -ECANCELED;
        struct part *part = split_file(p, items[i]) == 0 && items[i]->parts == 1 ? items[i]->data : NULL;
        if (!part || part->place.written || part->place.block.file_bytes > JOB_SMALL_BYTES ||
            is_whole_file_of_hub(p, items[i]))
            continue;
        part->requested_ms = clock_ms();
        requested[count] = items[i];
        requests[count] = request_of(p, part, part->begin, part->end);
        questions[count] = (struct client_question){job_workers_owner(p, items[i]->inode, 0), &requests[count]};
        count += questions[count].worker != 0;
    }
    const int r = count ? client_query_workers(p->cv, MSG_block_fill, questions, count, BLOCK_MS) : 0;
    for (unsigned i = 0; r == 0 && i < count; i++) {
        take_response(p, requested[i], &questions[i]);
        buf_fini(&questions[i].response);
    }
    return r;
}

/* Charges the bytes that the file would newly pin to the job's pin budget. */
static int admit_pin(struct job_pass *p, struct job_item *item)
{
    uint64_t more = 0;
    for (uint32_t i = 0; i < item->parts; i++) {
        const struct part part = part_of(p, item, i);
        if (part.begin == part.end)
            continue;
        const struct msg_block_verify m = {.block = part.place.block, .count = chunks_of(0, part.end)};
        struct msg_block_verify_response a;
        struct job_call c cleanup(job_call_fini) = {MSG_block_verify, &m, &a};
        int r = request_from_holder(p, &part, &c);
        if (r < 0)
            return r;
        more += a.pinned ? 0 : part.end;
    }
    return job_pin_admit(p, item, more);
}

static int load_begin(void *pass, struct job_item *item)
{
    struct job_pass *p = pass;
    int r = split_file(p, item);
    return r == 0 && p->began.job.kind == JOB_PIN ? admit_pin(p, item) : r;
}

/* A file that was in the cache is not read, since many hosts may load a model before each start. */
static int load_end(void *pass, struct job_item *item)
{
    return item->counters.moved_bytes && is_whole_file_of_hub(pass, item) ? job_digest_check(pass, item) : 0;
}

/* Walks the files of a load. Compares the workers and their eviction counts before and after, to see whether blocks may
 * have been lost and another pass is needed. */
static int load_walk(void *pass)
{
    struct job_pass *p = pass;
    struct job_cache_state before, after;
    int r = p->began.job.kind == JOB_PIN ? job_pin_query_space(p, &before) : job_workers_query_cache(p, false, &before);
    if (r < 0 || (r = job_digest_find_hubs(p)) < 0)
        return r;
    pthread_mutex_lock(&p->mutex);
    p->slots_open = p->threads;
    p->evictions = p->members ? p->evictions : before.evictions;
    p->members = p->members ? p->members : before.members;
    pthread_mutex_unlock(&p->mutex);
    r = job_listed_walk(p);
    r = r ? r : job_run_drain(p->run);
    r = r ? r : job_workers_refresh(p);
    r = r ? r : job_workers_query_cache(p, false, &after);
    if (r < 0)
        return r;
    p->next = after.members != p->members       ? JOB_PASS_MEND
              : after.evictions != p->evictions ? JOB_PASS_CHECK
                                                : JOB_PASS_WORK;
    return 0;
}

const struct job_steps job_load_steps = {
    .walk = load_walk, .begin = load_begin, .part = load_part, .end = load_end, .group = load_group};

/* ---- verify ----------------------------------------------------------------------------------------------------- */

/* Returns whether the pass reads the cached bytes. Otherwise it only checks that they are there. */
static bool is_deep(const struct job_pass *p)
{
    return p->began.job.kind == JOB_VERIFY && !(p->began.job.flags & JOB_QUICK);
}

/* Ends the check after a load. If files have left the cache and the trash makes room, another pass loads them again. */
static int end_check(struct job_pass *p)
{
    struct job_run_view view;
    const int r = job_run_drain(p->run);
    job_run_view(p->run, &view, NULL);
    if (r == 0 && view.settled.failed > p->began.job.now.failed && p->began.job.mends < TRIES &&
        job_workers_await_trash(p))
        p->next = JOB_PASS_MEND;
    return r;
}

static int verify_walk(void *pass)
{
    struct job_pass *p = pass;
    const int r = (is_deep(p) ? job_digest_find_hubs(p) : 0) ?: job_listed_walk(p);
    return r == 0 && p->began.job.pass == JOB_PASS_CHECK ? end_check(p) : r;
}

static int verify_part(void *pass, struct job_item *item, uint32_t number)
{
    struct job_pass *p = pass;
    const struct part one = part_of(p, item, number), *part = &one;
    if (part->begin == part->end)
        return 0;
    const struct msg_block_verify m = {.block = part->place.block,
                                       .first = part->begin / CHUNK,
                                       .count = chunks_of(part->begin, part->end),
                                       .deep = is_deep(p)};
    struct msg_block_verify_response a;
    struct job_call c cleanup(job_call_fini) = {MSG_block_verify, &m, &a};
    int r = m.deep ? job_run_pace(p->run, part->end - part->begin, UINT32_MAX) : 0;
    r = r ? r : request_from_holder(p, part, &c);
    if (r == -CV_NO_WORKER)
        return job_run_note(p->run, item, r, "block %u is on worker %016llx, which is down", m.block.index,
                            (unsigned long long)part->place.worker);
    if (r < 0)
        return job_run_note(p->run, item, r, "verify block %u: %s", m.block.index, cv_error_text(r));
    if (a.damaged)
        return job_run_note(p->run, item, -CV_BAD_CHECKSUM,
                            "block %u was damaged and is dropped: cv load fetches it again", m.block.index);
    if (a.missing)
        return job_run_note(p->run, item, -CV_NOT_CACHED, "block %u is not in the cache: cv load fetches it",
                            m.block.index);
    job_run_count(p->run, item, &(struct rec_job_counters){.bytes = part->counts ? part->end - part->begin : 0});
    return 0;
}

static int verify_end(void *pass, struct job_item *item)
{
    return is_whole_file_of_hub(pass, item) ? job_digest_check(pass, item) : 0;
}

const struct job_steps job_verify_steps = {
    .walk = verify_walk, .begin = split_file, .part = verify_part, .end = verify_end};
