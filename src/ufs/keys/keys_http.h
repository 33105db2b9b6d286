/* SPDX-License-Identifier: Apache-2.0 */
/* A small, blocking HTTP request to a credential provider. For file threads. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "base/text.h"
#include "ufs/ufs_http.h"

#define KEYS_REQUEST_HEADERS 6

struct keys_request {
    const char *method, *url;                  /* "GET", "PUT", "POST" */
    const char *headers[KEYS_REQUEST_HEADERS]; /* "name: value"; NULL: none */
    const char *form;                          /* POST: the body */
    const char *ca_file;                       /* the trusted certificates; NULL or "": the system's */
    struct ufs_proxy proxy;
    bool direct;              /* no proxy, since the server is on this host or its link */
    bool insecure;            /* do not verify the server's certificate */
    bool negotiates;          /* authenticate by SPNEGO, with this process's Kerberos credentials */
    int busy_status;          /* an additional HTTP status that keys_fetch_token() treats as a transient failure */
    const _Atomic bool *stop; /* cancels the request; may be NULL */
};

/* Sends the request and waits. A response of any status is a success. Errors: -CV_UNREACHABLE, -CV_UFS_FAILED a bad
 * certificate or URL, -ENOKEY of Kerberos, -EINVAL, -ECANCELED, -ENOMEM, with the reason in why. */
int keys_http(const struct keys_request *q, int *ret_status, struct buf *ret, char *why, size_t size);
