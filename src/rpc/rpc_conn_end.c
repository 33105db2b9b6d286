/* SPDX-License-Identifier: Apache-2.0 */
/* Closes a connection, and releases its buffers and descriptors. */
#include <assert.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "rpc/rpc_buffer.h"
#include "rpc/rpc_conn_internal.h"

void conn_drop_segment(struct rpc_conn *c, struct segment *s)
{
    list_remove(&s->link);
    if (s->release)
        s->release->run(s->release);
    if (s->kind == SEGMENT_OWN && s->capacity == SEGMENT_BYTES && c->spare_count < bound(rpc_segments) && !c->closing)
        c->spare[c->spare_count++] = s;
    else
        free(s);
}

void conn_drop_fds(struct rpc_conn *c)
{
    struct fd_set_in *set = &c->fd_sets[c->fd_first];
    for (unsigned i = 0; i < set->n; i++)
        close_fd(set->fd[i]);
    c->fd_first = (c->fd_first + 1) % FD_SETS_MAX;
    c->fd_set_count--;
}

void conn_release_sink(struct rpc_conn *c)
{
    struct rpc_release *release = take(c->sink.release);
    if (release)
        release->run(release);
}

void conn_drop_recalled(struct rpc_conn *c)
{
    list_for_each_safe (e, &c->recalled)
        conn_drop_segment(c, list_entry(e, struct segment, link));
}

static void free_conn(struct loop_job *job)
{
    struct rpc_conn *c = container_of(job, struct rpc_conn, end);
    list_for_each_safe (e, &c->queue)
        conn_drop_segment(c, list_entry(e, struct segment, link));
    conn_release_sink(c);
    c->fd = loop_close(c->loop, c->fd);
    c->ops->closed(c, c->reason, c->user);
    if (c->guard)
        c->guard->end(c->guard, c->reason);
    rpc_tls_free(c->tls);
    free(c->staging);
    while (c->spare_count)
        free(c->spare[--c->spare_count]);
    if (c->in != c->own)
        rpc_buffer_free(c->in);
    free(c->own);
    while (c->fd_set_count)
        conn_drop_fds(c);
    free(c->fd_sets);
    free(c);
}

void conn_end_when_quiet(struct rpc_conn *c)
{
    if (c->closing && !c->receiving && !c->sending && !c->parsing && !c->end.run) {
        c->end.run = free_conn;
        loop_post(c->loop, &c->end);
    }
}

void rpc_conn_close(struct rpc_conn *c, int reason)
{
    assert_on_loop(c->loop);
    if (c->closing)
        return;
    c->closing = true;
    c->reason = reason;
    loop_hook_cancel(c->loop, &c->flush);
    loop_timer_stop(c->loop, &c->again);
    if (c->receiving)
        io_cancel(&c->receive);
    if (c->sending)
        io_cancel(&c->send);
    conn_end_when_quiet(c);
}

void rpc_conn_finish(struct rpc_conn *c, int reason)
{
    assert_on_loop(c->loop);
    if (c->closing || c->finishing)
        return;
    c->finishing = true;
    c->reason = reason;
    if (!has_output(c) && !c->sending)
        rpc_conn_close(c, reason);
}
