/* SPDX-License-Identifier: Apache-2.0 */
/* Loads and reloads the certificate of an HTTP server (http_certificate.h). */
#include "conf/http_certificate.h"

#include <errno.h>
#include <fcntl.h>
#include <gnutls/abstract.h>
#include <gnutls/x509.h>
#include <pthread.h>
#include <unistd.h>

#include "base/syntax/armor.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"

#define FAILURE "http: use the certificate '%s' with the key '%s'"

/* The content of the certificate file and the key file. */
struct pem {
    struct buf certificate, private_key;
    char why[ARMOR_WHY_SIZE]; /* why the files cannot be read */
};

struct http_credentials {
    _Atomic uint32_t refs;
    gnutls_certificate_credentials_t tls;
    uint64_t begins_ns, ends_ns;
};

struct http_certificate {
    struct http_tls files;
    struct pem tried; /* the last content that was read, valid or not */
    pthread_mutex_t lock;
    struct http_credentials *current; /* the credentials for new connections; protected by the lock */
};

/* ---- files ---- */

static void wipe(struct buf *b)
{
    if (b->p)
        explicit_bzero(b->p, b->n);
    buf_fini(b);
}

static void pem_fini(struct pem *pem)
{
    wipe(&pem->private_key);
    wipe(&pem->certificate); /* the file may contain the key too */
}

static bool is_same(const struct buf *a, const struct buf *b)
{
    return a->n == b->n && (!a->n || memcmp(a->p, b->p, a->n) == 0);
}

static int pem_read(const struct http_tls *files, struct pem *out)
{
    int r = armor_read_pem(files->certificate, ARMOR_CERTIFICATE, &out->certificate, out->why);
    return r < 0 ? r : armor_read_pem(files->private_key, ARMOR_PRIVATE_KEY, &out->private_key, out->why);
}

/* ---- credentials ---- */

void http_credentials_release(struct http_credentials *credentials)
{
    if (!credentials || --credentials->refs)
        return;
    if (credentials->tls)
        gnutls_certificate_free_credentials(credentials->tls);
    free(credentials);
}

static uint64_t ns_of(time_t seconds)
{
    return ns_of_timespec(max(seconds, (time_t)1), 0);
}

/* Parses the certificate and the key. Returns a code of GnuTLS, which also checks that the key belongs to the
 * certificate. */
static int parse(const struct pem *pem, struct http_credentials *out)
{
    const gnutls_datum_t chain = {pem->certificate.p, (unsigned)pem->certificate.n};
    const gnutls_datum_t key = {pem->private_key.p, (unsigned)pem->private_key.n};
    gnutls_datum_t first;
    gnutls_x509_crt_t x;
    int r = gnutls_certificate_allocate_credentials(&out->tls);
    if (r < 0 || (r = gnutls_certificate_set_x509_key_mem(out->tls, &chain, &key, GNUTLS_X509_FMT_PEM)) < 0 ||
        (r = gnutls_certificate_get_crt_raw(out->tls, 0, 0, &first)) < 0 || (r = gnutls_x509_crt_init(&x)) < 0)
        return r;
    if ((r = gnutls_x509_crt_import(x, &first, GNUTLS_X509_FMT_DER)) == 0) {
        out->begins_ns = ns_of(gnutls_x509_crt_get_activation_time(x));
        out->ends_ns = ns_of(gnutls_x509_crt_get_expiration_time(x));
    }
    gnutls_x509_crt_deinit(x);
    return r;
}

/* Parses the certificate and key that were just read into c->tried, and makes them current if they are valid.
 * read_error is the result of that read. */
static int use_tried(struct http_certificate *c, int read_error)
{
    struct http_credentials *fresh = read_error ? NULL : calloc(1, sizeof(*fresh));
    if (!fresh) {
        log_error(0, FAILURE ": %s", c->files.certificate, c->files.private_key,
                  read_error ? c->tried.why : cv_error_text(-ENOMEM));
        return -CV_TLS_FAILED;
    }
    fresh->refs = 1;
    int r = parse(&c->tried, fresh);
    if (r < 0) {
        log_error(0, FAILURE ": %s", c->files.certificate, c->files.private_key, gnutls_strerror(r));
        http_credentials_release(fresh);
        return -CV_TLS_FAILED;
    }
    pthread_mutex_lock(&c->lock);
    struct http_credentials *old = c->current;
    c->current = fresh;
    pthread_mutex_unlock(&c->lock);
    http_credentials_release(old);
    return 0;
}

void http_certificate_refresh(struct http_certificate *c)
{
    struct pem now cleanup(pem_fini) = {{}, {}};
    if (!c)
        return;
    int r = pem_read(&c->files, &now);
    if (is_same(&now.certificate, &c->tried.certificate) && is_same(&now.private_key, &c->tried.private_key))
        return;
    const struct pem before = c->tried;
    c->tried = now;
    now = before;
    if (use_tried(c, r) == 0)
        log_info("http: serving with the new certificate in '%s'", c->files.certificate);
}

void http_certificate_life(struct http_certificate *c, uint64_t *ret_begins_ns, uint64_t *ret_ends_ns)
{
    pthread_mutex_lock(&c->lock);
    *ret_begins_ns = c->current->begins_ns;
    *ret_ends_ns = c->current->ends_ns;
    pthread_mutex_unlock(&c->lock);
}

/* ---- connections ---- */

/* A dummy certificate callback, because libmicrohttpd does not start without a certificate or such a callback. No
 * handshake calls it: http_certificate_serve() gives each connection its credentials. */
static int no_certificate(gnutls_session_t session, const gnutls_datum_t *authorities, int authority_count,
                          const gnutls_pk_algorithm_t *algorithms, int algorithm_count, gnutls_pcert_st **ret_chain,
                          unsigned *ret_length, gnutls_privkey_t *ret_key)
{
    return -1;
}

struct MHD_OptionItem http_certificate_option(const struct http_certificate *c)
{
    return (struct MHD_OptionItem){c ? MHD_OPTION_HTTPS_CERT_CALLBACK : MHD_OPTION_END, 0, (void *)no_certificate};
}

struct http_credentials *http_certificate_serve(struct http_certificate *c, struct MHD_Connection *connection)
{
    if (!c)
        return NULL;
    pthread_mutex_lock(&c->lock);
    struct http_credentials *credentials = c->current;
    credentials->refs++;
    pthread_mutex_unlock(&c->lock);
    gnutls_session_t session = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
    /* The result is ignored, since an error makes the TLS handshake fail anyway. */
    (void)gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, credentials->tls);
    return credentials;
}

/* ---- creating and freeing ---- */

int http_certificate_new(const struct http_tls *files, struct http_certificate **ret)
{
    struct http_certificate *c = malloc(sizeof(*c));
    if (!c)
        return -ENOMEM;
    *c = (struct http_certificate){.files = *files, .lock = PTHREAD_MUTEX_INITIALIZER};
    int r = use_tried(c, pem_read(files, &c->tried));
    if (r < 0)
        http_certificate_free(c);
    else
        *ret = c;
    return r;
}

struct http_certificate *http_certificate_free(struct http_certificate *c)
{
    if (!c)
        return NULL;
    http_credentials_release(c->current);
    pem_fini(&c->tried);
    free(c);
    return NULL;
}
