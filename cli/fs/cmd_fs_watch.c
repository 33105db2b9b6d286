/* SPDX-License-Identifier: Apache-2.0 */
/* cv fs watch prints the changes that any host makes below a path. It holds leases as a mount does, and checks each
 * name for which the master sends a change notice. It also lists everything periodically. That renews the leases. It
 * also finds changes in a bucket, and in a directory that gets no lease because it has changed while too many clients
 * shared it. */
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/printable.h"
#include "cli/fs/watch.h"
#include "cli/rpc/connect.h"
#include "client/cache/client_listen.h"

#define AGAIN_MS (LEASE_TERM_MS / 2)
#define ENOUGH   (-EPIPE) /* ends the command without an error, as a closed pipe does */

struct feed {
    struct watch watch;
    struct cli *cli;
    char root[PATH_MAX];
    bool once;

    struct client_listener listener;
    int wake_fd;
    pthread_mutex_t lock; /* guards the notices */
    struct notices {
        struct buf list; /* the pending notices, as rec_notice */
        uint32_t count;
        bool missed;
    } notices;
};

static uint64_t on_changed(struct client_listener *l, const struct rec_notice *n)
{
    struct feed *f = container_of(l, struct feed, listener);
    struct notices *s = &f->notices;
    pthread_mutex_lock(&f->lock);
    if (!s->count && !s->missed)
        eventfd_write(f->wake_fd, 1);
    s->missed = s->missed || n->kind == NOTICE_ALL || s->list.n >= bound(meta_notice_bytes) ||
                rec_notice_append(&s->list, n) < 0;
    s->count++;
    pthread_mutex_unlock(&f->lock);
    return 0;
}

static int print_event(struct watch *w, enum watch_event event, const char *below, const struct curvine_attr *attr)
{
    static const char *const names[] = {"created", "modified", "attributes", "deleted"};
    const struct feed *f = container_of(w, struct feed, watch);
    char *path cleanup(freep) = NULL;
    if (asprintf(&path, ":%s%s", f->root, *below || *f->root ? below : "/") < 0)
        return -ENOMEM;
    char *printable cleanup(freep) = out_printable(path);
    if (!printable)
        return -ENOMEM;
    if (f->cli->form == OUT_AS_JSON || f->cli->form == OUT_AS_YAML) { /* one line for each event */
        json_t *line = json_pack("{s:s, s:s, s:b, s:I, s:I}", "event", names[event], "path",
                                 out_is_utf8(path) ? path : printable, "directory", S_ISDIR(attr->mode), "size",
                                 (json_int_t)attr->size, "inode", (json_int_t)attr->inode);
        fputs(f->cli->form == OUT_AS_YAML ? "- " : "", stdout);
        json_dumpf(line, stdout, 0);
        json_decref(line);
        putchar('\n');
    } else {
        print_text(stdout, "%-10s %s\n", names[event], printable);
    }
    if (f->once)
        w->report = NULL;
    return fflush(stdout) != 0 ? -errno : f->once ? ENOUGH : 0;
}

/* Checks the names in the pending notices. Returns 1 if notices were missed. */
static int check_notices(struct feed *f)
{
    eventfd_t ignored;
    pthread_mutex_lock(&f->lock);
    struct notices s = f->notices;
    f->notices = (struct notices){};
    eventfd_read(f->wake_fd, &ignored);
    pthread_mutex_unlock(&f->lock);
    int r = s.missed;
    const struct wire_list list = wire_list_of(&s.list, s.missed ? 0 : s.count);
    rec_for_each (notice, n, &list)
        if (r == 0)
            r = n.kind == NOTICE_NAME ? watch_check_name(&f->watch, n.inode, n.name)
                                      : watch_check_inode(&f->watch, n.inode);
    buf_fini(&s.list);
    return r;
}

static int follow(struct feed *f)
{
    int r = 0;
    for (uint64_t again_ms = clock_ms() + AGAIN_MS; r == 0 && f->watch.root;) {
        struct pollfd fds[] = {{.fd = f->wake_fd, .events = POLLIN}, {.fd = STDOUT_FILENO}};
        if (poll(fds, array_size(fds), (int)(again_ms - min(again_ms, clock_ms()))) > 0 && fds[1].revents)
            return ENOUGH;
        r = check_notices(f);
        if (r > 0 || (r == 0 && clock_ms() >= again_ms)) {
            r = watch_check_all(&f->watch);
            again_ms = clock_ms() + AGAIN_MS;
        }
    }
    return r;
}

static int run(struct feed *f, const struct curvine_attr *root)
{
    int wake_fd cleanup(closep) = f->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int r = wake_fd < 0 ? -errno : watch_init(&f->watch, root);
    client_listen(f->watch.cv, &f->listener);
    if (r == 0)
        r = watch_check_all(&f->watch);
    if (r == 0) {
        cli_say(f->cli, "watching %u names\n", f->watch.by_name.count);
        f->watch.report = print_event;
        r = follow(f);
    }
    client_listen(f->watch.cv, NULL);
    watch_fini(&f->watch);
    buf_fini(&f->notices.list);
    return r;
}

int cmd_fs_watch(struct cli *cli, int argc, char **argv)
{
    struct feed f = {.cli = cli, .listener.changed = on_changed, .lock = PTHREAD_MUTEX_INITIALIZER};
    f.watch.recursive = cli_flag(cli, "recursive");
    f.once = cli_flag(cli, "once");
    if (argc != 1)
        return cli_usage(cli, "takes one path");
    struct curvine *cv cleanup(curvine_closep) = NULL;
    int status = cli_any_path(cli, argv[0], f.root, sizeof(f.root));
    if (status != CLI_OK || (status = cli_connect(cli, &cv)) != CLI_OK)
        return status;
    struct curvine_attr root;
    int r = curvine_stat(cv, f.root, CURVINE_FOLLOW, &root);
    for (size_t n = strlen(f.root); n && f.root[n - 1] == '/';)
        f.root[--n] = 0;
    f.watch.cv = cv;
    if (r == 0)
        r = run(&f, &root);
    return r == 0 || r == ENOUGH ? CLI_OK : cli_fail_path(cli, r, "watch", *f.root ? f.root : "/");
}
