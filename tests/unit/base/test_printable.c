/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include "base/printable.h"

TEST(only_the_format_ends_a_line)
{
    char out[128] = "";
    FILE *f = fmemopen(out, sizeof(out), "w");
    ck_assert_ptr_nonnull(f);
    print_text(f, "%s\n%d %.*s\n", "a\n\033[2J\r", 7, 3, "\u00e9\u00e9");
    fclose(f);
    ck_assert_str_eq(out, "a\\x0a\\x1b[2J\\x0d\n7 \u00e9\\xc3\n");
}

TEST(a_copy_ends_between_characters)
{
    char out[16];
    ck_assert_uint_eq(printable_copy(TEXT("a\u00e9"), out, 3), 1);
    ck_assert_uint_eq(printable_copy(TEXT("a\n"), out, 5), 1);
    printable_copy(TEXT("\xe2\x80\x8f"), out, sizeof(out));
    ck_assert_str_eq(out, "\\xe2\\x80\\x8f");
}

TEST(words_are_quoted_as_far_as_needed)
{
    char out[SHELL_WORD_SIZE], quotes[SHELL_WORD_SIZE / 2];
    ck_assert_str_eq(shell_word(TEXT(":/a/b.csv"), out), ":/a/b.csv");
    ck_assert_str_eq(shell_word(TEXT(""), out), "''");
    ck_assert_str_eq(shell_word(TEXT("it's $(x)"), out), "'it'\\''s $(x)'");
    ck_assert_str_eq(shell_word(TEXT("'\n1\\"), out), "$'\\047\\0121\\134'");
    memset(quotes, '\'', sizeof(quotes));
    ck_assert_str_eq(shell_word((struct text){quotes, sizeof(quotes)}, out), "TOO_LONG");
}
