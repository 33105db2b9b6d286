/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/random.h"
#include "ufs/s3/aws_profile.h"

static char why[300];

static void expect(const struct aws_profile *p, enum aws_setting setting, const char *want)
{
    if (want)
        ck_assert_str_eq(p->value[setting], want);
    else
        ck_assert_ptr_null(p->value[setting]);
}

static const char config[] = "# of the team\n"
                             "[default]\n"
                             "region = eu-west-1   # near\n"
                             "s3 =\n"
                             "    endpoint_url = http://not-this-one\n"
                             "credential_process = /usr/bin/give --colour '#fff' #1\n"
                             "\n"
                             "[profile work place]\n"
                             "  region=us-west-2\n"
                             "  endpoint_url = http://127.0.0.1:9000\n"
                             "[profile \"quoted\"]\n"
                             "aws_access_key_id=Q\n"
                             "[quoted]\n"
                             "region=wrong\n"
                             "[sso-session default]\n"
                             "region = mars\n";

TEST(a_profile_has_its_own_settings_and_no_others)
{
    struct aws_profile p cleanup(aws_profile_fini) = {.name = "default"};
    ck_assert_int_eq(aws_profile_parse(config, true, &p), 0);
    ck_assert(p.found);
    expect(&p, AWS_SETTING_REGION, "eu-west-1");
    expect(&p, AWS_SETTING_ENDPOINT, NULL);
    expect(&p, AWS_SETTING_PROCESS, "/usr/bin/give --colour '#fff' #1");
    struct aws_profile w cleanup(aws_profile_fini) = {.name = "work place"};
    ck_assert_int_eq(aws_profile_parse(config, true, &w), 0);
    expect(&w, AWS_SETTING_REGION, "us-west-2");
    expect(&w, AWS_SETTING_ENDPOINT, "http://127.0.0.1:9000");
    expect(&w, AWS_SETTING_PROCESS, NULL);
    struct aws_profile q cleanup(aws_profile_fini) = {.name = "quoted"};
    ck_assert_int_eq(aws_profile_parse(config, true, &q), 0);
    expect(&q, AWS_SETTING_ACCESS_KEY, "Q");
    expect(&q, AWS_SETTING_REGION, NULL);
    struct aws_profile n cleanup(aws_profile_fini) = {.name = "nobody"};
    ck_assert_int_eq(aws_profile_parse(config, true, &n), 0);
    ck_assert(!n.found);
}

static void write_file(const char *variable, const char *name, const void *text, size_t n)
{
    char path[4096];
    snprintf(path, sizeof(path), "%s/%s", unit_tempdir(), name);
    int fd cleanup(closep) = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ck_assert_int_eq(write(fd, text, n), (ssize_t)n);
    setenv(variable, path, 1);
}

#define WRITE(variable, text) write_file(variable, variable, text, sizeof(text) - 1)

TEST(keys_and_their_token_are_never_put_together_from_two_files)
{
    struct aws_profile p cleanup(aws_profile_fini) = {};
    WRITE("AWS_SHARED_CREDENTIALS_FILE", "\xEF\xBB\xBF[a]\r\naws_access_key_id = K\r\naws_secret_access_key = S\r\n");
    WRITE("AWS_CONFIG_FILE",
          "[profile a]\naws_session_token = of-others\nregion = r\n[profile b]\naws_access_key_id=B\n"
          "aws_secret_access_key=C\naws_session_token=D\n[profile half]\naws_access_key_id=B\n");
    ck_assert_int_eq(aws_profile_read("a", &p, why, sizeof(why)), 0);
    expect(&p, AWS_SETTING_ACCESS_KEY, "K");
    expect(&p, AWS_SETTING_SECRET_KEY, "S");
    expect(&p, AWS_SETTING_SESSION_TOKEN, NULL);
    expect(&p, AWS_SETTING_REGION, "r");
    ck_assert_ptr_nonnull(strstr(p.keys_file, "AWS_SHARED_CREDENTIALS_FILE"));
    struct aws_profile b cleanup(aws_profile_fini) = {};
    ck_assert_int_eq(aws_profile_read("b", &b, why, sizeof(why)), 0);
    expect(&b, AWS_SETTING_SESSION_TOKEN, "D");
    struct aws_profile half cleanup(aws_profile_fini) = {};
    ck_assert_int_eq(aws_profile_read("half", &half, why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "the profile 'half' has only one of"));
}

TEST(files_that_are_not_there_are_empty_and_bad_ones_are_named)
{
    struct aws_profile p cleanup(aws_profile_fini) = {};
    setenv("AWS_SHARED_CREDENTIALS_FILE", "/nonexistent/credentials", 1);
    setenv("AWS_CONFIG_FILE", "/dev/null", 1);
    ck_assert_int_eq(aws_profile_read("default", &p, why, sizeof(why)), 0);
    ck_assert(!p.found);
    WRITE("AWS_CONFIG_FILE", "[default]\nregion=\xff\xfe\xfd\n");
    ck_assert_int_eq(aws_profile_read("default", &p, why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "AWS_CONFIG_FILE:2: "));
}

TEST(what_only_other_tools_can_sign_on_with_is_reported)
{
    struct aws_profile p cleanup(aws_profile_fini) = {.name = "default"};
    const char *reason;
    ck_assert_int_eq(aws_profile_parse("[default]\nsso_session = x\n", true, &p), 0);
    ck_assert_int_eq(aws_profile_way(&p, false, &reason), -EINVAL);
    ck_assert_ptr_nonnull(strstr(reason, "export-credentials"));
    ck_assert_int_eq(aws_profile_parse("[default]\ncredential_process = x\n", true, &p), 0);
    ck_assert_int_eq(aws_profile_way(&p, false, &reason), AWS_WAY_PROCESS);
}

TEST(noise_is_no_profile_and_does_no_harm)
{
    static const char *const pieces[] = {
        "[", "]", "[default]", "profile ", "=",       "region", "aws_access_key_id",    "\n", " ", "\t",
        "#", ";", "\"",        "'",        "default", "x",      "\n[profile default]\n"};
    struct prng random = {.state = 11};
    for (int round = 0; round < 20000; round++) {
        struct aws_profile p cleanup(aws_profile_fini) = {.name = "default"};
        char text[512] = "";
        size_t n = 0;
        for (uint32_t count = prng_below(&random, 20); count; count--)
            n += (size_t)sprintf(text + n, "%s", pieces[prng_below(&random, array_size(pieces))]);
        if (aws_profile_parse(text, prng_below(&random, 2), &p) != 0 && !*p.mistake)
            ck_abort_msg("round %d", round);
        if (!p.found && (p.value[AWS_SETTING_REGION] || p.value[AWS_SETTING_ACCESS_KEY]))
            ck_abort_msg("round %d: settings of no section: %s", round, text);
    }
}
