/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a frozen set with its store, in parallel. A task has the master compare one directory, and then adds a task
 * for each subdirectory. */
#include <sys/stat.h>

#include "base/thread_pool.h"
#include "cli/freeze/freeze.h"
#include "cli/progress/interrupt.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"
#include "client/tree/client_listing.h"
#include "client/tree/tree_walk.h"
#include "wire/meta_flags.h"

#define COMPARE_THREADS 32

struct pass {
    struct freeze_set *set;
    struct freeze_comparison *comparison;
    struct thread_pool pool;
    pthread_mutex_t lock; /* guards the comparison's results */
    _Atomic int error;
};

struct task {
    struct pass *pass;
    uint64_t inode;
    struct thread_task task;
    char *path;
};

static void run_task(struct thread_task *task);

/* Queues the comparison of a directory. Takes ownership of `path`, which is NULL if its allocation failed. */
static int add_task(struct pass *p, uint64_t inode, char *path)
{
    struct task *t = path ? malloc(sizeof(*t)) : NULL;
    if (!t) {
        free(path);
        return -ENOMEM;
    }
    *t = (struct task){p, inode, .path = path};
    thread_pool_post(&p->pool, &t->task, run_task);
    return 0;
}

static char *path_below(const struct task *t, struct text name)
{
    char *path;
    return asprintf(&path, "%s/" TEXT_FMT, t->path, TEXT_ARG(name)) < 0 ? NULL : path;
}

static int take_changes(const struct task *t, const struct msg_compare_response *a)
{
    struct freeze_comparison *c = t->pass->comparison;
    char *example cleanup(freep) = NULL;
    uint64_t losses = a->changed + a->gone;
    rec_for_each (store_change, change, &a->changes) {
        if (change.what == STORE_LEFT_OUT)
            continue;
        free(example);
        if (!(example = path_below(t, change.name)))
            return -ENOMEM;
        losses -= change.what == STORE_CHANGED || change.what == STORE_GONE;
        if (c->each)
            c->each(c, &change, example);
    }
    pthread_mutex_lock(&t->pass->lock);
    c->differences += a->added + a->changed + a->gone + a->unsaved;
    c->left_out += a->left_out;
    c->newest_ns = max(c->newest_ns, a->newest_ns);
    c->unnamed_losses += losses;
    if (example && !t->pass->error)
        snprintf(c->where, sizeof(c->where), "%s", example);
    pthread_mutex_unlock(&t->pass->lock);
    return 0;
}

static int compare(const struct task *t)
{
    const struct freeze_set *s = t->pass->set;
    const struct msg_compare m = {
        .head = cli_patient_head(), .inode = t->inode, .flags = t->pass->comparison->takes ? COMPARE_TAKE : 0u};
    struct buf body cleanup(buf_fini) = {};
    struct msg_compare_response a;
    int r = client_query(s->cv, MSG_compare, msg_compare_desc(), &m, cli_timeout_ms(s->cli, CLI_STORE_MS), &body);
    r = r ?: msg_compare_response_decode(body.p, body.n, &a);
    return r ?: take_changes(t, &a);
}

static int add_children(const struct task *t)
{
    const struct freeze_comparison *c = t->pass->comparison;
    struct client_listing l cleanup(client_listing_fini) = {.cv = t->pass->set->cv, .inode = t->inode};
    int r;
    client_thread.head_flags = OP_KNOWN;
    while ((r = client_listing_next(&l)) > 0) {
        if (S_ISREG(l.attr->mode))
            (c->takes ? progress_expect : progress_add)(c->progress, 1, l.attr->size);
        if (S_ISDIR(l.attr->mode) && (r = add_task(t->pass, l.attr->inode, path_below(t, text_of(l.name)))) < 0)
            break;
    }
    client_thread.head_flags = 0;
    return r;
}

static void run_task(struct thread_task *task)
{
    struct task *t = container_of(task, struct task, task);
    struct pass *p = t->pass;
    const int r = interrupted() || p->error ? -ECANCELED : compare(t) ?: add_children(t);
    pthread_mutex_lock(&p->lock);
    /* In the listing that imports the data set, ignore a directory that has vanished. The freeze lists the data set a
     * second time, and notices the change then. */
    if (r < 0 && !p->error && !(tree_is_gone(r) && p->comparison->takes)) {
        p->error = r;
        snprintf(p->comparison->where, sizeof(p->comparison->where), "%s", t->path);
    }
    pthread_mutex_unlock(&p->lock);
    free(t->path);
    free(t);
}

int freeze_compare(struct freeze_set *s, struct freeze_comparison *c)
{
    struct pass p = {s, c, .lock = PTHREAD_MUTEX_INITIALIZER};
    int r = thread_pool_init(&p.pool, "compare", COMPARE_THREADS, 0);
    if (r < 0)
        return r;
    r = add_task(&p, s->attachment.inode, strdup(s->path));
    thread_pool_fini(&p.pool);
    return r ?: p.error;
}
