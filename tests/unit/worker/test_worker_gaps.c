/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A volume fails between two writes to a block. What it has lost must not become a hole. No thread of the volumes runs,
 * so nothing is synced unless a test says so. RocksDB inside, so not for the thread sanitizer.
 */
#include "tests/unit/worker/worker_test.h"

#include "base/bound.h"
#include "tests/unit/worker/hang_test.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_state.h"
#include "worker/repair/copy_block.h"
#include "worker/volume/volume.h"
#include "worker/core/worker_core.h"

#define INODE  1
#define EPOCH  (BASE + 1)
#define SOURCE 1 /* workers */
#define TARGET 2

static struct rig g;
static struct peer p;
static struct worker_volumes *volumes;
static struct volume *first; /* it gets what is new, and will fail */

/* Not worker_volumes_stop(): that frees the loop to which the worker's other threads still post work. */
static void stop_threads_of_volumes(void)
{
    volumes->running = false;
    pthread_mutex_lock(&volumes->lock);
    volumes->woken = true;
    pthread_cond_signal(&volumes->wake);
    pthread_mutex_unlock(&volumes->lock);
    pthread_join(volumes->thread, NULL);
    volume_for_each (vol, volumes) {
        volume_probe_stop(vol);
        volume_maintenance_stop(vol);
    }
}

static void begin(void)
{
    char dirs[2][600];
    ck_ok(bounds_lower("block_memory_bytes=1,block_calm=2"));
    rig_begin(&g, "64MiB", "");
    volumes = worker_core_of(g.worker)->volumes;
    first = &volumes->volumes[0];
    snprintf(dirs[0], sizeof(dirs[0]), "[SSD:64MiB]%s", g.dir);
    snprintf(dirs[1], sizeof(dirs[1]), "[HDD:64MiB]%s/second", unit_tempdir());
    ck_ok(worker_volumes_set_dirs(volumes, &(struct option_list){(char *[]){dirs[0], dirs[1]}, 2}, NULL));
    until(volumes->tiers == TIER_SET_DISKS && worker_core_of(g.worker)->registered);
    stop_threads_of_volumes();
    peer_begin(&p, g.socket, SESSION);
}

static void end(void)
{
    peer_end(&p);
    rig_end(&g);
}

static void fail_first(void)
{
    block_store_fail_sync(first->store, -EIO, "a test");
    until(!volume_hold(first) || (volume_unhold(first), false));
}

static bool has_returned(void)
{
    first->retry_ns = 0;
    volume_members_tend(volumes);
    return first->state == VOLUME_SERVING;
}

/* ---- a writer ---- */

/* The first MiB is synced. The second is acknowledged, and lost. Returns the block as a write has named it that set out
 * between them. */
static struct rec_block lose_second_mib(void)
{
    struct rec_block b = written_block(INODE, EPOCH, 0);
    begin();
    ck_ok(put(&p, &b, 0, MIB, 1));
    ck_ok(put_sync(&p, INODE));
    b.valid_length = MIB;
    b.min_epoch = EPOCH;
    ck_ok(put(&p, &b, MIB, MIB, 1));
    fail_first();
    until(has_returned());
    return b;
}

static void expect_loss_of_second_mib(void)
{
    const struct rec_block b = written_block(INODE, EPOCH, 4 * MIB);
    uint8_t *data cleanup(freep) = NULL;
    ck_assert_int_eq(get_checked(&p, &b, 0, MIB, 1), MIB);
    ck_error(get_checked(&p, &b, MIB, MIB, 1), -CV_DATA_DAMAGED);
    ck_assert_int_eq(get(&p, &b, 2 * MIB, MIB, 0, &data, NULL), MIB); /* a true hole */
    ck_assert(data[0] == 0 && memcmp(data, data + 1, MIB - 1) == 0);
    end();
}

TEST(a_late_write_does_not_hide_what_a_volume_lacks_after_its_return)
{
    const struct rec_block b = lose_second_mib();
    ck_ok(put(&p, &b, 3 * MIB, MIB, 1));
    expect_loss_of_second_mib();
}

TEST(a_late_allocation_does_not_hide_what_a_volume_lacks_after_its_return)
{
    const struct msg_block_space m = {lose_second_mib(), 3 * MIB, MIB, BLOCK_ALLOCATE};
    struct answer a = ask(&p, MSG_block_space, msg_block_space_desc(), &m, NULL, 0);
    ck_ok(a.result);
    answer_free(&a);
    expect_loss_of_second_mib();
}

TEST(a_block_that_was_truncated_after_a_loss_may_have_a_hole_in_its_place)
{
    struct rec_block b = lose_second_mib();
    b.version = b.epoch = EPOCH + 1;
    ck_ok(put(&p, &b, 3 * MIB, MIB, 1));
    b.valid_length = 4 * MIB;
    ck_assert_int_eq(get(&p, &b, MIB, MIB, 0, NULL, NULL), MIB);
    end();
}

/* ---- the volume returns under a request ---- */

static struct rec_block synced_on_absent_volume(void)
{
    struct rec_block b = written_block(INODE, EPOCH, 0);
    hang_init();
    begin();
    ck_ok(put(&p, &b, 0, MIB, 1));
    ck_ok(put_sync(&p, INODE));
    b.valid_length = MIB;
    b.min_epoch = EPOCH;
    fail_first();
    return b;
}

/* It stops while it searches the other volume. */
static void begin_sums(struct pending *call, struct rec_block b)
{
    hang.thread = "disks"; /* the audit reads the index too */
    hang_at(BLOCK_IO_INDEX_READ, 0);
    ask_begin(&p, call, MSG_block_sums, msg_block_sums_desc(), &(struct msg_block_sums){b}, NULL, 0);
    until(hang.has);
}

TEST(a_replica_is_not_missing_if_its_volume_returns_during_the_search)
{
    struct pending call;
    struct msg_block_sums_response sums;
    begin_sums(&call, synced_on_absent_volume());
    until(has_returned());
    first->full_until_ns = UINT64_MAX; /* or it would be found as the best place for a new block */
    hang_end();
    struct answer a = ask_end(&call);
    ck_ok(a.result);
    ck_ok(msg_block_sums_response_decode(a.body, a.body_n, &sums));
    ck_assert(!sums.missing);
    answer_free(&a);
    end();
}

TEST(a_block_is_not_reported_lost_if_its_volume_returns_just_after_the_search)
{
    struct pending call;
    const struct rec_block b = synced_on_absent_volume();
    struct worker_core *core = (struct worker_core *)(uintptr_t)worker_core_of(g.worker);
    begin_sums(&call, b);
    pthread_mutex_lock(&core->lost.lock); /* the request needs it at its end */
    hang_end();
    until(!core->works);
    until(has_returned());
    pthread_mutex_unlock(&core->lost.lock);
    struct answer a = ask_end(&call);
    answer_free(&a);
    ck_assert_int_eq(get_checked(&p, &b, 0, MIB, 1), MIB);
    ck_assert_ptr_null(core->lost.entries.p);
    end();
}

/* ---- a repair ---- */

static bool is_in_memory(void)
{
    pthread_mutex_lock(&first->store->lock);
    first->store->opened_count = UINT32_MAX; /* open blocks are too many to be spared */
    bool found = block_find(first->store, INODE, 0);
    pthread_mutex_unlock(&first->store->lock);
    return found;
}

/* The block is on disk and has left memory, so its volume cannot name it. */
static void fail_first_without_a_trace(void)
{
    for (int seconds = 0; seconds < 4; seconds++)
        ck_ok(block_store_maintain(first->store));
    for (uint64_t inode = 1000; is_in_memory(); inode++) {
        const struct rec_block other = clean_block(inode, 0, 100);
        ck_assert_uint_lt(inode, 2000);
        ufs_file(&g, inode, BASE, 100);
        ck_assert_int_eq(get_checked(&p, &other, 0, 100, BASE), 100);
    }
    for (int seconds = 0; seconds < 2; seconds++)
        ck_ok(block_store_maintain(first->store));
    fail_first();
    ck_assert_uint_eq(volume_last_loss(volumes, INODE), 0);
}

static int answer_as_source(uint16_t type, const void *message, struct buf *answer)
{
    static const char sums[16] = "two good chunks";
    if (type == MSG_block_sums)
        return msg_block_sums_response_encode(&(struct msg_block_sums_response){{sums, sizeof(sums)}}, answer);
    if (type != MSG_block_read)
        return -EOPNOTSUPP;
    const struct msg_block_read *m = message;
    if (m->offset == MIB)
        fail_first_without_a_trace();
    ck_ok(buf_reserve(answer, m->length));
    pattern(INODE, 1, m->offset, answer->p, m->length);
    answer->n = m->length;
    return 0;
}

static int ask_for_copy(void *arg, uint64_t worker, uint16_t type, const void *message, const void *data, uint32_t n,
                        struct buf *answer)
{
    if (worker == SOURCE)
        return answer_as_source(type, message, answer);
    struct answer a = ask(&p, type, message_desc(type), message, data, n);
    int r = a.result ?: buf_append(answer, a.body, a.body_n);
    answer_free(&a);
    return r;
}

TEST(a_new_replica_does_not_count_if_its_volume_fails_half_way)
{
    uint8_t source[8];
    struct copy_outcome outcome;
    const struct copy_peers peers = {ask_for_copy};
    const struct rec_copy_plan plan = {.block = written_block(INODE, EPOCH, 2 * MIB),
                                       .sources = {(const char *)source, sizeof(source)},
                                       .replicas = 1,
                                       .target = TARGET};
    put_le64(source, SOURCE);
    begin();
    copy_block_sync(copy_block_write(&peers, &plan, &outcome));
    ck_error(outcome.error, -CV_DATA_DAMAGED);
    ck_assert_uint_eq(outcome.worker, TARGET);
    ck_assert_uint_eq(outcome.equal_bytes, sizeof(source));
    ck_assert_uint_eq(get_le64(outcome.equal), SOURCE);
    end();
}
