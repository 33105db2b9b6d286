/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creates the keys that authenticate Curvine's programs, and computes HMACs and encrypts with them. A key is an id and
 * a secret of 256 bits. As text it is ID:SECRET, and the two parts can serve as AWS_ACCESS_KEY_ID and
 * AWS_SECRET_ACCESS_KEY:
 *
 *      CV 3F09A1 5D41402ABC4B 7E2C9B10F3D8 : 64 hexadecimal digits
 *         issuer holder       serial
 *
 * A cluster key is random, and its holder and serial are zeros. The secret of a client key is HMAC-SHA-256 of its id
 * under the cluster key that issued it. So every daemon can check a proof, and the masters store no secret. Any thread.
 */
#pragma once

#include "base/text.h"
#include "wire/access.h"

#define AUTH_ISSUER_SIZE 6
#define AUTH_ID_SIZE     32
#define AUTH_SECRET_SIZE 32
#define AUTH_PROOF_SIZE  32
#define AUTH_KEY_TEXT    (AUTH_ID_SIZE + 1 + 2 * AUTH_SECRET_SIZE + 1) /* bytes of ID:SECRET, with the final zero */
#define AUTH_NAME_MAX    128

struct auth_key {
    char id[AUTH_ID_SIZE + 1]; /* empty: there is no key */
    uint8_t secret[AUTH_SECRET_SIZE];
};

/* Erases the key from memory. Usable with cleanup(). */
void auth_key_wipe(struct auth_key *k);

/* Initializes OpenSSL, and must precede any other use of it. Disables OpenSSL's exit handler, because a program may
 * end while our threads use OpenSSL. */
void auth_openssl_init(void);
void auth_random(void *p, size_t n);

bool auth_id_is_valid(struct text id);
/* The next three functions read the parts of a key's id, which must pass auth_id_is_valid(). */
struct text auth_id_issuer(struct text id);
bool auth_id_is_cluster(struct text id);
uint64_t auth_id_holder(struct text id);

uint64_t auth_name_holder(struct text name);
/* Generates a new id for the key of this name. */
void auth_id_new(struct text issuer, struct text name, char ret[AUTH_ID_SIZE + 1]);

void auth_key_new_cluster(struct auth_key *ret);
/* Derives the key with this id, which `cluster` has issued. The id may also be that of `cluster` itself. */
void auth_key_derive(const struct auth_key *cluster, struct text id, struct auth_key *ret);

/* Parses "ID:SECRET". Errors: -CV_KEY_BAD. */
int auth_key_parse(struct text text, struct auth_key *ret);
char *auth_key_format(const struct auth_key *k, char out[AUTH_KEY_TEXT]);

/* Computes the HMAC-SHA-256 of a message, under a subkey that is derived from k for this purpose alone. */
void auth_key_prove(const struct auth_key *k, const char *purpose, struct text message, uint8_t ret[AUTH_PROOF_SIZE]);
/* Verifies a proof of auth_key_prove() in constant time. */
bool auth_key_check(const struct auth_key *k, const char *purpose, struct text message, struct text proof);

/* Encrypted text is "sealed:ISSUER:BASE64", by AES-256-SIV (RFC 5297). Equal texts encrypt alike, so they can be
 * compared. `name` is the associated data, and must be the same for decryption. Both functions append to *out.
 * Errors: -ENOMEM; -CV_KEY_WRONG another key encrypted the text, or it was changed; -ENOTSUP this OpenSSL lacks the
 * cipher. */
int auth_key_encrypt(const struct auth_key *k, struct text name, struct text clear, struct buf *out);
int auth_key_decrypt(const struct auth_key *k, struct text name, struct text encrypted, struct buf *out);
/* Returns the issuer of the key that encrypted the text, or an empty text if it is not encrypted. */
struct text auth_encrypted_issuer(struct text text);

/* Erases a buffer that holds secrets. Usable with cleanup(). */
void auth_buf_wipe(struct buf *b);
