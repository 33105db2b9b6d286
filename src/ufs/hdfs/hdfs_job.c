/* SPDX-License-Identifier: Apache-2.0 */
/* Makes one call to WebHDFS: finds the active NameNode, retries, and maps exceptions to errors (hdfs_job.h). */
#include "ufs/hdfs/hdfs_job.h"

#include <inttypes.h>
#include <stdarg.h>

#include "base/error.h"
#include "base/log.h"

static const struct {
    const char *begins, *method;
    enum ufs_verb verb;
} operations[] = {
    {"OPEN", "GET", UFS_GET},     {"GET", "GET", UFS_HEAD},
    {"LIST", "GET", UFS_LIST},    {"DELETE", "DELETE", UFS_DELETE},
    {"APPEND", "POST", UFS_POST}, {"CONCAT", "POST", UFS_POST},
    {"", "PUT", UFS_PUT},
};

/* Maps Java exceptions to errors. A row matches by a word in the exception's name. -EAGAIN means to retry, perhaps
 * at another NameNode. */
static const struct exception {
    const char *word;
    int result;
    const char *advice;
} exceptions[] = {
    {"Standby", -EAGAIN, "no NameNode is active: name all of them in the parameter namenodes"},
    {"ObserverRetry", -EAGAIN, ""},
    {"Retriable", -EAGAIN, ""},
    {"SafeMode", -EAGAIN, "the NameNode is in safe mode"},
    {"AlreadyBeingCreated", -EAGAIN, ""},
    {"RecoveryInProgress", -EAGAIN, ""},
    {"InvalidToken", -EACCES, "get a new delegation_token, then: cv mount update"},
    {"AccessControl", -EACCES, "check the parameter user"},
    {"Security", -EACCES, "check the parameters user and delegation_token"},
    {"FileNotFound", -ENOENT, ""},
    {"FileAlreadyExists", -EEXIST, ""},
    {"ParentNotDirectory", -ENOTDIR, ""},
    {"PathIsNotEmpty", -ENOTEMPTY, ""},
    {"QuotaExceeded", -ENOSPC, "raise the quota in HDFS"},
    {"TooLong", -ENAMETOOLONG, ""},
    {"InvalidPath", -EINVAL, "HDFS allows no ':' in a name"},
};

static struct hdfs_job *job_of(struct web_job *web)
{
    return container_of(web, struct hdfs_job, web);
}

static struct ufs_http *build(struct web_job *web)
{
    struct hdfs_job *j = job_of(web);
    const struct ufs *u = web->op->ufs;
    const struct hdfs *h = hdfs_of(j);
    const char *token = h->keys.now.session_token, *user = ufs_param(u, "user");
    char range[64];
    size_t i = 0;
    while (strncmp(j->operation, operations[i].begins, strlen(operations[i].begins)) != 0)
        i++;
    web->verb = operations[i].verb;
    web->http.method = operations[i].method;
    /* HttpFS insists on this content type */
    web->http.headers[web->http.header_count++] = "content-type: application/octet-stream";
    web->http.headers[web->http.header_count++] = "x-xsrf-header: curvine";
    web->http.once = j->guarded;
    j->node = h->active;
    web_job_url(web, h->nodes[j->node], "/webhdfs/v1/");
    web_job_url(web, "", u->prefix);
    web_job_url(web, "", j->path);
    web_job_url(web, "?op=", j->operation);
    snprintf(range, sizeof(range), "&offset=%" PRIu64 "&length=%" PRIu64, j->offset, j->left);
    web_job_url(web, web->verb == UFS_GET ? range : j->query.n ? (char *)j->query.p : "", "");
    if (*token || *user)
        web_job_url(web, *token ? "&delegation=" : "&user.name=", *token ? token : user);
    return h->pool;
}

/* Attaches the request's body after a redirect. Only the DataNode that the NameNode has named gets the body. */
static void redirected(struct web_job *web)
{
    web->http.body = job_of(web)->body;
    web->http.once = strcmp(job_of(web)->operation, "APPEND") == 0;
}

static struct exception meaning_of(const struct ufs_http_request *q, const char *name, const char *text)
{
    if (q->result < 0)
        return (struct exception){.result = q->result,
                                  .advice = q->connected ? "" : "it must be the HTTP port: 9870, or 14000 of HttpFS"};
    if (strcmp(name, "SecurityException") == 0 && (strstr(text, "StandbyException") || strstr(text, "InvalidToken")))
        name = text; /* SecurityException wraps the real exception, which its text names */
    if (strstr(text, "is not a directory"))
        name = "ParentNotDirectory";
    for (size_t i = 0; i < array_size(exceptions); i++)
        if (strstr(name, exceptions[i].word))
            return exceptions[i];
    if (q->status == 401)
        return (struct exception){.result = -EACCES,
                                  .advice = "give the parameter user, or with Kerberos credentials=kerberos"};
    return (struct exception){.result = -CV_UFS_FAILED,
                              .advice =
                                  *name || q->status >= 500 ? "" : "this is no answer of WebHDFS: check the port"};
}

/* Schedules a retry, if one is allowed. Each NameNode is tried once before the first pause. An append that may have
 * begun is never repeated. */
static bool try_again(struct hdfs_job *j)
{
    struct hdfs *h = hdfs_of(j);
    if (j->web.http.once && j->web.http.sent)
        return false;
    if (j->web.redirects == 0 && h->active == j->node)
        h->active = (h->active + 1) % h->node_count;
    if (j->guarded || ++j->nodes_tried % h->node_count == 0)
        return web_job_retry(&j->web);
    web_job_send(&j->web);
    return true;
}

void hdfs_call_clear(struct hdfs_job *j)
{
    j->query.n = 0;
    j->body = NULL;
    j->web.piece = NULL;
    j->guarded = false;
}

static void call_end(struct hdfs_job *j, int result)
{
    hdfs_call_clear(j);
    j->then(j, result);
}

static void recheck(struct web_job *web)
{
    job_of(web)->guarded_attempts = web->attempts;
    call_end(job_of(web), -EAGAIN);
}

static int parse_statuses(void *arg)
{
    struct hdfs_job *j = arg;
    j->json = json_loads((char *)j->web.response.p, 0, NULL);
    return hdfs_take_statuses(j);
}

static void on_parsed(struct io_op *io, int result)
{
    struct hdfs_job *j = container_of(io, struct hdfs_job, io);
    if (result == -CV_BAD_MESSAGE)
        web_job_explain(&j->web, "", "this is no whole answer of WebHDFS");
    if (j->web.cancelled)
        web_job_end(&j->web, -ECANCELED);
    else if (result != -CV_BAD_MESSAGE || j->web.response.p[0] != '{' || !try_again(j))
        call_end(j, result);
}

/* Returns whether the delegation token was refused and the call may be repeated with a new one. An append that has sent
 * bytes is not repeated: a DataNode checks the token before it takes a byte, but may also refuse it later. */
static bool has_bad_token(const struct hdfs_job *j)
{
    const struct ufs_http_request *q = &j->web.http;
    if (!*hdfs_of(j)->keys.now.session_token || (q->once && q->sent))
        return false;
    return q->status == 401 || (q->status >= 400 && strstr((char *)j->web.response.p, "InvalidToken"));
}

static void on_response(struct web_job *web)
{
    struct hdfs_job *j = job_of(web);
    struct ufs_http_request *q = &web->http;
    bool ok = q->result == 0 && q->status / 100 == 2;
    json_decref(take(j->json));
    if (ok && (web->verb == UFS_LIST || strcmp(j->operation, "GETFILESTATUS") == 0)) {
        io_work(web->op->ufs->loop, &j->io, parse_statuses, j, on_parsed);
        return;
    }
    j->json = json_loads((char *)web->response.p, 0, NULL);
    if (!j->json && web->response.p[0] == '{' && (ok || web->response.n < HTTP_ERROR_TEXT_MAX) && q->result == 0) {
        q->result = -CV_UNREACHABLE; /* the JSON is truncated */
        ok = false;
    }
    if (ok) {
        call_end(j, 0);
        return;
    }
    const json_t *remote = json_object_get(j->json, "RemoteException");
    const char *name = j->json                     ? hdfs_text(remote, "exception")
                       : web->response.p[0] == '{' ? (char *)web->response.p
                                                   : "";
    struct exception e = meaning_of(q, name, hdfs_text(remote, "message"));
    bool unexplained = q->result < 0 || !*name; /* HttpFS returns 500 for every exception */
    if ((e.result == -EAGAIN || (unexplained && web_is_passing(q))) && try_again(j))
        return;
    web_job_explain(web, hdfs_text(remote, "message"), e.advice);
    if (has_bad_token(j) && web_job_keys_refused(web))
        return;
    call_end(j, e.result == -EAGAIN ? -CV_UFS_FAILED : e.result);
}

static void release(struct web_job *web)
{
    struct hdfs_job *j = job_of(web);
    if (j->fini)
        j->fini(j);
    json_decref(j->json);
    buf_fini(&j->query);
    free(j->key);
    free(j);
}

void *hdfs_job_new(struct ufs_op *op, struct text key, size_t size)
{
    static const struct web_kind kind = {build, redirected, on_response, release};
    struct hdfs_job *j = calloc(1, size);
    if (!j || !(j->key = strndup(key.n ? key.p : "", key.n - (key.n && key.p[key.n - 1] == '/'))))
        log_fatal(-ENOMEM, "ask %s", op->ufs->uri);
    web_job_init(&j->web, op, &kind);
    j->web.key = j->key;
    return j;
}

void hdfs_argument(struct hdfs_job *j, const char *name, const char *format, ...)
{
    char *value;
    va_list args;
    va_start(args, format);
    int n = vasprintf(&value, format, args);
    va_end(args);
    if (n < 0 || buf_printf(&j->query, "&%s=", name) < 0 || url_encode(text_of(value), true, &j->query) < 0)
        log_fatal(-ENOMEM, "ask HDFS");
    free(value);
}

void hdfs_call(struct hdfs_job *j, const char *operation, const char *path, void (*then)(struct hdfs_job *, int))
{
    j->operation = operation;
    j->path = path;
    j->then = then;
    j->nodes_tried = 0;
    if (!j->guarded_attempts)
        j->web.keys.refusals = 0;
    j->web.attempts = j->guarded ? j->guarded_attempts : 0;
    j->web.again = j->guarded ? recheck : NULL;
    j->web.op->message[0] = '\0';
    web_job_send(&j->web);
}

void hdfs_call_guarded(struct hdfs_job *j, const char *operation, const char *path,
                       void (*then)(struct hdfs_job *, int))
{
    j->guarded = true;
    hdfs_call(j, operation, path, then);
}
