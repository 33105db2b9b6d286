/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include "attachment/attachment_writeback.h"
#include "attachment/special_name.h"
#include "base/cleanup.h"

#define ID "0f8fad5b-d9cb-469f-a165-70867728950e"

TEST(a_pattern_matches_its_own_part_of_the_key)
{
    static const struct {
        enum special_name_kind kind;
        const char *is, *is_not;
    } cases[] = {
        {SPECIAL_TEMPORARY, ".hidden", "a.hidden"},
        {SPECIAL_TEMPORARY, "a.tmp.1", "a.tmp/1"},
        {SPECIAL_TEMPORARY, "\xff.partial", ""},
        {SPECIAL_JOB_SCRATCH, "_temporary/0/a", "my_temporary/0/a"},
        {SPECIAL_JOB_SCRATCH, "t/.spark-staging-1/a", "t/.spark-staging"},
        {SPECIAL_JOB_SCRATCH, "t/a._COPYING_", "t._COPYING_/a"},
        {SPECIAL_JOB_UNIQUE, "t/part-0-" ID ".csv", "part-" ID "/a.csv"},
        {SPECIAL_JOB_UNIQUE, ID ".parquet", ID "/a.parquet"},
        {SPECIAL_NO_LINKS, "bare.git/objects/ab", ".git/objects"},
    };
    for (size_t i = 0; i < array_size(cases); i++) {
        ck_assert_msg(special_name_is(cases[i].kind, text_of(cases[i].is)), "%s", cases[i].is);
        ck_assert_msg(!special_name_is(cases[i].kind, text_of(cases[i].is_not)), "%s", cases[i].is_not);
    }
}

TEST(only_the_rows_of_markers_make_a_marker)
{
    struct text scope;
    ck_assert(attachment_key_is_marker(&ATTACHMENT_WRITEBACK_DEFAULTS, TEXT("t/_delta_log/1.json"), &scope));
    ck_assert(text_equal(scope, TEXT("t/")));
    ck_assert(!attachment_key_is_marker(&ATTACHMENT_WRITEBACK_DEFAULTS, TEXT("t/a.tmp"), NULL));
}
