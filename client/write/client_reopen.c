/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Restores the handles of open files after a failover or reconnection. Handles exist only in the memory of the leading
 * master, so a new leader, or a new session, has none. After every reconnection the client reports its handles to the
 * master, a thousand in a message (MSG reassert). A handle that the master does not take is opened again by its inode
 * and gets another number; rights were checked when the file was first opened. The same happens to all handles when the
 * master does not know the message. Grants and commits of an inode wait until its files are open again.
 *
 * A file from the catalog has no handle. It gets one in the same way, after a reconnection, after a recall, or when it
 * stays open.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/write/client_writer.h"
#include "wire/catalog.h"

#define REASSERT_FILES   1000 /* the most files in one MSG reassert */
#define REGISTERS_MAX    512  /* the most requests in flight that register files with the leader */
#define REOPEN_TRIES_MAX 10   /* the most reopens of one inode, without a grant or commit that succeeded in between */

struct reopen {
    struct client_master_call call;
    struct curvine_file *file;
};

struct reassertion {
    struct client_master_call call;
    struct curvine *cv;
    bool as_self;
    uint32_t count;
    struct curvine_file *files[REASSERT_FILES];
};

static void on_old_closed(struct client_master_call *m, int result)
{
    client_master_call_fini(m);
    free(m);
}

/* Counts one file of the inode as reopened. After the last one, grants and commits continue. */
static void reopening_ended(struct client_inode *in)
{
    if (--in->pending.reopening == 0)
        in->ops->reopened(in);
}

static void close_old(struct client_inode *in, uint64_t handle)
{
    struct client_master_call *m = calloc(1, sizeof(*m));
    if (!m)
        return; /* no memory to send a close; the master closes the handle when the session ends */
    struct msg_close q = {.inode = in->inode, .handle = handle};
    client_head(in, &q.head);
    client_master_call(in->cv, m, MSG_close, false, false, msg_close_desc(), &q, UINT64_MAX, on_old_closed);
}

static void recall_ended(struct curvine_file *f)
{
    f->cv->notices.recalled -= f->recalled;
    f->recalled = false;
}

/* Notes that the leader has accepted the file's handle. If the handle writes, the leader has also checked the
 * version on which our uncommitted writes build. */
static void note_base_reported(const struct curvine_file *f)
{
    f->inode->writer->base_unreported &= (f->flags & O_ACCMODE) == O_RDONLY;
}

/* Queues the file for another attempt. It still counts in pending.reopening. refused: it needs a new handle. */
static void report_again(struct curvine_file *f, bool refused)
{
    f->stale = true;
    f->refused = refused;
    f->cv->content->stale_files++;
    f->inode->ops->advance(f->inode); /* a RELEASE need not wait for that attempt, and may free f */
}

static void on_reopened(struct client_master_call *m, int result)
{
    struct reopen *o = container_of(m, struct reopen, call);
    struct curvine_file *f = o->file;
    struct client_inode *in = f->inode;
    struct curvine *cv = in->cv;
    struct msg_open_response a;
    if (result == 0)
        result = msg_open_response_decode(m->response.p, m->response.n, &a);
    if (result == 0) {
        if (f->handle && a.handle != f->handle) /* a restarted master could give the same number again */
            close_old(in, f->handle);
        if (f->handle && in->writer->grant_handle == f->handle)
            in->writer->grant_handle = a.handle;
        f->handle = a.handle;
        note_base_reported(f);
        client_file_note(f);
    } /* after an error the old handle stays, and its next use is reported as bad */
    client_master_call_fini(m);
    free(o);
    f->reopening = false;
    cv->content->reopens--;
    if (result == -CV_SESSION_ENDED) {
        report_again(f, true);
    } else {
        recall_ended(f);
        reopening_ended(in);
    }
    client_reopen_some(cv);
}

/* Returns the version of the file on which our uncommitted writes build. It is marked as lost if the writes are in
 * blocks and their session has ended: the blocks get new epochs, and an upload may take them. A commit would then
 * report the size without the bytes. */
static struct rec_write_base base_of(const struct client_inode *in)
{
    const struct client_writer *w = in->writer;
    const bool in_blocks = (client_inode_dirty(in) && !in->pending.inline_dirty) || !list_empty(&w->pieces);
    struct rec_write_base base = client_writer_has_base(in) ? w->base : (struct rec_write_base){};
    base.lost = in_blocks && w->base_session != in->cv->session;
    return base;
}

static void reopen(struct curvine_file *f)
{
    struct client_inode *in = f->inode;
    struct reopen *o = calloc(1, sizeof(*o));
    f->stale = false;
    if (!o) {
        recall_ended(f);
        reopening_ended(in);
        return;
    }
    o->file = f;
    f->reopening = true;
    in->cv->content->reopens++;
    const int once = O_CREAT | O_EXCL | O_TRUNC | CURVINE_ONE_STATE;
    struct msg_open q = {.inode = in->inode, .flags = (uint32_t)(f->flags & ~once), .base = base_of(in)};
    client_head(in, &q.head);
    struct msg_open unsent;
    if (f->unsent_open.n && msg_open_decode(f->unsent_open.p, f->unsent_open.n, &unsent) == 0 && !f->handle)
        q.head = unsent.head;
    if (!f->handle)
        q.head.flags |= OP_WAS_OPEN;
    else if (!in->cv->content->as_self)
        q.head.uid = q.head.gid = 0;
    client_master_call(in->cv, &o->call, MSG_open, false, false, msg_open_desc(), &q, UINT64_MAX, on_reopened);
}

/* ---- reasserting many handles at once ---- */

/* Handles the master's result for one handle that we have reported to it (MSG reassert). After an error, the handle is
 * reported once more if `again` is set. Otherwise the file gets a new handle, by a request of its own. */
static void reasserted(struct curvine_file *f, int error, bool again)
{
    f->reopening = false;
    if (error)
        return report_again(f, !again);
    if (f->handle == f->inode->writer->base_handle)
        note_base_reported(f);
    reopening_ended(f->inode);
}

static void on_reasserted(struct client_master_call *m, int result)
{
    struct reassertion *t = container_of(m, struct reassertion, call);
    struct curvine *cv = t->cv;
    struct msg_reassert_response a = {};
    if (result == -EPERM && !t->as_self)
        /* Retry as our own user. On a unix socket, the master does not let a process without privileges act for
         * other users. */
        cv->content->as_self = true;
    if (result == 0)
        result = msg_reassert_response_decode(m->response.p, m->response.n, &a);
    if (result == 0 && a.results.n != 4 * t->count)
        result = -CV_BAD_MESSAGE;
    cv->content->reassertions--;
    for (uint32_t i = 0; i < t->count; i++) {
        bool again = result == -CV_SESSION_ENDED || (result == -EPERM && !t->as_self);
        int error = result ? result : -(int)get_le32((const uint8_t *)a.results.p + 4 * (size_t)i);
        reasserted(t->files[i], error, again);
    }
    client_master_call_fini(m);
    free(t);
    client_reopen_some(cv);
}

static void reassert(struct reassertion *t)
{
    struct curvine *cv = t->cv;
    struct buf list = {};
    for (uint32_t i = 0; i < t->count; i++) {
        struct curvine_file *f = t->files[i];
        const int once = O_CREAT | O_EXCL | O_TRUNC | CURVINE_ONE_STATE;
        struct rec_held_handle h = {.handle = f->handle,
                                    .inode = f->inode->inode,
                                    .flags = (uint32_t)(f->flags & ~once),
                                    .base = base_of(f->inode)};
        /* If memory runs out, the master refuses the message, and the files are opened anew. */
        (void)rec_held_handle_append(&list, &h);
        f->stale = false;
        f->reopening = true;
        cv->content->stale_files--;
    }
    struct msg_reassert q = {.head.flags = OP_FINALIZES, .handles = wire_list_of(&list, t->count)};
    t->as_self = cv->content->as_self;
    if (t->as_self) {
        q.head.uid = geteuid();
        q.head.gid = getegid();
    }
    cv->content->reassertions++;
    client_master_call(cv, &t->call, MSG_reassert, false, false, msg_reassert_desc(), &q, UINT64_MAX, on_reasserted);
    buf_fini(&list);
}

/* Makes writes that have not started request the write lease again. They have no base version yet, for example
 * because they wait for the layout. So the leader could not refuse them if another host holds the lease by now. */
static void make_waiting_writes_request_lease(struct client_inode *in)
{
    if (!in->cv->notices.offered || client_writer_has_base(in))
        return;
    list_for_each (e, &in->pending.writes) {
        const struct client_io *io = list_entry(e, struct client_io, order);
        if (!io->started)
            in->writer->lease.end = min(in->writer->lease.end, io->sequence);
    }
}

/* Adds the file to the batch *t, or reopens it singly. Returns false if too many requests are in flight. */
static bool reassert_or_reopen(struct curvine *cv, struct curvine_file *f, struct reassertion **t)
{
    struct client_content *c = cv->content;
    make_waiting_writes_request_lease(f->inode);
    if (!*t && !f->refused && c->reassertions < bound(client_reasserts) && (*t = malloc(sizeof(**t)))) {
        memset(&(*t)->call, 0, sizeof((*t)->call));
        (*t)->cv = cv;
        (*t)->count = 0;
    }
    if (*t && !f->refused) {
        (*t)->files[(*t)->count++] = f;
        if ((*t)->count == bound(client_reassert_files)) {
            reassert(*t);
            *t = NULL;
        }
        return true;
    }
    if (!f->refused && c->reassertions)
        return false;
    if (c->reopens >= bound(client_reopens))
        return false;
    c->stale_files--;
    reopen(f);
    return true;
}

static void report_done(struct curvine *cv);

/* Handles the response to the message that all handles are reported. The leader delays other work until it has that
 * message, so temporary errors are retried. After any other error, the next leader gets the message. */
static void on_report_done(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct curvine *cv = container_of(call, struct curvine, report_call);
    if (result == -CV_DEADLINE || result == -CV_BUSY || result == -CV_REPLAY_FIRST)
        cv->content->report_done = true; /* send the message again after the session's next renewal */
    else
        report_done(cv);
}

/* Notifies the leader that all handles are reported, so it may delete the unlinked files that are not among them. The
 * message bypasses the queue of calls, so that later requests follow it. */
static void report_done(struct curvine *cv)
{
    struct client_content *c = cv->content;
    if (!c->report_done || c->stale_files || c->reassertions || c->reopens || cv->resume.opens ||
        cv->state != CLIENT_OPEN || rpc_call_busy(&cv->report_call))
        return;
    c->report_done = false;
    struct msg_reassert q = {.head = {.session = cv->session, .uid = geteuid(), .gid = getegid()}, .done = 1};
    cv->report_call.done = on_report_done;
    rpc_client_call(rpc_leader_client(cv->leader), &cv->report_call, MSG_reassert, msg_reassert_desc(), &q,
                    clock_ns() + 5 * NS_PER_S);
}

void client_reopen_some(struct curvine *cv)
{
    struct client_content *c = cv->content;
    struct reassertion *t = NULL;
    if (cv->state == CLIENT_CLOSING)
        return;
    report_done(cv);
    bool more = true;
    list_for_each (e, &c->all_inodes) {
        if (!more || !c->stale_files)
            break;
        list_for_each (k, &list_entry(e, struct client_inode, of_all)->open_files) {
            struct curvine_file *f = list_entry(k, struct curvine_file, link);
            more = more && (!f->stale || f->reopening || reassert_or_reopen(cv, f, &t));
        }
    }
    if (t)
        reassert(t);
    if (cv->delegation_ops && !c->reassertions && cv->state == CLIENT_OPEN)
        cv->delegation_ops->reasserted(cv);
}

void client_reopen_one(struct curvine_file *f)
{
    /* With neither a handle nor register_ns, the file was opened by a ticket. */
    if (f->stale || f->reopening || f->closing || (!f->handle && !f->register_ns))
        return;
    f->stale = true;
    /* Request a new handle if the leader has not yet checked the file version on which our uncommitted writes build.
     * The leader checks that version only for a handle that it does not know, and it may know this one, which may be
     * newer than the writes. */
    f->refused = !f->handle || f->inode->writer->base_unreported;
    f->inode->pending.reopening++;
    f->cv->content->stale_files++;
}

void client_reopen_recalled(struct client_inode *in)
{
    list_for_each (e, &in->open_files) {
        struct curvine_file *f = list_entry(e, struct curvine_file, link);
        if (f->handle || !f->register_ns || f->recalled || f->released)
            continue;
        f->recalled = true;
        in->cv->notices.recalled++;
        if (f->stale || f->reopening)
            continue;
        in->pending.reopening++;
        reopen(f);
    }
}

void client_reopen_tick(struct client_inode *in, uint64_t now)
{
    list_for_each (e, &in->open_files) {
        struct curvine_file *f = list_entry(e, struct curvine_file, link);
        if (f->handle || !f->register_ns || now < f->register_ns || f->stale || f->reopening || f->released)
            continue;
        if (in->cv->state != CLIENT_OPEN || in->cv->content->reopens >= REGISTERS_MAX)
            return;
        f->register_ns = now + LEASE_TERM_MS * NS_PER_MS; /* the time of the retry, if this fails */
        in->pending.reopening++;
        reopen(f);
    }
}

static uint64_t oldest_write_handle(const struct client_inode *in)
{
    list_for_each (e, &in->open_files) {
        const struct curvine_file *f = list_entry(e, struct curvine_file, link);
        if ((f->flags & O_ACCMODE) != O_RDONLY && !f->closing)
            return f->handle;
    }
    return 0;
}

static void mark_handles_stale(struct client_inode *in)
{
    /* Choose the handle with which the leader checks the file version under our uncommitted writes. Keep an earlier
     * choice that is still unchecked: a newer handle may come from this leader, which checks only handles that it does
     * not know. */
    if (!in->writer->base_unreported)
        in->writer->base_handle = oldest_write_handle(in);
    list_for_each (e, &in->open_files)
        client_reopen_one(list_entry(e, struct curvine_file, link));
    in->writer->base_unreported = client_writer_has_base(in);
}

void client_reopen_all(struct curvine *cv)
{
    struct client_content *c = cv->content;
    client_inode_for_each (in, cv)
        mark_handles_stale(in);
    c->report_done = true;
    client_reopen_some(cv);
}

/* Returns whether the handle's file was reopened or closed. */
static bool is_replaced(const struct client_inode *in, uint64_t handle)
{
    list_for_each (e, &in->open_files)
        if (list_entry(e, struct curvine_file, link)->handle == handle)
            return false;
    return handle != in->writer->grant_handle;
}

bool client_reopen_bad(struct client_inode *in, uint64_t handle)
{
    if (in->pending.reopening || is_replaced(in, handle))
        return true;
    /* Only consecutive failures count: the same master may lead again in a new term, without the handle, any number of
     * times. */
    if (in->writer->reopen_tries >= REOPEN_TRIES_MAX)
        return false;
    in->writer->reopen_tries++;
    mark_handles_stale(in);
    client_reopen_some(in->cv);
    return in->pending.reopening > 0;
}

void client_reopen_forget(struct curvine_file *f)
{
    if (!f->stale)
        return;
    f->stale = false;
    recall_ended(f);
    f->cv->content->stale_files--;
    reopening_ended(f->inode);
}
