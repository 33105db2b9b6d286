/* SPDX-License-Identifier: Apache-2.0 */
/* Waits for write-back, for cv sync flush and cv umount --wait. Only changes from before the start count, so the flush
 * ends even while others keep writing. The ledger keeps the state of that moment (G3 of docs/internals/ledger.md). The
 * flush retries blocked objects once, and fails when only such objects are left. */
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/progress/interrupt.h"
#include "cli/progress/progress.h"
#include "cli/sync/sync.h"

#define POLL_NS     (100 * NS_PER_MS)
#define POLL_SHARE  10             /* the pause is this multiple of a poll's duration */
#define PAUSE_NS    (2 * NS_PER_S) /* the longest pause, unless the poll took longer */
#define WONDER_NS   (5 * NS_PER_S) /* after this time without progress, the flush requests why uploads wait */
#define CAUSES_MAX  8u             /* objects whose dependencies one poll follows */
#define HURRIED_MAX 100u           /* the most files whose write-back delay one poll cancels */
#define CLOSING_NS  (2 * NS_PER_S) /* how long to wait for a close, which a mount reports after close(2) returns */
/* A flush gives up after this time without progress. It outlasts a lease and a fence (the wait after a request with an
 * unknown outcome) at their default lengths. */
#define STALL_NS  (90 * NS_PER_S)
#define BEHIND_NS (15 * NS_PER_S) /* longer than write-back waits between two checks of an inode */

struct left {
    uint64_t files, bytes, blocked, open, running;
};

struct flush {
    struct sync_view *view;
    struct progress progress;
    uint64_t before_ns;
    bool open_files, first;
    struct left left, shown;
    uint64_t work;                  /* the attachments' total of write-back work, to detect progress */
    unsigned causes, hurried;       /* dependencies followed and uploads sped up in this poll */
    bool runs, is_queued;           /* an upload that the flush depends on is running, or waits for a worker */
    char stuck[2 * PATH_MAX + 600]; /* why an upload that the flush depends on cannot proceed */
};

static bool is_skipped(const struct flush *f, const struct sync_object *o)
{
    return o->entry.since_ns > f->before_ns || (o->entry.state == WRITEBACK_OPEN && !f->open_files);
}

/* Requests the immediate upload of one file, without its write-back delay, or even though it is open. This is done file
 * by file, so that files outside the flushed path are not affected. */
static int hurry_one(struct flush *f, const struct sync_object *o)
{
    if (o->entry.state == WRITEBACK_OPEN && !sync_view_is_whole(f->view, o->attachment))
        return sync_control(f->view, o->attachment->attachment, WRITEBACK_SAVE_OPEN, o->entry.inode);
    if (o->entry.reason == REASON_DELAY && o->entry.bytes && !o->entry.removed && f->hurried++ < HURRIED_MAX)
        (void)sync_control(f->view, o->attachment->attachment, WRITEBACK_FLUSH_PART, o->entry.inode);
    return 0;
}

static int note_cause(void *arg, const struct sync_object *o)
{
    struct flush *f = arg;
    f->runs |= o->entry.state == WRITEBACK_ACTIVE;
    f->is_queued |= o->entry.state == WRITEBACK_WAITING && o->entry.reason != REASON_WRITER &&
                    o->entry.reason != REASON_BLOCKED_KEY;
    if (o->entry.state == WRITEBACK_BLOCKED || o->entry.state == WRITEBACK_OPEN)
        snprintf(f->stuck, sizeof(f->stuck), "%s: %s", o->path, o->entry.error ? o->reason : "it is open for writing");
    return 0;
}

static int count_one(void *arg, const struct sync_object *o)
{
    struct flush *f = arg;
    bool blocked = o->entry.state == WRITEBACK_BLOCKED;
    if (is_skipped(f, o)) {
        f->left.open += o->entry.since_ns <= f->before_ns;
        return 0;
    }
    f->left.files++;
    f->left.bytes += o->entry.bytes - o->entry.done_bytes;
    f->left.running += o->entry.state == WRITEBACK_ACTIVE;
    f->left.blocked += blocked && !(f->first && sync_control(f->view, o->attachment->attachment, WRITEBACK_RETRY,
                                                             o->entry.inode) == 0);
    if (o->attachment->paused)
        return -CV_SYNC_PAUSED;
    int r = hurry_one(f, o);
    if (r == 0 && f->view->reasons && o->entry.state == WRITEBACK_WAITING && f->causes++ < CAUSES_MAX)
        r = sync_view_cause(f->view, o, note_cause, f);
    return r ?: interrupted() ? -ECANCELED : 0;
}

static int print_blocked(void *arg, const struct sync_object *o)
{
    struct flush *f = arg;
    if (!is_skipped(f, o) && o->entry.error)
        progress_fail(&f->progress, -(int)o->entry.error, o->path, o->reason);
    return 0;
}

/* Updates the progress. The work may grow, since the files of a renamed directory are queued later. Returns whether
 * anything has changed. */
static bool show(struct flush *f)
{
    const struct left was = f->shown, is = f->left;
    uint64_t files = min(was.files, is.files), bytes = min(was.bytes, is.bytes);
    progress_expect(&f->progress, is.files - files, is.bytes - bytes);
    progress_add(&f->progress, was.files - files, was.bytes - bytes);
    progress_counted(&f->progress);
    f->shown = is;
    return is.files != was.files || is.bytes != was.bytes;
}

/* Returns whether the uploads that this flush depends on advance. A removal also waits for the uploads of other jobs.
 * Their progress then counts as progress of this flush. */
static bool causes_advance(struct flush *f)
{
    const uint64_t before = f->work;
    f->work = 0;
    rec_for_each (writeback_attachment, m, &f->view->attachments)
        f->work += m.uploaded + m.copied + m.deleted + m.sent_bytes;
    return !f->left.blocked && (f->runs || (f->is_queued && f->work != before));
}

static int wait_for_all(struct flush *f)
{
    /* The flush ends only after two polls in a row have found nothing, since a renamed directory may queue its files
     * just after a poll has passed them. */
    bool seemed_done = false;
    uint64_t closed_ns = clock_ns() + CLOSING_NS;
    for (uint64_t moved_ns = clock_ns();; f->first = false) {
        uint64_t began_ns = clock_ns();
        f->left = (struct left){};
        f->view->reasons = began_ns > moved_ns + WONDER_NS;
        f->runs = f->is_queued = false;
        f->causes = f->hurried = 0;
        f->stuck[0] = '\0';
        int r = sync_view_renew(f->view);
        if (r == 0)
            r = sync_view_each(f->view, count_one, f);
        if (r < 0)
            return r;
        const uint64_t now = clock_ns(), took_ns = now - began_ns, longest_ns = max((uint64_t)PAUSE_NS, took_ns);
        const uint64_t pause_ns = min(max((uint64_t)POLL_NS, took_ns * POLL_SHARE), longest_ns);
        const bool advances = causes_advance(f);
        moved_ns = show(f) || f->left.running || advances ? now : moved_ns;
        if (!f->left.files && seemed_done && (!f->left.open || began_ns > closed_ns))
            return 0;
        seemed_done = !f->left.files;
        if (f->left.blocked && (f->left.blocked == f->left.files || now > moved_ns + BEHIND_NS))
            return -CV_DIRTY;
        if (now > moved_ns + STALL_NS && !f->view->cli->timeout_ms)
            return -ETIME;
        while (clock_ns() < now + pause_ns && !interrupted())
            usleep(POLL_NS / 1000);
    }
}

/* Tells the leader to begin the uploads now. A failure is ignored, since it only makes the wait longer: a read-only key
 * may not send the request. */
static void request_flush(struct sync_view *v, const struct rec_writeback_attachment *m)
{
    (void)sync_control(v, m->attachment, sync_view_is_whole(v, m) ? WRITEBACK_FLUSH : WRITEBACK_FLUSH_PART, 0);
}

int sync_flush(struct cli *cli, const char *argument, unsigned flags)
{
    const bool open_files = flags & FLUSH_OPEN_FILES;
    struct sync_view v cleanup(sync_view_fini) = {.calls_in = true};
    int r = 0, status = sync_view_open(&v, cli, argument);
    if (status != CLI_OK)
        return status;
    v.calls_in = false;
    rec_for_each (writeback_attachment, m, &v.attachments)
        if (m.pending && !m.paused)
            request_flush(&v, &m);
    /* The flush waits for the changes up to the leader's time. Fetch that time again after the flush requests, so that
     * it is no earlier than the start of the flush that the ledger has recorded. */
    r = sync_view_renew(&v);
    if (r < 0)
        return cli_fail(cli, r, NULL, "ask what is unsaved");
    struct flush f = {.view = &v, .before_ns = v.now_ns, .open_files = open_files, .first = true};
    rec_for_each (writeback_attachment, m, &v.attachments)
        if (r == 0 && open_files && sync_view_is_whole(&v, &m))
            r = sync_control(&v, m.attachment, WRITEBACK_SAVE_OPEN, 0);
    if (r < 0)
        return cli_fail(cli, r, NULL, "save the open files");
    progress_start(&f.progress, cli, "save", NULL);
    r = wait_for_all(&f);
    if (r == -CV_DIRTY)
        (void)sync_view_each(&v, print_blocked, &f);
    status = progress_end(&f.progress);
    if (f.left.open)
        cli_say(cli, "files left out because they are open for writing: %" PRIu64 "\n  try: cv sync flush --open\n",
                f.left.open);
    if (r < 0 && f.stuck[0])
        cli_say(cli, "it waits for %s\n", f.stuck);
    if (r == -ETIME)
        return cli_fail(cli, r, "cv sync status, cv health", "nothing was saved for %d s", (int)(STALL_NS / NS_PER_S));
    if (r < 0 && r != -ECANCELED)
        return cli_fail(cli, r, r == -CV_DIRTY ? "cv sync errors" : NULL, "save :%s", v.path[0] ? v.path : "/");
    if (r == 0 && status == CLI_OK && flags & FLUSH_FOR_READERS)
        return sync_await_removed(&v);
    return r < 0 ? CLI_FAILED : status;
}
