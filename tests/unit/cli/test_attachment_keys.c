/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "cli/mount/attachment_keys.h"

static char why[512];

/* Nothing of who runs this; then the file "config" of a test. */
static void clear(void)
{
    static const char *const names[] = {"AWS_ENDPOINT_URL_S3",        "AWS_ENDPOINT_URL",  "AWS_REGION",
                                        "AWS_DEFAULT_REGION",         "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY",
                                        "AWS_SESSION_TOKEN",          "AWS_PROFILE",       "AWS_ROLE_ARN",
                                        "AWS_WEB_IDENTITY_TOKEN_FILE"};
    for (size_t i = 0; i < array_size(names); i++)
        unsetenv(names[i]);
    setenv("AWS_CONFIG_FILE", "/dev/null", 1);
    setenv("AWS_SHARED_CREDENTIALS_FILE", "/dev/null", 1);
}

static void use_config(const char *text)
{
    char path[4096];
    snprintf(path, sizeof(path), "%s/config", unit_tempdir());
    int fd cleanup(closep) = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    setenv("AWS_CONFIG_FILE", path, 1);
}

static void give(struct attachment_params *p, const char *setting)
{
    ck_assert_int_eq(attachment_params_add(p, "s3", setting, "--param", why, sizeof(why)), 0);
}

static void expect(const struct attachment_params *p, const char *name, const char *want)
{
    const char *value = attachment_params_value(p, name);
    if (want && value)
        ck_assert_str_eq(value, want);
    else if (want || value)
        ck_abort_msg("%s is '%s', not '%s'", name, value ? value : "not there", want ? want : "not there");
}

TEST(the_environment_fills_what_is_missing_but_never_half_a_pair_of_keys)
{
    clear();
    setenv("AWS_ACCESS_KEY_ID", "env-key", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "env-secret", 1);
    setenv("AWS_SESSION_TOKEN", "env-token", 1);
    setenv("AWS_DEFAULT_REGION", "default", 1);
    setenv("AWS_REGION", "preferred", 1);
    struct attachment_params p cleanup(attachment_params_fini) = {};
    ck_assert_int_eq(attachment_keys_find(&p, why, sizeof(why)), 0);
    expect(&p, "access_key", "env-key");
    expect(&p, "secret_key", "env-secret");
    expect(&p, "session_token", "env-token");
    expect(&p, "region", "preferred");
    struct attachment_params q cleanup(attachment_params_fini) = {};
    give(&q, "access_key=mine");
    ck_assert_int_eq(attachment_keys_find(&q, why, sizeof(why)), 0);
    expect(&q, "access_key", "mine");
    expect(&q, "secret_key", NULL);
    expect(&q, "session_token", NULL);
    struct attachment_params n cleanup(attachment_params_fini) = {};
    give(&n, "credentials=none");
    ck_assert_int_eq(attachment_keys_find(&n, why, sizeof(why)), 0);
    expect(&n, "access_key", NULL);
}

TEST(keys_of_a_profile_come_behind_those_of_the_environment_unless_it_is_named)
{
    clear();
    use_config("[default]\naws_access_key_id=D\naws_secret_access_key=DS\nregion=dr\n"
               "[profile other]\naws_access_key_id=O\naws_secret_access_key=OS\naws_session_token=OT\n"
               "endpoint_url=http://o\nregion=or\n");
    struct attachment_params d cleanup(attachment_params_fini) = {};
    ck_assert_int_eq(attachment_keys_find(&d, why, sizeof(why)), 0);
    expect(&d, "access_key", "D");
    expect(&d, "region", "dr");
    setenv("AWS_PROFILE", "other", 1);
    struct attachment_params o cleanup(attachment_params_fini) = {};
    ck_assert_int_eq(attachment_keys_find(&o, why, sizeof(why)), 0);
    expect(&o, "session_token", "OT");
    expect(&o, "endpoint", "http://o");
    setenv("AWS_ACCESS_KEY_ID", "E", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "ES", 1);
    struct attachment_params e cleanup(attachment_params_fini) = {};
    ck_assert_int_eq(attachment_keys_find(&e, why, sizeof(why)), 0);
    expect(&e, "access_key", "E");
    expect(&e, "session_token", NULL);
    expect(&e, "endpoint", "http://o");
    struct attachment_params n cleanup(attachment_params_fini) = {};
    give(&n, "profile=other");
    ck_assert_int_eq(attachment_keys_find(&n, why, sizeof(why)), 0);
    expect(&n, "access_key", "O");
    expect(&n, "profile", NULL); /* its keys are enough */
    give(&n, "profile=other");
    ck_assert_int_eq(attachment_keys_find(&n, why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "exclude each other"));
}

TEST(what_has_to_be_renewed_is_left_to_the_hosts_that_use_it)
{
    clear();
    use_config("[default]\ncredential_process = give\n[profile role]\nrole_arn=r\nweb_identity_token_file=/t\n");
    struct attachment_params p cleanup(attachment_params_fini) = {};
    ck_assert_int_eq(attachment_keys_find(&p, why, sizeof(why)), 0);
    expect(&p, "credentials", "profile");
    expect(&p, "profile", "default");
    expect(&p, "access_key", NULL);
    struct attachment_params r cleanup(attachment_params_fini) = {};
    give(&r, "profile=role");
    ck_assert_int_eq(attachment_keys_find(&r, why, sizeof(why)), 0);
    expect(&r, "credentials", "profile");
    expect(&r, "profile", "role");
    clear();
    setenv("AWS_ROLE_ARN", "r", 1);
    setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "/t", 1);
    struct attachment_params w cleanup(attachment_params_fini) = {};
    ck_assert_int_eq(attachment_keys_find(&w, why, sizeof(why)), 0);
    expect(&w, "credentials", "web-identity");
}

TEST(a_profile_that_is_named_has_to_be_there_and_to_be_of_use)
{
    clear();
    struct attachment_params p cleanup(attachment_params_fini) = {};
    ck_assert_int_eq(attachment_keys_find(&p, why, sizeof(why)), 0);
    ck_assert_uint_eq(p.n, 0); /* nobody has keys: requests are not signed */
    setenv("AWS_PROFILE", "nobody", 1);
    ck_assert_int_eq(attachment_keys_find(&p, why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "there is no profile 'nobody'"));
    use_config("[profile nobody]\nsso_session=x\n");
    ck_assert_int_eq(attachment_keys_find(&p, why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "export-credentials"));
}

static int find_with(const char *config, struct attachment_params *p)
{
    attachment_params_fini(p);
    use_config(config);
    return attachment_keys_find(p, why, sizeof(why));
}

#define KEYS "aws_access_key_id=K\naws_secret_access_key=S\n"

TEST(keys_beside_a_role_a_process_or_a_sign_on_are_not_taken_in_their_place)
{
    struct attachment_params p cleanup(attachment_params_fini) = {};
    clear();
    ck_assert_int_eq(find_with("[default]\n" KEYS "role_arn=r\nsource_profile=default\n", &p), 0);
    expect(&p, "credentials", "profile");
    expect(&p, "access_key", NULL);
    ck_assert_int_eq(find_with("[default]\n" KEYS "credential_process=give\n", &p), 0);
    expect(&p, "credentials", "profile");
    ck_assert_int_eq(find_with("[default]\n" KEYS "role_arn=r\n", &p), -EINVAL);
    ck_assert_int_eq(find_with("[default]\n" KEYS "sso_session=s\nsso_role_name=r\n", &p), -EINVAL);
    setenv("AWS_ROLE_ARN", "r", 1);
    setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "/t", 1);
    ck_assert_int_eq(find_with("[default]\n" KEYS, &p), 0);
    expect(&p, "credentials", "web-identity");
}

TEST(the_files_are_read_as_the_aws_command_reads_them)
{
    struct attachment_params p cleanup(attachment_params_fini) = {};
    clear();
    ck_assert_int_eq(find_with("[DEFAULT]\nregion=all\nendpoint_url=http://no\n[default]\nAWS_ACCESS_KEY_ID: K\n"
                               "aws_secret_access_key=S\nservices=own\ns3 =\n  addressing_style = virtual\n"
                               "[services own]\nsts =\n  endpoint_url = http://sts\ns3 =\n  endpoint_url = http://s3\n",
                               &p),
                     0);
    expect(&p, "access_key", "K");
    expect(&p, "region", "all");
    expect(&p, "endpoint", "http://s3");
    expect(&p, "addressing", "virtual");
    ck_assert_int_eq(find_with("[default]\nendpoint_url=http://no\nignore_configured_endpoint_urls=True\n", &p), 0);
    expect(&p, "endpoint", NULL);
    ck_assert_int_eq(find_with("[default]\nservices=missing\n", &p), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "no section [services missing]"));
    ck_assert_int_eq(find_with("[default]\nregion=a\nREGION=b\n", &p), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "region is given twice"));
    ck_assert_int_eq(
        find_with("[default]\nuse_fips_endpoint=true\nuse_dualstack_endpoint=true\nregion=us-west-2\n", &p), 0);
    expect(&p, "endpoint", "https://s3-fips.dualstack.us-west-2.amazonaws.com");
}
