/* SPDX-License-Identifier: Apache-2.0 */
/* File locks at the leader: rounds, a new leader, the order of waiters, bounds. tests/system/posix has the rules of
 * ranges. */
#include "tests/unit/meta/meta_rig.h"

#include "base/bound.h"

enum { A, B, C, SESSIONS };

static struct rig g;
static uint64_t sessions[SESSIONS], rounds[SESSIONS], seen[SESSIONS];

static struct rec_lock byte(uint64_t at, uint8_t type)
{
    return (struct rec_lock){.inode = META_ROOT, .owner = 1, .first = at, .last = at, .type = type};
}

/* Returns how many were refused. */
static uint32_t tell(int who, const struct rec_lock *held, bool idle)
{
    struct buf list cleanup(buf_fini) = {};
    if (held)
        ck_ok(rec_lock_append(&list, held));
    g.head.session = sessions[who];
    ck_ok(SEND(&g, locks_tell, .round = ++rounds[who], .locks = wire_list_of(&list, held != NULL), .idle = idle));
    rig_commit(&g);
    return g.q.response.locks_tell.refused.count;
}

static void begin(void)
{
    rig_init(&g, NULL); /* its session never uses locks */
    for (int who = A; who < SESSIONS; who++) {
        rig_open_session(&g, 0);
        sessions[who] = g.head.session;
        tell(who, NULL, false);
    }
}

/* The outcome, or an error. */
static int ask(int who, uint8_t action, uint64_t at, uint8_t type)
{
    g.head.session = sessions[who];
    int r = SEND(&g, lock, .round = rounds[who], .lock = byte(at, type), .action = action, .waiter_id = at + 1);
    return r < 0 ? r : g.q.response.lock.outcome;
}
#define expect(who, action, at, type, outcome) ck_assert_int_eq(ask(who, LOCK_##action, at, LOCK_##type), outcome)

static bool woken(int who)
{
    struct buf tickets cleanup(buf_fini) = {};
    ck_ok(meta_locks_woken(g.m, sessions[who], &seen[who], &tickets));
    return tickets.n > 0;
}

static void end(int who)
{
    ck_ok(rig_inner(&g, META_OP_end_session, sessions[who]));
}

TEST(meta_locks_waiters_wake_one_by_one_and_newcomers_queue_behind)
{
    begin();
    expect(A, TRY, 0, EXCLUSIVE, LOCK_DONE);
    expect(B, QUEUE, 0, EXCLUSIVE, LOCK_REFUSED);
    expect(C, QUEUE, 0, SHARED, LOCK_REFUSED);
    ck_assert(!woken(B));
    expect(A, TRY, 0, NONE, LOCK_DONE);
    ck_assert(woken(B) && !woken(C));
    expect(A, QUEUE, 0, SHARED, LOCK_REFUSED);
    expect(B, LEAVE, 0, EXCLUSIVE, LOCK_DONE);
    ck_assert(woken(C) && woken(A));
    ck_assert_uint_eq(meta_batch_now(g.m).op_count, 0);
    rig_fini(&g);
}

/* B's outcome. */
static int try_asking(uint64_t *question)
{
    g.head.session = sessions[B];
    ck_ok(SEND(&g, lock, .round = rounds[B], .lock = byte(0, LOCK_EXCLUSIVE), .question = *question));
    *question = g.q.response.lock.question;
    return g.q.response.lock.outcome;
}

static void confirm(uint64_t round, uint64_t question)
{
    g.head.session = sessions[A];
    ck_ok(SEND(&g, locks_confirm, .round = round, .question = question));
}

TEST(meta_locks_a_refusal_waits_for_a_confirmation_that_is_younger_than_the_request)
{
    uint64_t first = LOCK_NEW_QUESTION, second = LOCK_NEW_QUESTION;
    begin();
    expect(A, TRY, 0, SHARED, LOCK_DONE);
    ck_assert_int_eq(try_asking(&first), LOCK_REFUSED); /* an older holder */
    g.head.session = sessions[A];
    ck_ok(SEND(&g, locks_tell, .round = ++rounds[A], .confirms = 1));
    expect(A, TRY, 0, SHARED, LOCK_DONE);
    expect(B, TRY, 0, EXCLUSIVE, LOCK_REFUSED); /* an older asker, or one without patience */
    ck_assert_int_eq(try_asking(&first), LOCK_LATER);
    const uint64_t heard = meta_locks_question(g.m, sessions[A]);
    confirm(rounds[A] - 1, heard);
    confirm(rounds[A], heard + 1);
    ck_assert_int_eq(try_asking(&first), LOCK_LATER);
    ck_assert_int_eq(try_asking(&second), LOCK_LATER);
    confirm(rounds[A], heard);
    ck_assert_int_eq(try_asking(&first), LOCK_REFUSED);
    ck_assert_int_eq(try_asking(&second), LOCK_LATER);
    expect(A, TRY, 0, NONE, LOCK_DONE);
    ck_assert_int_eq(try_asking(&second), LOCK_DONE);
    rig_fini(&g);
}

TEST(meta_locks_a_woken_waiter_that_never_retries_is_passed)
{
    begin();
    expect(A, TRY, 0, EXCLUSIVE, LOCK_DONE);
    expect(B, QUEUE, 0, EXCLUSIVE, LOCK_REFUSED);
    expect(C, QUEUE, 0, EXCLUSIVE, LOCK_REFUSED);
    expect(A, TRY, 0, NONE, LOCK_DONE);
    expect(C, QUEUE, 0, EXCLUSIVE, LOCK_DONE);
    expect(C, TRY, 0, NONE, LOCK_DONE);
    expect(A, QUEUE, 0, EXCLUSIVE, LOCK_DONE);
    rig_fini(&g);
}

TEST(meta_locks_a_deadlock_through_any_of_several_readers_is_found)
{
    begin();
    for (int who = A; who < SESSIONS; who++)
        expect(who, TRY, 0, SHARED, LOCK_DONE);
    expect(B, QUEUE, 0, EXCLUSIVE, LOCK_REFUSED);
    expect(A, QUEUE, 0, EXCLUSIVE, -EDEADLK);
    expect(C, QUEUE, 0, EXCLUSIVE, -EDEADLK);
    expect(B, LEAVE, 0, EXCLUSIVE, LOCK_DONE);
    expect(A, QUEUE, 0, EXCLUSIVE, LOCK_REFUSED);
    rig_fini(&g);
}

TEST(meta_locks_end_when_the_end_of_their_session_is_committed)
{
    begin();
    expect(A, TRY, 0, EXCLUSIVE, LOCK_DONE);
    end(A);
    expect(B, QUEUE, 0, SHARED, LOCK_REFUSED);
    rig_commit(&g);
    ck_assert(woken(B));
    expect(B, QUEUE, 0, SHARED, LOCK_DONE);
    rig_fini(&g);
}

TEST(meta_locks_a_new_leader_waits_only_for_sessions_that_use_locks)
{
    const struct rec_lock held = byte(0, LOCK_EXCLUSIVE);
    begin();
    tell(C, NULL, true);
    rig_flush(&g);
    rig_crash(&g, g.log_count);
    expect(B, TRY, 0, SHARED, LOCK_UNREPORTED);
    tell(B, NULL, false);
    expect(B, TRY, 0, SHARED, LOCK_LATER);
    ck_assert_uint_eq(tell(A, &held, false), 0);
    expect(B, TRY, 0, SHARED, LOCK_REFUSED);
    expect(B, TRY, 1, SHARED, LOCK_DONE);
    ck_assert_uint_eq(tell(B, &held, false), 1);

    rig_crash(&g, g.log_count);
    tell(B, NULL, false);
    expect(B, TEST, 0, SHARED, LOCK_LATER);
    end(A);
    rig_commit(&g);
    expect(B, TRY, 0, SHARED, LOCK_DONE);
    rig_fini(&g);
}

TEST(meta_locks_late_messages_change_nothing)
{
    begin();
    expect(A, TRY, 1, EXCLUSIVE, LOCK_DONE);
    tell(A, NULL, false);
    expect(A, TRY, 0, EXCLUSIVE, LOCK_DONE);
    ck_ok(SEND(&g, locks_tell, .round = rounds[A]));
    rounds[A]--;
    ck_error(SEND(&g, locks_tell, .round = rounds[A]), -ESTALE);
    expect(A, TRY, 0, NONE, LOCK_UNREPORTED);
    expect(B, TRY, 0, SHARED, LOCK_REFUSED);
    expect(B, TRY, 1, SHARED, LOCK_DONE);
    rig_fini(&g);
}

TEST(meta_locks_are_bounded_and_checked)
{
    bounds_lower("lock_ranges=8,lock_total=12");
    begin();
    for (uint64_t i = 0; i < 9; i++)
        expect(A, TRY, 2 * i, SHARED, i < 8 ? LOCK_DONE : -ENOLCK);
    for (uint64_t i = 0; i < 5; i++)
        expect(B, QUEUE, 2 * i, EXCLUSIVE, i < 4 ? LOCK_REFUSED : -ENOLCK);
    expect(C, TRY, 99, SHARED, -ENOLCK);
    expect(A, TRY, 0, NONE, LOCK_DONE);
    expect(C, TRY, LOCK_END, SHARED, LOCK_DONE);
    expect(C, TRY, LOCK_END + 1, SHARED, -EINVAL);
    rig_fini(&g);
}
