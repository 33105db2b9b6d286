/* SPDX-License-Identifier: Apache-2.0 */
/* Look-ups answered from pages, and inodes known to have no extended attributes: what cv-fuse keeps to ask the master
 * less. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "fuse/directory/cvfs_ahead.h"
#include "fuse/file/cvfs_plain.h"

enum { NAMES = 4000, THREAD = 7 };
static const uint64_t directory = 5;
static struct cvfs_ahead ahead;
static uint32_t asked_alone, asked_pages;
static uint64_t changed_ns;
static uint32_t lease_ms;

static struct text name_of(uint32_t i, char *out)
{
    return (struct text){out, (uint32_t)sprintf(out, "n%05u", i)};
}

/* As the master lists: the names after `from`. */
static void list(struct text from, uint32_t count)
{
    static struct curvine_dirent entries[1000];
    static char names[1000][16];
    struct curvine_request q = {.entries = entries, .lease_ms = lease_ms};
    for (uint32_t i = 0; i < NAMES && q.entry_count < count; i++) {
        struct text name = name_of(i, names[q.entry_count]);
        if (text_compare(name, from) > 0)
            entries[q.entry_count++] = (struct curvine_dirent){
                .inode = 100 + i, .name = {name.p, name.n}, .attr = {.inode = 100 + i, .size = i}};
    }
    cvfs_ahead_take(&ahead, directory, THREAD, &q, clock_ns());
    asked_pages++;
}

/* As cv-fuse does: from the page, by a page, or alone. */
static void look(uint32_t i)
{
    char text[16], from[CVFS_NAME_MAX];
    struct text name = name_of(i, text);
    struct cvfs_ahead_response a;
    enum cvfs_ahead_how how = cvfs_ahead_lookup(&ahead, directory, THREAD, name, changed_ns, &a);
    if (how == CVFS_AHEAD_PAGE) {
        list((struct text){from, cvfs_ahead_from(name, from)}, a.names);
        how = cvfs_ahead_lookup(&ahead, directory, THREAD, name, changed_ns, &a);
    }
    if (how == CVFS_AHEAD_HIT)
        ck_assert_uint_eq(a.attr.size, i);
    else
        asked_alone++;
}

static void begin(uint32_t lease)
{
    ahead = (struct cvfs_ahead){};
    cvfs_ahead_init(&ahead);
    asked_alone = asked_pages = 0;
    changed_ns = 0;
    lease_ms = lease;
}

TEST(names_looked_up_in_order_come_in_pages)
{
    begin(60000);
    for (uint32_t i = 0; i < NAMES; i++)
        look(i);
    ck_assert_uint_le(asked_alone, 2);
    ck_assert_uint_le(asked_pages, 10); /* 32, 128, 512, 1000 ... */
    cvfs_ahead_fini(&ahead);
}

TEST(names_looked_up_at_random_are_requested_alone)
{
    begin(60000);
    for (uint32_t i = 0; i < NAMES; i++)
        look(i * 1999 % NAMES);
    ck_assert_uint_ge(asked_alone, NAMES * 9 / 10);
    ck_assert_uint_le(asked_pages, NAMES / 32);
    cvfs_ahead_fini(&ahead);
}

TEST(a_page_that_may_not_be_believed_is_not_requested_again_and_again)
{
    begin(0);
    for (uint32_t i = 0; i < NAMES; i++)
        look(i);
    ck_assert_uint_eq(asked_alone, NAMES);
    ck_assert_uint_le(asked_pages, NAMES / 32);
    cvfs_ahead_fini(&ahead);
}

TEST(after_a_change_of_the_directory_a_page_serves_nothing)
{
    struct cvfs_ahead_response a;
    char text[16];
    begin(60000);
    for (uint32_t i = 0; i < 10; i++)
        look(i);
    ck_assert_int_eq(cvfs_ahead_lookup(&ahead, directory, THREAD, name_of(11, text), 0, &a), CVFS_AHEAD_HIT);
    ck_assert_int_ne(cvfs_ahead_lookup(&ahead, directory, THREAD, name_of(12, text), clock_ns(), &a), CVFS_AHEAD_HIT);
    cvfs_ahead_fini(&ahead);
}

TEST(a_listing_begins_with_the_name_that_is_wanted)
{
    static const char *const names[] = {"a", "a0", "abc", "\x01", "a\x01", "\xff\xff", "n00010"};
    char out[CVFS_NAME_MAX] = "";
    for (size_t i = 0; i < array_size(names); i++) {
        struct text name = text_of(names[i]), from = {out, cvfs_ahead_from(name, out)};
        ck_assert_int_gt(text_compare(name, from), 0);
        ck_assert_ptr_null(memchr(out, '/', from.n));
        ck_assert_ptr_null(memchr(out, '\0', from.n));
    }
    ck_assert_int_gt(text_compare((struct text){out, cvfs_ahead_from(TEXT("n00010"), out)}, TEXT("n00009")), 0);
}

TEST(inodes_without_attributes_are_remembered_for_a_while)
{
    struct cvfs_plain p;
    ck_assert_int_eq(cvfs_plain_init(&p), 0);
    cvfs_plain_set(&p, 7, 100);
    ck_assert(cvfs_plain_is(&p, 7, 99));
    ck_assert(!cvfs_plain_is(&p, 7, 100));
    ck_assert(!cvfs_plain_is(&p, 8, 99));
    cvfs_plain_set(&p, 7, 0);
    ck_assert(!cvfs_plain_is(&p, 7, 1));
    cvfs_plain_fini(&p);
    bounds_lower("cvfs_plain=1");
    ck_assert_int_eq(cvfs_plain_init(&p), 0);
    cvfs_plain_set(&p, 7, 100);
    cvfs_plain_set(&p, 8, 100);
    cvfs_plain_set(&p, 7, 0); /* is not there: 8 stays */
    ck_assert(!cvfs_plain_is(&p, 7, 1));
    ck_assert(cvfs_plain_is(&p, 8, 1));
    cvfs_plain_fini(&p);
}
