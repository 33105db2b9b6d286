/* SPDX-License-Identifier: Apache-2.0 */
/* Runs OpenSSL's TLS on memory buffers (rpc_tls.h). */
#include "rpc/rpc_tls.h"

#include <assert.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>

#include "auth/auth_tls.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/text.h"
#include "io/fork.h"

#define INBOX_BYTES (128u << 10)
#define KEY_RECORDS (1u << 22) /* the most TLS records under one key; RFC 8446 5.5 allows five times as many */
#define EXPORTER    "EXPORTER-Channel-Binding"

struct rpc_tls {
    SSL *session;
    const char *why;
    uint32_t records;
    struct buf written, outbox; /* OpenSSL appends to `written` while `outbox` is being sent */
    size_t outbox_at;
    uint32_t inbox_at, inbox_n;
    uint8_t inbox[];
};

static int bio_read(BIO *b, char *p, int size)
{
    struct rpc_tls *t = BIO_get_data(b);
    uint32_t n = min((uint32_t)size, t->inbox_n - t->inbox_at);
    BIO_clear_retry_flags(b);
    if (!n) {
        BIO_set_retry_read(b);
        return -1;
    }
    memcpy(p, t->inbox + t->inbox_at, n);
    t->inbox_at += n;
    return (int)n;
}

static int bio_write(BIO *b, const char *p, int n)
{
    struct rpc_tls *t = BIO_get_data(b);
    BIO_clear_retry_flags(b);
    return buf_append(&t->written, p, (size_t)n) < 0 ? -1 : n;
}

static long bio_control(BIO *b, int command, long number, void *p)
{
    return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *buffers;

static void make_buffers(void)
{
    buffers = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "curvine");
    if (!buffers)
        return;
    BIO_meth_set_read(buffers, bio_read);
    BIO_meth_set_write(buffers, bio_write);
    BIO_meth_set_ctrl(buffers, bio_control);
}

struct rpc_tls *rpc_tls_new(SSL *session)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_buffers);
    struct rpc_tls *t = malloc(sizeof(*t) + INBOX_BYTES);
    BIO *b = t && buffers ? BIO_new(buffers) : NULL;
    if (!b) {
        SSL_free(session);
        free(t);
        return NULL;
    }
    *t = (struct rpc_tls){.session = session, .why = ""};
    BIO_set_data(b, t);
    BIO_set_init(b, 1);
    SSL_set_bio(session, b, b);
    return t;
}

void rpc_tls_free(struct rpc_tls *t)
{
    if (!t)
        return;
    SSL_free(t->session);
    buf_fini(&t->written);
    buf_fini(&t->outbox);
    free(t);
}

/* Interprets a failed call of OpenSSL. Returns 0 if it only needs more bytes. */
static int error_of(struct rpc_tls *t, int result)
{
    int kind = SSL_get_error(t->session, result);
    if (kind == SSL_ERROR_WANT_READ || kind == SSL_ERROR_ZERO_RETURN)
        return kind == SSL_ERROR_WANT_READ ? 0 : -CV_CLOSED;
    long verdict = SSL_get_verify_mode(t->session) ? SSL_get_verify_result(t->session) : X509_V_OK;
    t->why = auth_tls_why();
    if (verdict != X509_V_OK)
        t->why = X509_verify_cert_error_string(verdict);
    return -CV_TLS_FAILED;
}

const char *rpc_tls_why(const struct rpc_tls *t)
{
    return t->why;
}

int rpc_tls_shake(struct rpc_tls *t)
{
    /* A client may live in a program that forks, whose child must not inherit a lock that OpenSSL holds. */
    const bool may_fork = !SSL_is_server(t->session);
    if (may_fork)
        fork_lock();
    ERR_clear_error();
    int r = SSL_do_handshake(t->session);
    if (may_fork)
        fork_unlock();
    return r == 1 ? 1 : error_of(t, r);
}

int rpc_tls_binding(struct rpc_tls *t, uint8_t ret[RPC_TLS_BINDING_SIZE])
{
    int r = SSL_export_keying_material(t->session, ret, RPC_TLS_BINDING_SIZE, EXPORTER, strlen(EXPORTER), NULL, 0, 0);
    return r == 1 ? 0 : -CV_TLS_FAILED;
}

struct iovec rpc_tls_inbox(struct rpc_tls *t)
{
    assert(t->inbox_at == t->inbox_n);
    return (struct iovec){t->inbox, INBOX_BYTES};
}

void rpc_tls_received(struct rpc_tls *t, uint32_t n)
{
    t->inbox_at = 0;
    t->inbox_n = n;
}

int rpc_tls_read(struct rpc_tls *t, void *p, uint32_t n)
{
    size_t got;
    assert(n);
    if (t->inbox_at == t->inbox_n && !SSL_has_pending(t->session))
        return 0;
    ERR_clear_error();
    int r = SSL_read_ex(t->session, p, n, &got);
    return r == 1 ? (int)got : error_of(t, r);
}

int rpc_tls_write(struct rpc_tls *t, const void *p, uint32_t n)
{
    size_t taken;
    t->records += n / SSL3_RT_MAX_PLAIN_LENGTH + 1;
    if (t->records >= KEY_RECORDS && SSL_key_update(t->session, SSL_KEY_UPDATE_NOT_REQUESTED) == 1)
        t->records = 0;
    if (!n || SSL_write_ex(t->session, p, n, &taken) == 1)
        return 0;
    t->why = auth_tls_why();
    return -CV_TLS_FAILED;
}

size_t rpc_tls_unsent(const struct rpc_tls *t)
{
    return t->written.n + t->outbox.n - t->outbox_at;
}

struct iovec rpc_tls_outbox(struct rpc_tls *t)
{
    if (t->outbox_at == t->outbox.n) {
        const struct buf empty = {t->outbox.p, 0, t->outbox.capacity};
        t->outbox = t->written;
        t->written = empty;
        t->outbox_at = 0;
    }
    return (struct iovec){t->outbox.p + t->outbox_at, t->outbox.n - t->outbox_at};
}

void rpc_tls_sent(struct rpc_tls *t, uint32_t n)
{
    t->outbox_at += n;
}
