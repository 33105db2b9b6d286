/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/bound.h"
#include "master/attachments/master_left_out.h"

static struct left_out all;

static void listed(uint64_t inode, const char *directory, uint64_t count, const char *name)
{
    left_out_set(&all, inode, text_of(directory), count, text_of(name));
}

static void expect(const char *expected)
{
    struct buf list = {};
    uint32_t count;
    char text[256] = "";
    size_t n = 0;
    ck_assert_int_eq(left_out_list(&all, &list, &count), 0);
    const struct wire_list records = wire_list_of(&list, count);
    rec_for_each (left_out, l, &records)
        n += (size_t)snprintf(text + n, sizeof(text) - n, TEXT_FMT "/" TEXT_FMT ":%u ", TEXT_ARG(l.directory),
                              TEXT_ARG(l.name), (unsigned)l.count);
    snprintf(text + n, sizeof(text) - n, "%s", all.more ? "more" : "");
    ck_assert_str_eq(text, expected);
    buf_fini(&list);
}

TEST(later_listings_replace_earlier_ones)
{
    left_out_init(&all);
    listed(2, "a", 3, "pipe");
    listed(3, "a/b", 1, "link");
    expect("a/pipe:3 a/b/link:1 ");
    listed(2, "a", 2, "other");
    expect("a/b/link:1 a/other:2 ");
    listed(3, "a/b", 0, "");
    expect("a/other:2 ");
    left_out_fini(&all);
}

TEST(directories_beyond_the_bound_are_said_to_be_there)
{
    bounds_lower("master_left_out=2");
    left_out_init(&all);
    listed(2, "a", 1, "x");
    listed(3, "b", 1, "x");
    listed(4, "c", 1, "x");
    expect("a/x:1 b/x:1 more");
    listed(2, "a", 0, "");
    listed(3, "b", 0, "");
    expect(""); /* the next listing of c tells again */
    left_out_fini(&all);
}
