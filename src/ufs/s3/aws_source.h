/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The AWS credential providers, for keys that are not stored with an attachment: the host's profile, a web identity
 * such as that of Kubernetes, or the role of the instance or container. Each host reads them itself, as the user who
 * runs the program. An attachment only selects the provider, and never names a command or a file.
 *
 * A fetch blocks on a process or a service, so it runs on a file thread. keyring.h caches the keys and renews them in
 * time.
 */
#pragma once

#include <stdatomic.h>

#include "ufs/keys/keys.h"
#include "ufs/ufs_http.h"

enum aws_source_kind {
    AWS_SOURCE_PROFILE = 1,  /* the profile's keys, credential_process or role */
    AWS_SOURCE_WEB_IDENTITY, /* AWS_ROLE_ARN with AWS_WEB_IDENTITY_TOKEN_FILE */
    AWS_SOURCE_INSTANCE,     /* the role of the container, or else of the instance */
};

struct aws_source {
    enum aws_source_kind kind;
    const char *profile;  /* "": the default profile */
    const char *metadata; /* URL of the metadata service; "": from the environment */
    const char *region;   /* the region of the bucket */
    const char *endpoint; /* the endpoint of the store; "": AWS */
    struct ufs_proxy proxy;
    const char *ca_file;      /* the trusted certificates; "": the system's */
    const _Atomic bool *stop; /* cancels the fetch; may be NULL */
};

/* Fetches keys from the provider. Errors: -EINVAL, -CV_UNREACHABLE, -EACCES, -ETIMEDOUT, -ECANCELED and others.
 * `why` names the provider and the remedy. */
int aws_source_fetch(const struct aws_source *s, struct ufs_keys *ret, char *why, size_t size);
