/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Signs in to HDFS with Kerberos, and fetches a delegation token, which is valid on all NameNodes. This runs on a file
 * thread, because libcurl's SPNEGO blocks while it talks to the KDC. All other requests use the token, since DataNodes
 * take nothing else. The Kerberos library renews its ticket from the keytab of KRB5_CLIENT_KTNAME.
 */
#include "base/error.h"
#include "ufs/hdfs/hdfs_job.h"

/* A token's lifetime if the NameNode reports none. One that expires earlier is replaced when refused. */
#define USUAL_LIFE_S 3600
#define ROUNDS       20 /* rounds over all NameNodes while none is active */
#define ROUND_US     500000

/* Makes one request with Kerberos. Errors: -EAGAIN this NameNode is not active. */
static int call(struct keys_fetch *f, const char *method, const struct buf *url, json_t **ret)
{
    struct keys_request q = {method,
                             ufs_string(url),
                             {"x-xsrf-header: curvine", "content-length: 0"},
                             .proxy = ufs_proxy_of(f->u),
                             .ca_file = ufs_param(f->u, "ca_file"),
                             .negotiates = true,
                             .stop = &f->stop};
    struct buf response cleanup(ufs_wipe) = {};
    int status = 0, r = web_parse_flag(f->u, "insecure", &q.insecure, f->why, sizeof(f->why));
    r = r < 0 ? r : keys_http(&q, &status, &response, f->why, sizeof(f->why));
    if (r == -ENOKEY)
        return keys_of_whom(r,
                            "check KRB5_CLIENT_KTNAME or KRB5CCNAME where this program runs, and name the NameNode as "
                            "its principal does",
                            f->why, sizeof(f->why));
    if (r < 0)
        return r;
    *ret = json_loads(ufs_string(&response), 0, NULL);
    if (status == 200)
        return 0;
    const char *said = hdfs_text(json_object_get(*ret, "RemoteException"), "message"), *all = ufs_string(&response);
    keys_refuse(f, "%.*s: %d %.*s", (int)strcspn(q.url, "?"), q.url, status, (int)strcspn(said, "\r\n\x1b"), said);
    return strstr(all, "Standby") || strstr(all, "Retriable") || strstr(all, "SafeMode") || status == 503 ? -EAGAIN
                                                                                                          : -EACCES;
}

/* Returns the token's expiry. Renews the token for that, since only a renewal reports it. */
static int64_t expiry_of(struct keys_fetch *f, const char *node, const char *token)
{
    struct buf url cleanup(ufs_wipe) = {};
    json_t *response cleanup(json_decrefp) = NULL;
    ufs_print(&url, "%s/webhdfs/v1/?op=RENEWDELEGATIONTOKEN", node);
    ufs_print_field(&url, "doas", ufs_param(f->u, "user"));
    ufs_print_field(&url, "token", token);
    const int64_t at_s = call(f, "PUT", &url, &response) == 0 ? (int64_t)(hdfs_number(response, "long") / 1000) : 0;
    return at_s > keys_now_s() ? at_s : keys_now_s() + USUAL_LIFE_S;
}

static int fetch_from(struct keys_fetch *f, const char *node, struct ufs_keys *ret)
{
    struct buf url cleanup(buf_fini) = {};
    json_t *response cleanup(json_decrefp) = NULL;
    ufs_print(&url, "%s/webhdfs/v1/?op=GETDELEGATIONTOKEN", node);
    ufs_print_field(&url, "doas", ufs_param(f->u, "user"));
    int r = call(f, "GET", &url, &response);
    if (r < 0)
        return r;
    const char *token = hdfs_text(json_object_get(response, "Token"), "urlString");
    if (!*token || strlen(token) >= KEYS_TOKEN_MAX)
        return keys_refuse(f, "%s gives no delegation token: without Kerberos, give user and no credentials", node);
    *ret = (struct ufs_keys){.expires_s = expiry_of(f, node, token)};
    memcpy(ret->session_token, token, strlen(token));
    return 0;
}

int hdfs_fetch_token(struct keys_fetch *f, struct ufs_keys *ret)
{
    const struct hdfs *h = f->u->impl;
    for (unsigned round = 1;; round++) {
        bool failing_over = false, may_pass = false;
        for (unsigned i = 0; i < h->node_count; i++) {
            int r = fetch_from(f, h->nodes[i], ret);
            if (r != -EAGAIN && r != -CV_UNREACHABLE && r != -CV_UFS_FAILED)
                return r;
            failing_over |= r == -EAGAIN;
            may_pass |= r != -CV_UFS_FAILED;
        }
        if (!failing_over || round == ROUNDS || f->stop)
            return may_pass ? -CV_UNREACHABLE : -CV_UFS_FAILED;
        usleep(ROUND_US);
    }
}
