/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of the Hugging Face Hub's protocol that downloads need. HF_ENDPOINT is the gateway's address and the name of a bucket, which
 * has the layout of ufs/hub/hub_key.h. HF_TOKEN is a token of auth/auth_token.h. The gateway itself never talks to the Hub.
 *
 *      hub_router.c      who asks, for what
 *      hub_tree.c      revisions and directories
 *      hub_records.c   what the Hub has said of a repository
 *      hub_content.c   files
 *      hub_call.c      one request: its commit, its errors
 */
#pragma once

#include "gateway/exchange.h"

/* S3 has no bearer tokens, so no bucket's name has to be reserved. */
bool hub_router_is_meant(const struct exchange *x);
void hub_router_begin(struct exchange *x);
