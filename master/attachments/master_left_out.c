/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the objects of a store whose names the namespace cannot show, for cv mount and cv load. */
#include "master/attachments/master_left_out.h"

#include <stdlib.h>
#include <string.h>

#include "base/bound.h"

struct directory {
    struct list link;
    uint64_t inode, count;
    uint32_t path_n, name_n;
    char texts[]; /* the directory's path, followed by the example name */
};

void left_out_init(struct left_out *l)
{
    *l = (struct left_out){};
    list_init(&l->directories);
}

static void forget(struct left_out *l, struct directory *d)
{
    list_remove(&d->link);
    l->count--;
    free(d);
}

void left_out_fini(struct left_out *l)
{
    list_for_each_safe (e, &l->directories)
        forget(l, list_entry(e, struct directory, link));
}

void left_out_set(struct left_out *l, uint64_t inode, struct text directory, uint64_t count, struct text name)
{
    list_for_each_safe (e, &l->directories) {
        struct directory *d = list_entry(e, struct directory, link);
        if (d->inode == inode)
            forget(l, d);
    }
    if (l->count == 0)
        l->more = false;
    if (count == 0)
        return;
    struct directory *d = l->count < bound(master_left_out) ? malloc(sizeof(*d) + (size_t)directory.n + name.n) : NULL;
    if (!d) {
        l->more = true;
        return;
    }
    *d = (struct directory){.inode = inode, .count = count, .path_n = directory.n, .name_n = name.n};
    memcpy(d->texts, directory.p, directory.n);
    memcpy(d->texts + directory.n, name.p, name.n);
    list_push_back(&l->directories, &d->link);
    l->count++;
}

int left_out_list(const struct left_out *l, struct buf *list, uint32_t *count)
{
    int r = 0;
    *count = 0;
    list_for_each (e, &l->directories) {
        const struct directory *d = list_entry(e, struct directory, link);
        const struct rec_left_out one = {
            .directory = {d->texts, d->path_n}, .count = d->count, .name = {d->texts + d->path_n, d->name_n}};
        if (r == 0)
            r = rec_left_out_append(list, &one);
        *count += r == 0;
    }
    return r;
}
