/* SPDX-License-Identifier: Apache-2.0 */
/* Authenticates a WebHDFS request, and dispatches it to its operation (webhdfs.h). */
#include "gateway/webhdfs/webhdfs.h"

#include <strings.h>

#include "auth/auth_token.h"
#include "base/clock.h"
#include "base/error.h"
#include "gateway/webhdfs/webhdfs_call.h"

static int respond_with_path(struct web_call *c, const char *below_home)
{
    const char *user = web_param(c->x, "user.name");
    put(&c->x->body, "{\"Path\":");
    web_put_text(c, arena_printf(&c->x->arena, "/user%s%s%s", user ? "/" : "", user ? user : "", below_home));
    put(&c->x->body, "}");
    return web_respond(c, 200);
}

static int get_home(struct web_call *c)
{
    return respond_with_path(c, "");
}

static int get_trash(struct web_call *c)
{
    return respond_with_path(c, "/.Trash");
}

static int get_defaults(struct web_call *c)
{
    put(&c->x->body,
        "{\"FsServerDefaults\":{\"blockSize\":%llu,\"bytesPerChecksum\":512,\"writePacketSize\":65536,\"replication\":"
        "1,"
        "\"fileBufferSize\":4096,\"encryptDataTransfer\":false,\"trashInterval\":0,\"checksumType\":2,"
        "\"keyProviderUri\":\"\","
        "\"defaultStoragePolicyId\":0}}",
        WEBHDFS_BLOCK);
    return web_respond(c, 200);
}

/* Serves SETREPLICATION without a change: the attachment decides how many replicas a file has. */
static int set_replication(struct web_call *c)
{
    return web_respond_boolean(c, false);
}

static const struct web_route {
    const char *method, *op;
    int (*run)(struct web_call *c);
    int (*begin)(struct web_call *c);
} routes[] = {
    {"GET", "OPEN", web_open_file},
    {"GET", "GETFILESTATUS", web_get_status},
    {"GET", "LISTSTATUS", web_list},
    {"GET", "LISTSTATUS_BATCH", web_list_batch},
    {"GET", "GETCONTENTSUMMARY", web_summary},
    {"GET", "GETFILEBLOCKLOCATIONS", web_locations},
    {"GET", "GETSTATUS", web_space},
    {"GET", "CHECKACCESS", web_check_access},
    {"GET", "GETHOMEDIRECTORY", get_home},
    {"GET", "GETTRASHROOT", get_trash},
    {"GET", "GETSERVERDEFAULTS", get_defaults},
    {"PUT", "CREATE", web_create, web_create_begin},
    {"PUT", "MKDIRS", web_mkdirs},
    {"PUT", "RENAME", web_rename},
    {"PUT", "SETOWNER", web_set_owner},
    {"PUT", "SETPERMISSION", web_set_permission},
    {"PUT", "SETTIMES", web_set_times},
    {"PUT", "SETREPLICATION", set_replication},
    {"POST", "APPEND", web_append, web_append_begin},
    {"POST", "CONCAT", web_concat},
    {"POST", "TRUNCATE", web_truncate},
    {"DELETE", "DELETE", web_delete},
};

bool webhdfs_is_meant(const struct exchange *x)
{
    return begins(x->raw_path, WEBHDFS_PREFIX) && strchr("/", x->raw_path[strlen(WEBHDFS_PREFIX)]) &&
           web_param(x, "op");
}

/* Checks the request's token; user.name proves nothing. Hadoop's client shows the message of a 403, but not that of a
 * 401. */
static int authenticate(struct web_call *c)
{
    const char *text = web_param(c->x, "delegation"), *denied = "org.apache.hadoop.security.AccessControlException";
    struct auth_token token;
    if (!text || !auth_token_parse(text, &token))
        return web_throw(c, 403, denied,
                         "the request needs a token for this address: cv auth token NAME --gateway HOST:PORT");
    int r = account_find(c->x->gateway->accounts, token.id, &c->x->account);
    if (r < 0)
        return r;
    if (!auth_token_check(&token, &c->x->account->key, NULL))
        return web_throw(c, 403, denied, "the token is wrong, or only for the Hub's API");
    if (token.ends_s <= clock_wall_ns() / NS_PER_S)
        return web_throw(c, 403, denied, "the token has expired; make another: cv auth token");
    r = exchange_connect(c->x);
    c->cv = c->x->account->cv;
    return r;
}

static void on_fini(struct exchange *x)
{
    files_close_p(&((struct web_call *)x->call)->file);
}

static void finish_step(struct web_call *c, int r)
{
    if (r < 0)
        web_fail(c, r);
    if (c->x->status)
        take(c->x->fini)(c->x);
}

static void on_body(struct exchange *x, const uint8_t *p, size_t n)
{
    struct web_call *c = x->call;
    finish_step(c, c->file ? files_pwrite(c->file, p, n, c->offset) : 0);
    c->offset += c->file ? n : 0;
}

static void on_end(struct exchange *x)
{
    struct web_call *c = x->call;
    int r = c->route->run(c);
    if (r == 0 && (r = exchange_confirm(x)) < 0)
        x->status = 0; /* withdraw the response, so that the error replaces it */
    finish_step(c, r);
}

static int begin(struct web_call *c)
{
    const struct exchange *x = c->x;
    if (x->head_bytes > EXCHANGE_HEAD_MAX || !x->path)
        return web_throw(c, 400, JAVA_ARGUMENT, "the request holds a zero, or its head has more than 16 KiB");
    c->name = x->path + strlen(WEBHDFS_PREFIX);
    int r = authenticate(c);
    if (r < 0 || (r = web_path(c, c->name, &c->path)) < 0)
        return r;
    for (c->route = routes; c->route < routes + array_size(routes); c->route++)
        if (equals(x->method, c->route->method) && strcasecmp(web_param(x, "op"), c->route->op) == 0)
            return c->route->begin ? c->route->begin(c) : 0;
    return web_throw(c, 400, "java.lang.UnsupportedOperationException", "%s of %s is not supported", x->method,
                     web_param(x, "op"));
}

void webhdfs_begin(struct exchange *x)
{
    struct web_call *c = x->call = arena_take(&x->arena, sizeof(*c));
    c->x = x;
    x->op = GATEWAY_WEBHDFS;
    x->receive = on_body;
    x->end = on_end;
    x->fini = on_fini;
    finish_step(c, begin(c));
}
