/* SPDX-License-Identifier: Apache-2.0 */
/* Submits changes of records (wire/record.h) to the applier from inside the leading master. */
#include "master/records/master_records.h"

struct change {
    struct master_request base;
    struct buf body; /* the encoded message, from which the request borrows */
    void (*done)(void *arg, int error, uint64_t revision);
    void *arg;
};

static void change_free(struct change *c)
{
    meta_request_fini(&c->base.meta);
    buf_fini(&c->body);
    free(c);
}

static void take_back(struct loop_job *job)
{
    for (struct master_request *q = container_of(job, struct master_request, job), *next; q; q = next) {
        struct change *c = container_of(q, struct change, base);
        next = q->next;
        if (c->done)
            c->done(c->arg, q->meta.error, q->meta.response.record_put.revision);
        change_free(c);
    }
}

/* Pushes the change to the applier. Records are always in memory, so there is nothing to prepare. */
static int submit(struct master_records *records, uint16_t type, const void *message,
                  void (*done)(void *arg, int error, uint64_t revision), void *arg)
{
    struct master_chain one = {};
    struct change *c = malloc(sizeof(*c));
    if (!c)
        return -ENOMEM;
    *c = (struct change){.base = {.home = &records->home, .deadline_ns = UINT64_MAX}, .done = done, .arg = arg};
    meta_request_init(&c->base.meta);
    master_chain_add(&one, &c->base);
    int r = wire_encode(message_desc(type), message, &c->body);
    if (r == 0)
        r = meta_request_decode(&c->base.meta, type, c->body.p, c->body.n);
    if (r == 0)
        r = master_applier_push(records->applier, &one);
    if (r < 0)
        change_free(c);
    return r;
}

int master_records_init(struct master_records *r, struct master_applier *applier, struct loop *loop)
{
    *r = (struct master_records){.applier = applier, .home = {.loop = loop, .take_back = take_back}};
    return master_applier_add_home(applier, &r->home);
}

int master_records_put(struct master_records *r, const struct msg_record_put *m,
                       void (*done)(void *arg, int error, uint64_t revision), void *arg)
{
    return submit(r, MSG_record_put, m, done, arg);
}

int master_records_delete(struct master_records *r, const struct msg_record_delete *m,
                          void (*done)(void *arg, int error, uint64_t revision), void *arg)
{
    return submit(r, MSG_record_delete, m, done, arg);
}
