/* SPDX-License-Identifier: Apache-2.0 */
/* A small, blocking HTTP request to a credential provider, with libcurl (keys_http.h). */
#include "ufs/keys/keys_http.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "ufs/ufs_http.h"

#define RESPONSE_MAX (64u << 10)
#define REASON_BYTES 200
#define CONNECT_MS   2000L
#define TIMEOUT_MS   10000L

static size_t on_body(char *p, size_t size, size_t count, void *user)
{
    struct buf *b = user;
    size_t n = size * count;
    return b->n + n > RESPONSE_MAX || buf_append(b, p, n) < 0 ? 0 : n;
}

static int on_progress(void *user, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    const _Atomic bool *stop = user;
    (void)a, (void)b, (void)c, (void)d;
    return stop && atomic_load(stop);
}

/* Extracts the Kerberos error from libcurl's debug trace, the only place that has the real reason for a failure. */
static int on_trace(CURL *e, curl_infotype type, char *p, size_t n, void *reason)
{
    const char *failed = type == CURLINFO_TEXT && n > 4 && memcmp(p, "gss_", 4) == 0 ? memchr(p, ':', n) : NULL;
    if (failed && p + n - failed > 3)
        snprintf(reason, REASON_BYTES, "%.*s", (int)(p + n - failed - 3), failed + 2);
    return 0;
}

static void negotiate(CURL *e, char reason[REASON_BYTES])
{
    if (curl_easy_setopt(e, CURLOPT_HTTPAUTH, CURLAUTH_NEGOTIATE) != CURLE_OK)
        snprintf(reason, REASON_BYTES, "this host's libcurl was built without SPNEGO");
    curl_easy_setopt(e, CURLOPT_USERPWD, ":");
    curl_easy_setopt(e, CURLOPT_DEBUGFUNCTION, on_trace);
    curl_easy_setopt(e, CURLOPT_DEBUGDATA, reason);
    curl_easy_setopt(e, CURLOPT_VERBOSE, 1L);
}

static void set_up(CURL *e, const struct keys_request *q, struct curl_slist *headers, struct buf *response)
{
    curl_easy_setopt(e, CURLOPT_URL, q->url);
    curl_easy_setopt(e, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(e, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(e, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_MS);
    curl_easy_setopt(e, CURLOPT_TIMEOUT_MS, TIMEOUT_MS);
    curl_easy_setopt(e, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(e, CURLOPT_WRITEDATA, response);
    curl_easy_setopt(e, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(e, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(e, CURLOPT_XFERINFODATA, q->stop);
    char no_proxy[4096]; /* libcurl copies this string */
    ufs_http_no_proxy(q->proxy, no_proxy, sizeof(no_proxy));
    curl_easy_setopt(e, CURLOPT_NOPROXY, no_proxy);
    if (q->direct)
        curl_easy_setopt(e, CURLOPT_PROXY, "");
    else if (q->proxy.url && *q->proxy.url)
        curl_easy_setopt(e, CURLOPT_PROXY, q->proxy.url);
    const char *ca_file = ufs_http_ca_file(q->ca_file);
    if (ca_file)
        curl_easy_setopt(e, CURLOPT_CAINFO, ca_file);
    curl_easy_setopt(e, CURLOPT_SSL_VERIFYPEER, q->insecure ? 0L : 1L);
    curl_easy_setopt(e, CURLOPT_SSL_VERIFYHOST, q->insecure ? 0L : 2L);
    if (q->form)
        curl_easy_setopt(e, CURLOPT_COPYPOSTFIELDS, q->form);
    if (strcmp(q->method, "GET") != 0)
        curl_easy_setopt(e, CURLOPT_CUSTOMREQUEST, q->method);
}

int keys_http(const struct keys_request *q, int *ret_status, struct buf *ret, char *why, size_t size)
{
    struct curl_slist *headers = NULL;
    struct buf response = {};
    long status = 0;
    char reason[REASON_BYTES] = "";
    const int shown = (int)min(strcspn(q->url, "?"), (size_t)200); /* messages omit the query, which may be a secret */
    if (strncasecmp(q->url, "http://", strlen("http://")) != 0 &&
        strncasecmp(q->url, "https://", strlen("https://")) != 0 && strstr(q->url, ":/")) {
        snprintf(why, size, "'%.*s' is no URL of HTTP", shown, q->url);
        return -EINVAL;
    }
    CURL *e = curl_easy_init();
    if (!e)
        return -ENOMEM;
    for (int i = 0; i < KEYS_REQUEST_HEADERS; i++)
        if (q->headers[i])
            headers = curl_slist_append(headers, q->headers[i]);
    set_up(e, q, headers, &response);
    if (q->negotiates)
        negotiate(e, reason);
    CURLcode code = curl_easy_perform(e);
    curl_easy_getinfo(e, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_cleanup(e);
    curl_slist_free_all(headers);
    if (*reason && status / 100 != 2) {
        buf_fini(&response);
        snprintf(why, size, "%s", reason);
        return -ENOKEY;
    }
    if (code == CURLE_OK && buf_append(&response, "", 1) == 0) {
        response.n--;
        *ret_status = (int)status;
        *ret = response;
        return 0;
    }
    if (response.p)
        explicit_bzero(response.p, response.n);
    buf_fini(&response);
    snprintf(why, size, "%s %.*s: %s", q->method, shown, q->url, curl_easy_strerror(code));
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE || code == CURLE_URL_MALFORMAT)
        return -CV_UFS_FAILED;
    return code == CURLE_ABORTED_BY_CALLBACK ? -ECANCELED : -CV_UNREACHABLE;
}
