/* SPDX-License-Identifier: Apache-2.0 */
/* Credentials for a store (a pair of keys, a token or both, and their expiry), and parsers for the documents that
 * deliver them. */
#pragma once

#include <stdint.h>

#include "base/text.h"

#define KEYS_KEY_MAX   129   /* the size of an access key or secret key, with the final zero */
#define KEYS_TOKEN_MAX 16385 /* the size of a session token, with the final zero */

struct ufs_keys {
    char access_key[KEYS_KEY_MAX], secret_key[KEYS_KEY_MAX], session_token[KEYS_TOKEN_MAX]; /* token "": none */
    int64_t expires_s; /* the expiry, since 1970; 0: never */
};

static inline bool ufs_keys_exist(const struct ufs_keys *k)
{
    return *k->access_key || *k->session_token;
}

/* Wipes the keys. */
void ufs_keys_fini(struct ufs_keys *k);

bool ufs_keys_equal(const struct ufs_keys *a, const struct ufs_keys *b);

/* Parses the JSON of a credential_process, an instance, a container and Alibaba's token service. Errors: -EINVAL,
 * with the reason in why. */
int ufs_keys_of_json(struct text document, struct ufs_keys *ret, char *why, size_t size);

/* Parses the XML of AssumeRole and AssumeRoleWithWebIdentity. Errors: those of ufs_keys_of_json(). */
int ufs_keys_of_xml(struct text document, struct ufs_keys *ret, char *why, size_t size);
