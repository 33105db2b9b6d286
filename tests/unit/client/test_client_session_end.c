/* SPDX-License-Identifier: Apache-2.0 */
/* The session ends while a request is in flight. What the client knew before must not count under the next session. */
#include "tests/unit/client/client_data.h"

#include "client/layout/client_layout.h"
#include "lock/lock_table.h"
#include "tests/unit/client/client_tick.h"

static _Atomic uint16_t fatal_type; /* the session ends when the next such request arrives */
static _Atomic int fatal_result;    /* of that request */
static _Atomic uint64_t ended;      /* sessions up to this one */
static _Atomic bool knows_loss;     /* the client has said that its writes are lost, so it may not commit them */
static _Atomic int stale_bases;     /* that came under the next session and did not say so */
static _Atomic bool refuses_bases;  /* an open that brings one fails */
static _Atomic int refused_bases, checked_bases;
static _Atomic int unchecked_commits; /* through a valid handle, before any base was checked */
static _Atomic bool drops_commits;    /* they time out */
static _Atomic bool has_no_leader, holds_open;
static struct rpc_request *_Atomic held_open;

static const char bytes[10000] = {1};

static void see_base(const struct rec_write_base *base)
{
    knows_loss = knows_loss || base->lost;
    checked_bases += base->next_version != 0;
    stale_bases += ended && base->next_version && !base->lost;
}

#define DECODE(name)                                                                                                   \
    struct msg_##name m;                                                                                               \
    ck_ok(msg_##name##_decode(q->body, q->header.body_len, &m))

#define SESSION_OF(name)                                                                                               \
    case MSG_##name: {                                                                                                 \
        DECODE(name);                                                                                                  \
        return m.head.session;                                                                                         \
    }

static uint64_t session_of(const struct rpc_request *q)
{
    switch (q->header.type) {
        SESSION_OF(open)
        SESSION_OF(reassert)
        SESSION_OF(layout)
        SESSION_OF(setattr)
        SESSION_OF(write_grant)
        SESSION_OF(write_commit)
    case MSG_session_renew: {
        DECODE(session_renew);
        return m.session;
    }
    default: return UINT64_MAX;
    }
}

static int refusal_of(const struct rpc_request *q)
{
    if (q->header.type == fatal_type) {
        fatal_type = 0;
        ended = rig.sessions;
        rig_forget_handles(&rig);
        return fatal_result;
    }
    if (session_of(q) <= ended)
        return -CV_SESSION_ENDED;
    if (q->header.type == MSG_open) {
        DECODE(open);
        if (refuses_bases && m.base.next_version) {
            refused_bases++;
            return -ENFILE;
        }
        see_base(&m.base);
    } else if (q->header.type == MSG_reassert) {
        DECODE(reassert);
        rec_for_each (held_handle, h, &m.handles)
            if (rig.takes_handles && !rig_knows(&rig, h.handle))
                see_base(&h.base);
    } else if (q->header.type == MSG_write_commit) {
        DECODE(write_commit);
        if (drops_commits)
            return -CV_DEADLINE;
        unchecked_commits += rig_knows(&rig, m.handle) && !checked_bases;
    } else if (q->header.type == MSG_leader && has_no_leader) {
        return -CV_NOT_LEADER;
    }
    return knows_loss && (q->header.type == MSG_write_commit || q->header.type == MSG_write_grant) ? -CV_STALE_EPOCH
                                                                                                   : 0;
}

static bool intercept(struct rpc_request *q)
{
    const int refusal = refusal_of(q);
    if (refusal)
        rpc_respond(q, refusal, 0, NULL, NULL);
    else if (q->header.type == MSG_lock)
        rpc_respond(q, 0, 0, msg_lock_response_desc(), &(struct msg_lock_response){.outcome = LOCK_DONE});
    else if (q->header.type == MSG_open && atomic_exchange(&holds_open, false))
        held_open = q;
    else
        return false;
    return true;
}

static struct curvine_file *begin(struct curvine **ret)
{
    fatal_type = 0;
    fatal_result = -CV_SESSION_ENDED;
    ended = 0;
    stale_bases = refused_bases = checked_bases = unchecked_commits = 0;
    knows_loss = refuses_bases = false;
    rig_start(&rig, 1, 1, true);
    rig.intercepts = intercept;
    *ret = rig_client(&rig);
    struct curvine_file *f = rig_open_file(*ret, 0, O_RDWR);
    loop_call((*ret)->loop, stop_tick, *ret);
    return f;
}

/* A new leader refuses the commit's handle, and the session ends while the client replaces it. */
static void end_session_during(uint16_t type, int result, size_t written)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    const bool is_inline = written <= INLINE_MAX;
    ck_assert_int_eq(curvine_pwrite(f, bytes, written, 0), written);
    rig.takes_handles = type == MSG_reassert;
    fatal_result = result;
    fatal_type = type;
    loop_call(rig.loop, rig_forget_handles, &rig);
    ck_assert_int_eq(curvine_fsync(f), is_inline ? 0 : -CV_STALE_EPOCH);
    ck_assert_uint_eq(rig.sessions, 2);
    ck_assert_uint_eq(rig.files[0].size, is_inline ? written : 0);
    ck_assert(is_inline || !stale_bases);
    end_file(cv, f);
}

static const int results[] = {-CV_SESSION_ENDED, -CV_NOT_LEADER, -CV_UNKNOWN_OUTCOME};

TEST(a_repeated_open_that_outlives_its_session_hides_no_lost_writes)
{
    for (size_t i = 0; i < array_size(results); i++)
        end_session_during(MSG_open, results[i], sizeof(bytes));
}

TEST(a_reassertion_that_outlives_its_session_hides_no_lost_writes)
{
    for (size_t i = 0; i < array_size(results); i++)
        end_session_during(MSG_reassert, results[i], sizeof(bytes));
}

TEST(inline_writes_survive_a_session_that_ends_during_a_repeated_open)
{
    for (size_t i = 0; i < array_size(results); i++)
        end_session_during(MSG_open, results[i], 100);
}

/* The first file gets no handle under the next session. A second one opens by itself, and its close commits for
 * both. */
static void commit_through_new_handle(bool stays_refused, size_t written, int expected)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    ck_assert_int_eq(curvine_pwrite(f, bytes, written, 0), written);
    refuses_bases = true;
    fatal_type = MSG_session_renew;
    until(refused_bases);
    refuses_bases = stays_refused;
    ck_assert_int_eq(curvine_file_close(rig_open_file(cv, 0, O_WRONLY)), expected);
    ck_assert_int_eq(curvine_fsync(f), expected);
    ck_assert_uint_eq(rig.files[0].size, expected ? 0 : written);
    end_file(cv, f);
}

TEST(a_new_handle_commits_no_earlier_writes_until_the_leader_has_checked_them)
{
    commit_through_new_handle(false, sizeof(bytes), -CV_STALE_EPOCH);
    commit_through_new_handle(false, 100, 0);
    commit_through_new_handle(true, 100, -EBADF);
}

/* A master that is elected again keeps the connection, so only the refusal shows that it has forgotten the handle. */
TEST(a_refused_commit_does_not_move_to_a_newer_handle_unchecked)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    struct flush flush;
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    rig.hold_commit = true;
    flush_begin(&flush, cv, f);
    wait_held();
    loop_call(rig.loop, rig_forget_handles, &rig);
    struct curvine_file *newer = rig_open_file(cv, 0, O_WRONLY);
    ck_assert_int_eq(curvine_pwrite(newer, bytes, 100, 100), 100);
    loop_call(rig.loop, rig_commit_go, &rig);
    ck_ok(flush_end(&flush));
    ck_assert_int_eq(checked_bases, 1);
    ck_ok(curvine_file_close(newer));
    end_file(cv, f);
}

/* The leader knows the newer handle, so it accepts its reassertion without a look at the base. */
TEST(the_reassertion_of_a_newer_handle_is_no_check_of_earlier_writes)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    struct flush flush;
    rig.hold_commit = true;
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    flush_begin(&flush, cv, f);
    wait_held();
    loop_call(rig.loop, rig_forget_handles, &rig);
    struct curvine_file *newer = rig_open_file(cv, 0, O_WRONLY);
    ck_assert_int_eq(curvine_pwrite(newer, bytes, 100, 100), 100);
    refuses_bases = true;
    loop_call(rig.loop, rig_commit_go, &rig);
    ck_assert_int_eq(flush_end(&flush), -EBADF);
    ck_assert_int_eq(curvine_file_close(newer), -EBADF);
    ck_assert_uint_eq(rig.files[0].size, 0);
    end_file(cv, f);
}

TEST(a_failover_opens_no_file_again_whose_handle_the_leader_takes)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    struct flush flush;
    rig.hold_commit = rig.takes_handles = true;
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    flush_begin(&flush, cv, f);
    wait_held();
    struct curvine_file *reader = rig_open_file(cv, 0, O_RDONLY), *newer = rig_open_file(cv, 0, O_WRONLY);
    ck_assert_int_eq(curvine_pwrite(newer, bytes, 100, 100), 100);
    loop_call(rig.loop, rig_forget_handles, &rig);
    loop_call(rig.loop, rig_commit_go, &rig);
    ck_ok(flush_end(&flush));
    ck_ok(curvine_file_close(newer));
    ck_ok(curvine_file_close(reader));
    ck_assert_uint_eq(rig.files[0].size, 200);
    ck_assert_int_eq(rig.requested[MSG_open & 0xff], 3);
    ck_assert_int_eq(rig.requested[MSG_reassert & 0xff], 1);
    end_file(cv, f);
}

static int lose_leader(void *arg)
{
    struct curvine *cv = arg;
    cv->session_ops->lost_leader(cv, -CV_NOT_LEADER);
    return 0;
}

static int answer_open(void *unused)
{
    rig_layout_request(&rig, atomic_exchange(&held_open, NULL));
    return 0;
}

static void submit(struct curvine *cv, struct flush *f, struct curvine_request q)
{
    f->q = q;
    f->q.done = on_flushed;
    sem_init(&f->done, 0, 0);
    curvine_submit(cv, &f->q);
}

/* A master that is elected again serves the connection as soon as it has said that it leads. The client tells its
 * handles later. */
TEST(a_handle_that_arrives_while_the_leader_is_sought_commits_nothing_unchecked)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    struct flush open, release;
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    holds_open = has_no_leader = true;
    submit(cv, &open, (struct curvine_request){.op = CURVINE_OPEN, .inode = RIG_FIRST_INODE, .flags = O_WRONLY});
    wait_held_by(&held_open);
    loop_call(cv->loop, lose_leader, cv);
    loop_call(rig.loop, rig_forget_handles, &rig);
    loop_call(rig.loop, answer_open, NULL);
    ck_ok(flush_end(&open));
    submit(cv, &release, (struct curvine_request){.op = CURVINE_RELEASE, .file = open.q.file});
    loop_call(cv->loop, start_tick, cv); /* the release has begun by now */
    has_no_leader = false;
    ck_ok(flush_end(&release));
    ck_assert_int_eq(unchecked_commits, 0);
    ck_assert_uint_eq(rig.files[0].size, 100);
    end_file(cv, f);
}

/* The handle is closed, so another host may write before the file is opened here again. */
TEST(writes_that_outlive_their_close_are_checked_before_the_next_handle_commits_them)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    struct curvine_file *reader = rig_open_file(cv, 0, O_RDONLY); /* it keeps the inode and its writes */
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    drops_commits = true;
    ck_assert_int_eq(curvine_file_close(f), -CV_DEADLINE);
    drops_commits = false;
    loop_call(rig.loop, rig_forget_handles, &rig);
    ck_ok(curvine_file_close(rig_open_file(cv, 0, O_WRONLY)));
    ck_assert_int_eq(unchecked_commits, 0);
    ck_assert_uint_eq(rig.files[0].size, 100);
    end_file(cv, reader);
}

TEST(a_file_that_could_not_be_opened_again_recovers_with_its_next_write)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    refuses_bases = true;
    loop_call(rig.loop, rig_forget_handles, &rig);
    ck_assert_int_eq(curvine_fsync(f), -EBADF);
    refuses_bases = false;
    ck_assert_int_eq(curvine_pwrite(f, bytes, 50, 0), 50);
    ck_ok(curvine_fsync(f));
    ck_assert_uint_eq(rig.files[0].size, 50);
    end_file(cv, f);
}

static void lock(struct curvine *cv, struct curvine_file *f, uint32_t mode)
{
    ck_ok(curvine_run(cv, &(struct curvine_request){.op = CURVINE_LOCK, .file = f, .inode2 = 1, .mode = mode}));
}

static int expire_layout(void *f)
{
    client_layout_expire(((struct curvine_file *)f)->inode);
    return 0;
}

TEST(a_write_that_waits_while_its_lock_ends_is_refused)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    lock(cv, f, F_WRLCK);
    loop_call(cv->loop, expire_layout, f);
    fatal_type = MSG_layout;
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), -CV_LOCK_LOST);
    lock(cv, f, F_UNLCK);
    ck_ok(curvine_fsync(f));
    ck_assert_uint_eq(rig.files[0].size, 0);
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    end_file(cv, f);
}

static int empty_file(struct curvine *cv, struct curvine_file *f)
{
    return curvine_run(cv, &(struct curvine_request){.op = CURVINE_SETATTR, .file = f, .valid = CURVINE_SET_SIZE});
}

TEST(a_truncation_is_refused_while_or_after_its_lock_ends)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv);
    lock(cv, f, F_WRLCK);
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    ck_ok(curvine_fsync(f));
    fatal_type = MSG_setattr;
    ck_assert_int_eq(empty_file(cv, f), -CV_LOCK_LOST);
    ck_assert_int_eq(empty_file(cv, f), -CV_LOCK_LOST);
    ck_assert_uint_eq(rig.files[0].size, 100);
    lock(cv, f, F_UNLCK);
    ck_ok(empty_file(cv, f));
    ck_assert_uint_eq(rig.files[0].size, 0);
    end_file(cv, f);
}
