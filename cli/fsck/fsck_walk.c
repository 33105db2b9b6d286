/* SPDX-License-Identifier: Apache-2.0 */
/* cv fsck: walks the tree, directory by directory. It enters a directory only if its '..' is the directory that names
 * it, so the walk cannot loop. */
#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "base/data/search.h"
#include "cli/fsck/fsck.h"
#include "cli/rpc/connect.h"
#include "client/rpc/client_query.h"

struct directory {
    uint64_t inode;
    char *path;
};

struct walk {
    uint64_t top;
    struct buf waiting; /* the directories that remain to be walked, as struct directory */
    /* Called for each page of the directory `at`. */
    int (*each)(struct fsck *k, struct walk *w, const struct msg_fsck_scan_response *page);
    struct directory at;
    struct counters {
        uint64_t pages, stamp, entries, directories;
        bool unsure; /* the directory has changed during the walk, or has damaged names */
    } counters;
    struct fsck_finding **unnamed; /* the findings that need a path, sorted by the inode of their directory */
    size_t unnamed_count;
};

static int push(struct walk *w, uint64_t inode, char *path)
{
    int r = path ? buf_append(&w->waiting, &(struct directory){inode, path}, sizeof(struct directory)) : -ENOMEM;
    if (r < 0)
        free(path);
    return r;
}

static bool leads_down(const struct walk *w, const struct rec_fsck_row *row)
{
    return S_ISDIR(row->inode.mode) && row->inode.parent == row->parent && row->inode.inode != w->top;
}

static int take_page(struct fsck *k, const struct msg_fsck_scan_response *page, void *arg)
{
    struct walk *w = arg;
    int r = w->each(k, w, page);
    rec_for_each (fsck_row, row, &page->rows)
        if (r == 0 && leads_down(w, &row))
            r = push(w, row.inode.inode, fsck_join(w->at.path, row.name));
    return r;
}

static int walk(struct fsck *k, struct walk *w)
{
    int r = push(w, w->top, strdup(k->path));
    while (w->waiting.n) {
        w->waiting.n -= sizeof(w->at);
        memcpy(&w->at, w->waiting.p + w->waiting.n, sizeof(w->at));
        w->counters = (struct counters){};
        if (r == 0)
            r = fsck_scan(k, FSCK_DIRECTORY, w->at.inode, take_page, w);
        free(w->at.path);
    }
    buf_fini(&w->waiting);
    return r;
}

/* ---- checking --------------------------------------------------------------------------------------------------- */

static int check_name(struct fsck *k, struct walk *w, const struct rec_fsck_row *row)
{
    const struct rec_fsck_inode *i = &row->inode;
    w->counters.entries++;
    w->counters.directories += S_ISDIR(i->mode);
    w->counters.unsure |= !i->mode;
    k->pass.files += !S_ISDIR(i->mode);
    progress_expect(&k->pass.progress, !k->pass.progress.counted, 0);
    progress_add(&k->pass.progress, k->pass.progress.files < k->pass.progress.files_total, 0);
    if (row->damage) {
        char *path cleanup(freep) = fsck_join(w->at.path, row->name);
        fsck_found_row(k, row, path);
    }
    if (i->mode && (i->flags & FSCK_DELETED || !i->nlink || (S_ISDIR(i->mode) && !leads_down(w, row))))
        return buf_append(&k->pass.suspects, &i->inode, sizeof(i->inode));
    return k->pass.whole && i->mode ? id_counts_add(&k->pass.seen, i->inode) : 0;
}

static void check_counts(struct fsck *k, const struct walk *w, const struct rec_fsck_inode *is)
{
    struct fsck_finding f = {.row = {.damage = DAMAGE_ENTRY_COUNT, .inode = *is}, .path = w->at.path};
    f.row.inode.entries = w->counters.entries;
    f.row.inode.nlink = (uint32_t)w->counters.directories + 2;
    if (w->counters.unsure || !is->mode || is->flags & FSCK_DELETED)
        return;
    if (is->entries != f.row.inode.entries)
        fsck_found(k, f, "%" PRIu64 " instead of %" PRIu64, is->entries, f.row.inode.entries);
    else if (is->nlink != f.row.inode.nlink)
        fsck_found(k, f, "%" PRIu32 " links instead of %" PRIu32, is->nlink, f.row.inode.nlink);
}

static int check_page(struct fsck *k, struct walk *w, const struct msg_fsck_scan_response *page)
{
    int r = 0;
    w->counters.unsure |= w->counters.pages++ && w->counters.stamp != page->self.inode.stamp;
    w->counters.stamp = page->self.inode.stamp;
    fsck_found_row(k, &page->self, w->at.path);
    rec_for_each (fsck_row, row, &page->rows)
        r = r < 0 ? r : check_name(k, w, &row);
    if (r == 0 && !page->next.n) {
        k->pass.directories++;
        check_counts(k, w, &page->self.inode);
    }
    return r < 0 ? r : fsck_data_check(k, w->at.path, &page->rows);
}

static int check_one_file(struct fsck *k, uint64_t inode)
{
    const char *name = strrchr(k->path, '/') + 1;
    char *directory cleanup(freep) = strndup(k->path, max((size_t)(name - 1 - k->path), strlen(":/")));
    struct buf list cleanup(buf_fini) = {};
    struct curvine_attr parent;
    struct rec_fsck_row row;
    int r = directory ? curvine_stat(k->cv, directory + 1, CURVINE_FOLLOW, &parent) : -ENOMEM;
    if (r < 0 || (r = fsck_get(k, inode, &row)) < 0)
        return r;
    row.parent = parent.inode;
    row.name = text_of(name);
    k->pass.files++;
    fsck_found_row(k, &row, k->path);
    r = rec_fsck_row_append(&list, &row);
    const struct wire_list rows = wire_list_of(&list, 1);
    return r < 0 ? r : fsck_data_check(k, directory, &rows);
}

static void expect_all(struct fsck *k)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_statfs request = {.head = cli_head()};
    struct msg_statfs_response a;
    if (client_query(k->cv, MSG_statfs, msg_statfs_desc(), &request, 0, &body) < 0 ||
        msg_statfs_response_decode(body.p, body.n, &a) < 0)
        return;
    progress_expect(&k->pass.progress, a.inodes, 0);
    progress_counted(&k->pass.progress);
}

int fsck_walk(struct fsck *k)
{
    struct curvine_attr top;
    int r = curvine_stat(k->cv, k->path + 1, 0, &top);
    if (r < 0)
        return r == -ENOENT && k->repaired.count ? 0 : r; /* a repair has deleted the top directory */
    k->pass.top = top.inode;
    k->pass.whole = top.inode == FSCK_ROOT;
    if (k->pass.whole)
        expect_all(k);
    return S_ISDIR(top.mode) ? walk(k, &(struct walk){.top = top.inode, .each = check_page})
                             : check_one_file(k, top.inode);
}

/* ---- a second walk finds the paths of findings that have none, so that the first need not keep all paths -------- */

/* Returns the directory whose path the finding needs: the one with its name, or the last parent of an inode without a
 * name. 0: none. */
static uint64_t inode_to_name(const struct fsck_finding *f)
{
    return f->row.name.n ? f->row.parent : f->row.damage == DAMAGE_INODE_NAMELESS ? f->row.inode.parent : 0;
}

static int compare_unnamed(const void *first, const void *second)
{
    uint64_t a = inode_to_name(*(struct fsck_finding *const *)first),
             b = inode_to_name(*(struct fsck_finding *const *)second);
    return (a > b) - (a < b);
}

static int name_page(struct fsck *k, struct walk *w, const struct msg_fsck_scan_response *page)
{
    size_t at = search_first(i, w->unnamed_count, inode_to_name(w->unnamed[i]) >= w->at.inode);
    for (; !page->next.n && at < w->unnamed_count && inode_to_name(w->unnamed[at]) == w->at.inode; at++) {
        struct fsck_finding *f = w->unnamed[at];
        if (!f->row.name.n)
            snprintf(f->detail, sizeof(f->detail), "it was in %s", w->at.path);
        else if (!f->path)
            f->path = fsck_join(w->at.path, f->row.name);
    }
    return 0;
}

int fsck_name_findings(struct fsck *k)
{
    struct fsck_findings *found = &k->pass.found;
    void *list cleanup(freep) = calloc(found->count + 1, sizeof(void *));
    struct walk w = {.top = k->pass.top, .each = name_page, .unnamed = list};
    if (!list)
        return -ENOMEM;
    for (size_t i = 0; i < found->count; i++)
        if (!found->list[i].path && inode_to_name(&found->list[i]))
            w.unnamed[w.unnamed_count++] = &found->list[i];
    qsort(list, w.unnamed_count, sizeof(void *), compare_unnamed);
    return w.unnamed_count ? walk(k, &w) : 0;
}
