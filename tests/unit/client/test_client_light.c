/* SPDX-License-Identifier: Apache-2.0 */
/* Light files, which the tests open as the catalog would. tests/system/mount/samples.bats has them in a cluster. */
#include "base/thread.h"
#include "client/api/client_api.h"
#include "client/client_open_file.h"
#include "tests/unit/client/client_data.h"
#include "wire/catalog.h"

#define BYTES   110000u
#define READS   (MSG_block_read & 0x3f)
#define THREADS 4

static struct rig_worker *const worker = &rig.workers[0];
static struct curvine *cv;
static uint8_t content[BYTES];

/* The first read also brings the map of workers. */
static void begin_with(unsigned workers, bool local)
{
    ck_ok(setenv("CURVINE_DATA_THREADS", "2", 1));
    rig_start(&rig, workers, 1, local);
    rig.read_only = true;
    with_base(BYTES);
    rig_base_fill(content, RIG_FIRST_INODE, 0, BYTES);
    ck_ok(curvine_open(&(struct curvine_options){.masters = rig.address}, &cv));
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    expect_base(f, 0, 0, 1, 1);
    ck_ok(curvine_file_close(f));
}

static void begin(bool local)
{
    begin_with(1, local);
}

/* It waits while the inode has full state. */
static struct curvine_file *open_light(void)
{
    const uint64_t until_ns = unit_deadline_ns(20);
    for (;; sched_yield()) {
        const struct client_object o = {
            .attr = {.inode = RIG_FIRST_INODE, .size = BYTES, .version = 7, .mode = S_IFREG},
            .layout = {.base_version = 7, .base_bytes = BYTES, .block_shift = RIG_SHIFT, .flags = LAYOUT_READ_ONLY},
            .opened_ns = clock_ns()};
        struct curvine_file *f = client_light_open(cv, &o, client_light_stamp(cv, RIG_FIRST_INODE), &(struct buf){});
        if (f)
            return f;
        if (clock_ns() > until_ns)
            ck_abort_msg("the inode keeps its state");
    }
}

static int read_first(struct curvine_file *f)
{
    char first;
    return curvine_run(cv,
                       &(struct curvine_request){
                           .op = CURVINE_READ, .file = f, .flags = CLIENT_READ_FIRST, .length = 1, .buffer = &first});
}

static uint64_t control_jobs(void)
{
    struct loop_stats s;
    loop_get_stats(cv->loop, &s);
    return s.jobs;
}

/* A slow machine needs a few more jobs for each 100 ms, and promotes a file now and then. */
static void read_samples(bool local)
{
    begin(local);
    const int asked = worker->count[READS];
    const uint64_t jobs = control_jobs(), began_ns = clock_ns();
    for (int i = 0; i < 200; i++) {
        struct curvine_file *f = open_light();
        ck_assert_int_eq(read_first(f), 1);
        expect_base(f, 0, 0, BYTES + 1, BYTES);
        expect_base(f, 0, BYTES - 10, 100, 10);
        expect_base(f, 0, BYTES, 100, 0);
        ck_ok(curvine_file_close(f));
    }
    const uint64_t promotions = client_light_counts(cv).promotions;
    ck_assert_uint_le(promotions, (clock_ns() - began_ns) / NS_PER_S);
    ck_assert_uint_le(control_jobs() - jobs, 10 * promotions + 4 * ((clock_ns() - began_ns) / (100 * NS_PER_MS) + 1));
    ck_assert_uint_le((uint64_t)(worker->count[READS] - asked), 200 + 3 * promotions);
    end_file(cv, NULL);
}

TEST(a_sample_from_another_host_takes_one_message_and_no_job_of_the_control_loop)
{
    read_samples(false);
}

TEST(a_sample_from_this_host_takes_one_message_and_no_job_of_the_control_loop)
{
    read_samples(true);
}

TEST(damage_on_the_way_and_a_busy_worker_lead_to_the_general_path)
{
    begin(false);
    worker->error[READS] = -CV_BUSY;
    for (unsigned i = 0; i < 2; i++) {
        struct curvine_file *f = open_light();
        worker->trouble[i ? READS : 0] = 1;
        expect_base(f, 0, 0, BYTES, BYTES);
        ck_assert_uint_eq(client_light_counts(cv).promotions, i + 1);
        ck_ok(curvine_file_close(f));
    }
    end_file(cv, NULL);
}

TEST(a_replaced_object_is_requested_only_once)
{
    begin(false);
    struct curvine_file *f = open_light();
    worker->error[READS] = -CV_STALE_IDENTITY;
    worker->trouble[READS] = 1;
    ck_error(read_first(f), -CV_STALE_IDENTITY);
    end_file(cv, f);
}

static void on_control_loop(struct curvine_request *q)
{
    ck_assert(loop_is_here(cv->loop));
    on_flushed(q);
}

TEST(the_done_function_of_a_program_still_runs_on_the_control_loop)
{
    static uint8_t got[BYTES];
    begin(false);
    struct flush read = {.q = {.op = CURVINE_READ, .file = open_light(), .length = BYTES, .buffer = got}};
    ck_assert_int_eq(read_first(read.q.file), 1);
    read.q.done = on_control_loop;
    sem_init(&read.done, 0, 0);
    curvine_submit(cv, &read.q);
    ck_assert_int_eq(flush_end(&read), BYTES);
    ck_assert_mem_eq(got, content, BYTES);
    end_file(cv, read.q.file);
}

static int read_and_cancel(struct curvine_queue *queue, struct curvine_file *f, uint8_t *into, bool waits_for_worker)
{
    struct curvine_request q = {.op = CURVINE_READ, .file = f, .length = BYTES, .buffer = into, .queue = queue}, *ended;
    curvine_submit(cv, &q);
    if (waits_for_worker)
        wait_held_by(&rig.held_read);
    curvine_cancel(cv, &q);
    while (curvine_queue_take(queue, &ended, 1, -1) != 1)
        ;
    return q.result;
}

static int answer_held_read(void *arg)
{
    rpc_respond(atomic_exchange(&rig.held_read, NULL), -EIO, 0, NULL, NULL);
    return 0;
}

TEST(a_cancellation_reaches_the_data_loop)
{
    static uint8_t got[BYTES];
    struct curvine_queue *queue;
    begin(false);
    ck_ok(curvine_queue_new(&queue));
    struct curvine_file *f = open_light();
    rig.hold_read = true;
    ck_error(read_and_cancel(queue, f, got, true), -CV_CANCELLED);
    loop_call(rig.loop, answer_held_read, NULL);
    curvine_queue_free(queue);
    end_file(cv, f);
}

static int blame_in_map(void *owner)
{
    ((struct rig_worker *)owner)->avoid = WORKER_AVOID_SICK;
    rig.map_version++;
    return 0;
}

static int blame_here(void *owner)
{
    struct client_worker_map *m = client_worker_map_get(cv->content);
    client_pace_give_up(client_worker_map_find(m, ((struct rig_worker *)owner)->id), &(struct msg_block_read){},
                        OUTCOME_SLOW);
    client_worker_map_unref(m);
    return 0;
}

/* The owner answers pings, and the deadline is far away. So only the blame ends the wait. */
static void read_while_blamed(int (*blame)(void *owner))
{
    static uint8_t got[BYTES];
    struct curvine_request *ended, q = {.op = CURVINE_READ, .length = BYTES, .buffer = got, .timeout_ms = 3600000};
    begin_with(2, false);
    const bool first_owns = worker->count[READS];
    struct rig_worker *owner = &rig.workers[!first_owns], *other = &rig.workers[first_owns];
    ck_ok(curvine_queue_new(&q.queue));
    rig.answers_pings = true;
    rig.hold_read = true;
    q.file = open_light();
    curvine_submit(cv, &q);
    wait_held_by(&rig.held_read);
    owner->error[READS] = -CV_BUSY;
    owner->trouble[READS] = 1000;
    loop_call(rig.loop, blame, owner);
    ck_assert_int_eq(curvine_queue_take(q.queue, &ended, 1, 20000), 1);
    ck_assert_int_eq(q.result, BYTES);
    ck_assert_mem_eq(got, content, BYTES);
    ck_assert_int_eq(other->count[READS], 1);
    loop_call(rig.loop, answer_held_read, NULL);
    curvine_queue_free(q.queue);
    end_file(cv, q.file);
}

TEST(a_read_in_flight_leaves_a_worker_that_the_leader_calls_sick)
{
    read_while_blamed(blame_in_map);
}

TEST(a_read_in_flight_leaves_a_worker_that_other_reads_have_found_slow)
{
    read_while_blamed(blame_here);
}

static int promote_all(void *arg)
{
    client_lights_all_changed(cv);
    return 0;
}

static void *race(void *arg)
{
    uint8_t *got cleanup(freep) = malloc(BYTES);
    struct curvine_queue *queue;
    bool is_right = curvine_queue_new(&queue) == 0;
    for (unsigned i = 0; is_right && i < 100; i++) {
        struct curvine_file *f = open_light();
        is_right = i % 2 || read_first(f) == 1;
        if (i % 7 == (uintptr_t)arg)
            loop_call(cv->loop, promote_all, NULL);
        const int64_t n = i % 3 ? curvine_pread(f, got, BYTES, 0) : read_and_cancel(queue, f, got, false);
        is_right &= n == BYTES ? memcmp(got, content, BYTES) == 0 : n == -CV_CANCELLED && i % 3 == 0;
        is_right &= curvine_file_size(f) == BYTES && curvine_file_close(f) == 0;
    }
    curvine_queue_free(queue);
    return is_right ? NULL : &rig;
}

TEST(reads_closes_and_cancellations_race_with_promotions)
{
    pthread_t threads[THREADS];
    void *failed;
    begin(false);
    for (uintptr_t i = 0; i < THREADS; i++)
        ck_ok(thread_spawn("race", 0, race, (void *)i, &threads[i]));
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(threads[i], &failed);
        ck_assert_ptr_null(failed);
    }
    ck_assert_uint_gt(client_light_counts(cv).promotions, 0);
    end_file(cv, NULL);
}

/* ---- cancellations and done functions ---- */

static void submit(struct flush *f, struct curvine_request q)
{
    f->q = q;
    f->q.done = q.done ?: on_flushed;
    sem_init(&f->done, 0, 0);
    curvine_submit(cv, &f->q);
}

static struct curvine_request read_of(struct curvine_file *f)
{
    static uint8_t got[BYTES];
    return (struct curvine_request){.op = CURVINE_READ, .file = f, .length = BYTES, .buffer = got};
}

TEST(a_cancellation_after_done_is_ignored)
{
    struct flush close;
    begin(false);
    submit(&close, (struct curvine_request){.op = CURVINE_RELEASE, .file = rig_open_file(cv, 0, O_RDONLY)});
    ck_ok(flush_end(&close));
    curvine_cancel(cv, &close.q);
    ck_ok(close.q.result);
    end_file(cv, NULL);
}

static void cancel_both(struct curvine_request *q)
{
    curvine_cancel(cv, q);
    curvine_cancel(cv, q->user);
    on_flushed(q);
}

TEST(a_done_function_may_cancel)
{
    struct flush read, stat;
    begin(false);
    rig.hold_read = true;
    submit(&read, read_of(open_light()));
    wait_held_by(&rig.held_read);
    submit(&stat, (struct curvine_request){
                      .op = CURVINE_GETATTR, .inode = RIG_FIRST_INODE, .done = cancel_both, .user = &read.q});
    ck_ok(flush_end(&stat));
    ck_error(flush_end(&read), -CV_CANCELLED);
    loop_call(rig.loop, answer_held_read, NULL);
    end_file(cv, read.q.file);
}

static void overwrite(struct curvine_request *q)
{
    memset(q, 0x55, sizeof(*q));
    on_flushed(q);
}

static int advise_and_cancel(void *arg)
{
    struct flush *advice = arg;
    submit(advice, advice->q);
    curvine_cancel(cv, &advice->q);
    return 0;
}

TEST(a_cancellation_on_its_way_does_not_touch_a_request_that_done_has_freed)
{
    begin(false);
    struct curvine_file *f = open_light();
    struct flush advice = {.q = {.op = CURVINE_ADVISE, .file = f, .done = overwrite}};
    loop_call(cv->loop, advise_and_cancel, &advice);
    flush_end(&advice);
    end_file(cv, f);
}

/* ---- a RELEASE behind other requests ---- */

static struct curvine_request *next_of(struct curvine_queue *queue)
{
    struct curvine_request *ended;
    ck_assert_int_eq(curvine_queue_take(queue, &ended, 1, 20000), 1);
    return ended;
}

static int serve_held_read(void *arg)
{
    rig_read(worker, atomic_exchange(&rig.held_read, NULL));
    return 0;
}

static void release_during_read(struct curvine_file *f)
{
    struct curvine_request read = read_of(f), close = {.op = CURVINE_RELEASE, .file = f}, *ended;
    ck_ok(curvine_queue_new(&read.queue));
    close.queue = read.queue;
    rig.answers_pings = true;
    rig.hold_read = true;
    curvine_submit(cv, &read);
    wait_held_by(&rig.held_read);
    curvine_submit(cv, &close);
    for (int i = 0; i < 2; i++) /* the master would have answered a close by then */
        ck_ok(curvine_run(cv, &(struct curvine_request){.op = CURVINE_GETATTR, .inode = RIG_FIRST_INODE}));
    ck_assert_int_eq(curvine_queue_take(read.queue, &ended, 1, 0), 0);
    loop_call(rig.loop, serve_held_read, NULL);
    ck_assert_int_eq(next_of(read.queue)->result, BYTES);
    ck_assert_mem_eq(read.buffer, content, BYTES);
    ck_ok(next_of(read.queue)->result);
    curvine_queue_free(read.queue);
    end_file(cv, NULL);
}

TEST(a_release_waits_for_a_read_on_a_data_loop)
{
    begin(false);
    release_during_read(open_light());
}

TEST(a_release_waits_for_a_read_of_an_ordinary_file)
{
    begin(false);
    release_during_read(rig_open_file(cv, 0, O_RDONLY));
}

/* On the loop, so that the first one cannot begin meanwhile. Returns how many have ended. */
static int submit_two(void *arg)
{
    struct curvine_request *two = arg, *ended;
    curvine_submit(cv, &two[0]);
    curvine_submit(cv, &two[1]);
    return curvine_queue_take(two->queue, &ended, 1, 0);
}

TEST(a_release_does_not_overtake_a_request_on_its_way_to_the_loop)
{
    const struct curvine_request firsts[] = {{.op = CURVINE_FLUSH},
                                             {.op = CURVINE_SETATTR, .valid = CURVINE_SET_MODE},
                                             {.op = CURVINE_LOCK, .inode2 = 1, .mode = F_UNLCK}};
    struct curvine_queue *queue;
    begin(false);
    ck_ok(curvine_queue_new(&queue));
    for (size_t i = 0; i < array_size(firsts); i++) {
        struct curvine_request two[] = {firsts[i], {.op = CURVINE_RELEASE}};
        two[0].file = two[1].file = open_light();
        two[0].queue = two[1].queue = queue;
        ck_assert_int_eq(loop_call(cv->loop, submit_two, two), 0);
        ck_ok(next_of(queue)->result);
        ck_ok(next_of(queue)->result);
    }
    curvine_queue_free(queue);
    end_file(cv, NULL);
}

/* ---- notices ---- */

static bool excluded_endings;

static uint64_t on_changed(struct client_listener *l, const struct rec_notice *n)
{
    excluded_endings = pthread_rwlock_tryrdlock(&cv->content->endings) != 0;
    if (!excluded_endings)
        pthread_rwlock_unlock(&cv->content->endings);
    return 0;
}

static int miss_notices(void *arg)
{
    struct client_listener listener = {.changed = on_changed};
    cv->notices.listener = &listener;
    for (uint64_t holder = 1; holder <= 2; holder++)
        client_notices_renewed(cv, holder, clock_ns() + NS_PER_S);
    cv->notices.listener = NULL;
    return 0;
}

TEST(the_check_after_missed_notices_meets_no_open_that_is_half_ended)
{
    begin(false);
    loop_call(cv->loop, miss_notices, NULL);
    ck_assert(excluded_endings);
    end_file(cv, NULL);
}

/* ---- opens without a handle ---- */

#define HOLDER       3
#define SINGLE_STAMP 5

static _Atomic bool recalls_first;
static _Atomic unsigned handleless_opens;

static void send_recall(struct rpc_peer *peer)
{
    struct buf list cleanup(buf_fini) = {};
    const uint64_t place = RIG_FIRST_INODE % CATALOG_GROUP_INODES;
    const struct rec_notice recall = {.kind = NOTICE_CATALOG_RECALL,
                                      .stamp = SINGLE_STAMP + 1,
                                      .inode = RIG_FIRST_INODE - place,
                                      .version = 1ull << place};
    ck_ok(rec_notice_append(&list, &recall));
    const struct msg_notices m = {HOLDER, wire_list_of(&list, 1)};
    const struct frame_header header = {.type = MSG_notices, .flags = FRAME_ONE_WAY};
    ck_ok(rpc_conn_send(rpc_peer_conn(peer), &header, msg_notices_desc(), &m));
}

static bool grants_singles(struct rpc_request *q)
{
    struct buf list cleanup(buf_fini) = {};
    struct msg_open m;
    if (q->header.type == MSG_session_renew) {
        const struct msg_session_renew_response a = {
            .lease_ms = 60000, .map_version = rig.map_version, .holder = HOLDER, .catalogs = 1};
        rpc_respond(q, 0, 0, msg_session_renew_response_desc(), &a);
        return true;
    }
    if (q->header.type != MSG_open || msg_open_decode(q->body, q->header.body_len, &m) < 0 || !m.single)
        return false;
    struct rec_catalog_single single = {HOLDER, SINGLE_STAMP, 1,
                                        .entry = {rig_attr(&rig, m.inode), .base_version = 7,
                                                  .layout_flags = LAYOUT_READ_ONLY, .block_shift = RIG_SHIFT}};
    single.entry.attr.flags |= CURVINE_READ_ONLY;
    ck_ok(rec_catalog_single_append(&list, &single));
    handleless_opens++;
    if (recalls_first)
        send_recall(q->peer);
    const struct msg_open_response a = {.attr = single.entry.attr, .lease_ms = 1000, .single = wire_list_of(&list, 1)};
    rpc_respond(q, 0, 0, msg_open_response_desc(), &a);
    return true;
}

/* Returns the handle that the leader has given in its response. */
static uint64_t handle_of_open(bool is_overtaken)
{
    rig_start(&rig, 1, 1, false);
    rig.read_only = true;
    rig.intercepts = grants_singles;
    recalls_first = is_overtaken;
    with_base(BYTES);
    ck_ok(curvine_open(&(struct curvine_options){.masters = rig.address, .features = CURVINE_CACHE_NAMES}, &cv));
    for (const uint64_t until_ns = unit_deadline_ns(20); !cv->notices.until_ns; sched_yield())
        if (clock_ns() > until_ns)
            ck_abort_msg("the session gets no lease");
    struct curvine_request q cleanup(curvine_request_free) = {.op = CURVINE_OPEN, .inode = RIG_FIRST_INODE};
    ck_ok(curvine_run(cv, &q));
    ck_assert_uint_eq(handleless_opens, 1);
    expect_base(q.file, 0, 0, BYTES, BYTES);
    ck_ok(curvine_file_close(q.file));
    end_file(cv, NULL);
    return q.handle;
}

TEST(the_entry_in_the_response_opens_a_file_without_a_handle)
{
    ck_assert_uint_eq(handle_of_open(false), 0);
}

/* The client has acknowledged the recall, so the leader would remove the file's data under a reader without a
 * handle. */
TEST(an_open_that_a_recall_overtakes_gets_a_handle)
{
    ck_assert_uint_ne(handle_of_open(true), 0);
}
