/* SPDX-License-Identifier: Apache-2.0 */
/* cv quota list prints the quotas at and below a directory. The master knows a quota only by its directory's inode. So
 * this file finds the paths, by listing each ancestor directory once. */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/data/link_table.h"
#include "cli/quota/quota.h"
#include "client/rpc/client_query.h"
#include "wire/meta_flags.h"

#define DEPTH_MAX (PATH_MAX / 2)

struct directory {
    struct link link; /* keyed by the directory's inode */
    struct directory *older;
    uint64_t above;
    bool listed;
    char *name; /* NULL: not known */
};

struct finder {
    const struct quota_command *c;
    struct link_table directories;
    struct directory *newest;
};

static void finder_fini(struct finder *f)
{
    for (struct directory *d; (d = f->newest);) {
        f->newest = d->older;
        free(d->name);
        free(d);
    }
    link_table_fini(&f->directories);
}

static struct directory *find(const struct finder *f, uint64_t inode)
{
    struct link *l = link_table_find(&f->directories, inode);
    return l ? container_of(l, struct directory, link) : NULL;
}

/* Records a directory and its ancestors up to the command's directory, so that their names can be found later. `above`
 * is the parent's inode, or 0 to request it from the master. A removed directory ends the chain. */
static int add_with_ancestors(struct finder *f, uint64_t inode, uint64_t above)
{
    for (; inode && !find(f, inode); inode = above, above = 0) {
        struct buf body cleanup(buf_fini) = {};
        struct msg_parent_response a = {.attr.inode = above};
        const struct msg_parent m = {cli_head(), inode};
        int r = above || inode == f->c->inode ? 1 : client_query(f->c->cv, MSG_parent, msg_parent_desc(), &m, 0, &body);
        if (r == 0)
            r = msg_parent_response_decode(body.p, body.n, &a);
        if (r < 0 && r != -ESTALE)
            return r;
        struct directory *d = calloc(1, sizeof(*d));
        if (!d)
            return -ENOMEM;
        d->above = above = inode == f->c->inode ? 0 : a.attr.inode;
        d->older = f->newest;
        f->newest = d;
        link_table_add(&f->directories, &d->link, inode);
    }
    return 0;
}

static int name_those_in(struct finder *f, struct directory *dir)
{
    struct buf body cleanup(buf_fini) = {};
    char after[NAME_MAX + 1] = "";
    struct msg_readdir m = {.head = cli_head(), .inode = dir->link.key};
    m.head.flags = OP_KNOWN;
    dir->listed = true;
    for (struct msg_readdir_response a = {}; !a.end; body.n = 0) {
        m.after = text_of(after);
        int r = client_query(f->c->cv, MSG_readdir, msg_readdir_desc(), &m, 0, &body);
        if (r < 0 || (r = msg_readdir_response_decode(body.p, body.n, &a)) < 0)
            return r == -ESTALE || r == -EACCES ? 0 : r;
        rec_for_each (dir_entry, e, &a.entries) {
            struct directory *d = e.type == DT_DIR ? find(f, e.inode) : NULL;
            if (d && !d->name && !(d->name = strndup(e.name.p, e.name.n)))
                return -ENOMEM;
            snprintf(after, sizeof(after), TEXT_FMT, TEXT_ARG(e.name));
        }
    }
    return 0;
}

/* Builds a directory's path. A directory that has moved during the listing, or whose name the caller may not read,
 * appears as its inode number. */
static int path_of(struct finder *f, uint64_t inode, char **ret)
{
    struct buf path cleanup(buf_fini) = {};
    const struct directory *way[DEPTH_MAX];
    size_t depth = 0;
    int r = 0;
    for (struct directory *d = find(f, inode), *above; r == 0 && d && d->link.key != f->c->inode && depth < DEPTH_MAX;
         d = above) {
        above = find(f, d->above);
        if (above && !above->listed)
            r = name_those_in(f, above);
        way[depth++] = d;
    }
    if (r == 0)
        r = buf_printf(&path, "%s", depth && strcmp(f->c->path, "/") == 0 ? "" : f->c->path);
    while (r == 0 && depth--)
        r = way[depth]->name ? buf_printf(&path, "/%s", way[depth]->name)
                             : buf_printf(&path, "/(inode %" PRIu64 ")", way[depth]->link.key);
    return r < 0 ? r : (*ret = strndup((const char *)path.p, path.n)) ? 0 : -ENOMEM;
}

static int load_page(struct finder *f, uint64_t *from, struct quota_list *l)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_quota_list m = {cli_head(), f->c->inode, *from};
    struct msg_quota_list_response a;
    int r = client_query(f->c->cv, MSG_quota_list, msg_quota_list_desc(), &m, 0, &body);
    if (r < 0 || (r = msg_quota_list_response_decode(body.p, body.n, &a)) < 0)
        return r;
    struct quota_entry *more = reallocarray(l->all, l->count + a.quotas.count + 1, sizeof(*more));
    if (!more)
        return -ENOMEM;
    l->all = more;
    *from = a.next;
    rec_for_each (quota, q, &a.quotas) {
        l->all[l->count++] = (struct quota_entry){.quota = q};
        if ((r = add_with_ancestors(f, q.directory, q.above)) < 0)
            return r;
    }
    return 0;
}

static int by_path(const void *a, const void *b)
{
    return strcmp(((const struct quota_entry *)a)->path, ((const struct quota_entry *)b)->path);
}

static int load(const struct quota_command *c, struct quota_list *ret)
{
    struct finder f cleanup(finder_fini) = {.c = c};
    int r = link_table_init(&f.directories);
    for (uint64_t from = 1; r == 0 && from;)
        r = load_page(&f, &from, ret);
    for (size_t i = 0; r == 0 && i < ret->count; i++)
        r = path_of(&f, ret->all[i].quota.directory, &ret->all[i].path);
    if (r < 0)
        return quota_fail(c, r, "list the quotas in");
    qsort(ret->all, ret->count, sizeof(*ret->all), by_path);
    return CLI_OK;
}

int quota_list_open(struct quota_command *c, int argc, char **argv, struct quota_list *ret)
{
    if (argc > 1)
        return cli_usage(c->cli, "expected at most one directory");
    int status = quota_open(c, argc ? argv[0] : ":/");
    return status == CLI_OK ? load(c, ret) : status;
}

void quota_list_fini(struct quota_list *l)
{
    for (size_t i = 0; i < l->count; i++)
        free(l->all[i].path);
    free(l->all);
}

int cmd_quota_list(struct cli *cli, int argc, char **argv)
{
    struct quota_command c cleanup(quota_fini) = {.cli = cli};
    struct quota_list l cleanup(quota_list_fini) = {};
    int status = quota_list_open(&c, argc, argv, &l);
    if (status != CLI_OK)
        return status;
    struct out *o = cli_flow(cli, quota_columns, QUOTA_COLUMNS);
    for (size_t i = 0; i < l.count && out_error(o) == 0; i++)
        quota_row(o, l.all[i].path, &l.all[i].quota);
    return cli_print(cli, o);
}
