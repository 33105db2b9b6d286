/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster's time when clocks are wrong. The elapsed time is the test's. */
#include "master/core/master_clock.h"
#include "tests/unit/unit.h"

#define S    NS_PER_S
#define DAY  (86400 * S)
#define TRUE (20000 * DAY) /* the date at the elapsed time 0 */

static struct master_clock c;
static uint64_t now;

static void lead(uint64_t stored_ns, int64_t error_ns)
{
    c = (struct master_clock){.lock = PTHREAD_MUTEX_INITIALIZER};
    now = 100 * S;
    master_clock_lead(&c, stored_ns, NULL, TRUE + now + (uint64_t)error_ns, now);
}

static void run_for(unsigned seconds, int64_t error_ns)
{
    for (unsigned i = 0; i < seconds; i++) {
        now += S;
        master_clock_tick(&c, TRUE + now + (uint64_t)error_ns, now);
    }
}

/* One daemon on each of three hosts; the first has two more. */
static void vote(int64_t first, int64_t second, int64_t third)
{
    struct clock_reading r[] = {{1, first}, {1, first}, {1, first}, {2, second}, {3, third}};
    for (unsigned i = 0; i < 5; i++)
        r[i].offset_ns += (int64_t)TRUE;
    master_clock_vote(&c, r, 5);
}

static uint64_t wall(void)
{
    return master_clock_report(&c, now).wall_ns;
}

static uint64_t steady(void)
{
    return now + (uint64_t)c.steady_ns;
}

TEST(a_stored_future_time_goes_on_advancing_and_the_date_catches_up)
{
    lead(TRUE + 1000 * S, 0);
    const uint64_t before = steady();
    run_for(16, 0);
    ck_assert_uint_eq(steady() - before, 15 * S);
    ck_assert_uint_eq(wall(), TRUE + now);
    ck_assert_uint_eq(steady() - master_clock_state(&c, now).ahead_ns, wall());
    run_for(900 * 16, 0);
    ck_assert_uint_eq(steady(), wall());
}

TEST(a_short_jump_of_the_only_clock_leaves_no_trace)
{
    lead(TRUE + 100 * S, 0);
    run_for(10, 0);
    run_for(30, DAY);
    run_for(1, 0);
    ck_assert_uint_eq(steady(), TRUE + now);
    ck_assert_uint_eq(master_clock_state(&c, now).doubt_ns, 0);
}

TEST(a_lasting_jump_of_the_only_clock_is_followed_and_doubted)
{
    lead(TRUE + 100 * S, 0);
    run_for(70, DAY);
    ck_assert_uint_eq(wall(), TRUE + now + DAY);
    ck_assert_uint_eq(master_clock_state(&c, now).doubt_ns, DAY);
}

TEST(two_hosts_outvote_a_leader_with_more_daemons)
{
    for (int64_t error = -(int64_t)DAY; error <= (int64_t)DAY; error += 2 * (int64_t)DAY) {
        lead(TRUE + 100 * S, error);
        ck_assert_uint_ge(master_clock_state(&c, now).doubt_ns, TRUE);
        vote(error, 0, 0);
        run_for(200, error);
        ck_assert_uint_eq(wall(), TRUE + now);
    }
}

TEST(without_a_majority_the_leader_keeps_its_time)
{
    lead(TRUE + 100 * S, 0);
    vote(0, -(int64_t)DAY, DAY);
    run_for(200, 0);
    ck_assert_uint_eq(wall(), TRUE + now);
}

TEST(a_second_host_confirms_the_time_since_the_last_change)
{
    lead(TRUE - DAY, 0);
    run_for(10, 0);
    ck_assert_uint_ge(master_clock_state(&c, now).doubt_ns, DAY);
    vote(0, 0, DAY);
    run_for(1, 0);
    ck_assert_uint_eq(master_clock_state(&c, now).doubt_ns, 0);
}

TEST(workers_learn_that_an_outvoted_leader_has_dated_files_back)
{
    lead(TRUE + 100 * S, -(int64_t)DAY);
    run_for(10, -(int64_t)DAY);
    vote(-(int64_t)DAY, 0, 0);
    run_for(3, -(int64_t)DAY);
    ck_assert_uint_eq(master_clock_report(&c, now).doubt_ns, DAY);
    ck_assert_uint_eq(master_clock_report(&c, now).doubt_age_ns, 2 * S);
}

TEST(a_far_date_is_on_trial_for_an_hour_and_a_near_one_until_the_vote)
{
    for (int64_t days = -99; days <= 101; days += 100) {
        const int64_t error = days * (int64_t)DAY;
        lead(TRUE + 100 * S, error);
        ck_assert(master_clock_date(&c, now).on_trial);
        run_for(3599, error);
        ck_assert_int_eq(master_clock_date(&c, now).on_trial, days != 1);
        run_for(1, error);
        ck_assert(!master_clock_date(&c, now).on_trial);
    }
}

static uint8_t value[CLOCK_JUMPS_BYTES];
static struct rec_record saved;

static void save(uint64_t ttl_ns)
{
    saved = (struct rec_record){.value = {(const char *)value, master_clock_save(&c, ttl_ns, now, value)},
                                .revision = steady()};
}

/* Returns the doubt after the vote. */
static uint64_t restart(int64_t error_ns)
{
    const uint64_t stored_ns = steady();
    c = (struct master_clock){.lock = PTHREAD_MUTEX_INITIALIZER};
    master_clock_lead(&c, stored_ns, &saved, TRUE + now + (uint64_t)error_ns, now);
    run_for(10, error_ns);
    return master_clock_report(&c, now).doubt_ns;
}

/* Each start has a clock that is right, behind or ahead. A leader whose clock has jumped forward may die before it
 * stores that. */
TEST(no_date_of_a_single_host_looks_old_after_any_four_restarts)
{
    for (unsigned schedule = 0; schedule < 6 * 6 * 6 * 6; schedule++) {
        lead(TRUE + 100 * S, 0);
        save(DAY);
        uint64_t earliest_ns = wall();
        for (unsigned n = 0, left = schedule; n < 4; n++, left /= 6) {
            const uint64_t was_ns = wall(), doubt_ns = restart(((int64_t)(left % 3) - 1) * 3 * (int64_t)DAY);
            earliest_ns = min(earliest_ns, wall());
            ck_assert_msg(wall() - doubt_ns < earliest_ns + 3600 * S, "schedule %u, start %u", schedule, n);
            if (now >= c.save_ns && (left % 6 < 3 || wall() < was_ns))
                save(DAY);
        }
    }
}

/* The leader that is behind is outvoted, or it dies first. The other hosts confirm each later leader. */
TEST(later_leaders_know_that_one_host_has_dated_files_back)
{
    for (unsigned is_outvoted = 0; is_outvoted < 2; is_outvoted++) {
        lead(TRUE + 100 * S, -3 * (int64_t)DAY);
        const uint64_t dated_ns = wall();
        if (is_outvoted)
            vote(-3 * (int64_t)DAY, 0, 0);
        run_for(2, -3 * (int64_t)DAY);
        for (unsigned n = 0; n < 3; n++) {
            save(DAY);
            now += 60 * S;
            restart(0);
            vote(0, 0, 0);
            run_for(2, 0);
            ck_assert_uint_lt(wall() - master_clock_report(&c, now).doubt_ns, dated_ns + 3600 * S);
        }
    }
}

/* A laptop runs for an hour each day, and has a TTL of 100 hours. */
TEST(jumps_leave_the_doubt_when_the_ttl_has_elapsed)
{
    lead(TRUE + 100 * S, 0);
    for (uint64_t day = 1; day <= 1000; day++) {
        now += 3590 * S;
        master_clock_tick(&c, TRUE + now + (day - 1) * DAY, now);
        save(360000 * S);
        const uint64_t doubt_ns = restart((int64_t)(day * DAY));
        ck_assert_uint_ge(doubt_ns, min(day, UINT64_C(100)) * DAY);
        ck_assert_uint_le(doubt_ns, 150 * DAY);
    }
}

TEST(a_damaged_record_is_ignored)
{
    lead(TRUE + 100 * S, DAY);
    save(DAY);
    saved.value.n--;
    ck_assert_uint_eq(restart(DAY), 0);
}
