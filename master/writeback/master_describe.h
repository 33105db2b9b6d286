/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the master query a bucket about objects for a client's request, on the thread "ufs". It serves the requests
 * object_describe, object_tag, object_list and writeback_strays (meta/op/meta_op_object.c). */
#pragma once

#include "master/attachments/master_ufs.h"
#include "meta/meta.h"

struct master_describe;

struct master_describe_requester {
    uint64_t deadline_ns; /* as in struct ufs_op */
    const _Atomic bool *cancelled;
    struct loop *loop;
    struct loop_job *back;
    int *result;
};

/* Starts the query for a request that has returned -CV_NOT_LISTED. At its end, *result is set and `back` is posted to
 * `loop`. On success, q->described is set too. Free *ret when the request has ended. Errors: -ENOMEM. */
int master_describe_start(struct master_ufs *ufs, struct meta_request *q, struct master_describe_requester requester,
                          struct master_describe **ret);
struct master_describe *master_describe_free(struct master_describe *d);
