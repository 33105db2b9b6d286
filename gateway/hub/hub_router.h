/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of the Hugging Face Hub's protocol that downloads need. HF_ENDPOINT is the gateway's address plus the name
 * of a bucket, which has the layout of ufs/hub/hub_key.h. HF_TOKEN is a token of auth/auth_token.h. The gateway itself
 * never contacts the Hub.
 *
 *      hub_router.c    authentication, and the choice of the operation
 *      hub_tree.c      revisions and directories
 *      hub_records.c   the Hub's metadata of a repository
 *      hub_content.c   files
 *      hub_call.c      one request: its commit, its errors
 */
#pragma once

#include "gateway/exchange.h"

/* Returns whether the request is for the Hub protocol. S3 has no bearer tokens, so no bucket name has to be
 * reserved. */
bool hub_router_is_meant(const struct exchange *x);
void hub_router_begin(struct exchange *x);
