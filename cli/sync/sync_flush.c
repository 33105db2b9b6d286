/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Waits for write-back: cv sync flush and cv umount --wait. Only changes from before the start count, so it ends while others
 * keep writing. It retries blocked objects once, and fails when only such objects are left.
 */
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/progress/interrupt.h"
#include "cli/progress/progress.h"
#include "cli/sync/sync.h"

#define LOOK_NS    (100 * NS_PER_MS)
#define LOOK_SHARE 10              /* it pauses so many times as long as a look took */
#define CLOSING_NS (2 * NS_PER_S)  /* a mount tells of a close after close(2) has returned */
#define STALL_NS   (90 * NS_PER_S) /* longer than a lease and a fence of the default length */
#define BEHIND_NS  (15 * NS_PER_S) /* longer than write-back waits between two looks at an inode */

struct left {
    uint64_t files, bytes, blocked, open, running;
};

struct flush {
    struct sync_view *view;
    struct progress progress;
    uint64_t before_ns;
    bool open_files, first;
    struct left left, shown;
};

static bool is_skipped(const struct flush *f, const struct sync_object *o)
{
    return o->entry.since_ns > f->before_ns || (o->entry.state == WRITEBACK_OPEN && !f->open_files);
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
    return interrupted() ? -ECANCELED : 0;
}

static int tell_blocked(void *arg, const struct sync_object *o)
{
    struct flush *f = arg;
    if (!is_skipped(f, o) && o->entry.error)
        progress_fail(&f->progress, -(int)o->entry.error, o->path, o->reason);
    return 0;
}

/* The work may grow: the files of a renamed directory are queued later. Returns whether anything has changed. */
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

static int wait_for_all(struct flush *f)
{
    /* The end takes two looks in a row: a renamed directory may queue its files behind one look. */
    bool seemed_done = false;
    uint64_t closed_ns = clock_ns() + CLOSING_NS;
    for (uint64_t moved_ns = clock_ns();; f->first = false) {
        uint64_t began_ns = clock_ns();
        f->left = (struct left){0};
        int r = sync_view_renew(f->view);
        if (r == 0)
            r = sync_view_each(f->view, count_one, f);
        if (r < 0)
            return r;
        uint64_t now = clock_ns(), pause_ns = max((uint64_t)LOOK_NS, (now - began_ns) * LOOK_SHARE);
        moved_ns = show(f) || f->left.running ? now : moved_ns;
        if (!f->left.files && seemed_done && (!f->left.open || began_ns > closed_ns))
            return 0;
        seemed_done = !f->left.files;
        if (f->left.blocked && (f->left.blocked == f->left.files || now > moved_ns + BEHIND_NS))
            return -CV_DIRTY;
        if (now > moved_ns + STALL_NS && !f->view->cli->timeout_ms)
            return -ETIME;
        while (clock_ns() < now + pause_ns && !interrupted())
            usleep(LOOK_NS / 1000);
    }
}

int sync_flush(struct cli *cli, const char *argument, bool open_files)
{
    struct sync_view v cleanup(sync_view_fini) = {.calls_in = true};
    int r = 0, status = sync_view_open(&v, cli, argument);
    if (status != CLI_OK)
        return status;
    v.calls_in = false;
    struct flush f = {.view = &v, .before_ns = v.now_ns, .open_files = open_files, .first = true};
    rec_for_each (writeback_attachment, m, &v.attachments)
        if (r == 0 && open_files)
            r = sync_control(&v, m.attachment, WRITEBACK_SAVE_OPEN, 0);
    if (r < 0)
        return cli_fail(cli, r, NULL, "save the open files");
    rec_for_each (writeback_attachment, m, &v.attachments)
        if (m.pending &&
            !m.paused) /* an older master refuses this, and a key for reading may not ask. Then it only takes longer */
            (void)sync_control(&v, m.attachment, WRITEBACK_FLUSH, 0);
    progress_start(&f.progress, cli, "save", NULL);
    r = wait_for_all(&f);
    if (r == -CV_DIRTY)
        (void)sync_view_each(&v, tell_blocked, &f);
    status = progress_end(&f.progress);
    if (f.left.open)
        cli_say(cli, "files left out because they are open for writing: %" PRIu64 "\n  try: cv sync flush --open\n",
                f.left.open);
    if (r == -ETIME)
        return cli_fail(cli, r, "cv sync status, cv health", "nothing was saved for %d s", (int)(STALL_NS / NS_PER_S));
    if (r < 0 && r != -ECANCELED)
        return cli_fail(cli, r, r == -CV_DIRTY ? "cv sync errors" : NULL, "save :%s", v.path[0] ? v.path : "/");
    return r < 0 ? CLI_FAILED : status;
}
