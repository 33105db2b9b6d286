/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds and deletes the least recently used files of a directory tree. Of files that were used at about the same time,
 * the younger is deleted first. Directories, open files and files of the last second stay.
 */
#include "worker/job/eviction_victims.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/tree/tree_walk.h"
#include "wire/objects.h"

#define BATCH      128
#define FUTURE_NS  (3600 * (int64_t)NS_PER_S)
#define AGE_GROUPS 64

static const struct curvine_caller root_caller;

/* ---- the list ---- */

static size_t count_of(const struct victims *v)
{
    return v->all.n / sizeof(struct victim);
}

static struct victim *victim_at(const struct victims *v, size_t i)
{
    return (struct victim *)(void *)v->all.p + i;
}

static void keep_first(struct victims *v, size_t count)
{
    for (; count_of(v) > count; v->all.n -= sizeof(struct victim))
        free(victim_at(v, count_of(v) - 1)->name);
}

void victims_fini(struct victims *v)
{
    keep_first(v, 0);
    buf_fini(&v->all);
    v->next = 0;
}

bool victims_are_left(const struct victims *v)
{
    return v->next < count_of(v);
}

/* Returns when the file was last used. Programs may set atime to anything. Writing moves ctime. */
static int64_t used_ns_of(const struct curvine_attr *a)
{
    const int64_t atime_ns = (int64_t)a->atime_ns, ctime_ns = (int64_t)a->ctime_ns;
    return atime_ns > (int64_t)clock_wall_ns() + FUTURE_NS ? ctime_ns : max(atime_ns, ctime_ns);
}

/* Orders files for eviction, the least recently used first. Of files that were used at about the same time, the younger
 * goes first: in the cache of an LLM prompt, later chunks are useless without the earlier ones. */
static int by_use(const void *first, const void *second, void *group_ns)
{
    const struct victim *a = first, *b = second;
    const int64_t x = a->used_ns / *(int64_t *)group_ns, y = b->used_ns / *(int64_t *)group_ns;
    return x != y ? (x > y) - (x < y) : (a->born_ns < b->born_ns) - (a->born_ns > b->born_ns);
}

static void keep_oldest(struct victims *v)
{
    int64_t group_ns = 1;
    if (!count_of(v))
        return;
    qsort_r(v->all.p, count_of(v), sizeof(struct victim), by_use, &group_ns);
    keep_first(v, bound(worker_victims));
    group_ns = (victim_at(v, count_of(v) - 1)->used_ns - victim_at(v, 0)->used_ns) / AGE_GROUPS + 1;
    qsort_r(v->all.p, count_of(v), sizeof(struct victim), by_use, &group_ns);
}

static int add(struct victims *v, uint64_t parent, struct text name, const struct curvine_attr *a)
{
    const struct victim one = {parent, a->inode, a->size, used_ns_of(a), (int64_t)a->btime_ns, strndup(name.p, name.n)};
    const int r = one.name ? buf_append(&v->all, &one, sizeof(one)) : -ENOMEM;
    if (r < 0)
        free(one.name);
    else if (count_of(v) >= 2 * bound(worker_victims))
        keep_oldest(v);
    return r;
}

/* ---- finding ---- */

struct walk {
    struct victims *victims;
    struct curvine *cv;
    const struct cluster_map *map;
    const struct thread *thread;
};

static int check_block(const struct block_place *b, void *arg)
{
    const struct cluster_map *map = ((struct walk *)arg)->map;
    for (unsigned i = 0; i < map->count; i++)
        if (map->workers[i].up && !map->workers[i].draining && cluster_has_replica(b, map->workers[i].worker))
            return 0;
    return b->written && b->block.valid_length ? -ENODATA : 0;
}

static int visit_entry(const struct tree_entry *e, void *arg)
{
    struct walk *w = arg;
    const struct text name = {e->name.p, (uint32_t)e->name.n};
    if (w->thread->stopping)
        return -ECANCELED;
    if (S_ISDIR(e->attr.mode)) /* skip the gateway's multipart uploads, which expire by gateway.upload_expiry_ms */
        return text_equal(name, TEXT(STAGING_NAME)) ? TREE_SKIP : 0;
    if (!S_ISREG(e->attr.mode) || e->attr.size < w->victims->min_bytes)
        return 0;
    const int r = w->map ? cluster_each_block(w->cv, w->map, e->attr.inode, check_block, w) : -ENODATA;
    return r == -ENODATA ? add(w->victims, e->parent, name, &e->attr) : tree_is_gone(r) ? 0 : r;
}

int victims_find(struct victims *v, struct curvine *cv, uint64_t root, const struct cluster_map *map,
                 const struct thread *thread)
{
    struct walk w = {v, cv, map, thread};
    const struct curvine_attr top = {.inode = root, .mode = S_IFDIR};
    const struct tree_walk how = {cv, &root_caller, TREE_BEFORE, UINT32_MAX, visit_entry, &w, &top};
    victims_fini(v);
    const int r = tree_walk_run(&how, "/", NULL, 0);
    r < 0 ? victims_fini(v) : keep_oldest(v);
    return r;
}

int victims_add_path(struct victims *v, struct curvine *cv, const char *path, uint64_t inode)
{
    struct curvine_text name;
    uint64_t parent;
    const int r = curvine_resolve_parent(cv, path, &parent, &name);
    if (r < 0)
        return r == -ENOENT || r == -ENOTDIR ? 0 : r;
    return add(v, parent, (struct text){name.p, (uint32_t)name.n}, &(struct curvine_attr){.inode = inode});
}

/* ---- deleting ---- */

/* Submit all requests at once, and wait for them. */
static int run_all(struct curvine *cv, struct curvine_request *all, unsigned count)
{
    struct curvine_queue *queue;
    struct curvine_request *ended[BATCH];
    int running = 0, r = curvine_queue_new(&queue);
    if (r < 0)
        return r;
    for (struct curvine_request *q = all; q < all + count; q++, running++) {
        q->caller = &root_caller;
        q->queue = queue;
        curvine_submit(cv, q);
    }
    for (; running; running -= max(r, 0)) {
        r = curvine_queue_take(queue, ended, BATCH, -1);
        for (int i = 0; i < r; i++)
            curvine_request_free(ended[i]);
    }
    curvine_queue_free(queue);
    return 0;
}

/* Does the error concern only that file? */
static bool is_of_file(int r)
{
    return r == -ENOENT || r == -ESTALE || r == -CV_CONFLICT || r == -EPERM;
}

static struct curvine_request request_for(const struct victim *one, enum curvine_op op)
{
    return (struct curvine_request){.op = op, .inode = one->parent, .name = {one->name, strlen(one->name)}};
}

int victims_delete(struct victims *v, struct curvine *cv, uint64_t bytes, bool only_old, struct evicted *ret)
{
    struct curvine_request *all cleanup(freep) = calloc(BATCH, sizeof(*all));
    const int64_t young_ns = (int64_t)(clock_wall_ns() - VICTIMS_YOUNG_NS);
    struct evicted done = {};
    uint64_t sizes[BATCH];
    unsigned count = 0, doomed = 0;
    if (!all)
        return -ENOMEM;
    for (uint64_t sum = 0; count < BATCH && sum < bytes && v->next + count < count_of(v); count++) {
        const struct victim *one = victim_at(v, v->next + count);
        if ((done.too_young = only_old && one->used_ns > young_ns))
            break;
        all[count] = request_for(one, CURVINE_LOOKUP);
        sum += one->bytes;
    }
    int r = run_all(cv, all, count);
    for (unsigned i = 0; r == 0 && i < count; i++) {
        const struct victim *one = victim_at(v, v->next + i);
        const struct curvine_attr now = all[i].attr;
        r = is_of_file(all[i].result) ? 0 : all[i].result;
        if (all[i].result < 0 || now.inode != one->inode || (only_old && used_ns_of(&now) != one->used_ns))
            continue;
        sizes[doomed] = now.size;
        all[doomed] = request_for(one, CURVINE_UNLINK_SAME);
        all[doomed].if_inode = now.inode;
        all[doomed++].if_version = now.version;
    }
    r = r ?: run_all(cv, all, doomed);
    for (unsigned i = 0; r == 0 && i < doomed; i++) {
        r = is_of_file(all[i].result) ? 0 : all[i].result;
        done.files += all[i].result == 0;
        done.bytes += all[i].result == 0 ? sizes[i] : 0;
        done.kept += all[i].result == -CV_CONFLICT;
    }
    if (r < 0)
        return r;
    v->next += count;
    *ret = done;
    return 0;
}
