/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "cli/mount/attachment_params.h"

static char why[512];

TEST(the_first_setting_of_a_name_counts)
{
    struct attachment_params p cleanup(attachment_params_fini) = {};
    ck_assert_int_eq(attachment_params_add(&p, "s3", "region=eu-west-1", "--param", why, sizeof(why)), 0);
    ck_assert_int_eq(attachment_params_add(&p, "s3", "region=mars", "--param", why, sizeof(why)), 0);
    ck_assert_str_eq(attachment_params_value(&p, "region"), "eu-west-1");
    ck_assert_str_eq(p.twice, "region"); /* and that is said */
    ck_assert_int_eq(attachment_params_add(&p, "s3", "endpoint=http://h/?a=b", "--param", why, sizeof(why)), 0);
    ck_assert_str_eq(attachment_params_value(&p, "endpoint"), "http://h/?a=b");
}

TEST(unknown_names_are_refused_with_what_is_near_and_without_their_values)
{
    struct attachment_params p cleanup(attachment_params_fini) = {};
    ck_assert_int_eq(attachment_params_add(&p, "s3", "secretkey=hunter2", "--param", why, sizeof(why)), -EINVAL);
    ck_assert_str_eq(why, "s3:// has no parameter 'secretkey', did you mean 'secret_key'?");
    ck_assert_int_eq(attachment_params_add(&p, "s3", "hunter2", "--param", why, sizeof(why)), -EINVAL);
    ck_assert_ptr_null(strstr(why, "hunter2"));
    ck_assert_int_eq(attachment_params_add(&p, "file", "region=x", "--param", why, sizeof(why)), -EINVAL);
    ck_assert_str_eq(
        why, "file:// has no parameter 'region'; it has max_staleness tier cache_share ttl evict max_dirty "
             "max_dirty_age conflict fsync attributes fence markers replicas copy prices budget aliases uid gid "
             "umask file_mode dir_mode prefetch part_size");
    ck_assert_uint_eq(p.n, 0);
}

TEST(a_file_others_can_read_is_refused)
{
    char path[4096];
    struct attachment_params p cleanup(attachment_params_fini) = {};
    snprintf(path, sizeof(path), "%s/params", unit_tempdir());
    int fd cleanup(closep) = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    static const char text[] = "# of the test bucket\n\n  access_key=ada\nsecret_key=s=e c\r\nsesion_token=x\n";
    ck_assert_int_eq(write(fd, text, sizeof(text) - 1), sizeof(text) - 1);
    ck_assert_int_eq(fchmod(fd, 0640), 0);
    ck_assert_int_eq(attachment_params_read(&p, "s3", path, why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "chmod 600"));
    ck_assert_uint_eq(p.n, 0);
    ck_assert_int_eq(fchmod(fd, 0600), 0);
    ck_assert_int_eq(attachment_params_read(&p, "s3", path, why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(
        strstr(why, "/params:5: s3:// has no parameter 'sesion_token', did you mean 'session_token'?"));
    ck_assert_str_eq(attachment_params_value(&p, "access_key"), "ada");
    ck_assert_str_eq(attachment_params_value(&p, "secret_key"), "s=e c");
    ck_assert_int_eq(attachment_params_read(&p, "s3", "/nonexistent/x", why, sizeof(why)), -ENOENT);
}

/* What the file says of "region" and "secret_key". */
static int read_saved(const void *bytes, size_t n, struct attachment_params *p)
{
    char path[4096];
    snprintf(path, sizeof(path), "%s/saved", unit_tempdir());
    int fd cleanup(closep) = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ck_assert_int_eq(write(fd, bytes, n), (ssize_t)n);
    attachment_params_fini(p);
    return attachment_params_read(p, "s3", path, why, sizeof(why));
}

TEST(files_are_read_as_people_save_them)
{
    struct attachment_params p cleanup(attachment_params_fini) = {};
    static const char *const same[] = {
        "region=eu\nsecret_key=a/b+c=\n",
        "\xef\xbb\xbfregion=eu\r\nsecret_key=a/b+c=",
        "region = eu\n\tsecret_key =\ta/b+c= \n",
        "export region=\"eu\"\nexport secret_key='a/b+c='\n",
        "# x\rregion=eu # x\rsecret_key=a/b+c=\t#x",
        "region='eu' # it's\n\n  # x\nsecret_key=\"a/b+c=\"#x",
    };
    for (size_t i = 0; i < array_size(same); i++) {
        size_t n = strlen(same[i]);
        uint8_t wide[256] = {0xff, 0xfe};
        for (int form = 0; form < 4; form++) { /* as it is; UTF-16 with a mark, without, and the other way round */
            if (form && same[i][0] == '\xef')
                continue;
            for (size_t k = 0; k < n; k++) {
                wide[2 + 2 * k + (form == 3)] = (uint8_t)same[i][k];
                wide[2 + 2 * k + (form != 3)] = 0;
            }
            int r = form == 0 ? read_saved(same[i], n, &p)
                              : read_saved(wide + (form == 1 ? 0 : 2), 2 * n + (form == 1 ? 2 : 0), &p);
            ck_assert_msg(r == 0, "%zu %d: %s", i, form, why);
            ck_assert_str_eq(attachment_params_value(&p, "region"), "eu");
            ck_assert_str_eq(attachment_params_value(&p, "secret_key"), "a/b+c=");
        }
    }
    ck_assert_int_eq(read_saved("region=a#b", 10, &p), 0);
    ck_assert_str_eq(attachment_params_value(&p, "region"), "a#b");
}

TEST(mistakes_in_a_file_are_named_without_its_secrets)
{
    struct attachment_params p cleanup(attachment_params_fini) = {};
    static const struct {
        const char *text, *says;
    } wrong[] = {
        {"secret_key=\"hunter2", ":1: a quote is not closed"},
        {"\nsecret_key='hunter2' or so", ":2: there is something behind the closing quote"},
        {"secret_key=\xe2\x80\x9chunter2\xe2\x80\x9d", "typographic quote"},
        {"hunter2", "expected NAME=VALUE"},
    };
    for (size_t i = 0; i < array_size(wrong); i++) {
        ck_assert_int_eq(read_saved(wrong[i].text, strlen(wrong[i].text), &p), -EINVAL);
        ck_assert_msg(strstr(why, wrong[i].says), "%s", why);
        ck_assert_ptr_null(strstr(why, "hunter2"));
    }
    ck_assert_int_eq(read_saved("region=a\0b", 10, &p), -EILSEQ);
    ck_assert_int_eq(read_saved("\xff\xfe\x00\xd8", 4, &p), -EILSEQ);
    ck_assert_int_eq(read_saved("", 0, &p), 0);
}

TEST(uris_are_checked_before_any_request)
{
    char scheme[16];
    ck_assert_int_eq(attachment_uri_check("s3://b", scheme, sizeof(scheme), why, sizeof(why)), 0);
    ck_assert_str_eq(scheme, "s3");
    ck_assert_int_eq(attachment_uri_check("FILE:///srv", scheme, sizeof(scheme), why, sizeof(why)), 0);
    ck_assert_str_eq(scheme, "file");
    ck_assert_int_eq(attachment_uri_check("s4://b", scheme, sizeof(scheme), why, sizeof(why)), -EPROTONOSUPPORT);
    ck_assert_ptr_nonnull(strstr(why, "unknown scheme 's4://'; this version knows file://, s3://, oss://"));
    ck_assert_int_eq(attachment_uri_check("s3:///x", scheme, sizeof(scheme), why, sizeof(why)), -EINVAL);
    ck_assert_int_eq(attachment_uri_check("file://srv/data", scheme, sizeof(scheme), why, sizeof(why)), -EINVAL);
    ck_assert_ptr_nonnull(strstr(why, "whole path"));
}

TEST(an_attachment_is_named_after_the_last_part_of_its_uri)
{
    char name[256];
    ck_assert_int_eq(attachment_uri_name("s3://bucket", name, sizeof(name)), 0);
    ck_assert_str_eq(name, "bucket");
    ck_assert_int_eq(attachment_uri_name("s3://bucket/a/b/", name, sizeof(name)), 0);
    ck_assert_str_eq(name, "b");
    ck_assert_int_eq(attachment_uri_name("file:///srv/data", name, sizeof(name)), 0);
    ck_assert_str_eq(name, "data");
    ck_assert_int_eq(attachment_uri_name("file:///", name, sizeof(name)), -EINVAL);
    ck_assert_int_eq(attachment_uri_name("file:///srv/..", name, sizeof(name)), -EINVAL);
}
