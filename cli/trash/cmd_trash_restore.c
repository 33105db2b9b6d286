/* SPDX-License-Identifier: Apache-2.0 */
/* cv trash restore brings removed files back from the trash, using the newest entry of each path. Directories go first,
 * one by one, and a thread pool restores the files. Nothing is overwritten, so after an interruption the same command
 * does the rest. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/thread_pool.h"
#include "cli/progress/interrupt.h"
#include "cli/progress/progress.h"
#include "cli/rpc/paths.h"
#include "cli/trash/trash.h"
#include "client/rpc/client_query.h"

#define THREADS 32

struct restore {
    struct trash *t;
    struct rec_attachment attachment;
    char to[PATH_MAX];
    struct progress progress;
    struct thread_pool pool;
    struct buf directory; /* the path of the last directory looked up; the next field caches its inode */
    uint64_t directory_inode;
    _Atomic uint64_t taken; /* entries not restored because their name exists */
};

struct task {
    struct restore *restore;
    const struct trash_entry *entry;
    struct msg_trash_restore message;
    struct thread_task task;
    char path[]; /* the destination */
};

static int by_path_newest_first(const void *pa, const void *pb)
{
    const struct trash_entry *a = pa, *b = pb;
    int order = strcmp(a->path, b->path);
    return order ? order : (a->removed_ns < b->removed_ns) - (a->removed_ns > b->removed_ns);
}

/* Keeps the newest entry of each selected path, and the removed directories above them. Returns false if none is
 * selected. */
static bool choose(const struct trash *t, struct trash_entries *l)
{
    size_t chosen = 0;
    bool any = false;
    if (l->count)
        qsort(l->all, l->count, sizeof(*l->all), by_path_newest_first);
    for (size_t i = 0; i < l->count; i++) {
        const struct trash_entry e = l->all[i];
        bool meant = trash_is_meant(t, &e);
        bool above = !t->to && S_ISDIR(e.mode) && strcmp(t->path, e.path) != 0 &&
                     path_is_within(text_of(t->path), text_of(e.path));
        any |= meant;
        if ((meant || above) && (!chosen || strcmp(l->all[chosen - 1].path, e.path) != 0))
            l->all[chosen++] = e;
        else
            free(e.path);
    }
    l->count = chosen;
    return any;
}

/* Looks up a directory without following symlinks. Otherwise a user could replace the directory by a symlink, and
 * receive the restored files of others. */
static int find_directory(struct restore *x, struct text path, uint64_t *ret)
{
    const struct text last = {(const char *)x->directory.p, (uint32_t)x->directory.n};
    bool below_last = last.n && path_is_within(path, last);
    uint64_t inode = below_last ? x->directory_inode : x->attachment.inode;
    for (uint32_t at = below_last ? last.n : x->attachment.path.n; at < path.n;) {
        const struct curvine_text name = {path.p + at + 1, (uint32_t)strcspn(path.p + at + 1, "/")};
        struct curvine_request q = {.op = CURVINE_LOOKUP, .caller = &x->t->caller, .inode = inode, .name = name};
        int r = curvine_run(x->t->cv, &q);
        if (r < 0)
            return r;
        inode = q.attr.inode;
        at += name.n + 1;
    }
    *ret = x->directory_inode = inode;
    x->directory.n = 0;
    return buf_append(&x->directory, path.p, path.n);
}

static void task_run(struct thread_task *task)
{
    struct task *k cleanup(freep) = container_of(task, struct task, task);
    struct restore *x = k->restore;
    struct buf body cleanup(buf_fini) = {};
    int r = client_query(x->t->cv, MSG_trash_restore, msg_trash_restore_desc(), &k->message, 0, &body);
    bool directory = S_ISDIR(k->entry->mode);
    if (r == 0)
        progress_add(&x->progress, !directory, k->entry->size);
    else if (r != -EEXIST)
        progress_fail(&x->progress, r, k->path, NULL);
    else if (!directory && strcmp(k->path, x->to) == 0)
        progress_fail(&x->progress, r, k->path, "the name is taken: choose another with --to");
    else {
        x->taken += !directory;
        x->progress.files_total -= !directory;
        x->progress.bytes_total -= k->entry->size;
    }
}

static void restore_one(struct restore *x, const struct trash_entry *e)
{
    const char *start = x->t->to ? x->to : "", *rest = e->path + (x->t->to ? strlen(x->t->path) : 0);
    size_t size = strlen(start) + strlen(rest) + 1;
    struct task *k = malloc(sizeof(*k) + size);
    if (!k)
        return progress_fail(&x->progress, -ENOMEM, e->path, NULL);
    *k = (struct task){x, e, {x->t->head, x->attachment.attachment, e->removed_ns}};
    snprintf(k->path, size, "%s%s", start, rest);
    const char *slash = strrchr(k->path, '/');
    k->message.name = text_of(slash + 1);
    int r = find_directory(x, (struct text){k->path, (uint32_t)(slash - k->path)}, &k->message.parent);
    if (r < 0) {
        progress_fail(&x->progress, r, k->path, r == -ENOENT ? "its directory is missing: make it, or use --to" : NULL);
        free(k);
    } else if (S_ISDIR(e->mode)) {
        task_run(&k->task);
    } else {
        thread_pool_push(&x->pool, &k->task, task_run);
    }
}

static int restore_all(struct restore *x, const struct trash_entries *l)
{
    int r = thread_pool_init(&x->pool, "restore", THREADS, 0);
    if (r < 0)
        return cli_fail(x->t->cli, r, NULL, "start threads");
    progress_start(&x->progress, x->t->cli, "restore", NULL);
    for (size_t i = 0; i < l->count; i++)
        progress_expect(&x->progress, !S_ISDIR(l->all[i].mode), l->all[i].size);
    progress_counted(&x->progress);
    for (size_t i = 0; i < l->count && !interrupted(); i++)
        restore_one(x, &l->all[i]);
    thread_pool_fini(&x->pool);
    buf_fini(&x->directory);
    int status = progress_end(&x->progress);
    if (x->taken)
        cli_say(x->t->cli, "left in the trash because the name is taken: %llu; see: cv trash list\n",
                (unsigned long long)x->taken);
    return status;
}

static int restore(struct restore *x)
{
    struct trash *t = x->t;
    struct trash_entries l cleanup(trash_entries_fini) = {};
    if (t->to && (!path_is_within(text_of(x->to), x->attachment.path) || strlen(x->to) == x->attachment.path.n))
        return cli_usage(t->cli, "--to: expected a path below :" TEXT_FMT, TEXT_ARG(x->attachment.path));
    int r = trash_entries_load(t, &x->attachment, &l);
    if (r < 0)
        return cli_fail_path(t->cli, r, "list the trash of", t->path);
    trash_print_limit(t->cli, &x->attachment);
    if (!choose(t, &l))
        return cli_fail(t->cli, -ENOENT, "cv trash list shows what you can restore", "find :%s in the trash", t->path);
    if (!t->dry_run)
        return restore_all(x, &l);
    struct out *o = trash_table(t);
    for (size_t i = 0; i < l.count; i++)
        trash_row(o, &l.all[i]);
    return cli_print(t->cli, o);
}

int cmd_trash_restore(struct cli *cli, int argc, char **argv)
{
    struct trash t cleanup(trash_fini) = {.cli = cli};
    struct restore x = {.t = &t};
    int status = trash_read_flags(&t);
    if (status != CLI_OK)
        return status;
    if (argc != 1)
        return cli_usage(cli, "expected one path");
    status = trash_path(cli, t.to ? t.to : argv[0], x.to);
    if (status == CLI_OK)
        status = trash_open(&t, argv[0]);
    if (status == CLI_OK)
        status = trash_attachment(&t, &x.attachment);
    return status == CLI_OK ? restore(&x) : status;
}
