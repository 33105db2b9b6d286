/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests from the master which object has an inode's content, caches the responses, and reports changed objects.
 *
 * Nobody may read a mix of two objects. S3 refuses a GET of a changed object before its first byte. A store that is a
 * directory reports only at the end which file was read, so its chunks become readable only when the range is complete.
 * If the object has changed, the master gets origin_changed and looks the name up again. Only then does the reader get
 * -CV_STALE_IDENTITY.
 */
#include "worker/fill/worker_origin.h"

#include <errno.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"

#define BUCKETS   4096
#define REPORT_MS 10000

struct entry {
    struct entry *hash_next;
    struct list lru;
    struct origin origin; /* origin.version 0: not known yet */
    struct list waiting;
    struct worker_call call;
    struct worker_origins *all;
    bool requesting;
};

struct worker_origins {
    struct worker_master *master;
    struct worker_metrics *metrics;
    struct entry *buckets[BUCKETS];
    struct list lru; /* the oldest entry comes first */
    uint32_t count;
};

static struct entry **place(struct worker_origins *o, uint64_t inode)
{
    struct entry **p = &o->buckets[hash_u64(inode) % BUCKETS];
    while (*p && (*p)->origin.inode != inode)
        p = &(*p)->hash_next;
    return p;
}

static void forget(struct worker_origins *o, struct entry *e)
{
    *place(o, e->origin.inode) = e->hash_next;
    list_remove(&e->lru);
    free(e->origin.key);
    free(e);
    o->count--;
}

static void make_space(struct worker_origins *o)
{
    list_for_each_safe (l, &o->lru) {
        if (o->count < bound(worker_origins))
            return;
        struct entry *e = list_entry(l, struct entry, lru);
        if (!e->requesting)
            forget(o, e);
    }
}

static int take_response(struct entry *e, const struct rpc_frame *f)
{
    struct msg_origin_response a;
    int r = msg_origin_response_decode(f->body, f->header.body_len, &a);
    if (r < 0)
        return r;
    struct origin *o = &e->origin;
    if (a.etag.n >= sizeof(o->identity.etag) || a.object_version.n >= sizeof(o->object_version) || a.version == 0)
        return -CV_BAD_MESSAGE;
    char *key = strndup(a.key.p ? a.key.p : "", a.key.n);
    if (!key)
        return -ENOMEM;
    free(o->key);
    *o = (struct origin){
        .inode = o->inode,
        .version = a.version,
        .parent = a.parent,
        .base_bytes = a.base_bytes,
        .attachment = a.attachment,
        .identity = {.mtime_ns = a.mtime_ns, .size = a.size},
        .key = key,
    };
    memcpy(o->identity.etag, a.etag.p, a.etag.n);
    if (a.object_version.n)
        memcpy(o->object_version, a.object_version.p, a.object_version.n);
    rec_for_each (twin, twin, &a.twins)
        if (o->twin_count < TWINS_MAX)
            o->twins[o->twin_count++] = twin;
    return 0;
}

static void on_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct entry *e = container_of(call, struct entry, call);
    struct worker_origins *o = e->all;
    if (result == 0)
        result = take_response(e, f);
    struct list waiting = LIST_INIT(waiting);
    list_append_all(&waiting, &e->waiting);
    for (struct list *l; (l = list_pop_front(&waiting));) {
        struct origin_wait *w = list_entry(l, struct origin_wait, link);
        int r = result == 0 && w->version != e->origin.version ? -CV_STALE_EPOCH : result;
        w->done(w, r, &e->origin); /* done() may request again, which only queues in e->waiting */
    }
    e->requesting = false;
    for (struct list *l; (l = list_pop_front(&e->waiting));) { /* Fail the requests that a done() above has added. */
        struct origin_wait *w = list_entry(l, struct origin_wait, link);
        w->done(w, -CV_BUSY, NULL);
    }
    if (result < 0)
        forget(o, e);
}

void worker_origins_get(struct worker_origins *o, uint64_t inode, uint64_t version, uint64_t deadline_ns,
                        struct origin_wait *w)
{
    struct entry *e = *place(o, inode);
    w->version = version;
    list_init(&w->link);
    if (e && !e->requesting && e->origin.version == version) {
        list_remove(&e->lru);
        list_push_back(&o->lru, &e->lru);
        w->done(w, 0, &e->origin);
        return;
    }
    if (!e) {
        make_space(o);
        e = calloc(1, sizeof(*e));
        if (!e) {
            w->done(w, -ENOMEM, NULL);
            return;
        }
        e->all = o;
        e->origin.inode = inode;
        list_init(&e->waiting);
        list_push_back(&o->lru, &e->lru);
        e->hash_next = NULL;
        *place(o, inode) = e;
        o->count++;
    }
    list_push_back(&e->waiting, &w->link);
    if (e->requesting)
        return;
    e->requesting = true;
    e->call = (struct worker_call){.done = on_response};
    WORKER_COUNT(o->metrics, origins, 1);
    struct msg_origin q = {.inode = inode};
    uint64_t latest = clock_ns() + 60 * NS_PER_S;
    worker_master_call(o->master, &e->call, MSG_origin, msg_origin_desc(), &q, min(deadline_ns, latest));
}

static void on_master_checked(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct origin_notice *t = container_of(call, struct origin_notice, call);
    t->result = result == -EAGAIN ? -CV_BUSY : t->result;
    if (result < 0 && result != -EAGAIN)
        log_warn(result, "the master could not check a changed object");
    t->done(t);
}

void worker_origins_changed(struct worker_origins *o, const struct origin *was, struct origin_notice *t)
{
    struct entry *e = *place(o, was->inode);
    if (e && !e->requesting && e->origin.version == was->version)
        forget(o, e);
    t->all = o;
    t->result = t->end > was->identity.size ? -CV_STALE_EPOCH : -CV_STALE_IDENTITY;
    t->call = (struct worker_call){.done = on_master_checked};
    struct msg_origin_changed q = {was->inode,
                                   was->version,
                                   text_of(was->key),
                                   text_of(was->identity.etag),
                                   was->identity.mtime_ns,
                                   text_of(was->object_version)};
    worker_master_call(o->master, &t->call, MSG_origin_changed, msg_origin_changed_desc(), &q,
                       clock_ns() + REPORT_MS * NS_PER_MS);
}

int worker_origins_new(struct worker_master *master, struct worker_metrics *metrics, struct worker_origins **ret)
{
    struct worker_origins *o = calloc(1, sizeof(*o));
    if (!o)
        return -ENOMEM;
    o->master = master;
    o->metrics = metrics;
    list_init(&o->lru);
    *ret = o;
    return 0;
}

struct worker_origins *worker_origins_free(struct worker_origins *o)
{
    if (!o)
        return NULL;
    while (!list_empty(&o->lru))
        forget(o, list_entry(o->lru.next, struct entry, lru));
    free(o);
    return NULL;
}
