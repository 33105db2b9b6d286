/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A profile of the files that the usual tools of S3 share: ~/.aws/credentials and ~/.aws/config, or what
 * AWS_SHARED_CREDENTIALS_FILE and AWS_CONFIG_FILE name. Whoever reads them reads his own: cv those of who types, a daemon those
 * of its user.
 */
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
    AWS_SETTING_S3_ENDPOINT, /* these two are in the section that `services` names */
    AWS_SETTING_STS_ENDPOINT,
    AWS_SETTINGS
};

struct aws_profile {
    char *value[AWS_SETTINGS];       /* NULL: not set */
    char name[128], keys_file[4096]; /* keys_file: which of the two files the keys are from; "": there are none */
    bool found, keys_in_config;
    char mistake[80]; /* what aws_profile_parse() has refused */
};

/* How a profile gets its keys, in the AWS command's order of preference. */
enum aws_way {
    AWS_WAY_NONE,
    AWS_WAY_ROLE, /* with the keys of source_profile or credential_source */
    AWS_WAY_WEB_IDENTITY,
    AWS_WAY_KEYS,
    AWS_WAY_PROCESS,
};

void aws_profile_fini(struct aws_profile *p);

/* The profile that is meant when none is named: AWS_PROFILE, AWS_DEFAULT_PROFILE, else "default". */
const char *aws_profile_usual(void);

/* Read it from both files; what both have comes from credentials, a pair of keys and its token from one of them. A file that is not
 * there is empty, a profile that is in neither is not an error: found is false. Errors: -EINVAL, -EACCES ..., with why. */
int aws_profile_read(const char *name, struct aws_profile *ret, char *why, size_t size);

/* Returns an enum aws_way. as_source: it is the source_profile of a role, where its own keys come before its own role.
 * Errors: -EINVAL we cannot do what the AWS command would do, or that would refuse it, too; *ret_why says what to do. */
int aws_profile_way(const struct aws_profile *p, bool as_source, const char **ret_why);

/* Where a service is, by the environment and then by the profile (may be NULL). service: AWS_SETTING_S3_ENDPOINT or _STS_ENDPOINT.
 * *ret_variable: the one that says so, or NULL. Returns NULL if nobody does. */
const char *aws_profile_endpoint(const struct aws_profile *p, enum aws_setting service, const char **ret_variable);

/* The region of the environment, else that of the profile (may be NULL). Returns NULL if neither has one. */
const char *aws_profile_region(const struct aws_profile *p);

/* Write Amazon's URL of a service ("s3", "sts") in a region ("": us-east-1). Returns whether the environment or the profile
 * (may be NULL) has chosen a FIPS or dual-stack endpoint. */
bool aws_profile_url(const struct aws_profile *p, const char *service, const char *region, char *out, size_t size);

bool aws_is_true(const char *value); /* may be NULL */

/* Add what a file's text (zero-terminated) says of the profile p->name. config: sections are "[profile NAME]".
 * Errors: -EINVAL with p->mistake; -ENOMEM. */
int aws_profile_parse(const char *text, bool config, struct aws_profile *p);
