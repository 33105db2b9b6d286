/* SPDX-License-Identifier: Apache-2.0 */
/* cv load --check: how much of each argument is cached. It changes nothing, so it is no job. */
#include <sys/stat.h>

#include "cli/ask/connect.h"
#include "cli/fs/block_states.h"
#include "cli/jobs/job_order.h"
#include "client/tree_walk.h"

struct check {
    struct curvine *cv;
    const struct cluster_map *map;
    const struct rec_job_spec *spec;
    size_t top_n;                                       /* of the path of the directory that was named */
    uint64_t inodes[PRESENCE_MAX], sizes[PRESENCE_MAX]; /* the workers are asked in portions */
    unsigned n;
    uint64_t files, bytes, whole, cached;
};

struct file {
    struct block_states states;
    uint64_t cached;
};

static int add_block(const struct block_place *b, void *arg)
{
    struct file *f = arg;
    const uint64_t length = b->written ? max(b->block.valid_length, b->block.base_length) : b->block.base_length;
    uint64_t most = 0;
    for (unsigned k = 0; k < f->states.map->count && most < length; k++) {
        struct rec_block_state s;
        if (block_states_find(&f->states, k, b->block.index, &s) == 0 && (b->written || s.version == b->block.version))
            most = max(most, s.cached_bytes);
    }
    f->cached += most;
    return 0;
}

/* A block that several workers have counts once. */
static int count_once(const struct check *w, unsigned i, const struct held *sum, uint64_t *ret)
{
    struct file f = {.cached = sum->most};
    int r = 0;
    if (sum->most < min(sum->cached, w->sizes[i])) {
        f.cached = 0;
        r = block_states_init(&f.states, w->cv, w->map, w->inodes[i])
                ?: cluster_each_block(w->cv, w->map, w->inodes[i], add_block, &f);
        block_states_fini(&f.states);
    }
    *ret = min(f.cached, w->sizes[i]);
    return tree_is_gone(r) ? 0 : r;
}

static int check_portion(struct check *w)
{
    struct held sums[PRESENCE_MAX];
    int r = w->n ? cluster_held(w->cv, w->map, w->inodes, w->n, sums) : 0;
    for (unsigned i = 0; r == 0 && i < w->n; i++) {
        uint64_t cached;
        r = count_once(w, i, &sums[i], &cached);
        w->cached += cached;
        w->whole += cached == w->sizes[i];
    }
    w->n = 0;
    return r;
}

static int check_entry(const struct tree_entry *e, void *arg)
{
    struct check *w = arg;
    if (!e->depth && S_ISDIR(e->attr.mode))
        w->top_n = strlen(e->path);
    const char *name = e->path + w->top_n;
    if (!S_ISREG(e->attr.mode) || !job_wants_name(w->spec, name + (*name == '/')) ||
        !job_wants_file(w->spec, e->attr.size, e->attr.mtime_ns))
        return 0;
    w->files++;
    w->bytes += e->attr.size;
    w->inodes[w->n] = e->attr.inode;
    w->sizes[w->n++] = e->attr.size;
    return w->n == PRESENCE_MAX ? check_portion(w) : 0;
}

int load_check(struct job_order *order, struct curvine *cv, const struct cluster_map *map)
{
    static const struct out_column columns[] = {
        {"path", OUT_TEXT},  {"files", OUT_NUMBER}, {"whole", OUT_NUMBER},
        {"bytes", OUT_SIZE}, {"cached", OUT_SIZE},  {"share", OUT_TEXT},
    };
    struct out *o = out_table(columns, array_size(columns));
    for (char **a = order->arguments; *a; a++) {
        char path[JOB_PATH_SIZE], where[JOB_PATH_SIZE], share[16];
        struct check *w = &(struct check){.cv = cv, .map = map, .spec = &order->spec};
        cli_any_path(order->cli, *a, path, sizeof(path));
        int r = tree_walk(w->cv, path, TREE_BEFORE, UINT32_MAX, check_entry, w, where, sizeof(where));
        r = r ? r : check_portion(w);
        if (r < 0) {
            out_free(o);
            return cli_fail_path(order->cli, r, "look at", where[0] ? where : path);
        }
        /* Rounded down: 100 % is everything. */
        snprintf(share, sizeof(share), "%u%%",
                 w->bytes ? (unsigned)((double)w->cached * 100 / (double)w->bytes) : 100u);
        out_text(o, *a);
        out_number(o, w->files);
        out_number(o, w->whole);
        out_number(o, w->bytes);
        out_number(o, w->cached);
        out_text(o, share);
    }
    return cli_print(order->cli, o);
}
