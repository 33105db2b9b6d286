/* SPDX-License-Identifier: Apache-2.0 */
/* Loads the trash of an attachment, and finds the path of each entry. It follows an entry's parents upwards, first
 * through removed directories, and then through those that exist. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/error.h"
#include "base/data/link_table.h"
#include "cli/rpc/paths.h"
#include "cli/trash/trash.h"
#include "client/rpc/client_query.h"

#define DEPTH_MAX 2048 /* limits the depth of a path, since concurrent renames could form a cycle */

struct directory {
    struct link link; /* key: inode */
    struct directory *older;
    uint64_t parent;
    char name[];
};

struct finder {
    struct trash *t;
    const struct rec_attachment *attachment;
    struct link_table directories;
    struct directory *newest;
};

static void finder_fini(struct finder *f)
{
    for (struct directory *d; (d = f->newest);) {
        f->newest = d->older;
        free(d);
    }
    link_table_fini(&f->directories);
}

static int remember(struct finder *f, uint64_t inode, uint64_t parent, struct text name)
{
    if (link_table_find(&f->directories, inode))
        return 0;
    struct directory *d = calloc(1, sizeof(*d) + name.n + 1);
    if (!d)
        return -ENOMEM;
    d->parent = parent;
    d->older = f->newest;
    f->newest = d;
    memcpy(d->name, name.p, name.n);
    link_table_add(&f->directories, &d->link, inode);
    return 0;
}

/* Records the names of all subdirectories of this directory. If ret_parent is not NULL, it only finds the directory's
 * parent instead. */
static int read_directory(struct finder *f, uint64_t inode, uint64_t *ret_parent)
{
    struct buf body cleanup(buf_fini) = {};
    char after[NAME_MAX + 1] = "";
    for (struct msg_readdir_response a = {}; !a.end; body.n = 0) {
        const struct msg_readdir m = {
            .head = f->t->head, .inode = inode, .after = text_of(after), .max_entries = ret_parent != NULL};
        int r = client_query(f->t->cv, MSG_readdir, msg_readdir_desc(), &m, 0, &body);
        if (r == 0)
            r = msg_readdir_response_decode(body.p, body.n, &a);
        if (ret_parent)
            *ret_parent = a.directory.nlink ? a.parent : 0;
        if (r < 0 || ret_parent)
            return r;
        rec_for_each (dir_entry, e, &a.entries) {
            if (e.type == DT_DIR && remember(f, e.inode, inode, e.name) < 0)
                return -ENOMEM;
            snprintf(after, sizeof(after), TEXT_FMT, TEXT_ARG(e.name));
        }
    }
    return 0;
}

/* Records the directories along the path that the user has given, with their names from that path. They may not be
 * found by listing, since a key that is restricted to a subtree cannot list the directories above it. */
static int remember_way(struct finder *f)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_lookup m = {.head = f->t->head, .parent = f->attachment->inode};
    const char *rest = f->t->path + min(strlen(f->t->path), (size_t)f->attachment->path.n);
    for (; *rest; rest += 1 + m.name.n, body.n = 0) {
        struct msg_lookup_response a;
        m.name = (struct text){rest + 1, (uint32_t)strcspn(rest + 1, "/")};
        int r = client_query(f->t->cv, MSG_lookup, msg_lookup_desc(), &m, 0, &body);
        if (r < 0 || (r = msg_lookup_response_decode(body.p, body.n, &a)) < 0 || !S_ISDIR(a.attr.mode))
            return r == -ENOENT ? 0 : r;
        if ((r = remember(f, a.attr.inode, m.parent, m.name)) < 0)
            return r;
        m.parent = a.attr.inode;
    }
    return 0;
}

static int find_directory(struct finder *f, uint64_t inode)
{
    char lost[32];
    uint64_t parent = 0;
    int r = read_directory(f, inode, &parent);
    if (r == 0 && parent)
        r = read_directory(f, parent, NULL);
    if (r == -CV_OUTSIDE_SUBTREE && remember_way(f) == 0 && link_table_find(&f->directories, inode))
        return 0;
    if (r < 0 && r != -ESTALE && r != -ENOENT && r != -EACCES)
        return r;
    snprintf(lost, sizeof(lost), "(lost %llu)", (unsigned long long)inode);
    return remember(f, inode, f->attachment->inode, text_of(lost));
}

/* Builds the full path of an entry. On entry, e->path holds only the name. */
static int complete_path(struct finder *f, struct trash_entry *e)
{
    struct buf path cleanup(buf_fini) = {};
    const char *names[DEPTH_MAX];
    size_t depth = 0;
    names[depth++] = e->path;
    for (uint64_t at = e->parent; at != f->attachment->inode && depth < DEPTH_MAX;) {
        int r = link_table_find(&f->directories, at) ? 0 : find_directory(f, at);
        if (r < 0)
            return r;
        const struct directory *d = container_of(link_table_find(&f->directories, at), struct directory, link);
        names[depth++] = d->name;
        at = d->parent;
    }
    int r = buf_append(&path, f->attachment->path.p, f->attachment->path.n);
    while (r == 0 && depth)
        r = buf_printf(&path, "/%s", names[--depth]);
    if (r < 0)
        return r;
    free(e->path);
    e->path = strndup((const char *)path.p, path.n);
    return e->path ? 0 : -ENOMEM;
}

static int add_entry(struct finder *f, struct trash_entries *l, const struct rec_trash_entry *e)
{
    if (array_reserve(&l->all, &l->capacity, l->count + 1, 1) < 0)
        return -ENOMEM;
    char *name = strndup(e->name.p, e->name.n);
    if (!name)
        return -ENOMEM;
    l->all[l->count++] =
        (struct trash_entry){name, e->removed_ns, e->attr.inode, e->parent, e->attr.size, e->attr.mode, e->removed_by};
    return S_ISDIR(e->attr.mode) ? remember(f, e->attr.inode, e->parent, e->name) : 0;
}

/* Loads only the entries that were removed since first_ns. Their paths need no earlier entries, because a directory is
 * removed after all its contents. */
int trash_entries_load(struct trash *t, const struct rec_attachment *attachment, struct trash_entries *ret)
{
    struct finder f cleanup(finder_fini) = {.t = t, .attachment = attachment};
    struct buf body cleanup(buf_fini) = {};
    struct msg_trash_list m = {t->head, attachment->attachment, max(t->first_ns, (uint64_t)1)};
    int r = link_table_init(&f.directories);
    for (; r == 0 && m.from_ns; body.n = 0) {
        struct msg_trash_list_response a = {};
        r = client_query(t->cv, MSG_trash_list, msg_trash_list_desc(), &m, 0, &body);
        if (r == 0)
            r = msg_trash_list_response_decode(body.p, body.n, &a);
        rec_for_each (trash_entry, e, &a.entries)
            r = r < 0 ? r : add_entry(&f, ret, &e);
        m.from_ns = a.next_ns;
    }
    for (size_t i = 0; r == 0 && i < ret->count; i++)
        r = complete_path(&f, &ret->all[i]);
    return r;
}

void trash_entries_fini(struct trash_entries *l)
{
    for (size_t i = 0; i < l->count; i++)
        free(l->all[i].path);
    free(l->all);
}

bool trash_is_meant(const struct trash *t, const struct trash_entry *e)
{
    return e->removed_ns <= t->last_ns && path_is_within(text_of(e->path), text_of(t->path));
}

struct out *trash_table(struct trash *t)
{
    static const struct out_column columns[] = {
        {"id", OUT_TEXT},   {"removed", OUT_TIME}, {"by", OUT_NUMBER},
        {"type", OUT_TEXT}, {"size", OUT_SIZE},    {"inode", OUT_NUMBER, .wide = true},
        {"path", OUT_TEXT},
    };
    return cli_flow(t->cli, columns, array_size(columns));
}

void trash_row(struct out *o, const struct trash_entry *e)
{
    out_id(o, e->removed_ns);
    out_number(o, e->removed_ns);
    out_number(o, e->removed_by);
    out_text(o, S_ISREG(e->mode) ? "file" : S_ISDIR(e->mode) ? "directory" : S_ISLNK(e->mode) ? "symlink" : "special");
    out_number(o, e->size);
    out_number(o, e->inode);
    out_text(o, e->path);
}
