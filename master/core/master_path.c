/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the path of an inode, reading rows from the disk where necessary. */
#include "master/core/master_path.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "wire/check.h"

int master_path_inode(struct master_core *c, struct meta_request *q, uint64_t inode, struct rec_fsck_inode *ret)
{
    int r = master_core_read(c, q, MSG_fsck_scan, &(struct msg_fsck_scan){.range = FSCK_ONE, .inode = inode});
    if (r == 0)
        *ret = q->response.fsck_scan.self.inode;
    return r;
}

static int find_name(struct master_core *c, struct meta_request *q, const struct rec_fsck_inode *i,
                     const _Atomic bool *stopping, char name[META_NAME_MAX + 1])
{
    const struct msg_fsck_scan_response *page = &q->response.fsck_scan;
    struct msg_fsck_scan m = {.range = FSCK_DIRECTORY, .inode = i->parent};
    char after[META_KEY_MAX];
    do {
        int r = *stopping ? -CV_STOPPING : master_core_read(c, q, MSG_fsck_scan, &m);
        if (r < 0)
            return r;
        rec_for_each (fsck_row, row, &page->rows)
            if (row.inode.inode == i->inode) {
                snprintf(name, META_NAME_MAX + 1, TEXT_FMT, TEXT_ARG(row.name));
                return 0;
            }
        m.after = (struct text){after, min(page->next.n, (uint32_t)sizeof(after))};
        if (m.after.n)
            memcpy(after, page->next.p, m.after.n);
    } while (m.after.n);
    return -ENOENT;
}

int master_path_find(struct master_core *c, struct meta_request *q, uint64_t inode, const _Atomic bool *stopping,
                     char out[MASTER_PATH_SIZE])
{
    char path[MASTER_PATH_SIZE], name[META_NAME_MAX + 1], *p = path + sizeof(path) - 1;
    *p = '\0';
    for (struct rec_fsck_inode i = {}; inode != META_ROOT; inode = i.parent) {
        int r = master_path_inode(c, q, inode, &i);
        if (r < 0 || (r = i.nlink ? find_name(c, q, &i, stopping, name) : -ENOENT) < 0)
            return r;
        size_t n = strlen(name);
        if (n + sizeof("/...") >= (size_t)(p - path)) {
            p = memcpy(p - strlen("/..."), "/...", strlen("/..."));
            break;
        }
        p = memcpy(p - n, name, n);
        *--p = '/';
    }
    snprintf(out, MASTER_PATH_SIZE, "%s", p);
    return 0;
}
