/* SPDX-License-Identifier: Apache-2.0 */
/* The service thread is inside a call on a disk that hangs; the other volumes go on. RocksDB inside, so not for the
 * thread sanitizer. */
#include "tests/unit/worker/volumes_test.h"

#include <sys/statvfs.h>

#include "tests/unit/worker/hang_test.h"

#define TWO   "[SSD:64MiB]s [HDD:64MiB]h"
#define THREE TWO " [HDD:64MiB]i"

static void begin(void)
{
    hang_init();
    start(THREE);
    t.v->probe_ms = 20;
    hang_settle(t.v);
}

static void end(void)
{
    hang_end();
    close_volumes();
}

static void reload(const char *words)
{
    ck_ok(worker_volumes_set_dirs(t.v, name_dirs(words), NULL));
}

static void fetch_to(uint64_t inode, const char *name)
{
    const struct rec_block b = clean_block(inode, MIB);
    ck_ok(fetch_into(&b, 0));
    const char *now = where(inode);
    if (strcmp(now, name) != 0)
        ck_ok(move_to(&b, now, name));
}

/* A directory joins, and hot data moves up into it. */
static void check_service_goes_on(void)
{
    reload(THREE " [MEM:64MiB]m");
    UNTIL(state_of("m") == VOLUME_SERVING);
    fetch(99, MIB);
    UNTIL(read_clean(99, MIB) == 0 && is_in(99, "m"));
}

TEST(service_goes_on_while_a_move_is_stuck_at_its_target)
{
    begin();
    fetch_to(1, "h");
    hang_at(BLOCK_IO_WRITE, 0);
    UNTIL(read_clean(1, MIB) == 0 && hang.has);
    hang_take_out(volume_named("s"));
    check_service_goes_on();
    ck_ok(read_clean(1, MIB));
    hang_end();
    UNTIL(!t.v->stuck && read_clean(1, MIB) == 0 && is_in(1, "m"));
    end();
}

TEST(a_move_is_stuck_at_its_source_and_nobody_follows_it_there)
{
    const struct rec_block b = clean_block(1, MIB);
    struct worker_route *route = NULL;
    begin();
    fetch_to(1, "h");
    hang_at(BLOCK_IO_WRITE, 0);
    UNTIL(read_clean(1, MIB) == 0 && hang.has);
    hang_take_out(volume_named("h"));
    ck_error(worker_route_take(t.v, &b, ROUTE_READ, true, &route), -CV_BUSY);
    check_service_goes_on();
    end();
}

TEST(other_volumes_are_trimmed_while_the_trimming_of_one_is_stuck)
{
    begin();
    fetch_to(1, "h");
    fetch_to(2, "i");
    hang_in(volume_named("h"), BLOCK_IO_INDEX_WRITE);
    t.policies[0].cache.share_percent = 1;
    ck_ok(worker_volumes_set_policies(t.v, t.policies, 2));
    UNTIL(hang.has);
    hang_take_out(volume_named("h"));
    UNTIL(used_of("i") == 0);
    end();
}

/* The roster goes to s, then to h. */
TEST(service_goes_on_if_a_second_disk_hangs_while_the_failure_of_the_first_is_recorded)
{
    begin();
    hang_at(BLOCK_IO_SYNC_DIR, 1);
    hang_take_out(volume_named("i"));
    UNTIL(hang.has);
    hang_take_out(volume_named("h"));
    check_service_goes_on();
    end();
}

/* ---- the volume i leaves, and hangs ---- */

static struct volume *leaving;

static void count_failed(void *count, const struct rec_volume *v)
{
    *(int *)count +=
        text_equal(v->state, TEXT(VOLUME_STATE_FAILED)) && text_equal(v->reason, text_of(cv_error_text(-ETIMEDOUT)));
}

/* An administrator unmounts a disk that is gone from the list. */
TEST(a_leaving_volume_that_hangs_in_a_move_stays_listed_and_leaves_later)
{
    struct rec_block b = written_block(1, BUCKET);
    int failed = 0;
    begin();
    leaving = volume_named("i");
    ck_ok(append(&b, MIB, NULL));
    ck_ok(move_to(&b, "s", "i"));
    hang_at(BLOCK_IO_READ, 0);
    volume_set_state(leaving, VOLUME_LEAVING, NULL);
    UNTIL(hang.has);
    hang_take_out(leaving);
    hang_settle(t.v);
    worker_volumes_describe(t.v, count_failed, &failed);
    ck_assert_int_eq(failed, 1);
    reload(TWO);
    hang_settle(t.v);
    hang_end();
    UNTIL(leaving->state == VOLUME_UNUSED);
    ck_ok(read_block(&b));
    end();
}

static int hang_while_closing(enum block_io_op op)
{
    return leaving->closing ? hang_hook(op) : 0;
}

TEST(a_new_volume_joins_while_a_leaving_one_hangs_in_its_last_check_for_written_data)
{
    begin();
    leaving = volume_named("i");
    block_io_hook = hang_while_closing;
    hang_in(leaving, BLOCK_IO_INDEX_READ);
    reload(TWO);
    UNTIL(hang.has);
    hang_take_out(leaving);
    reload(TWO " [MEM:64MiB]m");
    UNTIL(state_of("m") == VOLUME_SERVING);
    hang_end();
    UNTIL(state_of("i") == VOLUME_UNUSED);
    end();
}

static int hang_when_unused(enum block_io_op op)
{
    return leaving->state == VOLUME_UNUSED ? hang_hook(op) : 0;
}

/* The directory is named again meanwhile: it must not get data before the erasing has ended. */
static void hang_after_leaving(enum block_io_op op)
{
    begin();
    leaving = volume_named("i");
    const uint32_t id = leaving->id;
    fetch_to(1, "i");
    block_io_hook = hang_when_unused;
    hang_in(leaving, op);
    reload(TWO);
    UNTIL(hang.has);
    check_service_goes_on();
    hang_settle(t.v);
    ck_assert_int_eq(state_of("i"), VOLUME_FAILED);
    hang_end();
    UNTIL(state_of("i") == VOLUME_SERVING);
    ck_assert_uint_ne(volume_named("i")->id, id);
    fetch_to(2, "i");
    block_io_hook = hang_hook;
    restart(THREE " [MEM:64MiB]m");
    ck_assert(is_in(2, "i"));
    ck_ok(read_clean(2, MIB));
    end();
}

TEST(a_volume_that_has_left_returns_only_after_its_stuck_close_has_ended)
{
    hang_after_leaving(BLOCK_IO_INDEX_SYNC);
}

TEST(a_volume_that_has_left_returns_only_after_its_stuck_erasure_has_ended)
{
    hang_after_leaving(BLOCK_IO_UNLINK);
}

/* A leaving volume is unused while it waits for its last users, and returns if they stay. */
static int outlast_unused(struct volume *vol, void *arg)
{
    volume_set_state(vol, VOLUME_UNUSED, NULL);
    const struct volume *other = volume_named("h");
    const uint64_t steps = other->probe_steps;
    until(other->probe_steps >= steps + 20); /* ten times the wait between two looks of the caller */
    volume_set_state(vol, VOLUME_SERVING, NULL);
    return 7;
}

TEST(slow_work_on_a_volume_that_has_not_failed_is_not_given_up)
{
    begin();
    struct volume *vol = volume_named("i");
    ck_assert(volume_hold(vol));
    ck_assert_int_eq(volume_work(vol, outlast_unused, NULL, 0), 7);
    volume_unhold(vol);
    end();
}

static _Atomic bool size_hangs;

/* In place of the C library's. */
int statvfs(const char *path, struct statvfs *ret)
{
    int fd cleanup(closep) = open(path, O_PATH);
    if (atomic_exchange(&size_hangs, false)) {
        hang.has++;
        while (sem_wait(&hang.end) < 0)
            ;
    }
    return fd < 0 ? -1 : fstatvfs(fd, ret);
}

static void *check_setting(void *result)
{
    char why[200];
    *(int *)result = worker_volumes_fit(t.v, 192 * MIB, why, sizeof(why));
    return NULL;
}

TEST(the_check_of_a_setting_passes_a_disk_that_does_not_report_its_size)
{
    pthread_t thread;
    int result = -1;
    begin();
    size_hangs = true;
    ck_ok(-pthread_create(&thread, NULL, check_setting, &result));
    until(hang.has);
    hang_take_out(volume_named("s"));
    until(pthread_tryjoin_np(thread, NULL) == 0);
    ck_ok(result);
    end();
}

/* Opening a FIFO that nobody writes waits as a dead disk does. */
static void hang_file(const char *name)
{
    ck_ok(link(path_of("fifo"), path_of("next")));
    ck_ok(rename(path_of("next"), path_of(name)));
}

static void end_with_fifo(void)
{
    int writer cleanup(closep) = open(path_of("fifo"), O_RDWR);
    ck_ok(unlink(path_of("s/identity")));
    writer = close_fd(writer);
    end();
}

TEST(the_home_hangs_and_a_reload_does_not_look_into_it)
{
    char home[WORKER_PATH_MAX];
    begin();
    ck_ok(mkfifo(path_of("fifo"), 0600));
    hang_file("s/settings");
    hang_file("s/identity");
    UNTIL(volume_named("s")->probe_steps % 2);
    hang_take_out(volume_named("s"));
    UNTIL((worker_volumes_home(t.v, home), strcmp(home, path_of("s")) != 0));
    check_service_goes_on();
    end_with_fifo();
}

TEST(service_goes_on_if_a_failed_disk_hangs_when_it_is_tried_again)
{
    begin();
    struct volume *s = volume_named("s");
    hang_take_out(s);
    UNTIL(is_closed(s));
    ck_ok(mkfifo(path_of("fifo"), 0600));
    hang_file("s/identity");
    UNTIL((atomic_store(&s->retry_ns, 0), volume_hangs(s)));
    check_service_goes_on();
    end_with_fifo();
}
