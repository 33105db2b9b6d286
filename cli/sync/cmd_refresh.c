/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv refresh: finds the differences between an attached store and the namespace. The master lists each previously
 * listed directory again, many in parallel, and reports the differences. Without --dry-run it also applies them.
 */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread_pool.h"
#include "cli/progress/interrupt.h"
#include "cli/rpc/connect.h"
#include "client/rpc/client_query.h"
#include "client/tree/tree_walk.h"
#include "wire/meta_flags.h"

#define COMPARE_THREADS 16
#define PATH_SIZE       4400

struct refresh {
    struct cli *cli;
    struct curvine *cv;
    bool take; /* apply the differences; else only report them */
    struct thread_pool pool;
    pthread_mutex_t lock; /* guards the fields below */
    struct out *out;
    uint64_t directories, added, changed, gone, unsaved, left_out, unnamed;
    int status;
    _Atomic bool no_response; /* the store has not responded */
};

/* A directory to be compared. */
struct task {
    struct refresh *refresh;
    uint64_t inode;
    bool argument; /* the user named the directory, so it is compared even if it was never listed */
    struct thread_task task;
    char path[];
};

static const char *const says[STORE_CHANGES] = {
    [STORE_ADDED] = "new",         [STORE_CHANGED] = "changed",
    [STORE_GONE] = "deleted",      [STORE_UNSAVED] = "changed here, too: kept",
    [STORE_LEFT_OUT] = "left out",
};

/* Reports a directory that could not be compared. The caller holds the lock. A failure of the store is reported only as
 * the first error, since it would repeat for every directory. */
static void say_failed(struct refresh *s, const struct task *t, int r)
{
    if (s->status != CLI_OK && (r == -CV_UFS_FAILED || r == -EOPNOTSUPP))
        return;
    if (r == -ENODATA)
        s->status = cli_fail(s->cli, r, "cv mount", "no bucket or directory is attached at ':%s'", t->path);
    else if (r == -EOPNOTSUPP)
        s->status = cli_fail(s->cli, r, "attach the bucket at another path",
                             "compare ':%s', an attachment of mode fs that does not write back", t->path);
    else
        s->status = cli_fail(s->cli, r, r == -CV_UFS_FAILED ? "cv mount" : NULL, "compare ':%s'", t->path);
    s->no_response |= r == -CV_UFS_FAILED;
}

static void add_changes(struct refresh *s, const struct task *t, const struct msg_compare_response *a)
{
    uint64_t all = a->added + a->changed + a->gone + a->unsaved + a->left_out;
    char path[2 * PATH_SIZE];
    rec_for_each (store_change, c, &a->changes) {
        snprintf(path, sizeof(path), ":%s%s" TEXT_FMT "%s", t->path, t->path[1] ? "/" : "", TEXT_ARG(c.name),
                 c.directory && c.name.n ? "/" : "");
        out_text(s->out, !c.name.n && c.what == STORE_UNSAVED ? "unsaved here: not compared"
                         : c.what < STORE_CHANGES             ? says[c.what]
                                                              : NULL);
        out_text(s->out, path);
    }
    s->directories++;
    s->added += a->added;
    s->changed += a->changed;
    s->gone += a->gone;
    s->unsaved += a->unsaved;
    s->left_out += a->left_out;
    s->unnamed += all - a->changes.count;
}

static int compare(struct refresh *s, const struct task *t, struct buf *body, struct msg_compare_response *ret)
{
    const struct msg_compare m = {.head = cli_patient_head(),
                                  .inode = t->inode,
                                  .flags = (s->take ? COMPARE_TAKE : 0u) | (t->argument ? 0u : COMPARE_KNOWN)};
    int r = client_query(s->cv, MSG_compare, msg_compare_desc(), &m, cli_timeout_ms(s->cli, CLI_STORE_MS), body);
    return r < 0 ? r : msg_compare_response_decode(body->p, body->n, ret);
}

static void run_task(struct thread_task *task)
{
    struct task *t = container_of(task, struct task, task);
    struct refresh *s = t->refresh;
    struct buf body cleanup(buf_fini) = {};
    struct msg_compare_response a = {};
    int r = interrupted() || s->no_response ? -ECANCELED : compare(s, t, &body, &a);
    pthread_mutex_lock(&s->lock);
    if (r == 0 && a.listed)
        add_changes(s, t, &a);
    else if (r < 0 && r != -ECANCELED && (t->argument || (!tree_is_gone(r) && r != -ENODATA)))
        say_failed(s, t, r);
    pthread_mutex_unlock(&s->lock);
    free(t);
}

static int each(const struct tree_entry *e, void *arg)
{
    struct refresh *s = arg;
    if (interrupted() || s->no_response || out_error(s->out))
        return -ECANCELED;
    if (!S_ISDIR(e->attr.mode))
        return 0;
    size_t n = strlen(e->path) + 1;
    struct task *t = malloc(sizeof(*t) + n);
    if (!t)
        return -ENOMEM;
    *t = (struct task){s, e->attr.inode, e->depth == 0};
    memcpy(t->path, e->path, n);
    thread_pool_push(&s->pool, &t->task, run_task);
    return 0;
}

static void summary(const struct refresh *s, uint64_t began_ns)
{
    char took[32];
    out_format_duration((clock_ns() - began_ns) / NS_PER_MS, took, sizeof(took));
    if (s->unnamed)
        cli_say(s->cli, "%llu more changes are not listed\n", (unsigned long long)s->unnamed);
    if (s->unsaved)
        cli_say(s->cli, "%llu were changed here, too, and are kept as they are here\n", (unsigned long long)s->unsaved);
    if (s->left_out)
        cli_say(s->cli, "%llu left out: links, devices or names that are too long cannot be shown here\n",
                (unsigned long long)s->left_out);
    cli_say(s->cli, "%s%llu new, %llu changed, %llu deleted; %llu %s compared in %s\n",
            interrupted() ? "interrupted: " : "", (unsigned long long)s->added, (unsigned long long)s->changed,
            (unsigned long long)s->gone, (unsigned long long)s->directories,
            s->directories == 1 ? "directory" : "directories", took);
}

/* Runs after an interrupt if the command still waits for the store. */
static void print_interrupted(void *arg)
{
    const struct refresh *s = arg;
    cli_say(s->cli, "interrupted: %llu directories were compared\n", (unsigned long long)s->directories);
}

static int refresh_all(struct refresh *s, char **arguments)
{
    static const struct out_column columns[] = {{"change", OUT_TEXT}, {"path", OUT_TEXT}};
    char path[PATH_SIZE], where[PATH_SIZE];
    struct curvine_attr attr;
    uint64_t began_ns = clock_ns();
    for (char **a = arguments; *a;
         a++) { /* look up the arguments in the store, but walk only imported names below them */
        int status = cli_any_path(s->cli, *a, path, sizeof(path));
        int r = status == CLI_OK ? curvine_stat(s->cv, path, 0, &attr) : 0;
        if (r == 0 && status == CLI_OK && !S_ISDIR(attr.mode))
            r = -ENOTDIR;
        if (r < 0)
            return cli_fail_path(s->cli, r, "compare", path);
        if (status != CLI_OK)
            return status;
    }
    client_disable_store_queries(s->cv);
    int r = thread_pool_init(&s->pool, "compare", COMPARE_THREADS, 0);
    if (r < 0)
        return cli_fail(s->cli, r, NULL, "start threads");
    s->out = cli_flow(s->cli, columns, array_size(columns));
    for (char **a = arguments; r == 0 && *a; a++) {
        cli_any_path(s->cli, *a, path, sizeof(path));
        r = tree_walk(s->cv, path, TREE_BEFORE, UINT32_MAX, each, s, where, sizeof(where));
    }
    thread_pool_fini(&s->pool);
    if (r < 0 && r != -ECANCELED)
        s->status = cli_fail_path(s->cli, r, "look through", where);
    int status = cli_print(s->cli, s->out);
    interrupt_clear_message();
    if (s->cli->form < OUT_AS_JSON && s->directories)
        summary(s, began_ns);
    return s->status != CLI_OK ? s->status : interrupted() ? CLI_FAILED : status;
}

static int run(struct cli *cli, int argc, char **argv, bool diff, bool *differs)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct refresh s = {.cli = cli, .take = !diff && !cli_flag(cli, "dry-run"), .lock = PTHREAD_MUTEX_INITIALIZER};
    if (argc == 0 && cli_is_family(cli->command->name))
        return cli_usage(cli, "for uploads, type cv sync status or cv sync flush; for a bucket's changes, cv refresh");
    if (argc == 0)
        return cli_usage(cli, diff ? "compare what?" : "refresh what?");
    int status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    s.cv = cv;
    interrupt_catch(print_interrupted, &s);
    status = refresh_all(&s, argv);
    *differs = s.added || s.changed || s.gone || s.unsaved;
    return status;
}

int cmd_refresh(struct cli *cli, int argc, char **argv)
{
    bool differs;
    return run(cli, argc, argv, false, &differs);
}

int cmd_sync(struct cli *cli, int argc, char **argv)
{
    return cmd_refresh(cli, argc, argv);
}

int cmd_diff(struct cli *cli, int argc, char **argv)
{
    bool differs = false;
    int status = run(cli, argc, argv, true, &differs);
    return status == CLI_OK && differs ? CLI_FAILED : status;
}
