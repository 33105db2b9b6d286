/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/random.h"
#include "ufs/keys/keys.h"
#include "ufs/ufs_text.h"

static char why[300];

TEST(a_token_that_does_not_fit_is_refused)
{
    struct ufs_keys k;
    char text[sizeof(k.session_token) + 100];
    snprintf(text, sizeof(text), "{\"AccessKeyId\":\"A\",\"SecretAccessKey\":\"s\",\"Token\":\"%0*d\"}",
             (int)sizeof(k.session_token), 0);
    ck_assert_int_eq(ufs_keys_of_json(text_of(text), &k, why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "too long"));
    ck_assert_str_eq(k.secret_key, "");
}

TEST(times_are_read_in_the_forms_that_services_write)
{
    static const struct {
        const char *text;
        int64_t want;
    } rows[] = {{"2013-05-24T00:00:00Z", 1369353600},
                {"2013-05-24T00:00:00.123456Z", 1369353600},
                {"2013-05-24T02:00:00+02:00", 1369353600},
                {"2013-05-23T19:30:00-04:30", 1369353600},
                {"2013-05-24T00:00:00", 1369353600}};
    int64_t s;
    for (size_t i = 0; i < array_size(rows); i++) {
        ck_assert_int_eq(ufs_time_parse(rows[i].text, &s), 0);
        ck_assert_int_eq(s, rows[i].want);
    }
    ck_assert_int_eq(ufs_time_parse("tomorrow", &s), -EINVAL);
    ck_assert_int_eq(ufs_time_parse("2013-05-24T00:00:00 or so", &s), -EINVAL);
}

TEST(keys_come_with_their_token_from_processes_instances_and_token_services)
{
    struct ufs_keys k;
    ck_assert_int_eq(ufs_keys_of_json(TEXT("{\"Version\": 1, \"AccessKeyId\": \"A\", \"SecretAccessKey\": \"s/e\", "
                                           "\"SessionToken\": \"t\", \"Expiration\": \"2013-05-24T00:00:00Z\"}"),
                                      &k, why, sizeof(why)),
                     0);
    ck_assert_str_eq(k.access_key, "A");
    ck_assert_str_eq(k.secret_key, "s/e");
    ck_assert_str_eq(k.session_token, "t");
    ck_assert_int_eq(k.expires_s, 1369353600);
    ck_assert_int_eq(
        ufs_keys_of_json(
            TEXT("{\"Code\":\"Success\",\"AccessKeyId\":\"A\",\"SecretAccessKey\":\"s\",\"Token\":\"t2\"}"), &k, why,
            sizeof(why)),
        0);
    ck_assert_str_eq(k.session_token, "t2");
    ck_assert_int_eq(k.expires_s, 0);
    ck_assert_int_eq(ufs_keys_of_xml(TEXT("<R><Credentials><AccessKeyId>A</AccessKeyId><SecretAccessKey>b&amp;</"
                                          "SecretAccessKey><SessionToken>t3</SessionToken></Credentials></R>"),
                                     &k, why, sizeof(why)),
                     0);
    ck_assert_str_eq(k.secret_key, "b&");
    ck_assert_str_eq(k.session_token, "t3");
}

TEST(what_is_no_valid_response_is_refused_with_its_reason_and_without_its_secrets)
{
    struct ufs_keys k;
    ck_assert_int_eq(ufs_keys_of_json(TEXT("<html>"), &k, why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "no JSON"));
    ck_assert_int_eq(ufs_keys_of_json(TEXT("{\"SecretAccessKey\":\"hunter2\"}"), &k, why, sizeof(why)), -EINVAL);
    ck_assert_str_eq(why, "the answer has no AccessKeyId");
    ck_assert_str_eq(k.secret_key, "");
    ck_assert_int_eq(ufs_keys_of_json(TEXT("{\"Code\":\"Failed\",\"Message\":\"no role\"}"), &k, why, sizeof(why)),
                     -EINVAL);
    ck_assert_str_eq(why, "Failed: no role");
    ck_assert_int_eq(ufs_keys_of_json(TEXT("{\"AccessKeyId\":\"a\",\"SecretAccessKey\":\"s\",\"Expiration\":\"soon\"}"),
                                      &k, why, sizeof(why)),
                     -EINVAL);
    ck_assert_int_eq(ufs_keys_of_xml(TEXT("<E><Code>AccessDenied</Code></E>"), &k, why, sizeof(why)), -EINVAL);
    ck_assert_str_eq(why, "AccessDenied");
}

/* Pieces of good answers in any order, cut anywhere: read or refused, never past the end (the sanitizer looks). */
TEST(noise_is_read_or_refused)
{
    static const char *const pieces[] = {"{",
                                         "}",
                                         "[",
                                         "]",
                                         "\"",
                                         "\\",
                                         "\\u00",
                                         ":",
                                         ",",
                                         "1",
                                         "true",
                                         " ",
                                         "\"AccessKeyId\"",
                                         "\"SecretAccessKey\"",
                                         "\"a\"",
                                         "<",
                                         ">",
                                         "\n",
                                         "<SessionToken>",
                                         "</SessionToken>",
                                         "&amp;",
                                         "\"Expiration\""};
    struct prng random = {.state = 7};
    for (int round = 0; round < 20000; round++) {
        char text[256];
        uint32_t n = 0;
        for (uint32_t count = prng_below(&random, 16); count; count--) {
            const char *piece = pieces[prng_below(&random, array_size(pieces))];
            memcpy(text + n, piece, strlen(piece));
            n += (uint32_t)strlen(piece);
        }
        n -= prng_below(&random, n + 1) / 4;
        char *exact = malloc(n ? n : 1); /* nothing behind it */
        memcpy(exact, text, n);
        struct ufs_keys k;
        int r = ufs_keys_of_json((struct text){exact, n}, &k, why, sizeof(why));
        if ((r == 0) != (*k.access_key && *k.secret_key))
            ck_abort_msg("round %d: %d for %.*s", round, r, (int)n, exact);
        ufs_keys_of_xml((struct text){exact, n}, &k, why, sizeof(why));
        free(exact);
    }
}
