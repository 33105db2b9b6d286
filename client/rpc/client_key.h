/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a gateway act with the rights of another key. A program with a key of the role gateway, or of an administrator,
 * fetches a key by its id. With the secret it can check a signature, and with auth_key_format() as the option `key` it
 * opens a handle that has exactly that key's rights. The masters end that handle's session when the key is revoked. Not
 * part of the public library.
 */
#pragma once

#include "auth/auth_key.h"
#include "client/curvine.h"

/* Fetches a key from the leader. Without an id, it fetches the newest key of this holder. Errors: those of MSG
 * key_secret and of client_query(). */
int client_key_fetch(struct curvine *cv, struct text id, uint64_t holder, struct auth_key *ret);
/* Appends the path that this key is confined to, if any. */
int client_key_subtree(struct curvine *cv, struct text id, struct buf *path);
