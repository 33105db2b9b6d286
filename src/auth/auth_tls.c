/* SPDX-License-Identifier: Apache-2.0 */
/* Loads certificates, and creates the contexts and sessions of TLS (auth_tls.h). */
#include "auth/auth_tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "auth/auth_key.h"
#include "base/syntax/armor.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/old_glibc.h"

#define DAY_S    (24l * 3600)
#define WARN_NS  (30 * DAY_S * NS_PER_S) /* warn this long before expiry, or in the last quarter of a shorter life */
#define OWN_DAYS 3650
#define QUIET_MS 10000
#define CIPHERS  "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"

const char *auth_tls_why(void)
{
    unsigned long first = ERR_get_error();
    const char *why = ERR_SYSTEM_ERROR(first) ? strerrordesc_np(ERR_GET_REASON(first)) : ERR_reason_error_string(first);
    ERR_clear_error();
    return why ? why : "no reason is given";
}

static const char *_Atomic last_failure;

void auth_tls_note_failure(const char *peer, const char *why)
{
    static _Atomic uint64_t logged_ms;
    if (atomic_exchange(&last_failure, why) == why && clock_ms() < logged_ms + QUIET_MS)
        return;
    logged_ms = clock_ms();
    log_warn(0, "TLS with %s: %s", peer, why);
}

const char *auth_tls_last_failure(void)
{
    return last_failure;
}

void auth_tls_fini(struct auth_tls *t)
{
    SSL_CTX_free(t->server);
    SSL_CTX_free(t->client);
    free(t->certificate);
    free(t->private_key);
    free(t->authority);
}

static int no_password(char *password, int size, int writes, void *arg)
{
    return -1;
}

static SSL_CTX *context_new(void)
{
    auth_openssl_init();
    SSL_CTX *c = SSL_CTX_new(TLS_method());
    if (c && SSL_CTX_set_min_proto_version(c, TLS1_3_VERSION) == 1 && SSL_CTX_set_ciphersuites(c, CIPHERS) == 1 &&
        SSL_CTX_set_num_tickets(c, 0) == 1) {
        SSL_CTX_set_default_passwd_cb(c, no_password);
        SSL_CTX_set_mode(c, SSL_MODE_RELEASE_BUFFERS); /* a master has thousands of idle connections */
        SSL_CTX_set_session_cache_mode(c, SSL_SESS_CACHE_OFF);
        return c;
    }
    SSL_CTX_free(c);
    return NULL;
}

static bool use_own_certificate(SSL_CTX *c)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *x = X509_new();
    X509_NAME *name = x ? X509_get_subject_name(x) : NULL;
    bool good = key && name && X509_set_version(x, X509_VERSION_3) && ASN1_INTEGER_set(X509_get_serialNumber(x), 1) &&
                X509_gmtime_adj(X509_getm_notBefore(x), -DAY_S) &&
                X509_gmtime_adj(X509_getm_notAfter(x), OWN_DAYS * DAY_S) &&
                X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const uint8_t *)"curvine", -1, -1, 0) &&
                X509_set_issuer_name(x, name) && X509_set_pubkey(x, key) && X509_sign(x, key, EVP_sha256()) &&
                SSL_CTX_use_certificate(c, x) == 1 && SSL_CTX_use_PrivateKey(c, key) == 1;
    X509_free(x);
    EVP_PKEY_free(key);
    return good;
}

/* Returns whether a PEM file was read to its end. OpenSSL reports the end of a PEM file as an error, so the error's
 * reason must distinguish it from damage. */
static bool has_read_all(void)
{
    if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
        return false;
    ERR_clear_error();
    return true;
}

static bool use_chain(SSL_CTX *c, BIO *pem)
{
    bool good = true, first = true;
    for (X509 *x; good && (x = PEM_read_bio_X509_AUX(pem, NULL, no_password, NULL)); X509_free(x), first = false)
        good = first ? SSL_CTX_use_certificate(c, x) == 1 : SSL_CTX_add1_chain_cert(c, x) == 1;
    return good && !first && has_read_all();
}

static bool use_key(SSL_CTX *c, BIO *pem)
{
    EVP_PKEY *key = PEM_read_bio_PrivateKey(pem, NULL, no_password, NULL);
    bool good = key && SSL_CTX_use_PrivateKey(c, key) == 1 && SSL_CTX_check_private_key(c) == 1;
    EVP_PKEY_free(key);
    return good;
}

static bool use_authorities(SSL_CTX *c, BIO *pem)
{
    bool good = true, any = false;
    for (X509 *x; good && (x = PEM_read_bio_X509_AUX(pem, NULL, no_password, NULL)); X509_free(x), any = true)
        good = X509_STORE_add_cert(SSL_CTX_get_cert_store(c), x) == 1;
    return good && any && has_read_all();
}

/* Reads a PEM file and passes it to use(). After a failure of OpenSSL, `why` is unchanged. */
static bool use_file(SSL_CTX *c, const char *path, bool (*use)(SSL_CTX *c, BIO *pem), char why[ARMOR_WHY_SIZE])
{
    struct buf text cleanup(auth_buf_wipe) = {};
    if (armor_read_pem(path, use == use_key ? ARMOR_PRIVATE_KEY : ARMOR_CERTIFICATE, &text, why) < 0)
        return false;
    BIO *pem = BIO_new_mem_buf(text.p, (int)text.n);
    bool good = pem && use(c, pem);
    BIO_free(pem);
    return good;
}

static SSL_CTX *server_new(const struct auth_tls *t)
{
    SSL_CTX *c = context_new();
    char why[ARMOR_WHY_SIZE] = "";
    if (c && (t->certificate ? use_file(c, t->certificate, use_chain, why) &&
                                   use_file(c, t->private_key ?: t->certificate, use_key, why)
                             : use_own_certificate(c)))
        return c;
    log_error(-CV_TLS_FAILED, "certificate '%s' with its key: %s", t->certificate ?: "of our own",
              *why ? why : auth_tls_why());
    SSL_CTX_free(c);
    return NULL;
}

static SSL_CTX *client_new(const struct auth_tls *t)
{
    SSL_CTX *c = context_new();
    char why[ARMOR_WHY_SIZE] = "";
    if (c && (!t->authority || use_file(c, t->authority, use_authorities, why))) {
        SSL_CTX_set_verify(c, t->authority ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, NULL);
        return c;
    }
    log_error(-CV_TLS_FAILED, "cluster.tls_ca '%s': %s", t->authority ?: "", *why ? why : auth_tls_why());
    SSL_CTX_free(c);
    return NULL;
}

static uint64_t hash_status(uint64_t hash, const char *path)
{
    struct stat st;
    if (!path || stat(path, &st) < 0)
        return hash;
    const uint64_t facts[] = {st.st_ino, (uint64_t)st.st_size, (uint64_t)st.st_ctim.tv_sec,
                              (uint64_t)st.st_ctim.tv_nsec};
    return hash_bytes(hash, facts, sizeof(facts));
}

static uint64_t ns_of(const ASN1_TIME *time)
{
    struct tm tm;
    return ASN1_TIME_to_tm(time, &tm) == 1 ? ns_of_timespec(max(timegm(&tm), (time_t)1), 0) : 1;
}

uint64_t auth_tls_warn_ns(uint64_t begins_ns, uint64_t ends_ns)
{
    const uint64_t life_ns = ends_ns - min(begins_ns, ends_ns);
    return ends_ns - min(life_ns / 4, (uint64_t)WARN_NS);
}

static void use_server(struct auth_tls *t, SSL_CTX *c)
{
    const X509 *x = SSL_CTX_get0_certificate(c);
    if (t->server)
        log_info("new connections get the new certificate in '%s'", t->certificate);
    SSL_CTX_free(t->server); /* open sessions keep the old context alive */
    t->server = c;
    t->ends_ns = ns_of(X509_get0_notAfter(x));
    t->warn_ns = auth_tls_warn_ns(ns_of(X509_get0_notBefore(x)), t->ends_ns);
}

static void use_client(struct auth_tls *t, SSL_CTX *c)
{
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(c));
    SSL_CTX_free(t->client);
    t->client = c;
    t->authority_ends_ns = 0;
    for (int i = 0; i < sk_X509_num(all); i++) {
        const X509 *x = sk_X509_value(all, i);
        if (ns_of(X509_get0_notAfter(x)) <= t->authority_ends_ns)
            continue;
        t->authority_ends_ns = ns_of(X509_get0_notAfter(x));
        t->authority_warn_ns = auth_tls_warn_ns(ns_of(X509_get0_notBefore(x)), t->authority_ends_ns);
    }
    sk_X509_pop_free(all, X509_free);
}

int auth_tls_load(struct auth_tls *t)
{
    uint64_t hash = hash_status(hash_status(hash_status(1, t->certificate), t->private_key), t->authority);
    if (hash == t->files_hash)
        return 0;
    t->files_hash = hash;
    SSL_CTX *server = t->certificate ? server_new(t) : NULL, *client = t->authority ? client_new(t) : NULL;
    if (server)
        use_server(t, server);
    if (client)
        use_client(t, client);
    return (t->certificate && !server) || (t->authority && !client) ? -CV_TLS_FAILED : 0;
}

static bool expect_host(SSL *s, const char *host)
{
    X509_VERIFY_PARAM *p = SSL_get0_param(s);
    return *host && (X509_VERIFY_PARAM_set1_ip_asc(p, host) == 1 || X509_VERIFY_PARAM_set1_host(p, host, 0) == 1);
}

SSL *auth_tls_session(struct auth_tls *t, const char *host)
{
    SSL_CTX **c = host ? &t->client : &t->server;
    if (!*c)
        *c = host ? client_new(t) : server_new(t);
    SSL *s = *c ? SSL_new(*c) : NULL;
    if (s && host && t->authority && !expect_host(s, host)) {
        SSL_free(s);
        return NULL;
    }
    if (s)
        (host ? SSL_set_connect_state : SSL_set_accept_state)(s);
    return s;
}
