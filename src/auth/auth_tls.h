/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads a program's certificates, and creates its sessions of TLS 1.3. The handshake binds the key proofs of both ends
 * to the TLS session (rpc/rpc_handshake.h). So a certificate need not be checked, and a daemon without one makes its
 * own in memory. With a site's certificate authority, clients check the chain and the name as well. The caller does the
 * locking.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct ssl_st;
struct ssl_ctx_st;

struct auth_tls {
    char *certificate, *private_key, *authority; /* paths of PEM files; NULL: none */
    struct ssl_ctx_st *server, *client;          /* each context is created at its first use */
    uint64_t files_hash;                         /* a hash of the files' status at the last attempt to read them */
    uint64_t warn_ns, ends_ns; /* when to warn of the certificate file, and when it expires; since 1970 */
    /* The warning and expiry times of the authority's longest-lived certificate. */
    uint64_t authority_warn_ns, authority_ends_ns;
};

void auth_tls_fini(struct auth_tls *t);

/* Reads the certificate files if they have changed. After an error, which is logged once, the previous certificates
 * stay in use. Errors: -CV_TLS_FAILED. */
int auth_tls_load(struct auth_tls *t);

/* Creates a client's session if `host` is given, else a server's. Returns NULL after a failure, which it logs. */
struct ssl_st *auth_tls_session(struct auth_tls *t, const char *host);

/* Returns when cv health begins to warn that a certificate with this lifetime will expire. */
uint64_t auth_tls_warn_ns(uint64_t begins_ns, uint64_t ends_ns);

/* Returns the reason of OpenSSL's last failure on this thread, as a static text. */
const char *auth_tls_why(void);

/* Logs the failure of a session. `why` must be a static text. The same reason is logged at most once in ten seconds. */
void auth_tls_note_failure(const char *peer, const char *why);
/* Returns the last reason that auth_tls_note_failure() got in this process, or NULL. */
const char *auth_tls_last_failure(void);
