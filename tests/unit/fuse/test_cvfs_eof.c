/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>

#include "client/curvine.h"
#include "fuse/coherence/cvfs_node.h"

#define PAGE ((uint32_t)getpagesize())
#define MIB  (1u << 20)

#define TRUNCATION 10 /* the number of its request */

#define UNNAMED ((struct cvfs_call){})

static struct cvfs_eof e;

static bool is_answered(uint64_t offset, uint32_t asked, uint32_t got)
{
    return cvfs_eof_short_read(&e, offset, asked, got, 1) == 0;
}

TEST(a_read_of_the_end_that_the_kernel_knows_is_always_served)
{
    cvfs_eof_init(&e, MIB + 5, false);
    cvfs_eof_drop_begin(&e, 0, 1);
    ck_assert(is_answered(0, MIB + PAGE, MIB + 5));
}

TEST(attributes_do_not_prove_that_the_kernel_has_lowered_its_size)
{
    cvfs_eof_init(&e, MIB, false);
    ck_assert(cvfs_eof_report_size(&e, 5));
    ck_assert_int_eq(cvfs_eof_short_read(&e, 0, PAGE, 5, 1), -EINTR);
    ck_assert_int_eq(cvfs_eof_short_read(&e, 0, MIB, 5, 1), -EINTR);
}

TEST(the_size_does_not_pass_padding_until_that_is_dropped_or_written)
{
    cvfs_eof_init(&e, 5, false);
    ck_assert(is_answered(0, PAGE, 5));
    ck_assert(cvfs_eof_report_size(&e, 5));
    ck_assert(!cvfs_eof_report_size(&e, 6));
    cvfs_eof_wrote(&e, 6);
    ck_assert(cvfs_eof_report_size(&e, 6));
    cvfs_eof_drop_begin(&e, 0, 1);
    ck_assert(!cvfs_eof_report_size(&e, 7));
    cvfs_eof_drop_end(&e);
    ck_assert(cvfs_eof_report_size(&e, 7));
}

TEST(a_raise_passes_no_padding_and_admits_none)
{
    cvfs_eof_init(&e, 5, true);
    e.size_due = 9;
    ck_assert_uint_eq(cvfs_eof_raise_begin(&e, 1), 0);
    cvfs_eof_drop_begin(&e, 0, 1);
    cvfs_eof_drop_end(&e);
    ck_assert_uint_eq(cvfs_eof_raise_begin(&e, 1), 9);
    ck_assert(!is_answered(0, PAGE, 5));
    ck_assert(!cvfs_eof_report_size(&e, 5));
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

TEST(a_change_raises_the_size_of_a_file_that_was_read_only_at_its_open)
{
    struct cvfs_nodes nodes;
    const struct curvine_attr attr = {.inode = 7, .version = 1, .size = 5, .flags = CURVINE_READ_ONLY};
    bool keep;
    ck_ok(cvfs_nodes_init(&nodes));
    ck_ok(cvfs_node_open(&nodes, &attr, O_RDONLY, &keep));
    ck_assert(cvfs_node_changed(&nodes, attr.inode, 2, 9));
    struct cvfs_eof *end = cvfs_node_lock(&nodes, attr.inode);
    ck_assert_ptr_nonnull(end);
    ck_assert_uint_eq(cvfs_eof_raise_begin(end, 1), 9);
    cvfs_node_unlock(&nodes, attr.inode);
    cvfs_nodes_fini(&nodes);
}

TEST(after_a_probe_no_change_makes_us_refuse_the_last_page)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_probe_begin(&e);
    ck_assert(cvfs_eof_report_size(&e, 5));
    ck_assert(cvfs_eof_probe_end(&e, 5, 1));
    cvfs_eof_drop_begin(&e, 0, 1);
    ck_ok(cvfs_eof_short_read(&e, 0, PAGE, 5, 1));
}

TEST(a_probe_that_the_kernel_has_ignored_is_repeated)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_probe_begin(&e);
    ck_assert(cvfs_eof_report_size(&e, 5));
    ck_assert(!cvfs_eof_probe_end(&e, MIB, 1));
    ck_assert_uint_eq(e.size_max, MIB);
}

TEST(a_write_or_truncation_outdates_what_a_probe_has_found)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_probe_begin(&e);
    cvfs_eof_wrote(&e, 9);
    cvfs_eof_probe_end(&e, 5, 1);
    ck_assert_uint_eq(e.size_max, 9);
    cvfs_eof_probe_begin(&e);
    cvfs_eof_truncated(&e, 20, 1);
    ck_assert(cvfs_eof_probe_end(&e, 9, 1));
    ck_assert_uint_eq(e.size_max, 20);
}

TEST(an_old_kernel_may_read_the_page_behind_a_new_end)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_truncated(&e, PAGE, 1);
    ck_ok(cvfs_eof_short_read(&e, PAGE, PAGE, 0, 1));
}

TEST(no_read_lowers_the_size_below_a_write_that_may_not_have_returned)
{
    cvfs_eof_init(&e, 5, false);
    cvfs_eof_wrote(&e, 9);
    for (int i = 0; i < 3; i++)
        ck_assert(!is_answered(0, PAGE, 5));
}

TEST(after_a_restart_a_probe_finds_the_size_but_forgets_no_write)
{
    cvfs_eof_init(&e, CVFS_EOF_UNKNOWN, false);
    cvfs_eof_wrote(&e, 9);
    cvfs_eof_responded(&e, 1);
    ck_assert(!is_answered(0, PAGE, 9));
    cvfs_eof_find_begin(&e, 2);
    cvfs_eof_found(&e, 5, 2);
    ck_assert_uint_eq(e.size_max, 9);
}

TEST(a_lower_size_that_a_probe_finds_counts_only_if_nothing_can_raise_it_again)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_find_begin(&e, 1);
    cvfs_eof_responded(&e, 2);
    cvfs_eof_found(&e, 5, 2 * CVFS_STALL_NS);
    ck_assert(!is_answered(0, PAGE, 5));

    cvfs_eof_find_begin(&e, CVFS_STALL_NS);
    cvfs_eof_found(&e, 5, 2 * CVFS_STALL_NS);
    ck_assert(!is_answered(0, PAGE, 5));

    cvfs_eof_find_begin(&e, 2 * CVFS_STALL_NS);
    ck_assert(cvfs_eof_report_size(&e, 9));
    cvfs_eof_found(&e, 5, 2 * CVFS_STALL_NS);
    ck_assert(!is_answered(0, PAGE, 5));

    cvfs_eof_find_begin(&e, 2 * CVFS_STALL_NS);
    cvfs_eof_found(&e, 5, 2 * CVFS_STALL_NS);
    ck_assert(is_answered(0, PAGE, 5));
}

TEST(a_read_can_lower_the_size_a_second_after_an_update_or_after_a_drop_of_all_pages)
{
    cvfs_eof_init(&e, MIB, false);
    ck_assert_uint_eq(cvfs_eof_pause(&e, UNNAMED, 1), 0);
    cvfs_eof_invalidated(&e, 2);
    ck_assert_uint_eq(cvfs_eof_pause(&e, UNNAMED, 3), 2 + CVFS_STALL_NS);
    ck_assert(cvfs_eof_is_paused(&e, 2 + CVFS_STALL_NS));

    cvfs_eof_drop_begin(&e, PAGE, 4);
    cvfs_eof_drop_end(&e);
    ck_assert_uint_eq(cvfs_eof_pause(&e, UNNAMED, 5), 4 + CVFS_STALL_NS);

    cvfs_eof_drop_begin(&e, 0, 6);
    ck_assert_uint_eq(cvfs_eof_pause(&e, UNNAMED, 7), 6 + CVFS_STALL_NS);
    cvfs_eof_drop_end(&e);
    ck_assert_uint_eq(cvfs_eof_pause(&e, UNNAMED, 8), 0);
}

TEST(a_drop_does_not_end_the_wait_for_a_later_invalidation_or_for_a_call)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_drop_begin(&e, 0, 1);
    cvfs_eof_invalidated(&e, 2);
    cvfs_eof_drop_end(&e);
    ck_assert_uint_eq(cvfs_eof_pause(&e, UNNAMED, 3), 2 + CVFS_STALL_NS);

    cvfs_eof_updated(&e, UNNAMED, 4);
    cvfs_eof_drop_begin(&e, 0, 5);
    cvfs_eof_drop_end(&e);
    ck_assert_uint_eq(cvfs_eof_pause(&e, UNNAMED, 6), 4 + CVFS_STALL_NS);
}

TEST(a_thread_reads_at_once_after_its_own_writes_but_not_after_those_of_others)
{
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_updated(&e, (struct cvfs_call){42, 10}, 1);
    ck_assert_uint_eq(cvfs_eof_pause(&e, (struct cvfs_call){42, 12}, 2), 0);
    ck_assert_uint_ne(cvfs_eof_pause(&e, (struct cvfs_call){42, 8}, 2), 0);
    ck_assert_uint_ne(cvfs_eof_pause(&e, (struct cvfs_call){41, 12}, 2), 0);
    cvfs_eof_updated(&e, (struct cvfs_call){41, 14}, 3);
    ck_assert_uint_ne(cvfs_eof_pause(&e, (struct cvfs_call){41, 16}, 4), 0);
}

TEST(the_pause_lasts_until_the_reader_has_lowered_the_size)
{
    const uint32_t reader = 42;
    cvfs_eof_init(&e, MIB, false);
    cvfs_eof_pause(&e, UNNAMED, 1);
    cvfs_eof_lower(&e, 2ull * PAGE, reader, 0, 1);
    ck_assert(!cvfs_eof_is_paused(&e, 2));

    cvfs_eof_lower(&e, 5, reader, CVFS_CALLER_HANDLE, 2);
    cvfs_eof_returned(&e, reader + 1);
    ck_assert(cvfs_eof_is_lowering(&e, 1 + CVFS_STALL_NS));
    ck_assert(!cvfs_eof_is_lowering(&e, 2 + CVFS_STALL_NS));
    cvfs_eof_returned(&e, reader);
    ck_assert(!cvfs_eof_is_paused(&e, 3));
    ck_assert(is_answered(0, PAGE, 5));

    cvfs_eof_lower(&e, 3, 0, CVFS_CALLER_HANDLE, 4);
    cvfs_eof_returned(&e, 0);
    ck_assert(cvfs_eof_is_lowering(&e, 5));
    cvfs_eof_returned(&e, CVFS_CALLER_HANDLE);
    ck_assert(!cvfs_eof_is_lowering(&e, 5));
}

/* ---- the inode 7 in the table of nodes ---- */

static struct cvfs_nodes table;

static void send_size(uint64_t size)
{
    cvfs_node_lock(&table, 7);
    cvfs_node_report_size(&table, 7, size);
    cvfs_node_unlock(&table, 7);
}

/* Opens the file with 5 bytes, and closes it. Returns the bound of the kernel's size meanwhile. */
static uint64_t bound_at_open(void)
{
    bool keep;
    ck_ok(cvfs_node_open(&table, &(struct curvine_attr){.inode = 7, .size = 5}, O_RDONLY, &keep));
    const uint64_t size_max = cvfs_node_lock(&table, 7)->size_max;
    cvfs_node_unlock(&table, 7);
    cvfs_node_close(&table, 7, O_RDONLY);
    return size_max;
}

static void truncate_to(uint64_t size, uint32_t caller)
{
    cvfs_node_truncating(&table, 7, TRUNCATION);
    cvfs_node_truncated(&table, 7, caller, &(struct curvine_attr){.size = size});
}

static bool may_lag(void)
{
    cvfs_node_lock(&table, 7);
    const bool lags = cvfs_node_truncated_by_ns(&table, 7);
    cvfs_node_unlock(&table, 7);
    return lags;
}

TEST(an_open_starts_from_the_largest_size_that_the_kernel_may_have)
{
    ck_ok(cvfs_nodes_init(&table));
    send_size(3);
    ck_assert_uint_eq(bound_at_open(), 5);
    cvfs_node_wrote(&table, 7, 9, UNNAMED);
    send_size(5);
    ck_assert_uint_eq(bound_at_open(), 9);

    cvfs_node_truncating(&table, 7, TRUNCATION);
    cvfs_node_truncated(&table, 7, 42, NULL);
    ck_assert_uint_eq(bound_at_open(), 9);
    truncate_to(5, 42);
    ck_assert_uint_eq(bound_at_open(), 5);
    cvfs_nodes_fini(&table);
}

TEST(only_the_caller_of_a_truncation_proves_that_the_kernel_has_followed_it)
{
    ck_ok(cvfs_nodes_init(&table));
    send_size(9);
    truncate_to(5, 42);
    cvfs_node_returned(&table, 7, 41);
    ck_assert(may_lag());
    cvfs_node_returned(&table, 7, 42);
    ck_assert(!may_lag());

    truncate_to(20, 42);
    ck_assert(!may_lag());
    truncate_to(5, 0);
    cvfs_node_returned(&table, 7, 0);
    ck_assert(may_lag());
    cvfs_nodes_fini(&table);
}

TEST(the_return_of_one_truncation_does_not_prove_that_of_an_overlapping_one)
{
    const uint32_t opener = 41 | CVFS_CALLER_OPENS, truncator = 42;
    ck_ok(cvfs_nodes_init(&table));
    send_size(9);
    cvfs_node_truncating(&table, 7, TRUNCATION);
    truncate_to(5, truncator);
    cvfs_node_truncated(&table, 7, opener, &(struct curvine_attr){});
    cvfs_node_returned(&table, 7, truncator);
    cvfs_node_returned(&table, 7, opener);
    ck_assert(may_lag());
    ck_assert_uint_eq(bound_at_open(), CVFS_EOF_UNKNOWN);
    cvfs_nodes_fini(&table);
}
