/* SPDX-License-Identifier: Apache-2.0 */
/* Exports files to their attachment's own bucket. Write-back does the uploads, so this job only moves each file to the
 * front of its queue, and waits for it. */
#include "base/error.h"
#include "client/rpc/client_query.h"
#include "job/job_pass.h"
#include "wire/writeback_flags.h"

static int export_begin(void *pass, struct job_item *item)
{
    struct job_pass *p = pass;
    struct msg_writeback_wait m = {.head = client_thread_head(), .inode = item->inode, .flags = WRITEBACK_HURRY};
    for (; !*client_thread.give_up; m.flags = 0) {
        struct buf body cleanup(buf_fini) = {};
        struct msg_writeback_wait_response a;
        int r = client_query(p->cv, MSG_writeback_wait, msg_writeback_wait_desc(), &m, 0, &body);
        r = r ? r : msg_writeback_wait_response_decode(body.p, body.n, &a);
        if (r == -ENODATA)
            return job_run_note(p->run, item, r, "its attachment does not write to a bucket: name one with --to URI");
        if (r < 0 || a.done)
            return r;
        if (a.error)
            return job_run_note(p->run, item, -(int)a.error, TEXT_FMT, TEXT_ARG(a.message));
        m.hurried_ns = a.hurried_ns;
    }
    return -ECANCELED;
}

const struct job_steps job_export_steps = {.walk = job_listed_walk, .begin = export_begin};
