/* SPDX-License-Identifier: Apache-2.0 */
/* The catalog alone, with pages that the test makes. tests/system/mount/catalog.bats has it in a cluster. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "client/cache/client_catalog.h"
#include "client/client_open_file.h"
#include "tests/unit/unit.h"
#include "wire/objects.h"

#define DIRECTORY 7
#define PAGE      ((uint64_t)CATALOG_PAGE_INODES)
#define SECOND(n) ((n)*NS_PER_S)

static struct text name_of(uint64_t inode)
{
    static char name[32];
    snprintf(name, sizeof(name), "sample-%08llu.jpg", (unsigned long long)inode);
    return text_of(name);
}

static struct wire_list fresh_for_a_minute(struct buf *b)
{
    ck_assert_int_eq(rec_catalog_directory_append(b, &(struct rec_catalog_directory){DIRECTORY, 60000, 0, 12000}), 0);
    return wire_list_of(b, 1);
}

static void put_page(struct client_catalog *c, uint64_t page, uint64_t stamp, uint64_t now_ns)
{
    struct buf entries cleanup(buf_fini) = {}, directories cleanup(buf_fini) = {};
    for (uint64_t i = page * PAGE; i < (page + 1) * PAGE; i++) {
        const struct rec_catalog_entry e = {.attr = {.inode = i,
                                                     .mode = S_IFREG,
                                                     .uid = i % 3,
                                                     .size = i * 512,
                                                     .blocks = i,
                                                     .atime_ns = i - 1,
                                                     .mtime_ns = i,
                                                     .ctime_ns = i + 1,
                                                     .btime_ns = i},
                                            .parent = DIRECTORY,
                                            .name = name_of(i)};
        if (rec_catalog_entry_append(&entries, &e) < 0)
            ck_abort();
    }
    const struct msg_catalog_page_response a = {
        .stamp = stamp, .entries = wire_list_of(&entries, PAGE), .directories = fresh_for_a_minute(&directories)};
    client_catalog_put_page(c, page * PAGE, &a, now_ns);
}

static unsigned renewals;

static bool knows(struct client_catalog *c, uint64_t i, uint64_t now_ns)
{
    const struct text name = name_of(i);
    struct curvine_request q = {.op = CURVINE_LOOKUP, .inode = DIRECTORY, .name = {name.p, name.n}};
    bool renew;
    const bool known = client_catalog_serve(c, &q, now_ns, UINT64_MAX, &renew);
    renewals += renew;
    if (known && (q.attr.inode != i || q.attr.uid != i % 3 || q.attr.size != i * 512 || q.attr.blocks != i ||
                  q.attr.atime_ns != i - 1 || q.attr.ctime_ns != i + 1))
        ck_abort_msg("wrong attributes of %s", name.p);
    return known;
}

static uint64_t count_known(struct client_catalog *c, uint64_t page, uint64_t now_ns)
{
    uint64_t count = 0;
    for (uint64_t i = page * PAGE; i < (page + 1) * PAGE; i++)
        count += knows(c, i, now_ns);
    return count;
}

static bool notice(struct client_catalog *c, uint64_t inode, uint64_t stamp)
{
    struct catalog_file old;
    const bool known = client_catalog_notice(c, &(struct rec_notice){.inode = inode, .stamp = stamp}, &old);
    ck_assert(!known || (old.parent == DIRECTORY && text_equal((struct text){old.name, old.name_n}, name_of(inode))));
    return known;
}

TEST(a_file_takes_at_most_80_bytes)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    for (uint64_t page = 1; page <= 33; page++)
        put_page(c, page, 1, 0);
    for (uint64_t page = 1; page <= 34; page++)
        ck_assert_uint_eq(count_known(c, page, 1), page <= 33 ? PAGE : 0);
    ck_assert_uint_le(client_catalog_bytes(c), 33 * PAGE * 80);
    client_catalog_free(c);
}

TEST(a_notice_outdates_one_entry_also_if_it_overtakes_the_page)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    ck_assert(!notice(c, PAGE + 1, 6));
    put_page(c, 1, 5, 0);
    ck_assert(notice(c, PAGE + 2, 7));
    ck_assert(!knows(c, PAGE + 1, 1) && !knows(c, PAGE + 2, 1));
    ck_assert_uint_eq(count_known(c, 1, 1), PAGE - 2);
    notice(c, DIRECTORY, 8);
    put_page(c, 1, 7, 0);
    ck_assert_uint_eq(count_known(c, 1, 1), 0);
    put_page(c, 1, 8, 0);
    ck_assert_uint_eq(count_known(c, 1, 1), PAGE);
    client_catalog_free(c);
}

TEST(names_end_with_their_directory_unless_one_renewal_prolongs_all)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    struct buf uses cleanup(buf_fini) = {}, list cleanup(buf_fini) = {};
    renewals = 0;
    put_page(c, 1, 1, 0);
    ck_assert(count_known(c, 1, SECOND(47)) == PAGE && renewals == 0);
    ck_assert(count_known(c, 1, SECOND(49)) == PAGE && renewals == 1);
    ck_assert_uint_eq(count_known(c, 1, SECOND(60)), 0);
    client_catalog_begin_renewal(c, SECOND(60), &uses);
    ck_assert_uint_eq(uses.n, sizeof(struct rec_catalog_use));
    client_catalog_put_renewal(c, &(struct msg_catalog_renew_response){1, 1, fresh_for_a_minute(&list)}, SECOND(60));
    client_catalog_end_renewal(c, SECOND(60));
    ck_assert(count_known(c, 1, SECOND(100)) == PAGE && renewals == 1);
    client_catalog_free(c);
}

TEST(a_full_catalog_keeps_the_pages_in_use_and_replaces_idle_ones)
{
    struct client_catalog *c = client_catalog_new(128 << 10);
    ck_assert_int_eq(bounds_lower("client_page_misses=1"), 0);
    for (uint64_t page = 1; page <= 3; page++) {
        ck_assert_int_eq(client_catalog_missed(c, page * PAGE, 0, 0), page < 3 ? 1 : -ENOSPC);
        put_page(c, page, 1, 0);
    }
    ck_assert(knows(c, PAGE, SECOND(30)) && !knows(c, 3 * PAGE, SECOND(30)));
    ck_assert_int_eq(client_catalog_missed(c, 3 * PAGE, 0, SECOND(61)), 1);
    put_page(c, 3, 1, SECOND(61));
    for (uint64_t page = 1; page <= 3; page++)
        ck_assert_uint_eq(count_known(c, page, SECOND(62)), page == 2 ? 0 : PAGE);
    client_catalog_free(c);
}

/* Each host of a job misses each page a few times. */
TEST(a_page_comes_when_its_misses_have_cost_as_much_however_many_pages_there_are)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    const uint64_t pages = 10000;
    for (uint64_t miss = 1; miss <= bound(client_page_misses); miss++) {
        uint64_t fetches = 0;
        for (uint64_t page = 1; page <= pages; page++)
            fetches += client_catalog_missed(c, page * PAGE + miss, 0, 0) == 1;
        ck_assert_uint_eq(fetches, miss == bound(client_page_misses) ? pages : 0);
    }
    ck_assert_uint_le(client_catalog_bytes(c), pages * 300);
    client_catalog_free(c);
}

static bool keeps_single(struct client_catalog *c, uint64_t inode, uint64_t stamp)
{
    struct catalog_file file;
    const struct rec_catalog_single single = {
        .stamp = stamp,
        .entry = {.attr = {.inode = inode, .size = 3}, .inline_data = TEXT("cat")},
        .knows_record = true,
        .record = TEXT("tag")};
    client_catalog_put_single(c, &single, &(struct curvine_attr){.inode = inode});
    return client_catalog_find(c, inode, 0, &file) && text_equal(file.layout.inline_data, TEXT("cat"));
}

TEST(a_full_catalog_keeps_the_latest_singles_until_a_notice_which_may_overtake_them)
{
    struct client_catalog *c = client_catalog_new(0);
    struct catalog_file file;
    struct buf record cleanup(buf_fini) = {};
    ck_assert_int_eq(bounds_lower("client_catalog_singles=2"), 0);
    ck_assert(keeps_single(c, 1, 5) && keeps_single(c, 2, 5) && keeps_single(c, 3, 5));
    ck_assert(!client_catalog_find(c, 1, 0, &file) && client_catalog_find(c, 2, 0, &file));
    ck_assert(client_catalog_take_record(c, 2, &record) && !client_catalog_take_record(c, 2, &record) && record.n == 3);
    notice(c, 2, 6);
    ck_assert(!client_catalog_find(c, 2, 0, &file) && !keeps_single(c, 2, 5) && keeps_single(c, 2, 6));
    client_catalog_drop(c, 1);
    ck_assert(!client_catalog_find(c, 3, 0, &file));
    client_catalog_free(c);
}

TEST(a_page_that_brings_nothing_is_fetched_ever_more_rarely)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    unsigned fetches = 0;
    for (unsigned i = 0; i < 10000; i++)
        if (client_catalog_missed(c, PAGE, 0, 0) == 1) {
            client_catalog_put_page(c, PAGE, &(struct msg_catalog_page_response){}, 0);
            client_catalog_learn(c, PAGE, 0, true);
            fetches++;
        }
    ck_assert_uint_eq(fetches, 9);
    client_catalog_free(c);
}

static void put_entry(struct client_catalog *c, struct rec_catalog_entry e, uint32_t attachment, uint64_t stamp)
{
    struct buf entries cleanup(buf_fini) = {}, directories cleanup(buf_fini) = {};
    e.parent = DIRECTORY;
    e.name = name_of(e.attr.inode);
    e.attr.mode = S_IFREG;
    ck_assert_int_eq(rec_catalog_entry_append(&entries, &e), 0);
    const struct msg_catalog_page_response a = {.stamp = stamp,
                                                .attachment = attachment,
                                                .entries = wire_list_of(&entries, 1),
                                                .directories = fresh_for_a_minute(&directories)};
    client_catalog_put_page(c, e.attr.inode, &a, 0);
}

TEST(dropping_an_attachment_keeps_the_others_also_in_a_shared_page)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    struct catalog_file file;
    put_page(c, 1, 1, 0);
    put_entry(c, (struct rec_catalog_entry){.attr.inode = 2 * PAGE}, 5, 1);
    put_entry(c, (struct rec_catalog_entry){.attr.inode = 2 * PAGE + 1}, 6, 1);
    client_catalog_drop(c, 5);
    ck_assert(!client_catalog_find(c, 2 * PAGE, 1, &file) && client_catalog_find(c, 2 * PAGE + 1, 1, &file));
    ck_assert_uint_eq(count_known(c, 1, 1), PAGE);
    client_catalog_free(c);
}

TEST(inline_content_follows_its_entry_and_must_have_its_size)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    struct catalog_file file;
    const struct text contents[] = {TEXT("cat"), TEXT("a longer label"), TEXT("")};
    for (uint64_t i = 0; i < array_size(contents); i++) {
        put_entry(
            c,
            (struct rec_catalog_entry){.attr = {.inode = PAGE, .size = contents[i].n ?: 9}, .inline_data = contents[i]},
            1, i);
        ck_assert(client_catalog_find(c, PAGE, 1, &file) && text_equal(file.layout.inline_data, contents[i]));
        ck_assert_uint_eq(file.layout.base_bytes, contents[i].n ? 0 : 9);
        notice(c, PAGE, i + 1);
    }
    put_entry(c, (struct rec_catalog_entry){.attr = {.inode = PAGE, .size = 100}, .inline_data = TEXT("short")}, 1, 9);
    ck_assert(!client_catalog_find(c, PAGE, 1, &file));
    client_catalog_free(c);
}

TEST(a_name_that_a_head_has_found_serves_only_those_who_open_it)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    put_entry(c, (struct rec_catalog_entry){.attr = {.inode = PAGE, .flags = ATTR_UNCHECKED}}, 1, 1);
    const struct text name = name_of(PAGE);
    struct curvine_request q = {.op = CURVINE_LOOKUP, .inode = DIRECTORY, .name = {name.p, name.n}};
    ck_assert(!client_catalog_serve(c, &q, 1, UINT64_MAX, &(bool){0}));
    q.flags = CLIENT_LOOKUP_FOR_OPEN;
    ck_assert(client_catalog_serve(c, &q, 1, UINT64_MAX, &(bool){0}));
    q.flags = 0;
    client_catalog_learn(c, PAGE, ATTR_UNCHECKED, true);
    ck_assert(!client_catalog_serve(c, &q, 1, UINT64_MAX, &(bool){0}));
    client_catalog_learn(c, PAGE, 0, false);
    ck_assert(client_catalog_serve(c, &q, 1, UINT64_MAX, &(bool){0}) && !q.attr.flags);
    client_catalog_free(c);
}

TEST(a_file_that_is_read_again_gets_its_page_at_once)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    struct catalog_file file;
    put_page(c, 1, 1, 0);
    ck_assert(client_catalog_find(c, PAGE, 0, &file) && notice(c, PAGE, 2));
    ck_assert_int_eq(client_catalog_missed(c, PAGE, 0, 0), 1);

    put_entry(c, (struct rec_catalog_entry){.attr.inode = 2 * PAGE}, 1, 2);
    ck_assert_int_eq(client_catalog_missed(c, 2 * PAGE + 1, 0, 0), 0);
    client_catalog_learn(c, 2 * PAGE + 1, 0, true);
    ck_assert_int_eq(client_catalog_missed(c, 2 * PAGE + 1, 0, 0), 1);
    client_catalog_free(c);
}

TEST(a_changed_directory_is_renewed_after_one_miss)
{
    struct client_catalog *c = client_catalog_new(UINT64_MAX);
    renewals = 0;
    put_page(c, 1, 1, 0);
    notice(c, DIRECTORY, 2);
    ck_assert(!knows(c, PAGE, 1) && renewals == 1);
    client_catalog_free(c);
}
