/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks the master to mark replicas as stale (docs/operating/disks.md). We stop using a replica only after the master
 * has committed that mark. These cause one:
 *
 *      a write     that some replicas have acknowledged and others not      client_piece.c
 *      an fsync    that a worker has not confirmed                          client_flush.c
 *      a read      of an unsettled block whose first replica fails          client_fetch.c
 */
#include <errno.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/log.h"
#include "client/layout/client_layout.h"

struct mark {
    struct client_master_call call;
    struct client_inode *in;
    uint64_t worker; /* the first of the marked workers, for the log */
    void (*done)(struct client_inode *in, bool refused, void *user);
    void *user;
};

static void on_marked(struct client_master_call *m, int result)
{
    struct mark *k = container_of(m, struct mark, call);
    struct client_inode *in = k->in;
    struct msg_replica_stale_response a = {};
    if (result == 0)
        result = msg_replica_stale_response_decode(m->response.p, m->response.n, &a);
    pthread_rwlock_wrlock(&in->lock);
    rec_for_each (extent, r, &a.extents) {
        struct client_extent *e = client_extent_find(in, r.block);
        if (e && r.epoch >= e->epoch)
            client_extent_narrow(e, &r);
    }
    pthread_rwlock_unlock(&in->lock);
    bool refused = result < 0 || a.refused;
    if (!refused)
        log_debug("inode %llu continues without worker %016llx", (unsigned long long)in->inode,
                  (unsigned long long)k->worker);
    if (result == 0)
        client_layout_expire(in);
    in->layout.marking--;
    client_master_call_fini(m);
    if (k->done)
        k->done(in, refused, k->user);
    free(k);
    if (!in->layout.marking)
        in->ops->marked(in);
    client_inode_unref(in);
}

int client_replicas_mark(struct client_inode *in, const struct client_stale *s)
{
    struct buf workers cleanup(buf_fini) = {};
    assert(s->worker_count);
    struct mark *k = buf_reserve(&workers, 8ul * s->worker_count) < 0 ? NULL : calloc(1, sizeof(*k));
    if (!k)
        return -ENOMEM;
    for (unsigned i = 0; i < s->worker_count; i++)
        put_le64(workers.p + 8ul * i, s->workers[i]);
    k->in = in;
    k->worker = s->workers[0];
    k->done = s->done;
    k->user = s->user;
    struct msg_replica_stale q = {.inode = in->inode,
                                  .workers = {(const char *)workers.p, 8 * s->worker_count},
                                  .blocks = s->blocks,
                                  .flags = s->flags};
    client_head(in, &q.head);
    client_inode_ref(in);
    in->layout.marking++;
    client_master_call(in->cv, &k->call, MSG_replica_stale, false, false, msg_replica_stale_desc(), &q, s->deadline_ns,
                       on_marked);
    return 0;
}

int client_replicas_mark_block(struct client_inode *in, uint32_t block, struct client_stale s)
{
    struct buf list cleanup(buf_fini) = {};
    int r = rec_stale_block_append(&list, &(struct rec_stale_block){.index = block});
    s.blocks = wire_list_of(&list, 1);
    return r < 0 ? r : client_replicas_mark(in, &s);
}
