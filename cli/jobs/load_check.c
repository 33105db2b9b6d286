/* SPDX-License-Identifier: Apache-2.0 */
/* cv load --check shows how much of each argument is cached. It changes nothing, so it is not a job. */
#include <sys/stat.h>

#include "cli/fs/block_states.h"
#include "cli/jobs/job_order.h"
#include "cli/rpc/connect.h"
#include "client/tree/tree_walk.h"
#include "wire/meta_flags.h"

struct check {
    struct curvine *cv;
    const struct cluster_map *map;
    const struct rec_job_spec *spec;
    size_t top_n;                                       /* the length of the argument directory's path */
    uint64_t inodes[PRESENCE_MAX], sizes[PRESENCE_MAX]; /* the workers are queried in batches */
    bool written[PRESENCE_MAX]; /* the file may have written blocks, since its attachment is not read-only */
    unsigned n;
    uint64_t files, bytes, whole, cached;
};

struct file {
    struct block_states states;
    uint64_t cached, bytes; /* the cached and the total bytes of the file's blocks */
    bool is_held;           /* some worker has a part of the file */
};

static uint64_t cached_at(struct file *f, unsigned w, const struct block_place *b)
{
    struct rec_block_state s;
    const bool has = block_states_find(&f->states, w, b->block.index, &s) == 0;
    return has && (b->written || s.version == b->block.version) ? s.cached_bytes : 0;
}

static int add_block(const struct block_place *b, void *arg)
{
    struct file *f = arg;
    const uint64_t length = b->written ? max(b->block.valid_length, b->block.base_length) : b->block.base_length;
    uint64_t most = 0;
    const struct cluster_map *map = f->states.map;
    for (unsigned w = 0; f->is_held && w < map->count; w++)
        if (map->workers[w].worker == b->worker)
            most = cached_at(f, w, b);
    for (unsigned w = 0; f->is_held && w < map->count && most < length; w++) {
        const uint64_t cached = cached_at(f, w, b);
        most = max(most, cached);
    }
    f->cached += min(most, length);
    f->bytes += length;
    return 0;
}

/* Computes the cached bytes of one file, and whether it is fully cached. A block that several workers have counts once.
 * The holes of a written file need not be cached, and neither does content that the master stores. */
static int count_once(const struct check *w, unsigned i, const struct held *sum, uint64_t *ret, bool *ret_whole)
{
    struct file f = {.cached = sum->most, .is_held = sum->cached > 0};
    int r = 0;
    f.bytes = w->sizes[i];
    if (sum->most < (w->written[i] ? w->sizes[i] : min(sum->cached, w->sizes[i]))) {
        f.cached = f.bytes = 0;
        r = block_states_init(&f.states, w->cv, w->map, w->inodes[i])
                ?: cluster_each_block(w->cv, w->map, w->inodes[i], add_block, &f);
        block_states_fini(&f.states);
    }
    *ret = min(f.cached, w->sizes[i]);
    *ret_whole = r == 0 && f.cached >= min(f.bytes, w->sizes[i]);
    return tree_is_gone(r) ? 0 : r;
}

/* Queries the workers for the cached bytes of a batch of files. It first queries only the owner of each file's first
 * block, since most files have one block. For files that are incomplete there, it queries all workers, because any of
 * them may have a copy. */
static int query_held(const struct check *w, struct held *sums)
{
    uint64_t owners[PRESENCE_MAX] = {}, lacking[PRESENCE_MAX];
    struct held all[PRESENCE_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < w->n; i++)
        place_order(w->map->members, w->map->count, w->inodes[i], 0, 1, &owners[i]);
    int r = cluster_held_at(w->cv, w->map, w->inodes, owners, w->n, sums);
    for (unsigned i = 0; r == 0 && i < w->n; i++)
        if (sums[i].most < w->sizes[i])
            lacking[n++] = w->inodes[i];
    if (r < 0 || !n || (r = cluster_held(w->cv, w->map, lacking, n, all)) < 0)
        return r;
    for (unsigned i = 0, k = 0; i < w->n; i++)
        if (sums[i].most < w->sizes[i])
            sums[i] = all[k++];
    return 0;
}

static int check_portion(struct check *w)
{
    struct held sums[PRESENCE_MAX];
    int r = w->n ? query_held(w, sums) : 0;
    for (unsigned i = 0; r == 0 && i < w->n; i++) {
        uint64_t cached;
        bool whole;
        r = count_once(w, i, &sums[i], &cached, &whole);
        w->cached += cached;
        w->whole += whole;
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
    w->written[w->n] = !(e->attr.flags & ATTR_READ_ONLY);
    w->inodes[w->n] = e->attr.inode;
    w->sizes[w->n++] = e->attr.size;
    return w->n == PRESENCE_MAX ? check_portion(w) : 0;
}

/* Adds the row of one argument. The share is rounded down, so 100 % means everything. A path without files has no
 * share. */
static void add_row(struct out *o, const char *name, const struct check *w)
{
    char share[16];
    const unsigned percent = w->bytes ? (unsigned)((double)w->cached * 100 / (double)w->bytes) : 0;
    snprintf(share, sizeof(share), "%u%%", w->whole == w->files ? 100u : min(percent, 99u));
    out_text(o, name);
    out_number(o, w->files);
    out_number(o, w->whole);
    out_number(o, w->bytes);
    out_number(o, w->cached);
    out_text(o, w->files ? share : NULL);
}

/* Prints a row for each argument, or one for a list file. */
int load_check(struct job_order *order, struct curvine *cv, const struct cluster_map *map)
{
    static const struct out_column columns[] = {
        {"path", OUT_TEXT},  {"files", OUT_NUMBER}, {"whole", OUT_NUMBER},
        {"bytes", OUT_SIZE}, {"cached", OUT_SIZE},  {"share", OUT_TEXT},
    };
    struct out *o = out_table(columns, array_size(columns));
    struct check *w = &(struct check){.cv = cv, .map = map, .spec = &order->spec};
    char path[JOB_PATH_SIZE] = "", where[JOB_PATH_SIZE], **argument = order->arguments;
    const char *empty = NULL;
    uint64_t lacking = 0;
    for (struct text paths = order->spec.paths; job_paths_next(&paths, path) > 0;) {
        const bool ends_row = !order->list_file || !paths.n;
        w->top_n = 0;
        int r = tree_walk(w->cv, path, TREE_BEFORE, UINT32_MAX, check_entry, w, where, sizeof(where));
        if (r < 0 || (ends_row && (r = check_portion(w)) < 0)) {
            out_free(o);
            return cli_fail_path(order->cli, r, "look at", where[0] ? where : path);
        }
        if (!ends_row)
            continue;
        const char *name = order->list_file ?: *argument++;
        add_row(o, name, w);
        lacking += w->files - w->whole;
        empty = w->files ? empty : name;
        w->files = w->bytes = w->whole = w->cached = 0;
    }
    const int status = cli_print(order->cli, o);
    if (status != CLI_OK || !cli_flag(order->cli, "require-all"))
        return status;
    if (empty)
        return cli_fail(order->cli, -ENOENT, "check the path and the filters", "'%s' has no file", empty);
    return lacking
               ? cli_fail(order->cli, -ENODATA, "the same command without --check and --require-all; cv pin keeps them",
                          "files that are not cached whole: %llu", (unsigned long long)lacking)
               : CLI_OK;
}
