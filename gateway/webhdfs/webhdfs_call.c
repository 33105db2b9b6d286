/* SPDX-License-Identifier: Apache-2.0 */
/* The parameters, responses and exceptions of a WebHDFS request (webhdfs_call.h). */
#include "gateway/webhdfs/webhdfs_call.h"

#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#include "base/error.h"
#include "conf/json.h"

void web_put_text(struct web_call *c, const char *s)
{
    must(json_write_text(&c->x->body, s));
}

int web_respond(struct web_call *c, unsigned status)
{
    c->x->status = status;
    if (c->x->body.n)
        exchange_reply(c->x, "Content-Type", "application/json");
    return 0;
}

int web_respond_boolean(struct web_call *c, bool value)
{
    int r = value ? files_sync(c->cv, 0) : 0;
    put(&c->x->body, "{\"boolean\":%s}", value ? "true" : "false");
    return r < 0 ? r : web_respond(c, 200);
}

int web_throw(struct web_call *c, unsigned status, const char *java_class, const char *format, ...)
{
    char message[1400];
    va_list args;
    va_start(args, format);
    vsnprintf(message, sizeof(message), format, args);
    va_end(args);
    exchange_reset(c->x);
    put(&c->x->body, "{\"RemoteException\":{\"exception\":\"%s\",\"javaClassName\":\"%s\",\"message\":",
        strrchr(java_class, '.') + 1, java_class);
    web_put_text(c, message);
    put(&c->x->body, "}}");
    web_respond(c, status);
    return -ECANCELED;
}

void web_fail(struct web_call *c, int r)
{
    static const struct {
        int error;
        unsigned status;
        const char *java_class;
    } exceptions[] = {
        {ENOENT, 404, "java.io.FileNotFoundException"},
        {EEXIST, 403, "org.apache.hadoop.fs.FileAlreadyExistsException"},
        {ENOTDIR, 403, "org.apache.hadoop.fs.ParentNotDirectoryException"},
        {ENOTEMPTY, 403, "org.apache.hadoop.fs.PathIsNotEmptyDirectoryException"},
        {EACCES, 403, "org.apache.hadoop.security.AccessControlException"},
        {EPERM, 403, "org.apache.hadoop.security.AccessControlException"},
        {EROFS, 403, "org.apache.hadoop.security.AccessControlException"},
        {EDQUOT, 403, "org.apache.hadoop.hdfs.protocol.DSQuotaExceededException"},
        {ETIMEDOUT, 503, "org.apache.hadoop.ipc.RetriableException"},
        {EHOSTUNREACH, 503, "org.apache.hadoop.ipc.RetriableException"},
        {EAGAIN, 503, "org.apache.hadoop.ipc.RetriableException"},
        {EIO, 500, JAVA_IO},
        {0, 403, JAVA_IO},
    };
    size_t i = 0;
    if (c->x->status)
        return;
    while (exceptions[i].error && exceptions[i].error != cv_error_errno(r))
        i++;
    if (account_has_ended(c->x->account, r))
        web_throw(c, 401, "java.lang.SecurityException", "the key of the token: %s", cv_error_text(r));
    else /* Hadoop's client matches the words of this message */
        web_throw(c, exceptions[i].status, exceptions[i].java_class, "%s: %s",
                  r == -ENOENT ? "File does not exist" : cv_error_text(r), c->name ? c->name : "/");
}

const char *web_param(const struct exchange *x, const char *name)
{
    fields_for_each (p, &x->params)
        if (strcasecmp(p->name, name) == 0 && *p->value)
            return p->value;
    return NULL;
}

bool web_flag(const struct web_call *c, const char *name, bool otherwise)
{
    const char *value = web_param(c->x, name);
    return value ? strcasecmp(value, "true") == 0 : otherwise;
}

int web_number(struct web_call *c, const char *name, int base, uint64_t limit, uint64_t *value)
{
    const char *text = web_param(c->x, name);
    char *end;
    if (!text || (equals(text, "-1") && strstr(name, "time")))
        return 0;
    uint64_t number = strtoull(text, &end, base);
    if (*text < '0' || *text > '9' || *end || number > limit)
        return web_throw(c, 400, JAVA_ARGUMENT, "the parameter %s is no number in its range", name);
    *value = number;
    return 0;
}

int web_path(struct web_call *c, const char *name, const char **ret)
{
    struct text below = text_of(name + strspn(name, "/"));
    while (below.n && below.p[below.n - 1] == '/')
        below.n--;
    const char *fault = *name && *name != '/' ? "it is not absolute" : below.n ? files_path_fault(below) : NULL;
    if (fault)
        return web_throw(c, 400, "org.apache.hadoop.fs.InvalidPathException", "%s: %s", fault, name);
    *ret = arena_printf(&c->x->arena, "%s%s" TEXT_FMT, c->x->gateway->root, below.n ? "/" : "", TEXT_ARG(below));
    return 0;
}

int web_stat(struct web_call *c, const char *path, struct curvine_attr *ret)
{
    int r = files_stat(c->cv, path, ret);
    return files_is_missing(r) || (r == 0 && !S_ISREG(ret->mode) && !S_ISDIR(ret->mode)) ? -ENOENT : r;
}
