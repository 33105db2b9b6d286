/* SPDX-License-Identifier: Apache-2.0 */
/* One small HTTP request that blocks, for what gives credentials. For file threads. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "base/text.h"

#define AWS_ASK_HEADERS 6

struct aws_ask {
    const char *method, *url;             /* "GET", "PUT", "POST" */
    const char *headers[AWS_ASK_HEADERS]; /* "name: value"; NULL: none */
    const char *form;                     /* POST: the body */
    const char *ca_file;                  /* NULL, "": the system's */
    bool direct;                          /* never by a proxy: what answers is on this host or its next neighbour */
    const _Atomic bool *stop;             /* may be NULL: ends it early */
};

/* Answers of any status are a success. Errors: -CV_UNREACHABLE, -ECANCELED, -ENOMEM, with the reason in why. */
int aws_ask(const struct aws_ask *q, int *ret_status, struct buf *ret, char *why, size_t size);
