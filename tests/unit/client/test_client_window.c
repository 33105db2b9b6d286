/* SPDX-License-Identifier: Apache-2.0 */
/* The window of read-ahead for some patterns of reads. */
#include "base/bound.h"
#include "client/content/client_content.h"
#include "tests/unit/unit.h"

#define MIB   (1ull << 20)
#define PIECE (128ull << 10)

static struct client_inode inode = {.layout.size = 4096 * MIB};

static void read_mib(struct curvine_file *f, uint64_t mib)
{
    for (uint64_t at = mib * MIB; at < (mib + 1) * MIB; at += PIECE)
        client_ahead_note(f, at, at + PIECE);
}

TEST(a_stream_gets_the_whole_window_though_its_reads_overtake_each_other)
{
    struct curvine_file f = {.inode = &inode};
    for (uint64_t mib = 0; mib < 128; mib++)
        read_mib(&f, mib < 4 ? mib : mib ^ 1);
    ck_assert_uint_eq(f.window, bound(client_ahead_local));
}

TEST(columns_that_are_skipped_do_not_widen_the_window)
{
    struct curvine_file f = {.inode = &inode};
    for (uint64_t mib = 0; mib < 400; mib += 4)
        read_mib(&f, mib);
    ck_assert_uint_le(f.window, 4 * MIB);
}

TEST(two_threads_that_jump_at_once_do_not_widen_the_window)
{
    struct curvine_file f = {.inode = &inode};
    read_mib(&f, 100);
    f.began = 0; /* the other thread's */
    read_mib(&f, 101);
    ck_assert_uint_le(f.window, 8 * MIB);
}
