/* SPDX-License-Identifier: Apache-2.0 */
/* Which entries the kernel may cache, and until when. tests/system/mount/stale-names.bats has the real kernel. */
#include "tests/unit/unit.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "fuse/coherence/cvfs_entries.h"

enum { SHARED = 10, OTHER, TIMEOUT_MS = 1000 };
#define NAME(directory, name) ((struct cvfs_name){directory, TEXT(name)})

static struct cvfs_entries table;
static uint64_t now_ns = 100 * NS_PER_S;

static bool is_cached(struct cvfs_name n, bool is_writable)
{
    now_ns++;
    return cvfs_entries_give(&table, n, is_writable, TIMEOUT_MS, now_ns, now_ns) == TIMEOUT_MS;
}

static uint64_t seconds_left(struct cvfs_name n)
{
    return (max(cvfs_entries_expire_ns(&table, n), now_ns) - now_ns + NS_PER_S / 2) / NS_PER_S;
}

TEST(an_entry_counts_until_a_second_after_its_longest_timeout)
{
    ck_assert(is_cached(NAME(SHARED, "f"), true));
    cvfs_entries_give(&table, NAME(SHARED, "f"), true, 1, now_ns, now_ns);
    cvfs_entries_give(&table, NAME(SHARED, "g"), true, 0, now_ns, now_ns);
    ck_assert_uint_eq(seconds_left(NAME(SHARED, "f")), 2);
    ck_assert_uint_eq(seconds_left(NAME(SHARED, "g")), 0);
    cvfs_entries_inherit(&table, 5000, now_ns);
    ck_assert_uint_eq(seconds_left(NAME(SHARED, "g")), 6);
}

TEST(a_scan_of_one_directory_makes_no_change_of_another_wait)
{
    for (uint32_t i = 0; i < CVFS_ENTRIES / 4; i++)
        is_cached((struct cvfs_name){OTHER, {(const char *)&i, sizeof(i)}}, false);
    for (uint32_t i = 0; i < 1000; i++)
        ck_assert_uint_eq(seconds_left((struct cvfs_name){SHARED, {(const char *)&i, sizeof(i)}}), 0);
}

TEST(a_name_that_a_change_has_overtaken_is_not_cached)
{
    const uint64_t asked_ns = now_ns++;
    cvfs_entries_other_change(&table, SHARED, now_ns);
    ck_assert_uint_eq(cvfs_entries_give(&table, NAME(SHARED, "f"), true, TIMEOUT_MS, asked_ns, now_ns), 0);
    ck_assert(is_cached(NAME(SHARED, "f"), true));
}

TEST(entries_from_before_missed_notices_are_doubtful_until_they_expire)
{
    const struct cvfs_name f = NAME(SHARED, "f");
    ck_assert(is_cached(f, true));
    ck_assert_uint_eq(cvfs_entries_doubtful_until_ns(&table, f), 0);
    const uint64_t asked_ns = now_ns++, expires_ns = cvfs_entries_expire_ns(&table, f);
    ck_assert_uint_eq(cvfs_entries_missed(&table, now_ns), expires_ns);
    ck_assert_uint_eq(cvfs_entries_doubtful_until_ns(&table, f), expires_ns);
    ck_assert_uint_eq(cvfs_entries_doubtful_until_ns(&table, NAME(OTHER, "f")), 0);
    ck_assert_uint_eq(cvfs_entries_give(&table, f, true, TIMEOUT_MS, asked_ns, now_ns), 0);
    cvfs_entries_inherit(&table, 5000, now_ns);
    ck_assert_uint_gt(cvfs_entries_doubtful_until_ns(&table, NAME(OTHER, "f")), expires_ns);
}

TEST(a_directory_is_uncached_only_while_two_hosts_change_it)
{
    cvfs_entries_own_change(&table, OTHER, now_ns);
    cvfs_entries_own_change(&table, SHARED, now_ns);
    cvfs_entries_other_change(&table, SHARED, now_ns);
    ck_assert(!is_cached(NAME(SHARED, "f"), true));
    ck_assert_uint_eq(seconds_left(NAME(SHARED, "f")), 0);
    ck_assert(is_cached(NAME(OTHER, "f"), true));
    now_ns += 10 * NS_PER_S;
    cvfs_entries_other_change(&table, SHARED, now_ns);
    ck_assert(is_cached(NAME(SHARED, "f"), true));
    cvfs_entries_own_change(&table, SHARED, now_ns);
    ck_assert(!is_cached(NAME(SHARED, "f"), true));
}

TEST(a_long_wait_behind_our_own_change_leaves_only_read_only_entries_cached_for_a_while)
{
    const uint64_t heard_ns = now_ns;
    cvfs_entries_own_change(&table, SHARED, now_ns);
    cvfs_entries_dropped(&table, SHARED, heard_ns, now_ns += 10 * NS_PER_MS);
    cvfs_entries_dropped(&table, OTHER, heard_ns, now_ns += NS_PER_S);
    ck_assert(is_cached(NAME(OTHER, "f"), true));
    cvfs_entries_dropped(&table, SHARED, heard_ns, now_ns);
    ck_assert(!is_cached(NAME(OTHER, "f"), true));
    ck_assert(is_cached(NAME(OTHER, "f"), false));
    now_ns += 30 * NS_PER_S;
    ck_assert(is_cached(NAME(OTHER, "f"), true));
}

TEST(a_rename_moves_the_timeout_and_no_look_up_prolongs_it_meanwhile)
{
    ck_assert(is_cached(NAME(SHARED, "f"), true));
    cvfs_entries_move_begin(&table, NAME(SHARED, "f"), NAME(OTHER, "g"));
    ck_assert_uint_eq(seconds_left(NAME(OTHER, "g")), 2);
    ck_assert(!is_cached(NAME(SHARED, "f"), true));
    const uint64_t asked_ns = now_ns++;
    cvfs_entries_move_end(&table, SHARED, now_ns);
    ck_assert_uint_eq(cvfs_entries_give(&table, NAME(SHARED, "f"), true, TIMEOUT_MS, asked_ns, now_ns), 0);
    ck_assert(is_cached(NAME(SHARED, "f"), true));
}
