/* SPDX-License-Identifier: Apache-2.0 */
/* The parameters of an S3 request, its response, and the keep-alive for slow work (s3_call.h). */
#include "gateway/s3/s3_call.h"

#include <semaphore.h>
#include <strings.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "ufs/ufs_url.h"

#define PATIENCE_S 5

const char *call_header(const struct call *c, const char *name)
{
    const char *value = header_of(c->x, name);
    if (!value && c->signature.presigned)
        fields_for_each (p, &c->x->params)
            if (strcasecmp(p->name, name) == 0)
                return p->value;
    return value;
}

const char *call_param(const struct call *c, const char *name)
{
    const char *value = param_of(c->x, name);
    return value ? value : "";
}

int call_number(struct call *c, const char *name, uint64_t *value)
{
    const char *text = param_of(c->x, name);
    if (text && *text && (!parse_number(text, value) || *value > INT32_MAX))
        return refuse(c, InvalidArgument, "%s must be a number from 0 to 2147483647", name);
    return 0;
}

int call_check_encoding(struct call *c)
{
    const char *type = param_of(c->x, "encoding-type");
    return type && !equals(type, "url") ? refuse(c, InvalidArgument, "encoding-type must be url") : 0;
}

void call_put_key(struct call *c, struct buf *out, const char *name, const char *key)
{
    struct buf encoded cleanup(buf_fini) = {};
    if (key && param_of(c->x, "encoding-type")) {
        must(url_encode(text_of(key), true, &encoded));
        key = (const char *)encoded.p;
    }
    xml_put(out, name, key);
}

void call_put_common_prefix(struct call *c, struct buf *out, const char *prefix)
{
    put_text(out, TEXT("<CommonPrefixes>"));
    call_put_key(c, out, "Prefix", prefix);
    put_text(out, TEXT("</CommonPrefixes>"));
}

void call_put_owner(struct buf *out, const char *element, uint32_t uid)
{
    put(out, "<%s><ID>%u</ID></%s>", element, uid, element);
}

/* ---- responses ---- */

int call_respond(struct call *c, unsigned status)
{
    c->x->status = status;
    return 0;
}

static void begin_xml(struct exchange *x, unsigned status)
{
    x->status = status;
    exchange_reply(x, "Content-Type", "application/xml");
    put_text(&x->body, TEXT(XML_DECLARATION));
}

static void put_element(struct buf *out, const char *name, const struct buf *inner)
{
    put(out, "<%s" XML_NAMESPACE ">", name);
    put_text(out, text_in(inner));
    put(out, "</%s>", name);
}

int call_respond_xml(struct call *c, const char *name, const struct buf *inner)
{
    begin_xml(c->x, 200);
    put_element(&c->x->body, name, inner);
    return 0;
}

void call_put_fault(struct call *c, int r, struct buf *out)
{
    (void)account_has_ended(c->x->account, r);
    s3_fault_of(&c->fault, r);
    if (c->fault.code == S3_InternalError)
        log_warn(r, "%s '%s' (request %s)", c->x->method, c->x->raw_path, c->x->id);
    xml_put(out, "Code", s3_code_name(c->fault.code));
    xml_put(out, "Message", c->fault.message);
}

static void put_error(struct call *c, int r)
{
    struct buf *out = &c->x->body;
    put(out, "<Error>");
    call_put_fault(c, r, out);
    for (size_t i = 0; i < array_size(c->fault.details); i++)
        xml_put(out, c->fault.details[i].name, c->fault.details[i].value);
    xml_put(out, "Resource", c->x->raw_path);
    xml_put(out, "RequestId", c->x->id);
    put(out, "</Error>");
}

void call_fail(struct call *c, int r)
{
    const char *range = fields_get(&c->x->reply, "Content-Range");
    exchange_reset(c->x);
    s3_fault_of(&c->fault, r);
    if (c->fault.code == S3_InvalidRange)
        exchange_reply(c->x, "Content-Range", range);
    begin_xml(c->x, s3_code_status(c->fault.code));
    put_error(c, r);
}

/* ---- slow work ---- */

struct patience {
    struct helper_job job;
    struct call *call;
    const char *name;
    int (*work)(struct call *c, struct buf *out);
    struct buf out;
    int result;
    sem_t done;
    bool ended; /* the responding thread has noticed that the work has ended */
};

static void run_work(struct helper_job *job)
{
    struct patience *p = container_of(job, struct patience, job);
    p->result = p->work(p->call, &p->out);
    if (p->result == 0)
        p->result = exchange_confirm(p->call->x);
    sem_post(&p->done);
}

static bool wait_for_work(struct patience *p)
{
    return p->ended = p->ended || thread_sem_wait(&p->done, clock_ns() + PATIENCE_S * NS_PER_S);
}

static bool produce_keep_alive(struct exchange *x)
{
    struct call *c = x->call;
    struct patience *p = c->patience;
    if (!wait_for_work(p))
        put(&x->body, " ");
    else if (p->result < 0)
        put_error(c, p->result);
    else
        put_element(&x->body, p->name, &p->out);
    return !p->ended;
}

/* Runs slow work while the connection is kept alive. Only the work may use the arena while it runs, so the header is
 * set beforehand. */
int call_respond_patiently(struct call *c, const char *name, bool may_be_slow,
                           int (*work)(struct call *c, struct buf *out))
{
    struct patience *p = c->patience = arena_take(c->arena, sizeof(*p));
    *p = (struct patience){.call = c, .name = name, .work = work};
    sem_init(&p->done, 0, 0);
    begin_xml(c->x, 200);
    may_be_slow ? helpers_post(c->x->gateway->helpers, &p->job, run_work) : run_work(&p->job);
    if (!wait_for_work(p))
        c->x->produce = produce_keep_alive;
    else if (p->result == 0)
        put_element(&c->x->body, name, &p->out);
    return p->ended ? p->result : 0;
}

void call_end_patience(struct call *c)
{
    struct patience *p = c->patience;
    if (!p)
        return;
    while (!wait_for_work(p))
        ;
    sem_destroy(&p->done);
    buf_fini(&p->out);
}
