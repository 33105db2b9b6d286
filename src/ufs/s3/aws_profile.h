/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a profile from the files that S3 tools share: ~/.aws/credentials and ~/.aws/config, or the files that
 * AWS_SHARED_CREDENTIALS_FILE and AWS_CONFIG_FILE name. Each process reads the files of the user who runs it, be it cv
 * or a daemon. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/text.h"

enum aws_setting {
    AWS_SETTING_ACCESS_KEY,
    AWS_SETTING_SECRET_KEY,
    AWS_SETTING_SESSION_TOKEN,
    AWS_SETTING_REGION,
    AWS_SETTING_ENDPOINT,
    AWS_SETTING_CA_FILE,
    AWS_SETTING_PROCESS,
    AWS_SETTING_ROLE,
    AWS_SETTING_ROLE_SESSION,
    AWS_SETTING_TOKEN_FILE,
    AWS_SETTING_SOURCE_PROFILE,
    AWS_SETTING_SSO_SESSION,
    AWS_SETTING_SSO_URL,
    AWS_SETTING_SSO_ROLE,
    AWS_SETTING_SSO_ACCOUNT,
    AWS_SETTING_LOGIN,
    AWS_SETTING_CREDENTIAL_SOURCE,
    AWS_SETTING_EXTERNAL_ID,
    AWS_SETTING_DURATION,
    AWS_SETTING_MFA,
    AWS_SETTING_OLD_TOKEN,
    AWS_SETTING_SERVICES,
    AWS_SETTING_NO_ENDPOINTS,
    AWS_SETTING_FIPS,
    AWS_SETTING_DUALSTACK,
    AWS_SETTING_ADDRESSING,
    AWS_SETTING_S3_ENDPOINT, /* this setting and the next are in the section that `services` names */
    AWS_SETTING_STS_ENDPOINT,
    AWS_SETTINGS
};

struct aws_profile {
    char *value[AWS_SETTINGS];       /* NULL: not set */
    char name[128], keys_file[4096]; /* keys_file: which of the two files the keys are from; "": there are none */
    bool found, keys_in_config;
    char mistake[80]; /* why aws_profile_parse() has failed */
};

/* How a profile gets its keys, in the AWS command's order of preference. */
enum aws_way {
    AWS_WAY_NONE,
    AWS_WAY_ROLE, /* assumes a role with the keys of source_profile or credential_source */
    AWS_WAY_WEB_IDENTITY,
    AWS_WAY_KEYS,
    AWS_WAY_PROCESS,
};

void aws_profile_fini(struct aws_profile *p);

/* Returns the name of the default profile: AWS_PROFILE, AWS_DEFAULT_PROFILE, else "default". */
const char *aws_profile_usual(void);

/* Reads a profile from both files. The credentials file takes precedence, and a pair of keys and its token always come
 * from one file. A missing file counts as empty. A missing profile is no error, but leaves `found` false.
 * Errors: -EINVAL, -EACCES and others, with the reason in `why`. */
int aws_profile_read(const char *name, struct aws_profile *ret, char *why, size_t size);

/* Returns an enum aws_way. as_source: the profile is the source_profile of a role, so its keys come before its own
 * role.
 * Errors: -EINVAL we do not support the profile, or the AWS command would refuse it too. *ret_why gives the remedy. */
int aws_profile_way(const struct aws_profile *p, bool as_source, const char **ret_why);

/* Returns the endpoint of a service from the environment or else the profile (may be NULL), or NULL if neither has one.
 * `service` is AWS_SETTING_S3_ENDPOINT or _STS_ENDPOINT. *ret_variable names the variable that was used, or is NULL. */
const char *aws_profile_endpoint(const struct aws_profile *p, enum aws_setting service, const char **ret_variable);

/* Returns the region of the environment, else that of the profile (may be NULL). Returns NULL if neither has one. */
const char *aws_profile_region(const struct aws_profile *p);

/* Writes Amazon's URL of a service ("s3", "sts") in a region ("": us-east-1). Returns whether the environment or the
 * profile (may be NULL) has chosen a FIPS or dual-stack endpoint. */
bool aws_profile_url(const struct aws_profile *p, const char *service, const char *region, char *out, size_t size);

bool aws_is_true(const char *value); /* `value` may be NULL */

/* Adds the settings of the profile p->name from a file's zero-terminated text. config: sections are "[profile NAME]".
 * Errors: -EINVAL with p->mistake; -ENOMEM. */
int aws_profile_parse(const char *text, bool config, struct aws_profile *p);
