/* SPDX-License-Identifier: Apache-2.0 */
/* The service thread is inside a call on a disk that hangs; the other volumes go on. RocksDB inside, so not for the thread sanitizer. */
#include "tests/unit/worker/volumes_test.h"

#include "tests/unit/worker/hang_test.h"

#define THREE "[SSD:64MiB]s [HDD:64MiB]h [HDD:64MiB]i"

static void begin(void)
{
    hang_init();
    start(THREE);
    t.options.disk_timeout_ms = 3600000;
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

TEST(a_move_is_stuck_at_its_target)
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

TEST(trimming_is_stuck)
{
    begin();
    fetch_to(1, "h");
    fetch_to(2, "i");
    hang_at(BLOCK_IO_INDEX_WRITE, 0);
    t.policies[0].cache.share_percent = 1;
    ck_ok(worker_volumes_set_policies(t.v, t.policies, 2));
    UNTIL(hang.has);
    hang_take_out(volume_named("h"));
    UNTIL(used_of("i") == 0);
    end();
}

/* The roster goes to s, then to h. */
TEST(a_second_disk_hangs_while_the_failure_of_the_first_is_recorded)
{
    begin();
    hang_at(BLOCK_IO_SYNC_DIR, 1);
    hang_take_out(volume_named("i"));
    UNTIL(hang.has);
    hang_take_out(volume_named("h"));
    check_service_goes_on();
    end();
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

TEST(a_disk_that_has_failed_hangs_when_it_is_tried_again)
{
    begin();
    struct volume *s = volume_named("s");
    hang_take_out(s);
    UNTIL(!s->store && !s->users);
    ck_ok(mkfifo(path_of("fifo"), 0600));
    hang_file("s/identity");
    UNTIL((s->retry_ns = 0, volume_hangs(s)));
    check_service_goes_on();
    end_with_fifo();
}
