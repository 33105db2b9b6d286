/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creates and verifies bearer tokens, which let their holder use a key at a gateway's WebHDFS until they expire. A
 * token does not reveal the secret, and is invalid once the key is. It has the form of Hadoop's delegation tokens:
 * identifier, password, kind and service, each after its length, in URL-safe Base64. The identifier is the key's id and
 * the token's expiry, and the password is its HMAC. Some clients of a model hub send only tokens of "hf_" and letters
 * or digits. For them a token is that prefix, then identifier and password in hex. Any thread.
 */
#pragma once

#include "auth/auth_key.h"

#define AUTH_TOKEN_SERVICE_MAX 127u
#define AUTH_TOKEN_PATH_MAX    2048u
#define AUTH_TOKEN_TEXT        320 /* bytes of a token's text, with the final zero */

struct auth_token {
    char id[AUTH_ID_SIZE + 1];
    uint64_t ends_s; /* the token's expiry, since 1970 */
    uint8_t proof[AUTH_PROOF_SIZE];
};

/* Creates a token for a key. service: "address:port" of the gateway, by which Hadoop chooses the token; tls: for
 * swebhdfs://. */
char *auth_token_make(const struct auth_key *k, uint64_t ends_s, const char *service, bool tls,
                      char out[AUTH_TOKEN_TEXT]);
/* Creates a token that works only for the Hub's API of the attachment at this path of the namespace. */
char *auth_token_make_for_hub(const struct auth_key *k, uint64_t ends_s, const char *attachment,
                              char out[AUTH_TOKEN_TEXT]);
/* Parses a token in Hadoop's form or in the "hf_" form. Returns false if the text is no token of ours. */
bool auth_token_parse(const char *text, struct auth_token *ret);

/* Verifies a token's proof. hub: the path of the attachment whose Hub API is called; NULL: the request is for WebHDFS.
 * A token for WebHDFS has all rights of its key, so it also serves for every Hub API. The proof decides that, since the
 * holder can change a token's form. */
bool auth_token_check(const struct auth_token *t, const struct auth_key *k, const char *hub);
