/* SPDX-License-Identifier: Apache-2.0 */
/* The keys that each kind of store can hold. */
#include "tests/unit/unit.h"

#include <errno.h>

#include "attachment/attachment_key.h"
#include "base/cleanup.h"

static int check(const char *uri, const char *key)
{
    return attachment_key_check(text_of(uri), text_of(key), false);
}

static struct text repeated(const char *character, uint32_t count)
{
    static char bytes[8192];
    char *end = bytes;
    while (count--)
        end = mempcpy(end, character, strlen(character));
    return (struct text){bytes, (uint32_t)(end - bytes)};
}

TEST(each_store_forbids_its_own_characters)
{
    ck_assert_int_eq(check("s3://b", "caf\xc3\xa9:\n\t"), 0);
    ck_assert_int_eq(check("s3://b", "caf\xe9"), -EILSEQ);
    ck_assert_int_eq(attachment_key_check(TEXT("s3://b"), (struct text){"\xc3\xa9", 1}, false), -EILSEQ);
    ck_assert_int_eq(check("gs://b", "a\nb"), -EINVAL);
    ck_assert_int_eq(check("gs://b", "a\t:b"), 0);
    ck_assert_int_eq(check("abfss://c@a.dfs.core.windows.net", "a\tb"), -EINVAL);
    ck_assert_int_eq(check("az://c", "12:30 a"), 0);
    ck_assert_int_eq(check("hdfs://host:9870/d", "12:30"), -EINVAL);
    ck_assert_int_eq(check("hdfs://host:9870/d", "caf\xe9"), -EILSEQ);
    ck_assert_int_eq(check("file:///d", "caf\xe9:\n"), 0);
    ck_assert(attachment_name_is_portable(TEXT("caf\xc3\xa9 1.txt")));
    ck_assert(!attachment_name_is_portable(TEXT("12:30")));
}

TEST(the_length_of_a_key_includes_the_prefix)
{
    const struct {
        const char *uri, *character;
        uint32_t most;
    } stores[] = {{"s3://b", "a", 1024},       {"s3://b/", "a", 1024}, {"s3://b/pre", "a", 1020},
                  {"s3://b/pre/", "a", 1020},  {"oss://b", "a", 1023}, {"gs://b", "\xc3\xa9", 512},
                  {"az://c", "\xc3\xa9", 1024}};
    for (size_t n = 0; n < array_size(stores); n++) {
        const struct text uri = text_of(stores[n].uri);
        ck_assert_int_eq(attachment_key_check(uri, repeated(stores[n].character, stores[n].most), false), 0);
        ck_assert_int_eq(attachment_key_check(uri, repeated(stores[n].character, stores[n].most), true), -ENAMETOOLONG);
        ck_assert_int_eq(attachment_key_check(uri, repeated(stores[n].character, stores[n].most + 1), false),
                         -ENAMETOOLONG);
    }
}
