/* SPDX-License-Identifier: Apache-2.0 */
/* cv fs df, du and blocks show how much space is used: on each worker, below a directory, and by a file's blocks. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/error.h"
#include "cli/fs/block_states.h"
#include "cli/fs/teams.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/repair.h"
#include "cli/rpc/volumes.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"
#include "client/tree/tree_walk.h"
#include "wire/data_flags.h"
#include "wire/meta_flags.h"

#define PATH_SIZE 4400

/* ---- df --------------------------------------------------------------------------------------------------------- */

struct space {
    uint64_t capacity, used, only_here, free;
    bool uncounted; /* the worker's unsaved bytes, only_here, are unknown */
    bool closed;    /* the worker takes no data, though it may have free space */
};

static struct space space_of(const struct rec_worker *w)
{
    return (struct space){w->capacity, w->used, w->dirty, volumes_free_space(w), w->uncounted, w->draining || !w->up};
}

static void add_percent(struct out *o, bool known, uint64_t part, uint64_t whole)
{
    char percent[16];
    snprintf(percent, sizeof(percent), "%.0f%%", whole ? (double)part * 100 / (double)whole : 0);
    out_text(o, known ? percent : NULL);
}

static void add_space(struct out *o, const char *name, const char *state, const struct space *s,
                      const struct rec_space *parts, bool knows_trash)
{
    out_text(o, name);
    out_text(o, state);
    out_number(o, s->capacity);
    volumes_out_space(o, parts, knows_trash);
    add_percent(o, true, s->used, s->capacity);
    out_number(o, s->used);
    out_number_if(o, !s->uncounted, s->only_here);
    out_number(o, s->free);
    add_percent(o, !s->uncounted, s->only_here, s->closed ? s->capacity : s->only_here + s->free);
}

int cmd_fs_df(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"worker", OUT_TEXT},
        {"state", OUT_TEXT},
        {"capacity", OUT_SIZE},
        SPACE_COLUMNS,
        {"used_percent", OUT_TEXT, .heading = "full"},
        {"used", OUT_SIZE, .wide = true},
        {"only_here", OUT_SIZE, .wide = true, .heading = "written"},
        {"free", OUT_SIZE, .wide = true, .heading = "writable"},
        {"full", OUT_TEXT, .wide = true, .heading = "written%"},
        {"address", OUT_TEXT},
        {"host", OUT_TEXT, .wide = true},
    };
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct cluster_map map cleanup(cluster_map_fini) = {};
    int status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = cli_worker_space(cli, cv, &map);
    if (r < 0)
        return cli_fail(cli, r, NULL, "get the list of workers");
    if (cli_flag(cli, "volumes"))
        return volumes_show(cli, cv, &map);
    struct out *o = out_table(columns, array_size(columns));
    struct space all = {};
    for (unsigned i = 0; i < map.count; i++) {
        const struct rec_worker *w = &map.workers[i];
        char id[32];
        snprintf(id, sizeof(id), "%016llx", (unsigned long long)w->worker);
        const struct space s = space_of(w);
        const bool is_alone = map.count == 1 && w->up; /* the leader knows only the trash of all workers together */
        add_space(o, id,
                  !w->up        ? "down"
                  : w->draining ? "draining"
                  : w->in       ? "up"
                                : "up, out",
                  &s, is_alone ? &map.response.space : &w->space, is_alone || !map.response.space.trash);
        out_text_of(o, w->address);
        out_text_of(o, w->host);
        all.only_here += s.only_here;
        all.uncounted |= s.uncounted;
        if (!w->up)
            continue;
        all.capacity += s.capacity;
        all.used += s.used;
        all.free += s.free;
    }
    add_space(o, "all", NULL, &all, &map.response.space, true);
    out_text(o, NULL);
    out_text(o, NULL);
    status = cli_print(cli, o);
    if (status == CLI_OK && cli->form < OUT_AS_JSON && map.count > 1 && map.response.space.trash)
        cli_say(cli, "in the row of a worker, UPLOAD and SCRATCH include its part of the trash\n");
    if (status == CLI_OK && cli->form < OUT_AS_JSON && map.count > 1)
        cli_say_replicas(cli, cv);
    return status;
}

/* ---- du --------------------------------------------------------------------------------------------------------- */

struct sums {
    uint64_t files, directories, bytes, space, cached, dirty; /* `space` leaves out holes */
};

/* The state of cv fs du. The walk visits a directory after its content, so one sum for each level of the tree is
 * enough. below[n] sums the entries seen so far in the current directory at depth n. Directories deeper than `depth`
 * are added to their deepest ancestor that is shown. */
struct usage {
    struct curvine *cv;
    struct cluster_map *map; /* NULL: the workers are not queried */
    struct out *out;
    unsigned depth; /* the depth down to which directories are shown */
    struct sums below[DU_DEPTH_MAX + 1];
    uint64_t inodes[PRESENCE_MAX]; /* files whose cached bytes were not queried yet; all below one directory */
    unsigned n, level;
};

/* Queries the workers for the cached bytes of the pending files. */
static int query_held(struct usage *u)
{
    struct held sums[PRESENCE_MAX];
    int r = u->n ? cluster_held(u->cv, u->map, u->inodes, u->n, sums) : 0;
    for (unsigned i = 0; r == 0 && i < u->n; i++) {
        u->below[u->level].cached += sums[i].cached;
        u->below[u->level].dirty += sums[i].dirty;
    }
    u->n = 0;
    return r;
}

static void show_sums(struct usage *u, const char *path, const struct sums *s)
{
    char shown[PATH_SIZE + 1];
    snprintf(shown, sizeof(shown), ":%s", path);
    out_text(u->out, shown);
    out_number(u->out, s->files);
    out_number(u->out, s->directories);
    out_number(u->out, s->bytes);
    if (u->map) {
        out_number(u->out, s->cached);
        out_number(u->out, s->dirty);
    }
    out_number(u->out, s->space);
}

static void add_sums(struct sums *to, const struct sums *s)
{
    to->files += s->files;
    to->directories += s->directories;
    to->bytes += s->bytes;
    to->space += s->space;
    to->cached += s->cached;
    to->dirty += s->dirty;
}

static int add_file(struct usage *u, unsigned level, const struct curvine_attr *attr)
{
    struct sums *s = &u->below[level];
    s->files++;
    if (!S_ISREG(attr->mode))
        return 0;
    s->bytes += attr->size;
    s->space += attr->blocks * 512;
    if (!u->map)
        return 0;
    int r = level != u->level || u->n == PRESENCE_MAX ? query_held(u) : 0;
    u->level = level;
    u->inodes[u->n++] = attr->inode;
    return r;
}

static int add_usage(const struct tree_entry *e, void *arg)
{
    struct usage *u = arg;
    bool directory = S_ISDIR(e->attr.mode), shown = directory ? e->depth <= u->depth : e->depth == 0;
    unsigned level = min(directory || !e->depth ? e->depth : e->depth - 1, u->depth);
    struct sums *s = &u->below[level];
    int r = directory ? (s->directories++, 0) : add_file(u, level, &e->attr);
    if (r == 0 && shown && u->map)
        r = query_held(u);
    if (r < 0 || !shown || !u->out)
        return r;
    show_sums(u, e->path, s);
    if (level)
        add_sums(s - 1, s);
    *s = (struct sums){};
    return out_error(u->out);
}

/* Shows a directory's sums from its quota's counters, without a walk. Returns false if no quota there has complete
 * sums. */
static bool show_from_quota(struct usage *u, const char *path)
{
    struct buf body cleanup(buf_fini) = {};
    struct curvine_attr attr;
    struct msg_quota_get_response a;
    if (curvine_stat(u->cv, path, 0, &attr) < 0 || !S_ISDIR(attr.mode))
        return false;
    const struct msg_quota_get m = {cli_head(), attr.inode};
    if (client_query(u->cv, MSG_quota_get, msg_quota_get_desc(), &m, 0, &body) < 0 ||
        msg_quota_get_response_decode(body.p, body.n, &a) < 0 || !a.whole)
        return false;
    const struct rec_quota *q = &a.quota;
    show_sums(u, path, &(struct sums){q->files_used + 1 - q->directories, q->directories, q->sizes, q->space});
    return true;
}

/* Walks a tree and sums its usage. Only names that the master has imported can have cached blocks. So a walk that
 * counts cached bytes lists no store (OP_KNOWN). Only `path` itself is looked up in the store if the master lacks
 * it. */
static int walk_usage(struct usage *u, const char *path, char where[PATH_SIZE])
{
    const struct client_thread before = client_thread;
    struct curvine_attr attr;
    client_thread.head_flags |= u->map ? OP_KNOWN : 0;
    if (u->map && curvine_stat(u->cv, path, 0, &attr) == -ENOENT) {
        client_thread = before;
        const int r = curvine_stat(u->cv, path, 0, &attr);
        if (r < 0)
            return r;
        client_thread.head_flags |= OP_KNOWN;
    }
    const int r = tree_walk(u->cv, path, TREE_AFTER, UINT32_MAX, add_usage, u, where, PATH_SIZE);
    client_thread = before;
    return r;
}

static int add_up_team(void *arg, const char *path, struct team_space *ret)
{
    struct usage *u = arg;
    char where[PATH_SIZE];
    u->below[0] = (struct sums){};
    int r = walk_usage(u, path, where);
    *ret = (struct team_space){u->below[0].files, u->below[0].bytes, u->below[0].cached};
    return r;
}

int cmd_fs_du(struct cli *cli, int argc, char **argv)
{
    static const struct out_column sizes[] = {
        {"path", OUT_TEXT},  {"files", OUT_NUMBER}, {"directories", OUT_NUMBER},
        {"bytes", OUT_SIZE}, {"space", OUT_SIZE},
    };
    static const struct out_column held[] = {
        {"path", OUT_TEXT},  {"files", OUT_NUMBER}, {"directories", OUT_NUMBER},
        {"bytes", OUT_SIZE}, {"cached", OUT_SIZE},  {"only_here", OUT_SIZE, .heading = "unsaved"},
        {"space", OUT_SIZE},
    };
    static struct usage u;
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct cluster_map map cleanup(cluster_map_fini) = {};
    const bool walk = cli_flag(cli, "walk"), teams = cli_flag(cli, "teams");
    u.depth = (unsigned)cli_number(cli, "depth", 0);
    if (teams && (argc || u.depth))
        return cli_usage(cli, "--teams takes no path and no depth");
    u.map = cli_flag(cli, "cached teams") ? &map : NULL;
    char **paths;
    int status = cli_connect_paths(cli, argv, &paths, &cv);
    if (status != CLI_OK)
        return status;
    int r = u.map ? cluster_map_get(cv, &map) : 0;
    if (r < 0)
        return cli_fail(cli, r, NULL, "get the list of workers");
    for (unsigned i = 0; i < map.count; i++)
        if (!map.workers[i].up)
            cli_say(cli, "cv fs du: worker " TEXT_FMT " is down: the sums lack what it holds\n",
                    TEXT_ARG(map.workers[i].address));
    u.cv = cv;
    if (teams)
        return teams_show(cli, cv, add_up_team, &u);
    u.out = u.map ? cli_flow(cli, held, array_size(held)) : cli_flow(cli, sizes, array_size(sizes));
    for (; status == CLI_OK && out_error(u.out) == 0 && *paths; paths++) {
        char where[PATH_SIZE];
        if (!walk && !u.map && !u.depth && show_from_quota(&u, *paths + 1))
            continue;
        memset(u.below, 0, sizeof(u.below));
        snprintf(where, sizeof(where), "%s", *paths + 1);
        r = walk_usage(&u, *paths + 1, where);
        if (r < 0 && out_error(u.out) == 0)
            status = cli_fail_path(cli, r, "add up", where);
    }
    if (status == CLI_OK)
        return cli_print(cli, u.out);
    cli_abandon(u.out);
    return status;
}

/* ---- blocks ----------------------------------------------------------------------------------------------------- */

struct block_table {
    struct out *out;
    bool for_scripts; /* use the released words for unsaved blocks, which scripts expect */
    struct cluster_map map;
    struct block_states states;
    uint64_t shown;
};

static void add_row(struct block_table *t, const struct block_place *b, uint64_t worker, const char *state,
                    uint64_t cached)
{
    out_number(t->out, b->block.index);
    out_number(t->out, (uint64_t)b->block.index * b->block.block_bytes);
    out_text(t->out, b->written ? "written" : "from bucket");
    out_number(t->out, b->written ? max(b->block.valid_length, b->block.base_length) : b->block.base_length);
    out_number(t->out, cached);
    out_id(t->out, worker);
    out_text(t->out, state);
    out_colour(t->out, strcmp(state, "whole") == 0                                           ? OUT_GOOD
                       : strncmp(state, "LOST", 4) == 0 || strncmp(state, "DAMAGED", 7) == 0 ? OUT_BAD
                                                                                             : OUT_DIM);
    out_number(t->out, b->block.version);
    out_number(t->out, b->block.epoch);
}

static void describe(const struct block_table *t, const struct block_place *b, const struct rec_block_state *s,
                     char *out, size_t size)
{
    uint32_t length = b->written ? b->block.valid_length : b->block.base_length;
    const char *state = s->flags & BLOCK_LOST            ? "LOST"
                        : s->flags & BLOCK_DAMAGED       ? "DAMAGED"
                        : s->version != b->block.version ? "old version"
                        : s->cached_bytes >= length      ? "whole"
                        : s->cached_bytes                ? "in part"
                                                         : "empty";
    const char *unsaved = t->for_scripts ? ", only here" : ", unsaved";
    snprintf(out, size, "%s%s%s%s%s", state, s->flags & BLOCK_DIRTY ? unsaved : "",
             s->flags & BLOCK_OPEN ? ", no checksums yet" : "", s->flags & BLOCK_PINNED ? ", pinned" : "",
             s->flags & BLOCK_PACKED ? ", packed" : "");
}

/* Adds a row for each worker that has a part of the block, or else one row for the block's owner. */
static int show_block(const struct block_place *b, void *arg)
{
    struct block_table *t = arg;
    bool any = false;
    t->shown++;
    for (unsigned w = 0; w < t->map.count; w++) {
        struct rec_block_state s;
        char state[256];
        bool owner = t->map.workers[w].worker == b->worker || cluster_has_replica(b, t->map.workers[w].worker);
        int r = block_states_find(&t->states, w, b->block.index, &s);
        if (r == -ENOENT && !owner)
            continue;
        if (r < 0 && !owner)
            continue;
        if (b->written && !owner)
            snprintf(state, sizeof(state), "stale");
        else if (r == 0)
            describe(t, b, &s, state, sizeof(state));
        else if (r == -ENOENT && b->written && b->block.valid_length == 0)
            /* The block was granted to a writer in advance, but not written. */
            snprintf(state, sizeof(state), "reserved");
        else
            snprintf(state, sizeof(state), "%s", r == -ENOENT ? "not cached" : cv_error_text(r));
        add_row(t, b, t->map.workers[w].worker, state, r == 0 ? s.cached_bytes : 0);
        any = true;
    }
    if (!any)
        add_row(t, b, b->worker, "no worker", 0);
    return out_error(t->out);
}

static int show_blocks(struct block_table *t, struct curvine *cv, uint64_t inode)
{
    int r = cluster_map_get(cv, &t->map);
    if (r < 0)
        return r;
    r = block_states_init(&t->states, cv, &t->map, inode);
    if (r == 0)
        r = cluster_each_block(cv, &t->map, inode, show_block, t);
    block_states_fini(&t->states);
    cluster_map_fini(&t->map);
    return r;
}

int cmd_fs_blocks(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"block", OUT_NUMBER},
        {"offset", OUT_SIZE},
        {"kind", OUT_TEXT},
        {"length", OUT_SIZE},
        {"cached", OUT_SIZE},
        {"worker", OUT_TEXT},
        {"state", OUT_TEXT},
        {"version", OUT_NUMBER, .wide = true},
        {"epoch", OUT_NUMBER, .wide = true},
    };
    if (argc != 1)
        return cli_usage(cli, "expected one file");
    const char *path;
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct curvine_attr attr;
    int status = cli_path(cli, argv[0], &path);
    if (status == CLI_OK)
        status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = curvine_stat(cv, path, CURVINE_FOLLOW, &attr);
    if (r == 0 && !S_ISREG(attr.mode))
        r = S_ISDIR(attr.mode) ? -EISDIR : -EINVAL;
    if (r < 0)
        return cli_fail_path(cli, r, "blocks of", path);
    struct block_table t = {.out = cli_flow(cli, columns, array_size(columns)),
                            .for_scripts = cli->form >= OUT_AS_JSON};
    r = show_blocks(&t, cv, attr.inode);
    if (r < 0 && out_error(t.out) == 0) {
        cli_abandon(t.out);
        return cli_fail_path(cli, r, "blocks of", path);
    }
    status = cli_print(cli, t.out);
    if (t.shown == 0)
        fprintf(stderr, attr.size ? "no blocks: the master keeps the content, or it is all zeros\n"
                                  : "no blocks: the file is empty\n");
    return status;
}
