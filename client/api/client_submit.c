/* SPDX-License-Identifier: Apache-2.0 */
/* Submits a request by inode, as a call to the master or as an operation on an open file, and turns the master's
 * response into its results. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/api/client_api.h"
#include "client/api/client_local_open.h"
#include "client/client_open_file.h"
#include "client/content/client_content.h"
#include "client/core/client_open_cache.h"
#include "client/lock/client_locks.h"
#include "client/rpc/client_query.h"
#include "client/session/client_resume.h"
#include "wire/rename.h"

static bool opens(const struct curvine_request *q)
{
    return q->op == CURVINE_OPEN || q->op == CURVINE_CREATE;
}

/* Reads from a lookup's response for how long the name may be cached as missing. If it does not say, the
 * session's lease time is used. */
static void take_absent(struct client_call *call, const struct rpc_frame *f)
{
    struct msg_lookup_response a;
    bool said = f && f->header.body_len && msg_lookup_response_decode(f->body, f->header.body_len, &a) == 0;
    call->request->lease_ms = said ? a.lease_ms : call->cv->lease_ms;
}

/* Returns whether the request may delete content, which frees space. */
static bool may_free(const struct curvine_request *q)
{
    return q->op == CURVINE_UNLINK || q->op == CURVINE_UNLINK_SAME || q->op == CURVINE_REMOVE_BELOW ||
           q->op == CURVINE_PUBLISH || q->op == CURVINE_RENAME || (q->op == CURVINE_OPEN && q->flags & O_TRUNC) ||
           (q->op == CURVINE_SETATTR && q->valid & CURVINE_SET_SIZE);
}

static int take_response(struct client_call *call, int result, const struct rpc_frame *f)
{
    struct curvine_request *q = call->request;
    if (result == -RENAME_SYNC_FIRST && q->op == CURVINE_RENAME)
        return client_replace_begin(call, (struct client_submitter){client_submit, client_cancel_here});
    if (result == -ENOENT && q->op == CURVINE_LOOKUP)
        take_absent(call, f);
    if (result == 0 && q->op == CURVINE_FSYNC)
        result = client_sync_decode(call, f->body, f->header.body_len);
    else if (result == 0 && call->op->decode)
        result = call->op->decode(q, f->body, f->header.body_len);
    if (result == 0 && may_free(q))
        call->cv->deleted_ns = clock_ns();
    uint32_t lease_ms = client_learn(call, result);
    if (result == 0 && client_local_open_learn(call, f))
        return client_local_open_finish(call);
    if (result == 0 && q->op == CURVINE_OPEN && lease_ms)
        client_open_cache_add(call, f);
    if (result == 0 && call->cv->delegation_ops)
        call->cv->delegation_ops->on_response(call);
    if (result == 0)
        result = client_on_response(call, f->body, f->header.body_len);
    q->lease_ms = lease_ms;
    if (result == 0)
        result = client_save_name(call->cv, q);
    /* Close the handle that the leader has opened, since we have no file for it. */
    if (result < 0 && opens(q) && q->handle)
        client_handle_back(call->cv, q->attr.inode, q->handle);
    return result;
}

static bool ends_without_leader(struct client_call *call)
{
    return client_local_open_take(call) || (call->request->op == CURVINE_OPEN && client_open_cache_take(call)) ||
           client_local_open_miss(call);
}

static void note_truncation(struct curvine_file *f, uint64_t size)
{
    client_finalize_change(f, false);
    f->saves.truncated = true;
    f->saves.may_be_mapped = (f->flags & O_ACCMODE) == O_RDWR && size > f->inode->layout.size;
}

static void on_submitted(struct loop_job *job)
{
    struct client_call *call = container_of(job, struct client_call, job);
    if (call->request->op == CURVINE_SETATTR && call->request->file && client_light_promote(call->request->file) < 0)
        return client_call_finish(call, -ENOMEM);
    bool durable = call->request->op == CURVINE_FSYNC && !client_acks_early(call->cv);
    if (call->request->op == CURVINE_SETATTR && call->request->valid & CURVINE_SET_MTIME)
        client_gather_expect_close(client_inode_find(call->cv, call->request->inode));
    if (call->request->op == CURVINE_SETATTR && call->request->valid & CURVINE_SET_SIZE && call->request->file)
        note_truncation(call->request->file, call->request->size);
    if (call->result < 0 || durable || client_attr_serve(call))
        client_call_finish(call, call->result);
    else if (!client_barrier_hold(call) && !client_finalize_holds(call) && !ends_without_leader(call))
        client_call_go(&call->lead);
}

void client_disable_store_queries(struct curvine *cv)
{
    cv->head_flags |= OP_KNOWN;
}

bool client_may_cite_kernel(const struct curvine *cv)
{
    return cv->may_cite_kernel;
}

/* Returns the name of a process, for `cv log removed`. One process removes many files in a row, so a thread keeps the
 * last name for a moment. */
static struct text program_of(uint32_t pid, uint64_t now_ns)
{
    static _Thread_local struct {
        uint64_t until_ns;
        uint32_t pid, n;
        char name[16];
    } last;
    if (pid != last.pid || now_ns > last.until_ns) {
        char path[32];
        snprintf(path, sizeof(path), "/proc/%u/comm", pid);
        int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
        const ssize_t n = fd < 0 ? 0 : read(fd, last.name, sizeof(last.name));
        last.n = n > 0 ? (uint32_t)n - 1 : 0; /* the length without the final newline */
        last.pid = pid;
        last.until_ns = now_ns + 100 * NS_PER_MS;
    }
    return (struct text){last.name, last.n};
}

/* Encodes the request's message. The message is sent as the request's caller, or without one as this process. */
static int encode(struct client_call *call, const struct curvine_request *q, uint32_t head_flags, struct client_job job)
{
    uint8_t groups[4 * CLIENT_GROUPS_MAX];
    struct rec_op_head head = q->caller
                                  ? client_head_of(q->caller, groups)
                                  : (struct rec_op_head){.uid = geteuid(), .gid = getegid(), .pid = call->cv->pid};
    head.flags = call->cv->head_flags | head_flags | OP_PATIENT | OP_FINALIZES;
    head.flags |= q->op == CURVINE_RENAME ? OP_UNSYNCED : 0;
    const uint64_t began_ms = call->began_ns / NS_PER_MS;
    if (job.fresh_ms && began_ms > job.fresh_ms + 1) /* rounded down */
        head.job_ms = (uint32_t)min(began_ms - job.fresh_ms - 1, (uint64_t)UINT32_MAX);
    head.job_names = job.names;
    if (call->cv->mount_point && (q->op == CURVINE_UNLINK || q->op == CURVINE_RMDIR || q->op == CURVINE_RENAME))
        head.program = program_of(head.pid, call->began_ns);
    call->uid = head.uid;
    call->gid = head.gid;
    call->groups = client_groups_hash(&head);
    return call->op ? call->op->encode(q, &head, &call->lead.body) : -EINVAL;
}

/* Operations on an open file's content are not messages to the master. */
static bool is_content(const struct curvine_request *q)
{
    return q->file && (q->op >= CURVINE_READ || q->op == CURVINE_RELEASE);
}

static struct client_call *prepare(struct curvine *cv, struct curvine_request *q, uint32_t head_flags,
                                   struct client_job job)
{
    if (q->op == CURVINE_GETATTR || q->op == CURVINE_SETATTR) {
        if (q->file) {
            q->inode = curvine_file_inode(q->file);
            q->handle = q->file->handle;
            if (q->op == CURVINE_SETATTR && q->file->light)
                q->file->light->had_setattr = true;
        }
    } else if (opens(q)) {
        q->file = NULL;
        q->handle = 0;
    }
    struct client_call *call = client_call_init(cv, q, client_op_of(q->op));
    call->job.run = on_submitted;
    call->on_response = take_response;
    call->opens = opens(q);
    /* An open counts as a mutation, which runs exactly once, only with O_TRUNC. Other opens may leave a surplus handle.
     * If nobody waits for a response any more, its handle is closed when it comes. If a response is lost with the
     * connection, its handle ends with the session. */
    call->once = call->op && call->op->mutation && (q->op != CURVINE_OPEN || q->flags & O_TRUNC);
    call->result = encode(call, q, head_flags, job);
    if (q->op == CURVINE_SETATTR && q->file && q->file->writes_lost)
        call->result = -CV_DAEMON_CRASHED;
    return call;
}

void client_submit(struct curvine *cv, struct curvine_request *q, uint32_t head_flags)
{
    client_submit_for(cv, q, head_flags, (struct client_job){});
}

void client_submit_for(struct curvine *cv, struct curvine_request *q, uint32_t head_flags, struct client_job job)
{
    if (!is_content(q))
        loop_post(cv->loop, &prepare(cv, q, head_flags, job)->job);
    else if (!client_lock_submit(cv, q))
        client_io_start(cv, q);
}

static enum client_light_way open_light(struct curvine *cv, struct curvine_request *q, uint32_t head_flags)
{
    struct client_local_find found;
    if (!client_local_open_find(cv, q, &found))
        return LIGHT_DECLINED;
    struct client_call *call = prepare(cv, q, head_flags, (struct client_job){});
    const bool is_open = call->result == 0 && client_local_open_light(call, &found);
    buf_fini(&call->lead.body);
    return is_open ? LIGHT_ENDED : LIGHT_DECLINED;
}

enum client_light_way client_submit_light(struct curvine *cv, struct curvine_request *q, uint32_t head_flags)
{
    if (q->op == CURVINE_OPEN)
        return open_light(cv, q, head_flags);
    return is_content(q) ? client_io_start_light(cv, q) : LIGHT_DECLINED;
}

/* Serves a request on a light file without the control loop. During a mount's open, it delays notices of changes until
 * done() has run. The mount counts the file as open only in done(), and would not drop the kernel's old pages for an
 * earlier notice. */
bool client_submit_anywhere(struct curvine *cv, struct curvine_request *q)
{
    const bool excludes_notices = q->op == CURVINE_OPEN && cv->mount_point && !loop_is_here(cv->loop);
    client_request_begin(q);
    if (excludes_notices)
        pthread_rwlock_rdlock(&cv->content->endings);
    const enum client_light_way way = client_submit_light(cv, q, client_thread_flags());
    if (way == LIGHT_ENDED)
        client_request_end(q);
    if (excludes_notices)
        pthread_rwlock_unlock(&cv->content->endings);
    return way != LIGHT_DECLINED;
}

void client_submit_once(struct curvine *cv, struct curvine_request *q, struct resume_change *record)
{
    enum resume_stage stage = record->stage;
    client_request_begin(q);
    if (is_content(q))
        return client_submit(cv, q, 0);
    bool only_opens = q->op == CURVINE_OPEN && stage == RESUME_ENDED && record->result == 0 && !record->handle;
    if (only_opens) /* do not truncate again: a delegation has logged the truncation */
        q->flags &= ~(uint32_t)O_TRUNC;
    struct client_call *call = prepare(cv, q, 0, (struct client_job){});
    call->record = call->once ? record : NULL;
    call->repeats_open = opens(q) && stage != RESUME_NEW;
    if (stage == RESUME_SENT) {
        call->session = record->session;
        call->slot = record->slot;
        call->sequence = record->sequence;
        call->sent = call->passed = true;
    } else if (stage == RESUME_ENDED && !only_opens) {
        client_repeat(call);
    }
    loop_post(cv->loop, &call->job);
}

static int take_parent(struct client_call *call, int result, const struct rpc_frame *f)
{
    struct msg_parent_response a;
    if (result == 0 && (result = msg_parent_response_decode(f->body, f->header.body_len, &a)) == 0)
        call->request->attr = client_attr_of(&a.attr);
    return result;
}

void client_submit_parent(struct curvine *cv, struct curvine_request *q)
{
    const struct msg_parent m = {.head = {.uid = geteuid(), .gid = getegid()}, .inode = q->inode};
    struct client_call *call = client_call_init(cv, q, NULL);
    client_request_begin(q);
    call->lead.type = MSG_parent;
    call->on_response = take_parent;
    call->result = msg_parent_encode(&m, &call->lead.body);
    loop_post(cv->loop, &call->job);
}

int client_cancel_here(void *request)
{
    struct curvine_request *q = request;
    struct client_call *call = call_of(q);
    if (client_save_cancel(q))
        return 0;
    if (is_content(q))
        client_io_cancel(io_of(q));
    else if (q->op == CURVINE_RENAME && call->replacement)
        client_replace_cancel(call->replacement);
    else if (rpc_call_busy(&call->lead.rpc))
        rpc_client_cancel(&call->lead.rpc);
    else if (!list_empty(&call->lead.link))
        client_call_finish(call, -CV_CANCELLED);
    return 0;
}

struct cluster_call {
    const struct curvine *cv;
    struct uuid id;
};

static int cluster_here(void *arg)
{
    struct cluster_call *c = arg;
    if (c->cv->leader)
        c->id = rpc_leader_incarnation(c->cv->leader).cluster;
    return 0;
}

struct uuid client_cluster(const struct curvine *cv)
{
    struct cluster_call c = {cv};
    (void)(loop_is_here(cv->loop) ? cluster_here(&c) : loop_call(cv->loop, cluster_here, &c));
    return c.id;
}
