/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/auth_key.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"

#define ISSUER_AT 2
#define HOLDER_AT (ISSUER_AT + AUTH_ISSUER_SIZE)
#define SERIAL_AT (HOLDER_AT + HOLDER_TEXT_SIZE - 1)

#define SEALED       "sealed:"
#define SEALED_HEAD  (sizeof(SEALED) - 1 + AUTH_ISSUER_SIZE + 1)
#define SEALED_MAX   (1u << 20)
#define SIV_TAG_SIZE 16

void auth_key_wipe(struct auth_key *k)
{
    explicit_bzero(k, sizeof(*k));
}

void auth_buf_wipe(struct buf *b)
{
    if (b->p)
        explicit_bzero(b->p, b->capacity);
    buf_fini(b);
}

void auth_openssl_init(void)
{
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}

void auth_random(void *p, size_t n)
{
    for (size_t at = 0; at < n; at += sizeof(uint64_t)) {
        uint64_t bits = random_u64();
        memcpy((char *)p + at, &bits, min(n - at, sizeof(bits)));
    }
}

static void mac(const uint8_t key[AUTH_SECRET_SIZE], struct text message, uint8_t ret[AUTH_PROOF_SIZE])
{
    auth_openssl_init();
    if (!HMAC(EVP_sha256(), key, AUTH_SECRET_SIZE, (const uint8_t *)message.p, message.n, ret, NULL))
        log_fatal(-ENOMEM, "OpenSSL cannot compute HMAC-SHA-256");
}

/* ---- ids ---- */

/* ten: 'A' or 'a'. -1: it is no such digit. */
static int digit_of(char c, char ten)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= ten && c < ten + 6 ? c - ten + 10 : -1;
}

bool auth_id_is_valid(struct text id)
{
    if (id.n != AUTH_ID_SIZE || memcmp(id.p, "CV", ISSUER_AT) != 0)
        return false;
    for (uint32_t i = ISSUER_AT; i < id.n; i++)
        if (digit_of(id.p[i], 'A') < 0)
            return false;
    return true;
}

struct text auth_id_issuer(struct text id)
{
    return (struct text){id.p + ISSUER_AT, AUTH_ISSUER_SIZE};
}

bool auth_id_is_cluster(struct text id)
{
    return memcmp(id.p + HOLDER_AT, "000000000000000000000000", AUTH_ID_SIZE - HOLDER_AT) == 0;
}

uint64_t auth_id_holder(struct text id)
{
    uint64_t bits = 0;
    for (uint32_t i = HOLDER_AT; i < SERIAL_AT; i++)
        bits = bits << 4 | (uint64_t)digit_of(id.p[i], 'A');
    return auth_id_is_cluster(id) ? HOLDER_CLUSTER : HOLDER_KEY | bits;
}

uint64_t auth_name_holder(struct text name)
{
    static const uint8_t no_key[AUTH_SECRET_SIZE];
    uint8_t hash[AUTH_PROOF_SIZE];
    mac(no_key, name, hash);
    return HOLDER_KEY | get_be64(hash) >> 16;
}

void auth_id_new(struct text issuer, struct text name, char ret[AUTH_ID_SIZE + 1])
{
    char holder[HOLDER_TEXT_SIZE], serial[HOLDER_TEXT_SIZE];
    assert(issuer.n == AUTH_ISSUER_SIZE);
    snprintf(ret, AUTH_ID_SIZE + 1, "CV%.6s%s%s", issuer.p, auth_holder_text(auth_name_holder(name), holder),
             auth_holder_text(random_u64() | 1, serial));
}

/* ---- keys ---- */

void auth_key_new_cluster(struct auth_key *ret)
{
    snprintf(ret->id, sizeof(ret->id), "CV%06X%024d", (unsigned)random_u64() & 0xffffffu, 0);
    auth_random(ret->secret, sizeof(ret->secret));
}

void auth_key_derive(const struct auth_key *cluster, struct text id, struct auth_key *ret)
{
    assert(auth_id_is_valid(id));
    *ret = *cluster;
    memcpy(ret->id, id.p, AUTH_ID_SIZE);
    if (!auth_id_is_cluster(id))
        auth_key_prove(cluster, "client key", id, ret->secret);
}

int auth_key_parse(struct text text, struct auth_key *ret)
{
    struct auth_key k cleanup(auth_key_wipe) = {.id = ""};
    if (text.n != AUTH_KEY_TEXT - 1 || !auth_id_is_valid((struct text){text.p, AUTH_ID_SIZE}) ||
        text.p[AUTH_ID_SIZE] != ':')
        return -CV_KEY_BAD;
    memcpy(k.id, text.p, AUTH_ID_SIZE);
    for (unsigned i = 0; i < 2 * AUTH_SECRET_SIZE; i++) {
        int digit = digit_of(text.p[AUTH_ID_SIZE + 1 + i], 'a');
        if (digit < 0)
            return -CV_KEY_BAD;
        k.secret[i / 2] = (uint8_t)(k.secret[i / 2] << 4 | digit);
    }
    *ret = k;
    return 0;
}

char *auth_key_format(const struct auth_key *k, char out[AUTH_KEY_TEXT])
{
    snprintf(out, AUTH_KEY_TEXT, "%s:", k->id);
    for (size_t i = 0; i < AUTH_SECRET_SIZE; i++)
        snprintf(out + AUTH_ID_SIZE + 1 + 2 * i, 3, "%02x", k->secret[i]);
    return out;
}

void auth_key_prove(const struct auth_key *k, const char *purpose, struct text message, uint8_t ret[AUTH_PROOF_SIZE])
{
    uint8_t for_purpose[AUTH_SECRET_SIZE];
    mac(k->secret, text_of(purpose), for_purpose);
    mac(for_purpose, message, ret);
    explicit_bzero(for_purpose, sizeof(for_purpose));
}

bool auth_key_check(const struct auth_key *k, const char *purpose, struct text message, struct text proof)
{
    uint8_t right[AUTH_PROOF_SIZE];
    auth_key_prove(k, purpose, message, right);
    return proof.n == sizeof(right) && CRYPTO_memcmp(proof.p, right, sizeof(right)) == 0;
}

/* ---- sealing ---- */

/* n bytes from `from` to `to`. tag is written when it encrypts, and checked when it does not. */
static int siv(const struct auth_key *k, bool encrypts, struct text name, const uint8_t *from, int n, uint8_t *to,
               uint8_t tag[SIV_TAG_SIZE])
{
    uint8_t key[2 * AUTH_PROOF_SIZE];
    int done;
    auth_key_prove(k, "seal", TEXT("authenticate"), key);
    auth_key_prove(k, "seal", TEXT("encrypt"), key + AUTH_PROOF_SIZE);
    EVP_CIPHER *cipher = EVP_CIPHER_fetch(NULL, "AES-256-SIV", NULL);
    EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
    bool good = cipher && c && EVP_CipherInit_ex(c, cipher, NULL, key, NULL, encrypts) == 1 &&
                (encrypts || EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_AEAD_SET_TAG, SIV_TAG_SIZE, tag) == 1) &&
                EVP_CipherUpdate(c, NULL, &done, (const uint8_t *)name.p, (int)name.n) == 1 &&
                EVP_CipherUpdate(c, to, &done, from, n) == 1 && EVP_CipherFinal_ex(c, to + done, &done) == 1 &&
                (!encrypts || EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_AEAD_GET_TAG, SIV_TAG_SIZE, tag) == 1);
    int r = good ? 0 : !cipher ? -ENOTSUP : c && !encrypts ? -CV_KEY_WRONG : -ENOMEM;
    EVP_CIPHER_CTX_free(c);
    EVP_CIPHER_free(cipher);
    explicit_bzero(key, sizeof(key));
    return r;
}

int auth_key_seal(const struct auth_key *k, struct text name, struct text clear, struct buf *out)
{
    assert(name.n && clear.n && clear.n <= SEALED_MAX);
    int n = SIV_TAG_SIZE + (int)clear.n;
    uint8_t *raw cleanup(freep) = malloc((size_t)n);
    int r = raw ? siv(k, true, name, (const uint8_t *)clear.p, (int)clear.n, raw + SIV_TAG_SIZE, raw) : -ENOMEM;
    r = r ? r : buf_printf(out, SEALED "%.6s:", k->id + ISSUER_AT);
    r = r ? r : buf_reserve(out, ((size_t)n + 2) / 3 * 4 + 1);
    if (r == 0)
        out->n += (size_t)EVP_EncodeBlock(out->p + out->n, raw, n);
    return r;
}

struct text auth_sealed_issuer(struct text text)
{
    bool sealed =
        text.n > SEALED_HEAD && memcmp(text.p, SEALED, sizeof(SEALED) - 1) == 0 && text.p[SEALED_HEAD - 1] == ':';
    return sealed ? (struct text){text.p + sizeof(SEALED) - 1, AUTH_ISSUER_SIZE} : TEXT("");
}

int auth_key_unseal(const struct auth_key *k, struct text name, struct text sealed, struct buf *out)
{
    if (!auth_sealed_issuer(sealed).n || sealed.n > 2 * SEALED_MAX)
        return -CV_KEY_WRONG;
    uint8_t *raw cleanup(freep) = malloc(sealed.n);
    if (!raw || buf_reserve(out, sealed.n) < 0)
        return -ENOMEM;
    int n = EVP_DecodeBlock(raw, (const uint8_t *)sealed.p + SEALED_HEAD, (int)(sealed.n - SEALED_HEAD));
    n -= SIV_TAG_SIZE + (sealed.p[sealed.n - 1] == '=') + (sealed.p[sealed.n - 2] == '=');
    int r = n > 0 ? siv(k, false, name, raw + SIV_TAG_SIZE, n, out->p + out->n, raw) : -CV_KEY_WRONG;
    if (r == 0)
        out->n += (size_t)n;
    return r;
}
