/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Volumes that fail, are missing, return, join and leave; kills in the middle of a move; directories that are refused.
 * RocksDB inside, so not for the thread sanitizer.
 */
#include "tests/unit/worker/volumes_test.h"

#include "conf/data_dirs.h"
#include "io/loop.h"

#define TWO "[SSD:64MiB]s [HDD:64MiB]h"

static void move_dir(const char *from, const char *to)
{
    ck_assert_int_eq(rename(path_of(from), path_of(to)), 0);
}

static void reload(const char *words)
{
    ck_ok(worker_volumes_set_dirs(t.v, name_dirs(words), NULL));
}

/* All of a bucket's block of 1 MiB, in place. */
static struct rec_block overwrite(uint64_t inode)
{
    struct rec_block b = clean_block(inode, MIB);
    void *p cleanup(freep) = malloc(MIB);
    b.version = 2;
    b.epoch = 1;
    b.valid_length = MIB;
    pattern(&(struct block_key){inode, 2}, 0, p, MIB);
    ck_ok(write_at(&b, 0, p, MIB, NULL));
    return b;
}

TEST(a_volume_fails_alone_and_returns_with_its_data)
{
    struct rec_block lost = written_block(1, BUCKET), safe = written_block(2, BUCKET), fresh = written_block(5, BUCKET);
    struct block_store_status status;
    uint64_t lost_boot, safe_boot;
    char home[WORKER_PATH_MAX];
    start(TWO);
    ck_ok(append(&lost, MIB, &lost_boot));
    ck_ok(append(&safe, MIB, &safe_boot));
    ck_ok(move_to(&safe, "s", "h"));
    const struct rec_block changed = overwrite(3);
    fetch(4, MIB);
    move_dir("s", "unplugged");
    UNTIL(state_of("s") == VOLUME_FAILED);
    worker_volumes_status(t.v, &status);
    ck_assert(!status.failed && status.capacity_bytes == 64 * MIB);

    ck_error(read_block(&lost), -CV_DATA_DAMAGED);
    ck_error(read_block(&changed), -CV_DATA_DAMAGED); /* not the bucket's bytes */
    struct rec_block late = written_block(1, BUCKET); /* a piece that was sent before the first one was acknowledged */
    ck_error(write_at(&late, MIB, "x", 1, NULL), -CV_DATA_DAMAGED);
    ck_assert_uint_ne(worker_volumes_boot(t.v, 1), lost_boot);
    ck_assert_uint_eq(worker_volumes_boot(t.v, 2), safe_boot);
    ck_ok(append(&safe, MIB, NULL));
    ck_ok(worker_volumes_write_sync(t.v, 2));
    ck_ok(append(&fresh, MIB, NULL));
    ck_error(read_clean(4, MIB), -ENODATA);
    fetch(4, MIB);
    UNTIL((worker_volumes_home(t.v, home), strcmp(home, path_of("h")) == 0));

    move_dir("unplugged", "s");
    reload(TWO);
    UNTIL(state_of("s") == VOLUME_SERVING);
    ck_ok(read_block(&lost));
    ck_ok(read_block(&changed));
    ck_ok(read_block(&fresh));
    ck_assert_uint_ne(worker_volumes_boot(t.v, 1), lost_boot);
    restart(TWO);
    ck_assert_uint_ne(worker_volumes_boot(t.v, 1), lost_boot);
    close_volumes();
}

static int fail_syncs(enum block_io_op op)
{
    return op == BLOCK_IO_SYNC ? -EIO : 0;
}

TEST(a_sync_that_fails_is_not_confirmed_by_the_other_volumes_and_the_last_volume_stays)
{
    struct rec_block b = written_block(1, BUCKET), next = written_block(2, BUCKET);
    struct block_store_status status;
    format_first(TWO);
    ck_ok(try_open(TWO));
    ck_ok(append(&b, MIB, NULL));
    block_io_hook = fail_syncs;
    ck_error(worker_volumes_write_sync(t.v, 1), -CV_WRITES_LOST);
    block_io_hook = NULL;
    ck_ok(append(&next, MIB, NULL));
    ck_ok(worker_volumes_write_sync(t.v, 2));
    const struct rec_block synced = next;
    ck_ok(append(&next, MIB, NULL));
    block_io_hook = fail_syncs;
    ck_error(worker_volumes_write_sync(t.v, 2), -EIO);
    block_io_hook = NULL;
    ck_assert(state_of("s") == VOLUME_FAILED && state_of("h") == VOLUME_SERVING);
    ck_ok(read_block(&synced));
    ck_error(read_block(&next), -CV_DATA_DAMAGED);
    worker_volumes_status(t.v, &status);
    ck_error(status.failed, -EIO);
    close_volumes();
}

/* Opening a FIFO that nobody writes waits as a dead disk does. */
static int hang(struct disk_task *task)
{
    char path[300];
    snprintf(path, sizeof(path), "%s/fifo", top_dir());
    return close(open(path, O_RDONLY));
}

static _Atomic unsigned works_done;

static int do_nothing(struct disk_task *task)
{
    return 0;
}

static void work_done(struct disk_task *task, int result)
{
    works_done++;
}

/* The only thread of the disk hangs, so does the one that replaces it, and other work waits behind them. */
static int submit_works(void *loop)
{
    static struct disk_task tasks[3];
    for (int i = 0; i < 3; i++) {
        tasks[i] = (struct disk_task){i < 2 ? hang : do_nothing, work_done, .home = loop};
        volume_queue_push(&tasks[i], t.v, volume_named("s"));
    }
    return 0;
}

TEST(a_disk_that_hangs_leaves_service_and_returns_when_it_responds)
{
    struct loop *loop;
    start(TWO);
    struct rec_block b = written_block(1, BUCKET);
    ck_ok(append(&b, MIB, NULL));
    ck_ok(worker_volumes_write_sync(t.v, 1));
    ck_ok(mkfifo(path_of("fifo"), 0600));
    ck_ok(loop_new(&(struct loop_options){.name = "net"}, &loop));
    ck_ok(loop_start(loop));
    loop_call(loop, submit_works, loop);
    ck_ok(link(path_of("s/identity"), path_of("identity")));
    ck_ok(link(path_of("fifo"), path_of("s/fifo")));
    move_dir("s/fifo", "s/identity");
    t.options.disk_timeout_ms = 20000;
    t.v->probe_ms = 10;

    UNTIL(state_of("s") == VOLUME_FAILED && works_done == 1);
    t.v->probe_ms = VOLUME_PROBE_MS;
    ck_assert_int_eq(state_of("h"), VOLUME_SERVING);
    fetch(2, MIB);
    ck_assert(is_in(2, "h"));
    ck_assert_int_eq(read_block(&b), -CV_DATA_DAMAGED);

    move_dir("identity", "s/identity");
    int writer = open(path_of("fifo"), O_WRONLY);
    UNTIL(works_done == 3);
    ck_ok(close(writer));
    UNTIL(!volume_named("s")->users);
    UNTIL((reload(TWO), state_of("s") == VOLUME_SERVING));
    ck_ok(read_block(&b));
    loop_stop(loop);
    loop_join(loop);
    loop_free(loop);
    close_volumes();
}

TEST(a_slow_disk_stays_in_service_until_its_timeout)
{
    start(TWO);
    ck_ok(mkfifo(path_of("fifo"), 0600));
    ck_ok(link(path_of("fifo"), path_of("s/fifo")));
    move_dir("s/fifo", "s/identity");
    t.v->probe_ms = 5;
    UNTIL(volume_named("s")->probe_steps % 2);
    const uint64_t steps = volume_named("h")->probe_steps;
    UNTIL(volume_named("h")->probe_steps > steps + 120); /* 60 probes */
    ck_assert_int_eq(state_of("s"), VOLUME_SERVING);
    t.options.disk_timeout_ms = 50000;
    UNTIL(state_of("s") == VOLUME_FAILED);
    ck_ok(unlink(path_of("s/identity")));
    ck_ok(close(open(path_of("fifo"), O_WRONLY)));
    close_volumes();
}

TEST(an_empty_mount_point_is_not_formatted_but_empty_memory_is)
{
    const char *all = "[MEM:64MiB]m " TWO;
    struct rec_block b = written_block(1, BUCKET);
    uint64_t boot;
    start(all);
    ck_ok(append(&b, MIB, &boot));
    const struct rec_block changed = overwrite(2);
    close_volumes();
    move_dir("s", "unplugged");
    move_dir("m", "rebooted");
    ck_assert_int_eq(mkdir(path_of("s"), 0700), 0);
    restart(all);
    ck_assert(state_of("s") == VOLUME_FAILED && state_of("m") == VOLUME_SERVING);
    ck_assert_int_eq(data_dir_is_empty(path_of("s")), 1);
    ck_assert_uint_ne(worker_volumes_boot(t.v, 1), boot);
    ck_error(read_block(&changed), -CV_DATA_DAMAGED);

    restart("[MEM:64MiB]m [SSD:64MiB]unplugged [HDD:64MiB]h"); /* it is known by its id */
    ck_assert_int_eq(state_of("s"), VOLUME_UNUSED);
    ck_ok(read_block(&changed));
    close_volumes();
}

TEST(a_dead_disk_is_given_up_and_replaced)
{
    start(TWO);
    move_dir("s", "dead");
    UNTIL(state_of("s") == VOLUME_FAILED);
    reload("[HDD:64MiB]h");
    UNTIL(state_of("s") == VOLUME_UNUSED);
    const struct rec_block b = overwrite(1);
    reload(TWO);
    UNTIL(state_of("s") == VOLUME_SERVING);
    restart(TWO);
    ck_ok(read_block(&b));
    ck_assert_uint_eq(t.v->missing, 0);
    close_volumes();
}

static void fill_first(struct rec_block *written, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        written[i] = written_block(1 + i, BUCKET);
        ck_ok(append(&written[i], i % 2 ? 3000 : MIB, NULL));
    }
    fetch(100, MIB);
    fetch(101, 5000);
    ck_ok(worker_volumes_pin(t.v, 101, true));
}

static void check_left(struct rec_block *written, uint64_t count)
{
    UNTIL(state_of("s") == VOLUME_UNUSED && data_dir_is_empty(path_of("s")) == 1 && t.v->plain);
    restart("[HDD:64MiB]h");
    for (uint64_t i = 0; i < count; i++)
        ck_ok(read_block(&written[i]));
    ck_ok(read_clean(100, MIB));
    ck_ok(read_clean(101, 5000));
    ck_assert(presence_of(volume_named("h")->store, 101, 0).pinned);
    close_volumes();
}

TEST(a_directory_takes_the_place_of_the_only_one_while_it_is_written)
{
    struct rec_block written[70];
    uint64_t boot = 0;
    start("[SSD:64MiB]s");
    fill_first(written, array_size(written));
    uint64_t before = worker_volumes_boot(t.v, 1);
    reload("[HDD:64MiB]h");
    UNTIL(append(&written[0], 100, &boot) == 0 && state_of("s") == VOLUME_UNUSED);
    ck_assert_uint_eq(boot, before);
    check_left(written, array_size(written));
}

TEST(a_directory_that_was_taken_out_while_the_worker_was_stopped_is_emptied_too)
{
    struct rec_block written[4];
    start(TWO);
    fill_first(written, array_size(written));
    restart("[HDD:64MiB]h");
    ck_ok(read_block(&written[0]));
    check_left(written, array_size(written));
}

static void *retire(void *vol)
{
    volume_members_retire(vol);
    return NULL;
}

/* No thread of the volumes runs. Returns the first one, empty and held; another thread waits for its users, to erase
 * it. */
static struct volume *hold_while_it_leaves(pthread_t *ret)
{
    format_first(TWO);
    ck_ok(try_open(TWO));
    struct volume *s = volume_named("s");
    volume_set_state(s, VOLUME_LEAVING, NULL);
    ck_assert(volume_hold(s));
    ck_ok(-pthread_create(ret, NULL, retire, s));
    until(s->closing);
    return s;
}

/* The first piece of a block had chosen the volume before it began to leave. */
TEST(a_late_write_keeps_a_leaving_volume_and_the_next_piece_and_the_fsync_find_it)
{
    struct rec_block b = written_block(1, BUCKET);
    struct block_grant g = grant_of(1, 0, b.version, b.epoch, 0);
    char piece[4096];
    pthread_t thread;
    struct volume *s = hold_while_it_leaves(&thread);
    g.place.block_bytes = b.block_bytes;
    pattern(&g.key, 0, piece, sizeof(piece));
    ck_ok(block_write_begin(s->store, &g));
    ck_ok(block_write(s->store, &g.key, g.epoch, 0, piece, sizeof(piece)));
    pattern(&g.key, sizeof(piece), piece, sizeof(piece));
    ck_ok(write_at(&b, sizeof(piece), piece, sizeof(piece), NULL)); /* sent before the first was acknowledged */
    ck_ok(read_block(&b));
    ck_ok(worker_volumes_write_sync(t.v, 1));
    ck_assert_uint_eq(status_of(s->store).file_syncs, 1);
    volume_unhold(s);
    pthread_join(thread, NULL);
    ck_assert_int_eq(state_of("s"), VOLUME_LEAVING);
    ck_ok(read_block(&b));
    close_volumes();
}

TEST(no_write_chooses_a_volume_that_is_about_to_be_erased)
{
    struct rec_block b = written_block(1, BUCKET);
    pthread_t thread;
    struct volume *s = hold_while_it_leaves(&thread);
    ck_ok(append(&b, 5000, NULL));
    const bool in_time = s->closing; /* the thread waits only for a second */
    volume_unhold(s);
    pthread_join(thread, NULL);
    ck_assert(!in_time || is_in(1, "h"));
    ck_ok(read_block(&b));
    close_volumes();
}

static bool reason_has(const char *name, const char *words)
{
    const struct volume *vol = volume_named(name);
    pthread_mutex_lock(&t.v->lock);
    bool has = strstr(vol->reason, words);
    pthread_mutex_unlock(&t.v->lock);
    return has;
}

TEST(a_directory_whose_data_fits_nowhere_stays_and_says_why)
{
    struct rec_block b = written_block(1, BUCKET);
    start("[SSD:64MiB]s [HDD:16MiB]h");
    ck_ok(append(&b, 20 * MIB, NULL));
    reload("[HDD:16MiB]h");
    UNTIL(reason_has("s", "no room"));
    ck_ok(read_block(&b));
    reload("[SSD:64MiB]s [HDD:16MiB]h");
    UNTIL(state_of("s") == VOLUME_SERVING && !reason_has("s", "no room"));
    close_volumes();
}

TEST(directories_of_others_are_refused_and_left_alone)
{
    struct worker_dir d;
    uint64_t worker;
    start(TWO);
    ck_ok(worker_dir_parse(path_of("foreign"), &d));
    ck_ok(worker_dir_format(&d, uuid_new(), &worker));
    ck_ok(worker_dir_parse(path_of("neighbour"), &d));
    ck_ok(worker_dir_format(&d, worker_volumes_cluster(t.v), &worker));
    ck_assert_int_eq(symlink(path_of("s"), path_of("link")), 0);
    const struct {
        const char *dirs;
        int error;
    } cases[] = {
        {TWO " [SSD]foreign", -CV_WRONG_CLUSTER}, {TWO " [SSD]neighbour", -CV_CONFIG_BAD},
        {TWO " [SSD]link", -CV_CONFIG_BAD},       {TWO " [SSD]foreign/index", -ENOTEMPTY},
        {TWO " [SSD]no/parent", -ENOENT},         {TWO " [TAPE]t", -ENODEV},
    };
    for (size_t i = 0; i < array_size(cases); i++)
        ck_error(worker_volumes_set_dirs(t.v, name_dirs(cases[i].dirs), NULL), cases[i].error);
    close_volumes();
    for (size_t i = 0; i < array_size(cases); i++)
        ck_error(try_open(cases[i].dirs), cases[i].error);
    ck_assert_int_eq(access(path_of("foreign/volumes"), F_OK), -1);
}

TEST(a_new_disk_in_front_of_the_old_one_is_not_formatted_for_another_worker)
{
    struct worker_dir d;
    uint64_t worker;
    format_first("[HDD:64MiB]h");
    name_dirs(TWO);
    ck_ok(worker_dir_choose(&t.options, NULL, &d));
    ck_error(worker_dir_format(&d, uuid_new(), &worker), -CV_ALREADY_FORMATTED);
    restart(TWO);
    ck_assert_int_eq(state_of("s"), VOLUME_SERVING);
    close_volumes();
}

TEST(a_damaged_inventory_is_written_anew)
{
    struct rec_block b = written_block(1, BUCKET);
    uint64_t boot;
    start(TWO);
    ck_ok(append(&b, MIB, &boot));
    close_volumes();
    ck_assert_int_eq(truncate(path_of("s/volumes"), 60), 0);
    restart(TWO);
    ck_assert_uint_eq(worker_volumes_boot(t.v, 1), boot);
    close_volumes();
    ck_assert_int_eq(truncate(path_of("s/volumes"), 60), 0);
    ck_assert_int_eq(truncate(path_of("h/volumes"), 0), 0);
    restart(TWO);
    ck_assert_uint_ne(worker_volumes_boot(t.v, 1), boot); /* nobody knows what was lost */
    ck_ok(read_block(&b));
    close_volumes();
}

TEST(an_empty_mount_point_is_not_taken_for_a_new_disk_when_no_inventory_can_be_read)
{
    start(TWO);
    const struct rec_block changed = overwrite(1);
    close_volumes();
    move_dir("s", "unplugged");
    ck_assert_int_eq(truncate(path_of("h/volumes"), 60), 0);
    ck_error(try_open(TWO), -CV_BAD_CHECKSUM);
    move_dir("unplugged", "s");
    restart(TWO " [MEM:64MiB]m");
    ck_ok(read_block(&changed));
    close_volumes();
}

/* ---- in the middle of a move ---- */

#define KILLED 42

static int calls_left;

static int die_at_call(enum block_io_op op)
{
    if (op != BLOCK_IO_ALLOC && op != BLOCK_IO_INDEX_READ && op != BLOCK_IO_READ && op != BLOCK_IO_INDEX_SYNC &&
        calls_left-- == 0)
        _exit(KILLED);
    return 0;
}

/* Returns false if the move has ended before that call. */
static bool kill_move(const struct rec_block *b, int call)
{
    pid_t child = unit_fork();
    if (child == 0) {
        ck_ok(try_open(TWO));
        calls_left = call;
        block_io_hook = die_at_call;
        _exit(move_to(b, "s", "h") == 0 ? 0 : 2);
    }
    int status = unit_wait(child);
    ck_assert(WIFEXITED(status) && (status == 0 || WEXITSTATUS(status) == KILLED));
    return status != 0;
}

/* With one volume away, the block is right or gives an error. What is written then is not lost when the other
 * returns. */
static void kill_moves_and_lose(const char *away)
{
    unsigned served = 0, refused = 0;
    start(TWO);
    for (int call = 0, killed = true; killed; call++) {
        struct rec_block b = written_block(1 + (uint64_t)call, BUCKET);
        const struct block_key key = key_of(b.inode, 0, b.version);
        char first[8];
        ck_ok(append(&b, 5000, NULL));
        ck_ok(write_at(&b, 0, "outdated", 8, NULL));
        close_volumes();
        killed = kill_move(&b, call);
        move_dir(away, "unplugged");
        ck_ok(try_open(TWO));
        pattern(&key, 0, first, sizeof(first));
        int r = write_at(&b, 0, first, sizeof(first), NULL);
        ck_assert_msg(r == 0 || r == -CV_DATA_DAMAGED, "call %d: %s", call, cv_error_name(r));
        served += r == 0;
        refused += r < 0;
        close_volumes();
        move_dir("unplugged", away);
        restart(TWO);
        ck_ok(r < 0 ? write_at(&b, 0, first, sizeof(first), NULL) : 0);
        ck_ok(read_block(&b));
        UNTIL(used_of(is_in(b.inode, "s") ? "h" : "s") == 0);
        ck_ok(worker_volumes_remove(t.v, b.inode, BLOCK_REMOVE_ALL));
    }
    ck_assert(served && refused);
    close_volumes();
}

TEST_TIMEOUT(a_kill_at_any_step_of_a_move_loses_nothing_even_if_the_source_is_away_then, 180)
{
    kill_moves_and_lose("s");
}

TEST_TIMEOUT(a_kill_at_any_step_of_a_move_loses_nothing_even_if_the_target_is_away_then, 180)
{
    kill_moves_and_lose("h");
}

static int fail_memory_at_link(enum block_io_op op)
{
    if (op == BLOCK_IO_LINK) {
        block_io_hook = NULL;
        block_store_fail(volume_named("m")->store, -EIO, "a test");
    }
    return 0;
}

TEST(memory_that_failed_during_a_move_does_not_bring_old_bytes_back)
{
    const char *dirs = "[MEM:64MiB]m [SSD:64MiB]s";
    struct rec_block b = written_block(1, SCRATCH);
    const struct block_key key = key_of(b.inode, 0, b.version);
    char first[8];
    start(dirs);
    ck_ok(append(&b, MIB, NULL));
    ck_ok(write_at(&b, 0, "outdated", 8, NULL));
    block_io_hook = fail_memory_at_link;
    ck_assert_int_lt(move_to(&b, "m", "s"), 0);
    pattern(&key, 0, first, sizeof(first));
    ck_ok(write_at(&b, 0, first, sizeof(first), NULL));
    restart(dirs);
    ck_assert_int_eq(state_of("m"), VOLUME_SERVING);
    ck_ok(read_block(&b));
    close_volumes();
}

static int remove_at_link(enum block_io_op op)
{
    if (op == BLOCK_IO_LINK) {
        block_io_hook = NULL;
        ck_ok(block_store_remove(volume_named("s")->store, 1, BLOCK_REMOVE_ALL));
    }
    return 0;
}

static int move_after_looks(enum block_io_op op)
{
    if (op == BLOCK_IO_INDEX_READ && calls_left-- == 0) {
        block_io_hook = NULL;
        const struct rec_block b = written_block(1, BUCKET);
        ck_ok(move_to(&b, "s", "h"));
    }
    return 0;
}

static int count_looks(enum block_io_op op)
{
    calls_left += op == BLOCK_IO_INDEX_READ;
    return 0;
}

/* The removal has passed the target when the block moves, and has not reached the source. */
TEST(a_block_that_moves_does_not_escape_a_change_of_its_inode)
{
    const char *dirs = "[HDD:64MiB]h [SSD:64MiB]s";
    format_first(dirs);
    ck_ok(try_open(dirs));
    fetch(1, MIB);
    block_io_hook = count_looks;
    ck_ok(block_store_remove(volume_named("h")->store, 1, BLOCK_REMOVE_CLEAN));
    block_io_hook = move_after_looks;
    ck_ok(worker_volumes_remove(t.v, 1, BLOCK_REMOVE_CLEAN));
    ck_assert(!block_io_hook);
    ck_assert_uint_eq(used_of("s") + used_of("h"), 0);
    close_volumes();
}

TEST(a_block_that_is_removed_from_its_source_during_the_copy_does_not_live_on)
{
    struct rec_block b = written_block(1, BUCKET);
    start(TWO);
    ck_ok(append(&b, MIB, NULL));
    block_io_hook = remove_at_link;
    ck_error(move_to(&b, "s", "h"), -ENODATA);
    ck_assert_uint_eq(used_of("s") + used_of("h"), 0);
    close_volumes();
}
