/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, derives and parses authentication keys, and computes HMACs and AES-SIV with them (auth_key.h). */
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

#define ENCRYPTED      "sealed:"
#define ENCRYPTED_HEAD (sizeof(ENCRYPTED) - 1 + AUTH_ISSUER_SIZE + 1)
#define ENCRYPTED_MAX  (1u << 20)
#define SIV_TAG_SIZE   16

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

/* Returns the value of a hex digit, or -1. `ten` is 'A' or 'a'. */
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

/* ---- encryption ---- */

/* Computes an AES-CMAC. FIPS modules have the two parts of AES-SIV, CMAC and CTR, but not the whole. So this file
 * combines them, as RFC 5297 says. */

static bool cmac(const uint8_t key[AUTH_PROOF_SIZE], const void *p, size_t n, uint8_t ret[SIV_TAG_SIZE])
{
    return EVP_Q_mac(NULL, "CMAC", NULL, "AES-256-CBC", NULL, key, AUTH_PROOF_SIZE, p, n, ret, SIV_TAG_SIZE, NULL);
}

static void double_block(uint8_t block[SIV_TAG_SIZE])
{
    const int carry = block[0] >> 7;
    for (int i = 0; i < SIV_TAG_SIZE; i++)
        block[i] = (uint8_t)(block[i] << 1 ^ (i + 1 < SIV_TAG_SIZE ? block[i + 1] >> 7 : -carry & 0x87));
}

static void xor_block(uint8_t to[SIV_TAG_SIZE], const uint8_t with[SIV_TAG_SIZE])
{
    for (int i = 0; i < SIV_TAG_SIZE; i++)
        to[i] ^= with[i];
}

/* Computes the tag: S2V of the name and the clear text (RFC 5297, section 2.4). */
static int siv_tag(const struct auth_key *k, struct text name, const void *clear, size_t n, uint8_t ret[SIV_TAG_SIZE])
{
    static const uint8_t zeros[SIV_TAG_SIZE];
    const size_t padded_n = max(n, sizeof(zeros));
    uint8_t key[AUTH_PROOF_SIZE], sum[SIV_TAG_SIZE] = {}, of_name[SIV_TAG_SIZE] = {};
    uint8_t *padded cleanup(freep) = calloc(1, padded_n);
    if (!padded)
        return -ENOMEM;
    memcpy(padded, clear, n);
    auth_key_prove(k, "seal", TEXT("authenticate"), key);
    bool good = cmac(key, zeros, sizeof(zeros), sum) && cmac(key, name.p, name.n, of_name);
    double_block(sum);
    xor_block(sum, of_name);
    if (n < padded_n) {
        double_block(sum);
        padded[n] = 0x80;
    }
    xor_block(padded + padded_n - SIV_TAG_SIZE, sum);
    good = good && cmac(key, padded, padded_n, ret);
    explicit_bzero(padded, padded_n);
    explicit_bzero(key, sizeof(key));
    return good ? 0 : -ENOTSUP;
}

/* Encrypts or decrypts n bytes (RFC 5297, section 2.5). */
static int siv_crypt(const struct auth_key *k, const uint8_t tag[SIV_TAG_SIZE], const void *from, int n, uint8_t *to)
{
    uint8_t key[AUTH_PROOF_SIZE], counter[SIV_TAG_SIZE];
    memcpy(counter, tag, sizeof(counter));
    counter[8] &= 0x7f;
    counter[12] &= 0x7f;
    auth_key_prove(k, "seal", TEXT("encrypt"), key);
    EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
    int done;
    bool good = c && EVP_EncryptInit_ex(c, EVP_aes_256_ctr(), NULL, key, counter) == 1 &&
                EVP_EncryptUpdate(c, to, &done, from, n) == 1;
    EVP_CIPHER_CTX_free(c);
    explicit_bzero(key, sizeof(key));
    return good ? 0 : -ENOTSUP;
}

/* Decrypts and verifies `raw`, which holds the tag and n more bytes. */
static int siv_open(const struct auth_key *k, struct text name, const uint8_t *raw, int n, uint8_t *clear)
{
    uint8_t right[SIV_TAG_SIZE];
    int r = siv_crypt(k, raw, raw + SIV_TAG_SIZE, n, clear);
    r = r ? r : siv_tag(k, name, clear, (size_t)n, right);
    if (r == 0 && CRYPTO_memcmp(raw, right, sizeof(right)) != 0)
        r = -CV_KEY_WRONG;
    if (r < 0)
        explicit_bzero(clear, (size_t)n);
    return r;
}

int auth_key_encrypt(const struct auth_key *k, struct text name, struct text clear, struct buf *out)
{
    assert(name.n && clear.n && clear.n <= ENCRYPTED_MAX);
    int n = SIV_TAG_SIZE + (int)clear.n;
    uint8_t *raw cleanup(freep) = malloc((size_t)n);
    int r = raw ? siv_tag(k, name, clear.p, clear.n, raw) : -ENOMEM;
    r = r ? r : siv_crypt(k, raw, clear.p, (int)clear.n, raw + SIV_TAG_SIZE);
    r = r ? r : buf_printf(out, ENCRYPTED "%.6s:", k->id + ISSUER_AT);
    r = r ? r : buf_reserve(out, ((size_t)n + 2) / 3 * 4 + 1);
    if (r == 0)
        out->n += (size_t)EVP_EncodeBlock(out->p + out->n, raw, n);
    return r;
}

struct text auth_encrypted_issuer(struct text text)
{
    bool encrypted = text.n > ENCRYPTED_HEAD && memcmp(text.p, ENCRYPTED, sizeof(ENCRYPTED) - 1) == 0 &&
                     text.p[ENCRYPTED_HEAD - 1] == ':';
    return encrypted ? (struct text){text.p + sizeof(ENCRYPTED) - 1, AUTH_ISSUER_SIZE} : TEXT("");
}

int auth_key_decrypt(const struct auth_key *k, struct text name, struct text encrypted, struct buf *out)
{
    if (!auth_encrypted_issuer(encrypted).n || encrypted.n > 2 * ENCRYPTED_MAX)
        return -CV_KEY_WRONG;
    uint8_t *raw cleanup(freep) = malloc(encrypted.n);
    if (!raw || buf_reserve(out, encrypted.n) < 0)
        return -ENOMEM;
    int n = EVP_DecodeBlock(raw, (const uint8_t *)encrypted.p + ENCRYPTED_HEAD, (int)(encrypted.n - ENCRYPTED_HEAD));
    n -= SIV_TAG_SIZE + (encrypted.p[encrypted.n - 1] == '=') + (encrypted.p[encrypted.n - 2] == '=');
    int r = n > 0 ? siv_open(k, name, raw, n, out->p + out->n) : -CV_KEY_WRONG;
    if (r == 0)
        out->n += (size_t)n;
    return r;
}
