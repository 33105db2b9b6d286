/* SPDX-License-Identifier: Apache-2.0 */
/* Whole trees: their size, and their removal. Memory grows with their depth, one page of names a level. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "client/client_ask.h"
#include "client/client_internal.h"

#define PAGE_ENTRIES 256

struct level {
    struct level *up;
    uint64_t inode;
    struct curvine_request page;
    uint32_t next; /* entry of the page */
};

struct tree {
    struct curvine *cv;
    const struct curvine_caller *caller;
    /* For each name, a directory after all that is in it. */
    int (*visit)(struct tree *t, uint64_t directory, const struct curvine_dirent *entry);
    uint64_t files, directories, bytes;
};

static int descend(struct level **level, uint64_t inode)
{
    struct level *below = calloc(1, sizeof(*below));
    if (!below)
        return -ENOMEM;
    below->up = *level;
    below->inode = inode;
    *level = below;
    return 0;
}

static struct level *ascend(struct level *level)
{
    struct level *up = level->up;
    curvine_request_free(&level->page);
    free(level);
    return up;
}

/* A directory that somebody else has removed meanwhile is empty. */
static int next_page(struct tree *t, struct level *level)
{
    struct curvine_request before = level->page;
    level->page = (struct curvine_request){
        .op = CURVINE_READDIR, .caller = t->caller, .inode = level->inode, .max = PAGE_ENTRIES, .flags = 1};
    if (before.entry_count)
        level->page.name = before.entries[before.entry_count - 1].name;
    int r = curvine_run(t->cv, &level->page);
    curvine_request_free(&before);
    level->next = 0;
    level->page.end |= !level->page.entry_count;
    return r == -ENOENT || r == -ESTALE ? 0 : r;
}

static int visit_next(struct tree *t, struct level *level)
{
    return t->visit(t, level->inode, &level->page.entries[level->next++]);
}

static int visit_below(struct tree *t, uint64_t top)
{
    struct level *level = NULL;
    int r = descend(&level, top);
    while (r == 0 && level) {
        const struct curvine_request *page = &level->page;
        if (level->next < page->entry_count) {
            const struct curvine_dirent *e = &page->entries[level->next];
            r = S_ISDIR(e->attr.mode) ? descend(&level, e->inode) : visit_next(t, level);
        } else if (!page->end) {
            r = next_page(t, level);
        } else if ((level = ascend(level))) {
            r = visit_next(t, level);
        }
    }
    while (level)
        level = ascend(level);
    return r;
}

static int count(struct tree *t, uint64_t directory, const struct curvine_dirent *entry)
{
    t->directories += S_ISDIR(entry->attr.mode);
    t->files += !S_ISDIR(entry->attr.mode);
    t->bytes += S_ISREG(entry->attr.mode) ? entry->attr.size : 0;
    return 0;
}

int curvine_tree_size(struct curvine *cv, const struct curvine_caller *caller, const char *path, uint64_t *ret_files,
                      uint64_t *ret_directories, uint64_t *ret_bytes)
{
    struct tree t = {.cv = cv, .caller = caller, .visit = count};
    struct curvine_request top = {.op = CURVINE_GETATTR, .caller = caller, .path = path};
    int r = curvine_run(cv, &top);
    if (r == 0 && S_ISDIR(top.attr.mode))
        r = visit_below(&t, top.attr.inode);
    if (r < 0)
        return r;
    count(&t, 0, &(struct curvine_dirent){.attr = top.attr});
    if (ret_files)
        *ret_files = t.files;
    if (ret_directories)
        *ret_directories = t.directories;
    if (ret_bytes)
        *ret_bytes = t.bytes;
    return 0;
}

static int remove_name(struct tree *t, uint64_t directory, const struct curvine_dirent *entry)
{
    struct curvine_request q = {.op = S_ISDIR(entry->attr.mode) ? CURVINE_RMDIR : CURVINE_UNLINK,
                                .caller = t->caller,
                                .inode = directory,
                                .name = entry->name};
    int r = curvine_run(t->cv, &q);
    return r == -ENOENT ? 0 : r;
}

/* Whoever removes the directory around a bucket does not mean to empty the bucket. Nothing above an attachment can be renamed, so its
 * path is true. */
static int check_attachments(struct curvine *cv, uint64_t top)
{
    struct buf body cleanup(buf_fini) = {0};
    const struct msg_attachment_list ask = {.head = client_thread_head()};
    struct msg_attachment_list_answer answer;
    int r = client_ask(cv, MSG_attachment_list, msg_attachment_list_desc(), &ask, 0, &body);
    if (r == 0)
        r = msg_attachment_list_answer_decode(body.p, body.n, &answer);
    if (r < 0)
        return r;
    rec_for_each (attachment, a, &answer.attachments) {
        if (a.inode == top)
            return -EBUSY;
        struct curvine_request above = {.op = CURVINE_WALK, .inode = CURVINE_ROOT, .name = {a.path.p, a.path.n}};
        while (above.name.n--) {
            if (a.path.p[above.name.n] != '/' || !above.name.n)
                continue;
            r = curvine_run(cv, &above);
            curvine_request_free(&above);
            if (r == 0 && above.attr.inode == top)
                return -EBUSY;
            if (r < 0 && r != -EACCES)
                return r;
        }
    }
    return 0;
}

int curvine_remove_tree(struct curvine *cv, const struct curvine_caller *caller, const char *path)
{
    struct curvine_request top = {.op = CURVINE_GETATTR, .caller = caller, .path = path};
    /* The short way refuses what may not be removed, before anything below it is. */
    int r = curvine_run(cv, &(struct curvine_request){.op = CURVINE_RMDIR, .caller = caller, .path = path});
    if (r == -ENOTDIR)
        return curvine_run(cv, &(struct curvine_request){.op = CURVINE_UNLINK, .caller = caller, .path = path});
    if (r != -ENOTEMPTY)
        return r;
    r = curvine_run(cv, &top);
    if (r == 0)
        r = check_attachments(cv, top.attr.inode);
    if (r == 0)
        r = visit_below(&(struct tree){.cv = cv, .caller = caller, .visit = remove_name}, top.attr.inode);
    return r < 0 ? r : curvine_run(cv, &(struct curvine_request){.op = CURVINE_RMDIR, .caller = caller, .path = path});
}
