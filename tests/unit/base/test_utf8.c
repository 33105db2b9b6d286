/* SPDX-License-Identifier: Apache-2.0 */
/* Text files as people save them, and addresses as they write them. */
#include "tests/unit/unit.h"

#include <errno.h>

#include "base/syntax/address.h"
#include "base/cleanup.h"
#include "base/utf8.h"

static uint32_t line;
static char why[128];

static int read_file(const void *p, size_t n, struct buf *ret)
{
    int r = utf8_read(p, n, ret, &line, why, sizeof(why));
    if (r == 0)
        ck_assert_uint_eq(strlen((char *)ret->p), ret->n);
    return r;
}

TEST(the_same_text_comes_out_of_every_way_to_save_it)
{
    static const struct {
        const char *bytes;
        size_t n;
    } saved[] = {
        {"a=\xc3\xa9\nb", 6},
        {"\xef\xbb\xbf"
         "a=\xc3\xa9\r\nb",
         10},
        {"a=\xc3\xa9\rb", 6},
        {"\xff\xfe"
         "a\0=\0\xe9\0\n\0b\0",
         12},
        {"\xfe\xff"
         "\0a\0=\0\xe9\0\r\0\n\0b",
         14},
        {"a\0=\0\xe9\0\n\0b\0", 10},
        {"\0a\0=\0\xe9\0\n\0b", 10},
    };
    for (size_t i = 0; i < array_size(saved); i++) {
        struct buf b cleanup(buf_fini) = {};
        ck_assert_msg(read_file(saved[i].bytes, saved[i].n, &b) == 0, "%zu: %s", i, why);
        ck_assert_msg(strcmp((char *)b.p, "a=\xc3\xa9\nb") == 0, "%zu: %s", i, (char *)b.p);
    }
}

TEST(utf_16_has_characters_of_two_units)
{
    struct buf b cleanup(buf_fini) = {};
    ck_assert_int_eq(read_file("\xff\xfe\x3d\xd8\x00\xde", 6, &b), 0);
    ck_assert_str_eq((char *)b.p, "\U0001f600");
    ck_assert_int_eq(read_file("\xff\xfe\x3d\xd8", 4, &b), -EILSEQ);
    ck_assert_int_eq(read_file("\xff\xfe\x61", 3, &b), -EILSEQ);
}

TEST(what_is_no_text_is_refused_with_its_line)
{
    struct buf b cleanup(buf_fini) = {};
    ck_assert_int_eq(read_file("a\r\nb\ncaf\xe9\n", 10, &b), -EILSEQ);
    ck_assert_uint_eq(line, 3);
    ck_assert_str_eq(why, "byte 0xe9 is not UTF-8: the file is in another encoding; save it as UTF-8");
    ck_assert_int_eq(read_file("ab\n\0\0", 5, &b), -EILSEQ);
    ck_assert_uint_eq(line, 2);
    ck_assert_int_eq(read_file("", 0, &b), 0);
    ck_assert_uint_eq(b.n, 0);
}

TEST(characters_that_look_like_others_are_named)
{
    const char *name = NULL, *s = "a\u00a0\u201cb";
    ck_assert_ptr_eq(utf8_lookalike(s, &name), s + 1);
    ck_assert_str_eq(name, "a no-break space");
    ck_assert_ptr_null(utf8_lookalike("caf\u00e9 \"x\"", &name));
}

TEST(an_ipv6_address_has_brackets_only_before_a_port)
{
    char out[ADDRESS_TEXT_MAX];
    ck_assert_str_eq(address_join("fd00::5", 1, out), "[fd00::5]:1");
    ck_assert_str_eq(address_join("[fd00::5]", 1, out), "[fd00::5]:1");
    ck_assert_str_eq(address_join("node1", 1, out), "node1:1");
    ck_assert(address_is_complete("[fd00::5]:1") && address_is_complete("node1:1"));
    ck_assert(!address_is_complete("fd00::5:1") && !address_is_complete("[fd00::5]") && !address_is_complete(":1"));
    ck_assert(address_has_host(TEXT("[fd00::5]:1"), TEXT("fd00::5")));
    ck_assert(address_has_host(TEXT("[fd00::5]:1"), TEXT("[fd00::5]")));
    ck_assert(!address_has_host(TEXT("[fd00::5]:1"), TEXT("fd00:")) && !address_has_host(TEXT("node1:1"), TEXT("ode")));
}

TEST(hosts_are_distinguished_from_other_text)
{
    static const char *const good[] = {"",    "*", "0.0.0.0", "::1", "::", "node1", "fe80::1%eth0", "a-b.example.org",
                                       "1a.b"};
    static const char *const bad[] = {"999.1.1.1", "1.2.3",  "127.0.0.1:80", "[::1]", "a b",
                                      " a",        "http:/", "caf\u00e9",    "a/b",   "a,b"};
    for (size_t i = 0; i < array_size(good); i++)
        ck_assert_msg(address_is_host(good[i]), "%s", good[i]);
    for (size_t i = 0; i < array_size(bad); i++)
        ck_assert_msg(!address_is_host(bad[i]), "%s", bad[i]);
}
