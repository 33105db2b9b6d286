/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The default credential chain for s3://. It fills in missing parameters from where AWS's tools keep them, on this host
 * and for the current user. The first source with keys counts:
 *
 *      AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN     stored with the attachment
 *      keys of the profile (profile=NAME, AWS_PROFILE, default)        stored with the attachment
 *      its credential_process, or its role with a token file           credentials=profile: each host has its own
 *      AWS_ROLE_ARN with AWS_WEB_IDENTITY_TOKEN_FILE                   credentials=web-identity: the same
 *
 * Keys that expire soon are useless to hosts that run for months. For those, the attachment stores only where to find
 * them.
 */
#pragma once

#include "cli/mount/attachment_params.h"

/* Adds the missing credentials and settings to p. Errors: -EINVAL, with the reason in why, if a named profile is
 * missing or only other tools can read it; -ENOMEM. */
int attachment_keys_find(struct attachment_params *p, char *why, size_t size);
