/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where a host gets keys that are not stored with an attachment: a profile of its own, its identity in Kubernetes or another provider of
 * web identities, the role of its instance or container. All of it is read where it is used, by the user who runs the program: an
 * attachment only says which of these is meant, never a command or a file.
 *
 * Asking blocks (a process, other services): for file threads. keyring.h keeps what comes and asks again in time.
 */
#pragma once

#include <stdatomic.h>

#include "ufs/keys/keys.h"
#include "ufs/ufs_http.h"

enum aws_source_kind {
    AWS_SOURCE_PROFILE = 1,  /* its keys, its credential_process, or its role */
    AWS_SOURCE_WEB_IDENTITY, /* AWS_ROLE_ARN with AWS_WEB_IDENTITY_TOKEN_FILE */
    AWS_SOURCE_INSTANCE,     /* of the container, else of the instance */
};

struct aws_source {
    enum aws_source_kind kind;
    const char *profile;  /* "": the usual one */
    const char *metadata; /* URL of what answers for the instance; "": the environment says */
    const char *region;   /* of the bucket */
    const char *endpoint; /* of the store; "": AWS */
    struct ufs_proxy proxy;
    const char *ca_file;      /* "": the system's */
    const _Atomic bool *stop; /* ends it early; may be NULL */
};

/* Errors: -EINVAL, -CV_UNREACHABLE, -EACCES, -ETIMEDOUT, -ECANCELED ...; why says who was asked and what to do. */
int aws_source_fetch(const struct aws_source *s, struct ufs_keys *ret, char *why, size_t size);
