/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the thread that tells the leader which inodes the kernel still has in memory: see cvfs_held.h. */
#include "fuse/coherence/cvfs_held.h"

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/log.h"
#include "client/rpc/client_query.h"
#include "fuse/cvfs_internal.h"

#define CALL_MS 2000 /* the call's timeout is short, because an unmount waits for it */

/* Sends MSG held_directories, and decodes the response. *ret borrows from body. */
static int query_leader(struct cvfs *fs, struct msg_held_directories m, struct buf *body,
                        struct msg_held_directories_response *ret)
{
    body->n = 0;
    const int r = client_query(fs->client, MSG_held_directories, msg_held_directories_desc(), &m, CALL_MS, body);
    return r < 0 ? r : msg_held_directories_response_decode(body->p, body->n, ret);
}

static int respond_to_queries(struct cvfs *fs)
{
    struct buf body cleanup(buf_fini) = {}, held cleanup(buf_fini) = {};
    struct msg_held_directories_response a;
    int r = query_leader(fs, (struct msg_held_directories){}, &body, &a);
    if (r < 0)
        return r;
    for (uint32_t at = 0; at + sizeof(uint64_t) <= a.directories.n; at += sizeof(uint64_t))
        if (cvfs_forget_kernel_holds(fs, get_le64(a.directories.p + at)) &&
            (r = buf_append(&held, a.directories.p + at, sizeof(uint64_t))) < 0)
            return r;
    const struct msg_held_directories m = {.stamp = a.stamp, .held = {(const char *)held.p, (uint32_t)held.n}};
    r = query_leader(fs, m, &body, &a);
    if (r >= 0)
        fs->notify.held.responded = m.stamp;
    return r;
}

/* The thread that tells the leader which of the inodes that it has queried the kernel still holds. After an error,
 * the next renewal of the session wakes it again. */
static void *run(void *arg)
{
    struct cvfs *fs = arg;
    while (thread_rest(&fs->notify.held.thread, UINT64_MAX)) {
        const int r = respond_to_queries(fs);
        if (r < 0)
            log_debug("cannot tell the leader which inodes the kernel holds: %s", cv_error_text(r));
    }
    return NULL;
}

int cvfs_held_start(struct cvfs *fs)
{
    return thread_start(&fs->notify.held.thread, "held", run, fs);
}

void cvfs_held_stop(struct cvfs *fs)
{
    thread_join(&fs->notify.held.thread);
}

void cvfs_held_wake(struct cvfs *fs, uint64_t stamp)
{
    if (stamp != fs->notify.held.responded)
        thread_wake(&fs->notify.held.thread);
}
