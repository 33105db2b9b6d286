/* SPDX-License-Identifier: Apache-2.0 */
/* One HTTP request and its response, independent of the HTTP library (exchange.h). */
#include "gateway/exchange.h"

#include <ctype.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/os/this_cluster.h"
#include "client/rpc/client_query.h"

#define PARAM_BYTES 16u /* counted for each parameter beside its text, because an empty one takes memory too */
/* Documents up to this size do not count against the budget: a connection takes as much anyway. */
#define FREE_BYTES 16384u

void exchange_init(struct exchange *x, struct gateway *g, const char *target)
{
    *x = (struct exchange){.gateway = g, .head_bytes = strlen(target)};
    snprintf(x->id, sizeof(x->id), "%016llX", (unsigned long long)hash_u64(clock_wall_ns() ^ (uintptr_t)x));
    const struct text path = {target, (uint32_t)strcspn(target, "?")};
    x->raw_path = arena_copy(&x->arena, path);
    x->raw_query = arena_copy(&x->arena, text_of(target + path.n + (target[path.n] == '?')));
    size_t params_bytes = 0;
    for (const char *p = x->raw_query; (p = strchr(p, '&')); p++)
        params_bytes += PARAM_BYTES;
    if (params_bytes > EXCHANGE_HEAD_MAX)
        x->head_bytes += params_bytes;
    else if (*target == '/' && fields_parse_query(&x->params, &x->arena, x->raw_query))
        x->path = arena_decode(&x->arena, path, false);
}

void exchange_add_header(struct exchange *x, const char *name, const char *value)
{
    struct text t = text_of(value);
    x->head_bytes += strlen(name) + t.n + strlen(": \r\n");
    if (x->head_bytes > EXCHANGE_HEAD_MAX)
        return;
    while (t.n && isblank((unsigned char)t.p[t.n - 1]))
        t.n--;
    char *lower = arena_copy(&x->arena, text_of(name));
    for (char *c = lower; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    const char *before = header_of(x, lower);
    fields_set(&x->headers, &x->arena, lower,
               before ? arena_printf(&x->arena, "%s," TEXT_FMT, before, TEXT_ARG(t)) : arena_copy(&x->arena, t));
    x->head_bytes += before ? strlen(before) / 16 : 0; /* joining repeated headers takes memory, too */
}

void exchange_fini(struct exchange *x)
{
    if (x->fini)
        x->fini(x);
    download_fini(&x->download);
    (void)exchange_hold(x, 0);
    account_unref(x->account);
    buf_fini(&x->body);
    arena_release(&x->arena);
}

int exchange_connect(struct exchange *x)
{
    int r = account_connect(x->account);
    if (r == 0)
        x->losses = client_losses_reported(x->account->cv);
    return r;
}

static bool add_within(_Atomic uint64_t *held, uint64_t more, uint64_t limit)
{
    for (uint64_t before = *held; before + more <= limit;)
        if (atomic_compare_exchange_weak(held, &before, before + more))
            return true;
    return false;
}

int exchange_hold(struct exchange *x, uint64_t bytes)
{
    bytes = bytes > FREE_BYTES ? bytes : 0;
    if (bytes < x->held_bytes) {
        x->account->held_bytes -= x->held_bytes - bytes;
        x->gateway->held_bytes -= x->held_bytes - bytes;
    } else if (bytes > x->held_bytes) {
        const uint64_t more = bytes - x->held_bytes, limit = x->gateway->options->document_bytes;
        if (!add_within(&x->account->held_bytes, more, limit / 2))
            return -CV_BUSY;
        if (!add_within(&x->gateway->held_bytes, more, limit)) {
            x->account->held_bytes -= more;
            return -CV_BUSY;
        }
    }
    x->held_bytes = bytes;
    return 0;
}

int exchange_confirm(struct exchange *x)
{
    if (equals(x->method, "GET") || equals(x->method, "HEAD"))
        return exchange_hold(x, x->body.n);
    return client_losses_reported(x->account->cv) == x->losses ? 0 : -CV_ACK_LOST;
}

void exchange_reply(struct exchange *x, const char *name, const char *value)
{
    fields_set(&x->reply, &x->arena, name, value);
}

void exchange_reset(struct exchange *x)
{
    x->reply.n = 0;
    buf_fini(&x->body);
    x->produce = NULL;
    x->head_length = 0;
    download_fini(&x->download);
    if (x->of_peer)
        exchange_reply(x, CLUSTER_HEADER, "other");
    if (x->gateway->options->cors_origins.n)
        exchange_reply(x, "Vary", "Origin");
    if (x->origin) {
        exchange_reply(x, "Access-Control-Allow-Origin", x->origin);
        exchange_reply(x, "Access-Control-Expose-Headers", "*, ETag");
    }
}

/* Passes a request to its protocol, unless this cluster has sent it. Clusters of 0.4 and before do not send
 * CLUSTER_HEADER, so only their user agent identifies them. */
void exchange_begin(struct exchange *x)
{
    const char *named = header_of(x, CLUSTER_HEADER);
    struct uuid id;
    x->of_peer = named || equals(header_of(x, "user-agent"), CLUSTER_USER_AGENT);
    if (!named || uuid_parse(named, &id) < 0 || !uuid_equal(id, this_cluster()))
        return x->gateway->config.begin(x);
    exchange_reply(x, CLUSTER_HEADER, "same");
    x->status = CLUSTER_LOOP_STATUS;
}

const char *exchange_date(struct exchange *x, uint64_t ns)
{
    const time_t seconds = ns_to_timespec(ns).tv_sec;
    char text[40];
    struct tm tm;
    strftime(text, sizeof(text), "%a, %d %b %Y %H:%M:%S GMT", gmtime_r(&seconds, &tm));
    return arena_copy(&x->arena, text_of(text));
}

bool parse_date(const char *text, int64_t *ret_s)
{
    static const char *const formats[] = {"%a, %d %b %Y %H:%M:%S", "%Y-%m-%dT%H:%M:%S"};
    for (size_t i = 0; text && i < array_size(formats); i++) {
        struct tm tm = {};
        if (strptime(text, formats[i], &tm)) {
            *ret_s = timegm(&tm);
            return true;
        }
    }
    return false;
}
