/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What s3:// needs and was not given, from where the usual tools take it. It is read here, on the host and as the user who types, in
 * this order; the first that has keys counts:
 *
 *      AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN     stored with the attachment
 *      keys of the profile (profile=NAME, AWS_PROFILE, default)        stored with the attachment
 *      its credential_process, or its role with a token file           credentials=profile: each host has its own
 *      AWS_ROLE_ARN with AWS_WEB_IDENTITY_TOKEN_FILE                   credentials=web-identity: the same
 *
 * Keys that end soon would be of no use to hosts that work for months: for these the attachment stores only where to find them.
 */
#pragma once

#include "cli/mount/attachment_params.h"

/* Errors: -EINVAL a profile that was named is not there, or is one that only other tools can read, with the reason in why; -ENOMEM. */
int attachment_keys_find(struct attachment_params *p, char *why, size_t size);
