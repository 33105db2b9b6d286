/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renews a task's lease, feeds its upload with the file's bytes, and reports to the leader. If a worker dies, another
 * one continues its uploads after twice the time of the parameter fence. If a close with --rw is waiting for the
 * upload, it continues after 8 s. It sends only the missing parts.
 */
#include "worker/writeback/writeback_lease.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "attachment/early_upload.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"

#define REPORT_NS      (60 * NS_PER_S)
#define RENEW_MAX_MS   2000u
#define REQUEST_NS     (30 * NS_PER_S)
#define RESPONSE_MS    30000u /* a store's silence of this length ends an attempt; a copy may take minutes */
#define WATCH_NS       (100 * NS_PER_MS)
#define WATCH_BUSY_NS  (20 * NS_PER_MS) /* between queries to the leader while writers are changing the file */
#define FOLLOW_NS      (10 * NS_PER_S)
#define PARTS_A_REPORT 256u

/* ---- the store -------------------------------------------------------------------------------------------------- */

static void got_store(struct attachment_wait *w, int result, struct ufs *u, bool early)
{
    struct task *t = container_of(w, struct task, attachment_wait);
    t->cancelled |= clock_ns() >= t->lease_until_ns;
    if (result < 0 || t->cancelled)
        return task_fail(t, result, "the worker cannot open the store: see its log");
    t->op =
        (struct ufs_op){.deadline_ns = clock_ns() + REQUEST_NS, .response_ms = RESPONSE_MS, .watch = &t->store_watch};
    t->upload.watch = &t->store_watch;
    t->in_op = true;
    t->next(t, u);
}

void task_with_store(struct task *t, void (*next)(struct task *, struct ufs *))
{
    assert(!t->ending && !t->in_upload);
    t->next = next;
    t->attachment_wait.done = got_store;
    worker_attachments_get(t->tasks->o->attachments, t->tasks->attachment, &t->attachment_wait);
}

void task_change(struct task *t, struct ufs *u, const struct ufs_write *w, void (*done)(struct ufs_op *))
{
    struct ufs_write watched = *w;
    watched.in_doubt = &t->upload.in_doubt;
    ufs_write(u, &t->op, &watched, done);
}

struct task *task_op_ended(struct ufs_op *op)
{
    struct task *t = container_of(op, struct task, op);
    t->in_op = false;
    return t;
}

/* ---- the leader ------------------------------------------------------------------------------------------------- */

static struct wire_list next_parts(struct task *t, struct buf *list)
{
    const struct ufs_part *parts = (const void *)t->parts.p;
    size_t all = t->parts.n / sizeof(*parts);
    uint32_t count = 0;
    for (size_t n = 0; n < all && n < PARTS_A_REPORT; n++) {
        t->parts_reported %= all;
        const struct ufs_part *p = &parts[t->parts_reported++];
        count +=
            rec_writeback_part_append(list, &(struct rec_writeback_part){p->number, p->size, text_of(p->etag)}) == 0;
    }
    return wire_list_of(list, count);
}

static void send_report(struct task *t, struct worker_call *call, uint8_t outcome)
{
    const struct ufs_upload *up = &t->upload;
    /* For a gateway's PUT, count half of the bytes read as sent, since a part can be read twice. A part of the client's
     * size may take minutes, and waiting callers need to see progress. */
    const uint64_t sent_bytes =
        t->segments.sent_bytes + max(up->sent_bytes, t->description.n ? min(t->cow.read_bytes / 2, t->what.size) : 0);
    const uint64_t progress_ns = t->store_watch.progress_ns;
    struct buf parts cleanup(buf_fini) = {};
    char upload_id[UFS_UPLOAD_ID_MAX];
    const char *mark = t->began_early && *up->upload_id ? WRITEBACK_EARLY_ID : "";
    if (snprintf(upload_id, sizeof(upload_id), "%s%s", mark, up->upload_id) >= (int)sizeof(upload_id))
        upload_id[0] = '\0'; /* report no id if it does not fit: writeback_sweep.c finds the upload by listing */
    const struct msg_writeback_report m = {
        .worker = t->tasks->o->core->worker,
        .attachment = t->tasks->attachment,
        .inode = t->what.inode,
        .task_id = t->what.task_id,
        .step = t->what.step,
        .outcome = outcome,
        .error = (uint32_t)-t->error,
        .message = text_of(t->message),
        .object = {text_of(t->key), text_of(up->identity.etag), up->identity.size, up->identity.mtime_ns},
        .upload_id = text_of(upload_id),
        .sent_bytes = S_ISREG(t->what.mode) ? sent_bytes : 0,
        .done_bytes = sent_bytes + t->segments.copied_bytes + up->copied_bytes + up->resumed_bytes,
        .parts = up->parts,
        .parts_done = up->parts_done,
        .part_list = outcome != WRITEBACK_READ && up->upload_id[0] ? next_parts(t, &parts) : (struct wire_list){},
        .took_ms = (clock_ns() - t->began_ns) / NS_PER_MS,
        .read_bytes = t->cow.read_bytes,
        .copied_first = t->cow.copied_first,
        .copied_end = t->cow.copied_end,
        .in_doubt = up->in_doubt,
        .idle_ms = (uint32_t)((clock_ns() - max(progress_ns, t->began_ns)) / NS_PER_MS + 1),
    };
    /* Keep retrying: a lost report would fail a close, or block the object until the fence ends. */
    call->patient = true;
    worker_master_call(t->tasks->o->master, call, MSG_writeback_report, msg_writeback_report_desc(), &m,
                       clock_ns() + REPORT_NS);
}

static void free_when_quiet(struct task *t)
{
    struct writeback_tasks *tasks = t->tasks;
    if (!t->reported || t->renewing || t->watching)
        return;
    assert(!t->cow.file && !loop_timer_running(&t->watch_timer) && !loop_timer_running(&t->lease_timer));
    list_remove(&t->link);
    buf_fini(&t->bytes);
    buf_fini(&t->description);
    buf_fini(&t->parts);
    buf_fini(&t->known);
    free(t);
    tasks->ended(tasks);
}

void task_cancel(struct task *t)
{
    t->cancelled = true;
    if (t->in_upload)
        ufs_upload_cancel(&t->upload);
    else if (t->in_op)
        ufs_cancel(&t->op);
}

static void lease_ended(struct loop_timer *timer)
{
    task_cancel(container_of(timer, struct task, lease_timer));
}

static void lease_from(struct task *t, uint64_t requested_ns)
{
    struct loop *loop = t->tasks->o->loop;
    t->lease_until_ns = requested_ns + t->what.lease_ms * NS_PER_MS;
    loop_timer_start(loop, &t->lease_timer, t->lease_until_ns);
    loop_timer_start(loop, &t->renew_timer, requested_ns + min(t->what.lease_ms / 4, RENEW_MAX_MS) * NS_PER_MS);
}

static void renewed(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct task *t = container_of(call, struct task, renewal);
    struct msg_writeback_report_response a;
    t->renewing = false;
    t->awaited = result == 0 && msg_writeback_report_response_decode(f->body, f->header.body_len, &a) == 0 && a.awaited;
    if (t->reporting)
        free_when_quiet(t);
    else if (result == 0)
        lease_from(t, t->renewal_ns);
    else
        task_cancel(t);
}

void task_renew(struct task *t)
{
    if (t->renewing)
        return;
    t->renewing = true;
    t->renewal_ns = clock_ns();
    t->renewal = (struct worker_call){.done = renewed};
    send_report(t, &t->renewal, WRITEBACK_RUNNING);
}

static void renew_fired(struct loop_timer *timer)
{
    task_renew(container_of(timer, struct task, renew_timer));
}

/* ---- the end ---------------------------------------------------------------------------------------------------- */

static void reported(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct task *t = container_of(call, struct task, report);
    t->reported = true;
    free_when_quiet(t);
}

static void report(struct writeback_request *q)
{
    struct task *t = container_of(q, struct task, file_request);
    loop_timer_stop(t->tasks->o->loop, &t->renew_timer);
    loop_timer_stop(t->tasks->o->loop, &t->lease_timer);
    assert(!t->reporting && t->tasks->count && t->tasks->large >= (t->large ? 1u : 0u));
    t->tasks->count--;
    t->tasks->large -= t->large;
    t->tasks->heavy -= t->heavy;
    t->reporting = true;
    if (t->error && !(t->what.flags & WRITEBACK_AGAIN) && t->message[0])
        log_warn(t->error, "write back inode %llu: %s", (unsigned long long)t->what.inode, t->message);
    t->report.done = reported;
    send_report(t, &t->report, t->outcome);
}

void task_note(struct task *t, int error, const char *message)
{
    t->error =
        t->what.flags & WRITEBACK_EARLY || t->cancelled || t->changed || error == -ECANCELED || error == -CV_STOPPING
            ? 0
            : error;
    snprintf(t->message, sizeof(t->message), "%s", t->error ? message : "");
}

static void close_file(struct writeback_cow *s)
{
    struct task *t = container_of(s, struct task, cow);
    t->file_request = (struct writeback_request){{.op = CURVINE_RELEASE, .file = t->file}, report};
    if (t->file)
        writeback_reader_submit(t->tasks->reader, &t->file_request);
    else
        report(&t->file_request);
}

void task_end(struct task *t, enum writeback_outcome outcome)
{
    assert(!t->ending && outcome >= WRITEBACK_DONE && !t->in_upload);
    t->outcome = (uint8_t)outcome;
    t->ending = true;
    loop_timer_stop(t->tasks->o->loop, &t->watch_timer);
    if (t->refreshes_size)
        writeback_reader_cancel(&t->file_request);
    else
        writeback_cow_stop(&t->cow, close_file);
}

void task_fail(struct task *t, int error, const char *message)
{
    task_note(t, error, message);
    task_end(t, WRITEBACK_FAILED);
}

/* ---- the hold --------------------------------------------------------------------------------------------------- */

bool task_is_unchanged(struct ufs_upload *up, uint64_t offset, uint64_t n)
{
    const struct rec_writeback_task *w = &container_of(up, struct task, upload)->what;
    if (!n || offset + n > w->base_bytes)
        return false;
    for (uint64_t b = offset >> w->block_shift; b <= (offset + n - 1) >> w->block_shift; b++)
        if (b / 8 < w->written.n && (uint8_t)w->written.p[b / 8] >> b % 8 & 1)
            return false;
    return true;
}

/* Does the store have the bytes at index * part_bytes? A part of the tail spans several indexes. */
static bool store_has_part(struct task *t, uint64_t index)
{
    const struct ufs_upload *up = &t->upload;
    const struct ufs_part *parts = (const void *)t->parts.p;
    const uint64_t offset = index * t->part_bytes;
    const bool is_in_tail = up->head_parts && index >= up->head_parts;
    const uint64_t before =
        is_in_tail ? up->head_parts + (index - up->head_parts) / (up->tail_part_bytes / t->part_bytes) : index;
    for (size_t n = 0; n < t->parts.n / sizeof(*parts); n++)
        if (parts[n].number == before + 1)
            return true;
    return t->copies_parts && task_is_unchanged(&t->upload, offset, min(t->part_bytes, t->what.size - offset));
}

/* Will the upload still read these bytes? A wrong "no" is safe: it only makes the upload fail. */
static bool will_read(struct writeback_cow *s, uint64_t offset, uint64_t n)
{
    struct task *t = container_of(s, struct task, cow);
    for (uint64_t part = offset / t->part_bytes; part <= (offset + n - 1) / t->part_bytes; part++)
        if (!store_has_part(t, part))
            return true;
    return false;
}

/* Extends a running upload that began before the file's close to the file's new size. Otherwise the new parts would
 * wait for the slowest part of this attempt. The attempt may cover more bytes if the file is closed and a part fits
 * into the upload buffer (ufs_window), since such a part always gets an ETag that we recognise. If those parts need not
 * be read again, only time limits the attempt: a flush of the open file has to wait for its end. */
static void follow_growth(struct task *t)
{
    if (!t->in_upload || !t->upload.share_bytes || t->what.flags & WRITEBACK_HELD)
        return;
    const bool fits = t->part_bytes <= bound(ufs_window);
    const bool is_unlimited = fits && t->upload.only_grew && clock_ns() < t->began_ns + FOLLOW_NS;
    const uint64_t end = is_unlimited ? UINT64_MAX : early_upload_end(t->upload.resumed_bytes, fits && t->closed_size);
    const uint64_t size = min(curvine_file_size(t->file), end);
    ufs_upload_grow(&t->upload, size == t->closed_size ? size : size - size % t->part_bytes);
    t->what.size = t->cow.size = t->upload.size;
}

static void size_known(struct writeback_request *q)
{
    struct task *t = container_of(q, struct task, file_request);
    t->refreshes_size = false;
    t->ending ? writeback_cow_stop(&t->cow, close_file) : follow_growth(t);
}

/* Fetches the file's size with an empty read. The library learns a new size only with a read, and all parts may be in
 * memory. */
static void refresh_size(struct task *t)
{
    if (t->refreshes_size)
        return;
    t->refreshes_size = true;
    t->file_request = (struct writeback_request){{.op = CURVINE_READ, .file = t->file}, size_known};
    writeback_reader_submit(t->tasks->reader, &t->file_request);
}

static void watched(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct task *t = container_of(call, struct task, watch);
    struct msg_writeback_report_response a = {};
    t->watching = false;
    if (t->ending)
        return free_when_quiet(t);
    if (result == 0)
        result = msg_writeback_report_response_decode(f->body, f->header.body_len, &a);
    const bool holds = t->what.flags & WRITEBACK_HELD;
    loop_timer_start(t->tasks->o->loop, &t->watch_timer,
                     clock_ns() + (holds && a.wanted_end ? WATCH_BUSY_NS : WATCH_NS));
    if (result < 0 || (holds && a.changed))
        return;
    if (holds)
        return writeback_cow_want(&t->cow, a.wanted_first, a.wanted_end);
    t->closed_size = a.wanted_end;
    if (!a.changed)
        refresh_size(t);
    else if (*t->upload.upload_id) /* cancel only an upload whose id is known, or it would stay open */
        task_cancel(t);
}

static void watch(struct loop_timer *timer)
{
    struct task *t = container_of(timer, struct task, watch_timer);
    if (t->watching)
        return;
    t->watching = true;
    t->watch = (struct worker_call){.done = watched};
    send_report(t, &t->watch, WRITEBACK_READ);
}

static void blocks_copied(struct writeback_cow *s)
{
    struct task *t = container_of(s, struct task, cow);
    loop_timer_start(t->tasks->o->loop, &t->watch_timer, clock_ns());
}

/* ---- the content ------------------------------------------------------------------------------------------------ */

struct reading {
    struct cow_read read;
    int result;
    struct writeback_waiter waiter;
    struct worker_call call;
    struct task *task;
    struct ufs_read *rd;
};

static void read_checked(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct reading *x = container_of(call, struct reading, call);
    struct task *t = x->task;
    struct ufs_read *rd = x->rd;
    struct msg_writeback_report_response a = {};
    int got = x->result;
    free(x);
    if (result == 0)
        result = msg_writeback_report_response_decode(f->body, f->header.body_len, &a);
    t->changed |= a.changed || got == -ESTALE;
    if (result == 0)
        result = t->changed ? -ECANCELED : got;
    if (result < 0)
        snprintf(rd->message, sizeof(rd->message), "cannot read the file: %s; see cv why PATH", cv_error_text(result));
    t->read_failed |= result < 0;
    t->read_some |= result == 0;
    rd->done(rd, result);
}

/* After a read, the leader has to confirm that the file is unchanged. One confirmation at the end covers a series of
 * reads. */
static void read_done(struct cow_read *read, int result)
{
    struct reading *x = container_of(read, struct reading, read);
    struct ufs_read *rd = x->rd;
    rd->is_summed = rd->sum && result == 0 && read->request.was_near;
    if (result == 0)
        follow_growth(x->task);
    if (result == 0 && rd->after) {
        free(x);
        return rd->done(rd, 0);
    }
    x->result = result;
    x->call.done = read_checked;
    send_report(x->task, &x->call, WRITEBACK_READ);
}

static void read_now(struct writeback_waiter *waiter)
{
    struct reading *x = container_of(waiter, struct reading, waiter);
    struct ufs_read *rd = x->rd;
    rd->cancel = NULL;
    if (waiter->bytes)
        return writeback_cow_read(&x->task->cow, &x->read);
    free(x);
    rd->done(rd, -ECANCELED);
}

static void read_cancel(struct ufs_read *rd)
{
    struct reading *x = rd->state;
    x->waiter.at_once = true;
    x->waiter.bytes = 0;
}

static void sum_read(struct cow_read *read)
{
    struct ufs_read *rd = container_of(read, struct reading, read)->rd;
    if (rd->sum)
        rd->sum(rd);
}

/* Allocates the state of one read. Without memory, it fails the read and returns NULL. */
static struct reading *reading_new(struct task *t, struct ufs_read *rd)
{
    assert(t->in_upload && t->file);
    struct reading *x = malloc(sizeof(*x));
    if (x)
        *x = (struct reading){
            .task = t, .rd = rd, .read = {t->segments.offset + rd->offset, rd->n, rd->p, read_done, sum_read}};
    else
        rd->done(rd, -ENOMEM);
    return x;
}

static void unpaced_read(struct ufs_source *source, struct ufs_read *rd)
{
    struct reading *x = reading_new(container_of(source, struct task, unpaced), rd);
    if (x)
        writeback_cow_read(&x->task->cow, &x->read);
}

/* Reads file data for a request to the store. Only the request's first read waits for the bandwidth limit, because a
 * store closes a connection that pauses. */
static void source_read(struct ufs_source *source, struct ufs_read *rd)
{
    struct task *t = container_of(source, struct task, source);
    if (rd->before)
        return unpaced_read(&t->unpaced, rd);
    struct reading *x = reading_new(t, rd);
    if (!x)
        return;
    /* A read of an unchanged part shows that the store has refused to copy it, so stop counting on such copies. */
    t->copies_parts = t->copies_parts && !store_has_part(t, rd->offset / t->part_bytes);
    x->waiter = (struct writeback_waiter){
        .bytes = rd->n + rd->after, .at_once = rd->offset % t->part_bytes != 0, .go = read_now};
    rd->state = x;
    rd->cancel = read_cancel;
    writeback_pace_wait(t->tasks->pace, &x->waiter);
}

void task_source_start(struct task *t)
{
    assert(t->part_bytes && !t->cow.live);
    t->source.read = source_read;
    t->unpaced.read = unpaced_read;
    /* Reads of the file count as local only if it has no base object in the store, since a read of that object may cost
     * a GET. */
    t->source.is_near = t->unpaced.is_near = !t->what.base.key.n;
    t->cow = (struct writeback_cow){.reader = t->tasks->reader,
                                    .live = t->file,
                                    .inode = t->what.inode,
                                    .size = t->what.size,
                                    .block_shift = t->what.block_shift,
                                    .will_read = will_read,
                                    .copied = blocks_copied};
    if (t->what.flags & (WRITEBACK_HELD | WRITEBACK_EARLY))
        loop_timer_start(t->tasks->o->loop, &t->watch_timer, clock_ns() + WATCH_BUSY_NS);
}

static bool is_awaited(struct ufs_watch *watch)
{
    return container_of(watch, struct task, store_watch)->awaited;
}

void task_lease_start(struct task *t, uint64_t requested_ns)
{
    t->awaited = true; /* assume that a program waits, until the first renewal says otherwise */
    t->store_watch.is_awaited = is_awaited;
    loop_timer_init(&t->watch_timer, watch);
    loop_timer_init(&t->renew_timer, renew_fired);
    loop_timer_init(&t->lease_timer, lease_ended);
    lease_from(t, requested_ns);
}
