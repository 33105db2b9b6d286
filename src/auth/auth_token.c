/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and verifies the bearer tokens of gateways (auth_token.h). */
#include "auth/auth_token.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>

#include "base/bytes.h"

#define PURPOSE         "curvine webhdfs token"
#define HUB_PURPOSE     "curvine hub token"
#define HUB_PREFIX      "hf_"
#define IDENTIFIER_SIZE (AUTH_ID_SIZE + 8)
#define HUB_MESSAGE_MAX (IDENTIFIER_SIZE + AUTH_TOKEN_PATH_MAX)

static struct text identifier_of(const char *id, uint64_t ends_s, char out[IDENTIFIER_SIZE])
{
    put_be64(mempcpy(out, id, AUTH_ID_SIZE), ends_s);
    return (struct text){out, IDENTIFIER_SIZE};
}

/* Appends a field after its length. Hadoop writes a length up to 127 as one byte. */
static uint8_t *put_field(uint8_t *p, struct text t)
{
    assert(t.n <= AUTH_TOKEN_SERVICE_MAX);
    *p = (uint8_t)t.n;
    return mempcpy(p + 1, t.p, t.n);
}

char *auth_token_make(const struct auth_key *k, uint64_t ends_s, const char *service, bool tls,
                      char out[AUTH_TOKEN_TEXT])
{
    char identifier[IDENTIFIER_SIZE];
    uint8_t proof[AUTH_PROOF_SIZE], bytes[(AUTH_TOKEN_TEXT - 1) / 4 * 3];
    uint8_t *p = put_field(bytes, identifier_of(k->id, ends_s, identifier));
    auth_key_prove(k, PURPOSE, (struct text){identifier, sizeof(identifier)}, proof);
    p = put_field(p, (struct text){(const char *)proof, sizeof(proof)});
    p = put_field(p, tls ? TEXT("SWEBHDFS delegation") : TEXT("WEBHDFS delegation"));
    p = put_field(p, text_of(service));
    EVP_EncodeBlock((uint8_t *)out, bytes, (int)(p - bytes));
    for (char *c = out; *c; c++)
        *c = (char)(*c == '+' ? '-' : *c == '/' ? '_' : *c == '=' ? '\0' : *c);
    return out;
}

/* Returns what the proof of a token for the Hub's API covers: the identifier, and then the attachment's path. */
static struct text hub_message(const char *id, uint64_t ends_s, const char *attachment, char out[HUB_MESSAGE_MAX])
{
    const size_t n = strlen(attachment);
    assert(n <= AUTH_TOKEN_PATH_MAX);
    (void)identifier_of(id, ends_s, out);
    return (struct text){out, (uint32_t)((char *)mempcpy(out + IDENTIFIER_SIZE, attachment, n) - out)};
}

char *auth_token_make_for_hub(const struct auth_key *k, uint64_t ends_s, const char *attachment,
                              char out[AUTH_TOKEN_TEXT])
{
    char message[HUB_MESSAGE_MAX];
    uint8_t bytes[IDENTIFIER_SIZE + AUTH_PROOF_SIZE];
    _Static_assert(sizeof(HUB_PREFIX) + 2 * sizeof(bytes) <= AUTH_TOKEN_TEXT, "it fits");
    (void)identifier_of(k->id, ends_s, (char *)bytes);
    auth_key_prove(k, HUB_PURPOSE, hub_message(k->id, ends_s, attachment, message), bytes + IDENTIFIER_SIZE);
    OPENSSL_buf2hexstr_ex(stpcpy(out, HUB_PREFIX), 2 * sizeof(bytes) + 1, NULL, bytes, sizeof(bytes), '\0');
    return out;
}

static bool take_fields(const uint8_t *identifier, const uint8_t *proof, struct auth_token *ret)
{
    if (!auth_id_is_valid((struct text){(const char *)identifier, AUTH_ID_SIZE}))
        return false;
    *ret = (struct auth_token){.ends_s = get_be64(identifier + AUTH_ID_SIZE)};
    memcpy(ret->id, identifier, AUTH_ID_SIZE);
    memcpy(ret->proof, proof, AUTH_PROOF_SIZE);
    return true;
}

static bool parse_hex(const char *digits, struct auth_token *ret)
{
    uint8_t bytes[IDENTIFIER_SIZE + AUTH_PROOF_SIZE];
    return strlen(digits) == 2 * sizeof(bytes) && strspn(digits, "0123456789ABCDEF") == 2 * sizeof(bytes) &&
           OPENSSL_hexstr2buf_ex(bytes, sizeof(bytes), NULL, digits, '\0') &&
           take_fields(bytes, bytes + IDENTIFIER_SIZE, ret);
}

/* The token's kind and service are ignored, because only Hadoop needs them. */
bool auth_token_parse(const char *text, struct auth_token *ret)
{
    if (strncmp(text, HUB_PREFIX, strlen(HUB_PREFIX)) == 0)
        return parse_hex(text + strlen(HUB_PREFIX), ret);
    uint8_t base64[(2 + IDENTIFIER_SIZE + AUTH_PROOF_SIZE + 2) / 3 * 4], bytes[sizeof(base64)];
    if (strnlen(text, sizeof(base64)) < sizeof(base64))
        return false;
    for (size_t i = 0; i < sizeof(base64); i++)
        base64[i] = (uint8_t)(text[i] == '-' ? '+' : text[i] == '_' ? '/' : text[i]);
    return EVP_DecodeBlock(bytes, base64, sizeof(base64)) == sizeof(base64) / 4 * 3 && bytes[0] == IDENTIFIER_SIZE &&
           bytes[1 + IDENTIFIER_SIZE] == AUTH_PROOF_SIZE && take_fields(bytes + 1, bytes + 2 + IDENTIFIER_SIZE, ret);
}

bool auth_token_check(const struct auth_token *t, const struct auth_key *k, const char *hub)
{
    char message[HUB_MESSAGE_MAX];
    const struct text proof = {(const char *)t->proof, sizeof(t->proof)};
    return auth_key_check(k, PURPOSE, identifier_of(t->id, t->ends_s, message), proof) ||
           (hub && strlen(hub) <= AUTH_TOKEN_PATH_MAX &&
            auth_key_check(k, HUB_PURPOSE, hub_message(t->id, t->ends_s, hub, message), proof));
}
