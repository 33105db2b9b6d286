/* SPDX-License-Identifier: Apache-2.0 */
/* The limit of requests in flight on simulated lines, and the share of second requests. */
#include "base/cleanup.h"
#include "base/clock.h"
#include "tests/unit/unit.h"
#include "ufs/ufs_line.h"

static uint64_t now = 1;

/* The line carries `room` requests at full speed; more share it. Returns the mean limit. */
static unsigned saturate(struct ufs_line *l, unsigned room, uint64_t request_ms, unsigned waves)
{
    unsigned sum = 0;
    for (unsigned wave = 0; wave < waves; wave++) {
        const unsigned sent = l->limit;
        const uint64_t began_ns = now;
        now += request_ms * NS_PER_MS * max(sent, room) / room;
        for (unsigned i = 0; i < sent; i++)
            ufs_line_done(l, began_ns, 1 << 20, true, now);
        sum += sent;
    }
    return sum / waves;
}

TEST(the_limit_follows_the_line_at_any_distance)
{
    struct ufs_line l;
    for (uint64_t ms = 2; ms <= 200; ms *= 10)
        for (unsigned room = 32; room <= 256; room *= 2) {
            ufs_line_init(&l, 0);
            saturate(&l, room, ms, 4);
            unsigned mean = saturate(&l, room, ms, 100);
            ck_assert_uint_ge(mean, room);
            ck_assert_uint_le(mean, room + room / 8);
        }
}

TEST(a_slow_line_gets_no_trial)
{
    struct ufs_line l;
    ufs_line_init(&l, 0);
    ck_assert_uint_eq(saturate(&l, 2, 400, 20), 32);
}

TEST(the_number_of_a_user_stays_a_limit)
{
    struct ufs_line l;
    for (unsigned connections = 1; connections <= 512; connections *= 8) {
        ufs_line_init(&l, connections);
        ufs_line_slow_down(&l, now, connections, now);
        ck_assert(l.limit >= 1 && l.limit <= connections);
        saturate(&l, 1000, 30, 50);
        ck_assert_uint_eq(saturate(&l, 1000, 30, 50), connections);
    }
}

TEST(slow_down_halves_the_limit_once_for_all_that_were_in_flight)
{
    struct ufs_line l;
    ufs_line_init(&l, 0);
    for (int i = 0; i < 32; i++)
        ufs_line_slow_down(&l, 1, 32, 2);
    ck_assert_uint_eq(l.limit, 16);
    ufs_line_slow_down(&l, 3, 16, now = 4);
    ck_assert_uint_eq(l.limit, 8);
    saturate(&l, 1000, 30, 1);
    ck_assert_uint_eq(l.limit, 9);
    saturate(&l, 1000, 30, 50);
    ck_assert_uint_eq(l.limit, 256);
}

TEST(one_read_in_twenty_may_be_sent_again_and_no_write)
{
    struct ufs_line l;
    unsigned resent = 0;
    ufs_line_init(&l, 0);
    for (int i = 0; i < 1000; i++) {
        ufs_line_note_response(&l, LINE_OBJECT, 100 * NS_PER_MS);
        ufs_line_note_response(&l, LINE_ONCE, 100 * NS_PER_MS);
        resent += ufs_line_take_resend(&l);
    }
    ck_assert_uint_eq(resent, 50);
    ck_assert_uint_eq(ufs_line_late_ns(&l, LINE_OBJECT), 300 * NS_PER_MS);
    ck_assert_uint_eq(ufs_line_late_ns(&l, LINE_LISTING), 0);
    ck_assert_uint_eq(ufs_line_late_ns(&l, LINE_ONCE), 0);
}

TEST(a_read_is_split_only_where_a_connection_is_slow_beside_the_round_trip)
{
    static const struct {
        uint64_t delay_ms, mib_ms;
        uint32_t part_bytes;
    } rows[] = {{40, 40, 256 << 10}, {40, 10, 1 << 20}, {40, 1000, 128 << 10}, {2, 40, UINT32_MAX}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct ufs_line l;
        ufs_line_init(&l, 0);
        ufs_line_note_response(&l, LINE_OBJECT, rows[i].delay_ms * NS_PER_MS);
        ufs_line_received(&l, 1 << 20, rows[i].mib_ms * NS_PER_MS);
        ck_assert_uint_eq(ufs_line_part_bytes(&l), rows[i].part_bytes);
    }
}

TEST(one_slow_round_does_not_end_a_trial_with_small_requests)
{
    struct ufs_line l;
    ufs_line_init(&l, 0);
    for (unsigned wave = 0; wave < 6; wave++) {
        const uint64_t began_ns = now;
        now += (wave == 1 ? 90 : 30) * NS_PER_MS;
        for (unsigned i = l.limit; i; i--)
            ufs_line_done(&l, began_ns, 16 << 10, true, now);
    }
    ck_assert_uint_eq(l.limit, 256);
}
