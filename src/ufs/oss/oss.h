/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Translates the bucket driver's requests (bucket.h) for Alibaba's Object Storage Service. OSS has the requests and
 * documents of S3, with other names of headers, and its own signature (V4). It has no If-Match on writes, and heeds
 * x-oss-forbid-overwrite only in buckets without versioning.
 */
#pragma once

#include "ufs/s3/s3.h"

extern const struct bucket_dialect oss_dialect;

/* Fetches the keys for the RAM role of an ECS instance, or of a pod (RRSA). */
keys_fetch_fn oss_fetch_keys;
