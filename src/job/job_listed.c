/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resolves the paths that the user gave to a job into the job's items, one for each file. Each lookup may be a request
 * to a bucket, so many run at once.
 *
 * The leader either lists a directory or sends a HEAD for each file (master_import_plan.c). For 13 files or more in a
 * directory, the job pays at most twice the price of the cheaper method. It may pay more with -r, times=metadata,
 * attributes=metadata, prefetch=no, or a max_staleness below 1 s.
 */
#include <stdio.h>

#include "base/error.h"
#include "base/hash.h"
#include "base/thread_pool.h"
#include "job/job_pass.h"
#include "job/job_walk.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

#define BATCH_PATHS   512
#define BATCH_THREADS 32u

struct batch {
    const struct job_end *from, *to;
    struct client_thread as;
    /* Look a path up in the store if the master does not know it. Set for the jobs "free" and "unpin", which otherwise
     * send the store no request. */
    bool query_if_unknown;
    unsigned count;
    _Atomic unsigned taken;
    struct job_listed paths[BATCH_PATHS];
    uint32_t names[BATCH_PATHS]; /* for each path, how many paths remain in its directory, including itself */
};

/* How many of the paths lie in each directory, by its hash. */
struct directories {
    struct directory {
        uint64_t hash;
        uint32_t names;
    } * slots;
    size_t capacity; /* 0: the directories were not counted */
};

static void directories_fini(struct directories *d)
{
    free(d->slots);
}

static uint32_t *names_beside(struct directories *d, const char *path)
{
    const char *slash = strrchr(path, '/');
    const uint64_t hash = hash_bytes(0, path, slash ? (size_t)(slash - path) : 0) | 1;
    size_t at = hash_u64(hash) % d->capacity;
    while (d->slots[at].hash && d->slots[at].hash != hash)
        at = (at + 1) % d->capacity;
    d->slots[at].hash = hash;
    return &d->slots[at].names;
}

/* Counts how many of the job's paths lie in each directory. Lookups pass that count to the master as a hint. If memory
 * runs out, they just lack the hint. */
static void directories_count(struct directories *d, struct text paths, uint32_t first)
{
    char path[JOB_PATH_SIZE] = "";
    size_t count = 0;
    for (struct text rest = paths; job_paths_next(&rest, path) > 0;)
        count++;
    d->slots = calloc(2 * count + 1, sizeof(*d->slots));
    d->capacity = d->slots ? 2 * count + 1 : 0;
    path[0] = '\0';
    for (size_t number = 0; d->slots && number < count && job_paths_next(&paths, path) > 0; number++)
        *names_beside(d, path) += number >= first;
}

static void *look_up_some(void *arg)
{
    struct batch *b = arg;
    client_thread = b->as;
    for (unsigned i; !*b->as.give_up && (i = b->taken++) < b->count;) {
        struct job_listed *l = &b->paths[i];
        client_thread.job_names = b->names[i];
        l->from.error = job_end_stat(b->from, l->path, &l->from.entry, l->from.why);
        if (l->from.error == -ENOENT && b->query_if_unknown) {
            client_thread.head_flags = 0;
            l->from.error = job_end_stat(b->from, l->path, &l->from.entry, l->from.why);
            client_thread.head_flags = b->as.head_flags;
        }
        if (b->to)
            l->to.error = job_end_stat(b->to, l->path, &l->to.entry, l->to.why);
    }
    return NULL;
}

static int batch_run(struct job_pass *p, struct batch *b, int (*each)(struct job_pass *, const struct job_listed *))
{
    const struct client_thread as = client_thread; /* saved, because this thread works on the batch too */
    thread_run_parallel("look-up", min(b->count, BATCH_THREADS), look_up_some, b);
    client_thread = as;
    int r = *b->as.give_up ? -ECANCELED : 0;
    for (unsigned i = 0; r == 0 && i < b->count; i++)
        r = each(p, &b->paths[i]);
    b->taken = b->count = 0;
    return r;
}

int job_listed_each(struct job_pass *p, struct text paths, const struct job_end *from, const struct job_end *to,
                    int (*each)(struct job_pass *p, const struct job_listed *l))
{
    const struct rec_job *job = &p->began.job;
    char path[JOB_PATH_SIZE] = "", after[JOB_PATH_SIZE];
    struct batch *b cleanup(freep) = calloc(1, sizeof(*b));
    if (!b)
        return -ENOMEM;
    b->from = from;
    b->to = to;
    b->as = client_thread;
    b->query_if_unknown = (job->kind == JOB_FREE || job->kind == JOB_UNPIN) && job->pass == JOB_PASS_WORK;
    struct directories directories cleanup(directories_fini) = {};
    /* Only files are wanted, so a HEAD can replace a listing. */
    if (!to && b->as.fresh_ms && !(job->flags & JOB_RECURSIVE)) {
        b->as.head_flags |= OP_WANTS_FILE;
        directories_count(&directories, paths, job->cursor_path);
    }
    snprintf(after, sizeof(after), TEXT_FMT, TEXT_ARG(job->cursor_name));
    int r = 0;
    for (uint32_t number = 0; r >= 0 && (r = job_paths_next(&paths, path)) > 0; number++) {
        if (number < job->cursor_path)
            continue;
        b->names[b->count] = directories.capacity ? (*names_beside(&directories, path))-- : 0;
        struct job_listed *l = &b->paths[b->count++];
        l->number = number;
        l->after = number == job->cursor_path ? after : "";
        memcpy(l->path, path, strlen(path) + 1);
        /* The first path is looked up alone, because many concurrent lookups would make the master list the directories
         * above it. */
        if (b->count == BATCH_PATHS || (directories.capacity && number == job->cursor_path))
            r = batch_run(p, b, each);
    }
    return r < 0 ? r : batch_run(p, b, each);
}

int job_listed_fail(struct job_pass *p, struct job_item *item, int error, const char *why)
{
    if (item)
        job_run_note(p->run, item, error, "%s", why);
    return job_run_add(p->run, item);
}

static int add_file(struct job_pass *p, const struct job_listed *l, const char *below, const struct job_entry *e,
                    bool in_read_only_tree)
{
    const uint8_t kind = p->began.job.kind;
    if (e->type != UFS_FILE || !job_wants_file(p->spec, e->identity.size, e->mtime_ns))
        return 0;
    const int r = kind == JOB_PIN ? job_pin_expect(p, e->identity.size) : 0;
    if (r < 0)
        return r;
    const struct job_range range = job_range_of(p->spec, e->identity.size);
    struct job_item *item = job_item_new(l->number, ":", l->path, below);
    if (!item)
        return -ENOMEM;
    item->is_file = true;
    item->inode = e->inode;
    item->in_catalog = in_read_only_tree && kind == JOB_LOAD;
    /* The item's bytes count towards the job's total. The jobs "free" and "unpin" count the cached bytes instead, so
     * they get 0. */
    item->bytes = kind == JOB_FREE || kind == JOB_UNPIN ? 0 : range.end - range.begin;
    return job_run_add(p->run, item);
}

static int add_tree(struct job_pass *p, const struct job_listed *l)
{
    struct job_walk w cleanup(job_walk_fini) = {};
    int r = job_walk_init(&w, &p->ends.from, p->spec, l->path, l->from.entry.inode, l->after);
    for (int found; r == 0 && (found = job_walk_next(&w)) != 0;)
        r = found > 0 ? add_file(p, l, w.name, &w.entry, w.is_read_only)
                      : job_listed_fail(p, job_item_new(l->number, ":", l->path, w.name), found, w.why);
    return r;
}

static int add_listed(struct job_pass *p, const struct job_listed *l)
{
    if (l->from.error < 0)
        return job_listed_fail(p, job_item_new(l->number, ":", l->path, ""), l->from.error, l->from.why);
    if (l->from.entry.type != UFS_DIRECTORY)
        return job_wants_name(p->spec, l->path + strspn(l->path, "/")) ? add_file(p, l, "", &l->from.entry, false) : 0;
    if (p->began.job.flags & JOB_RECURSIVE)
        return add_tree(p, l);
    return job_listed_fail(p, job_item_new(l->number, ":", l->path, ""), -EISDIR,
                           "it is a directory: add -r for everything in it");
}

int job_listed_walk(void *pass)
{
    struct job_pass *p = pass;
    p->ends.from = (struct job_end){.cv = p->cv, .shown = ":"};
    return job_listed_each(p, p->spec->paths, &p->ends.from, NULL, add_listed);
}
