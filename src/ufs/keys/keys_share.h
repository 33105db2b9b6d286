/* SPDX-License-Identifier: Apache-2.0 */
/* Shares fetched credentials among the loops of a process that have opened the same store, so that only one of them
 * asks the provider. Any thread. */
#pragma once

#include "ufs/keys/keys_fetch.h"

struct keys_share;

/* Returns the shared credential cache for u's URI and parameters, with a new reference. Errors: -ENOMEM. */
int keys_share_ref(const struct ufs *u, keys_fetch_fn *fetch, struct keys_share **ret);
void keys_share_unref(struct keys_share *s);

/* Returns keys to use in place of `old`: those that another loop has just fetched, or else new ones. Blocks. Errors:
 * those of the fetch function; -ECANCELED. */
int keys_share_fetch(struct keys_share *s, struct keys_fetch *f, const struct ufs_keys *old, struct ufs_keys *ret);
