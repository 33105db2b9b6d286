/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include "base/clock.h"
#include "client/curvine.h"
#include "fuse/table/cvfs_node.h"

#define PAGE ((uint32_t)getpagesize())
#define MIB  (1u << 20)

static struct cvfs_eof e;

static bool is_answered(uint64_t offset, uint32_t asked, uint32_t got)
{
    return cvfs_eof_short_read(&e, offset, asked, got, 0, 1);
}

TEST(a_read_of_the_end_that_the_kernel_knows_is_always_answered)
{
    cvfs_eof_init(&e, MIB + 5, false);
    cvfs_eof_drop_begin(&e, 0);
    ck_assert(is_answered(0, MIB + PAGE, MIB + 5));
    ck_assert_uint_eq(e.sleeper.until_ns, 0);
}

TEST(a_read_lowers_the_size_only_after_the_drop)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_drop_begin(&e, 0);
    ck_assert(!is_answered(0, MIB, 5));
    ck_assert(!is_answered(0, PAGE, 5));
    cvfs_eof_drop_end(&e);
    ck_assert(is_answered(0, MIB, 5));
}

TEST(a_read_that_another_has_overtaken_is_answered_when_the_kernel_repeats_it)
{
    cvfs_eof_init(&e, MIB, false);
    ck_assert(is_answered(MIB / 2, MIB / 2, 0));
    ck_assert(!is_answered(0, MIB / 2, 5));
    cvfs_eof_invalidated(&e);
    ck_assert(!is_answered(0, PAGE, 5));
    ck_assert(is_answered(0, PAGE, 5));
    ck_assert_uint_gt(e.sleeper.until_ns, 1);
    ck_assert(!is_answered(PAGE, PAGE, 0)); /* it would make the kernel ignore the answer before */
}

TEST(only_the_writer_of_a_last_page_may_lower_the_size_at_its_first_try)
{
    for (uint32_t reader = 7; reader <= 8; reader++) {
        cvfs_eof_init(&e, MIB, false);
        cvfs_eof_wrote(&e, PAGE + 5);
        cvfs_eof_wrote_pages(&e, PAGE + 5, 7);
        ck_assert_int_eq(cvfs_eof_short_read(&e, PAGE, PAGE, 5, reader, 1), reader == 7);
    }
}

TEST(not_even_the_writer_may_if_a_drop_ran_during_its_write)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_drop_begin(&e, UINT64_MAX);
    cvfs_eof_wrote(&e, PAGE + 5);
    cvfs_eof_wrote_pages(&e, PAGE + 5, 7);
    cvfs_eof_drop_end(&e);
    ck_assert(!cvfs_eof_short_read(&e, PAGE, PAGE, 5, 7, 1));
}

TEST(invalidations_wait_briefly_for_the_retry_of_a_refused_read)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_invalidated(&e);
    ck_assert(!is_answered(0, MIB, 5));
    ck_assert(cvfs_eof_holds_back(&e, 2));
    ck_assert(!cvfs_eof_holds_back(&e, NS_PER_S));
    ck_assert(is_answered(0, MIB, 5));
    ck_assert(!cvfs_eof_holds_back(&e, 2));
}

TEST(the_size_does_not_pass_padding_until_that_is_dropped_or_written)
{
    cvfs_eof_init(&e, 5, false);
    ck_assert(is_answered(0, PAGE, 5));
    ck_assert(cvfs_eof_tell(&e, 5));
    ck_assert(!cvfs_eof_tell(&e, 6));
    cvfs_eof_wrote(&e, 6);
    ck_assert(cvfs_eof_tell(&e, 6));
    cvfs_eof_drop_begin(&e, 0);
    ck_assert(!cvfs_eof_tell(&e, 7));
    cvfs_eof_drop_end(&e);
    ck_assert(cvfs_eof_tell(&e, 7));
}

TEST(a_raise_passes_no_padding_and_admits_none)
{
    cvfs_eof_init(&e, 5, true);
    e.size_due = 9;
    ck_assert_uint_eq(cvfs_eof_raise_begin(&e), 0);
    cvfs_eof_drop_begin(&e, 0);
    cvfs_eof_drop_end(&e);
    ck_assert_uint_eq(cvfs_eof_raise_begin(&e), 9);
    ck_assert(!is_answered(0, PAGE, 5));
    ck_assert(!cvfs_eof_tell(&e, 5));
    cvfs_eof_raise_end(&e);
    ck_assert(is_answered(0, PAGE, 9));
}

TEST(an_open_keeps_pages_only_when_an_earlier_one_has_dropped_the_old_ones)
{
    struct cvfs_nodes nodes;
    const struct curvine_attr attr = {.inode = 7, .version = 3};
    ck_ok(cvfs_nodes_init(&nodes));
    for (uint64_t used = 1; used <= 3; used++) {
        bool keep;
        cvfs_node_opened(&nodes, attr.inode, used);
        ck_ok(cvfs_node_open(&nodes, &attr, 0, &keep));
        ck_assert_int_eq(keep, used == attr.version);
    }
    cvfs_nodes_fini(&nodes);
}
