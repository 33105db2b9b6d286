/* SPDX-License-Identifier: Apache-2.0 */
/* One small HTTP request that blocks, for what gives credentials. For file threads. */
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
    const char *ca_file;                       /* NULL, "": the system's */
    struct ufs_proxy proxy;
    bool direct;              /* never by a proxy: what answers is on this host or its next neighbour */
    bool insecure;            /* do not verify the server's certificate */
    bool negotiates;          /* prove who we are by SPNEGO, with this process's Kerberos credentials */
    int busy_status;          /* for keys_fetch_token(): this service also means a transient fault by it */
    const _Atomic bool *stop; /* may be NULL: ends it early */
};

/* Answers of any status are a success. Errors: -CV_UNREACHABLE, -CV_UFS_FAILED a bad certificate or URL,
 * -ENOKEY of Kerberos, -EINVAL, -ECANCELED, -ENOMEM, with the reason in why. */
int keys_http(const struct keys_request *q, int *ret_status, struct buf *ret, char *why, size_t size);
