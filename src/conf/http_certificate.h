/* SPDX-License-Identifier: Apache-2.0 */
/* The certificate of a libmicrohttpd server, from files that may change while the server runs. A connection keeps the
 * certificate that it began with. Any thread may call these functions, but only one may refresh. */
#pragma once

#include <microhttpd.h>

#include "conf/http.h"

struct http_certificate;
struct http_credentials; /* one loaded version of the certificate and its key */

/* Loads the certificate. The names of the files are borrowed. Errors: -ENOMEM; -CV_TLS_FAILED, which is logged. */
int http_certificate_new(const struct http_tls *files, struct http_certificate **ret);
/* Frees the certificate, which may be NULL. Call this after the server has stopped. */
struct http_certificate *http_certificate_free(struct http_certificate *c);

/* Loads the files if they have changed and are valid. An error in them is logged once. NULL is fine. */
void http_certificate_refresh(struct http_certificate *c);
/* Returns the validity period of the current certificate, in ns since 1970. */
void http_certificate_life(struct http_certificate *c, uint64_t *ret_begins_ns, uint64_t *ret_ends_ns);

/* Returns the option to pass to MHD_start_daemon() in place of a fixed certificate. For NULL, returns the item that
 * ends the list of options. */
struct MHD_OptionItem http_certificate_option(const struct http_certificate *c);
/* Gives a new connection the current certificate. Call this at MHD_CONNECTION_NOTIFY_STARTED. Release the result
 * when the connection has closed. Both functions accept NULL. */
struct http_credentials *http_certificate_serve(struct http_certificate *c, struct MHD_Connection *connection);
void http_credentials_release(struct http_credentials *credentials);
