/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves the namespace through WebHDFS, as Hadoop's HttpFS does: one address for names and content. Its root is
 * gateway.root. The files, from the top down:
 *
 *      webhdfs.c           authentication, and the choice of the operation
 *      webhdfs_content.c   reading and writing
 *      webhdfs_names.c     status, listings, and changes of names and attributes
 *      webhdfs_call.c      a request's context, and responses
 */
#pragma once

#include "gateway/exchange.h"

/* Returns whether the request is for WebHDFS. A bucket may still be named webhdfs, because S3 has no parameter op. */
bool webhdfs_is_meant(const struct exchange *x);
void webhdfs_begin(struct exchange *x);
