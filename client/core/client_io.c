/* SPDX-License-Identifier: Apache-2.0 */
/* Suspends, resumes and ends operations on a file's content (struct client_io), and extends their deadlines. */
#include "base/clock.h"
#include "base/error.h"
#include "client/core/client_files.h"

bool client_worker_error(int r)
{
    switch (r) {
    case -CV_UNREACHABLE:
    case -CV_CLOSED:
    case -CV_DEADLINE:
    case -CV_BUSY:
    case -CV_STOPPING:
    case -CV_NOT_OWNER:
    case -CV_TLS_FAILED:
    case -CV_NO_WORKER:
    case -CV_UNKNOWN_OUTCOME:
    case -CV_WRONG_INCARNATION: return true;
    default: return false;
    }
}

void client_io_wait(struct client_io *io, struct list *where, void (*resume)(struct client_io *))
{
    io->resume = resume;
    list_remove(&io->link);
    list_push_back(where, &io->link);
}

void client_io_wake(struct list *where)
{
    struct list woken = LIST_INIT(woken);
    list_append_all(&woken, where);
    for (struct list *e; (e = list_pop_front(&woken));) {
        struct client_io *io = list_entry(e, struct client_io, link);
        io->resume(io);
    }
}

/* Wakes the operations that waited for a request that has failed. That request had the first waiter's deadline, or a
 * shorter one. So a temporary error fails only the waiters whose own deadline has passed, and the others retry. */
void client_io_wake_error(struct list *where, int error)
{
    uint64_t now = clock_ns();
    list_for_each (e, where) {
        struct client_io *io = list_entry(e, struct client_io, link);
        /* CV_NO_WORKER is final, since the call has already waited for a worker. */
        bool later = client_worker_error(error) && error != -CV_NO_WORKER;
        if (!later || now >= io->deadline_ns || io->cv->state == CLIENT_CLOSING)
            io->error = error;
    }
    client_io_wake(where);
}

uint64_t client_io_extend(struct client_io *io, uint64_t from_ns)
{
    uint32_t timeout_ms = io->request && io->request->timeout_ms ? io->request->timeout_ms : io->cv->options.timeout_ms;
    if (!loop_timer_running(&io->timer))
        return 0;
    io->deadline_ns = max(io->deadline_ns, from_ns + timeout_ms * NS_PER_MS);
    loop_timer_start(io->cv->loop, &io->timer, io->deadline_ns);
    return io->deadline_ns;
}

uint64_t client_io_extend_all(struct list *where, uint64_t from_ns)
{
    uint64_t latest_ns = 0;
    list_for_each (e, where) {
        const uint64_t deadline_ns = client_io_extend(list_entry(e, struct client_io, link), from_ns);
        latest_ns = max(latest_ns, deadline_ns);
    }
    return latest_ns;
}

void client_io_begin(struct client_io *io)
{
    if (io->request->op != CURVINE_RELEASE)
        io->request->file->users++;
}

void client_io_end(struct client_io *io)
{
    struct curvine_request *q = io->request;
    if (q->op != CURVINE_RELEASE && --q->file->users < 0)
        loop_post(io->cv->loop, q->file->release_job);
    client_request_end(q);
}

void client_io_finish(struct client_io *io, int result)
{
    struct client_inode *in = io->inode;
    struct curvine_request *q = io->request;
    loop_timer_stop(io->cv->loop, &io->timer);
    list_remove(&io->link);
    list_remove(&io->order);
    q->result = result;
    client_report_request(io->cv, q, 0, NULL, in->inode, io->began_ns);
    client_io_end(io); /* this call may free io */
    client_inode_unref(in);
}
