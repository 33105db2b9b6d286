/* SPDX-License-Identifier: Apache-2.0 */
/* A process opens one store on several loops. These share the keys that any of them has fetched. Any thread. */
#pragma once

#include "ufs/keys/keys_fetch.h"

struct keys_share;

/* Returns the share of all stores that have u's URI and parameters. Errors: -ENOMEM. */
int keys_share_ref(const struct ufs *u, keys_fetch_fn *fetch, struct keys_share **ret);
void keys_share_unref(struct keys_share *s);

/* Returns keys to use in place of `old`. Blocks. Errors: those of the fetch function; -ECANCELED. */
int keys_share_fetch(struct keys_share *s, struct keys_fetch *f, const struct ufs_keys *old, struct ufs_keys *ret);
