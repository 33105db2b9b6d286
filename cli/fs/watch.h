/* SPDX-License-Identifier: Apache-2.0 */
/* Detects the changes in a tree for cv fs watch, by keeping a copy of its names. The caller says which name or inode
 * may have changed. The watch then queries the master, and reports the difference from its copy. So it reports only
 * committed changes, and a check of the whole tree finds any that were missed. */
#pragma once

#include "base/data/link_table.h"
#include "base/text.h"
#include "client/curvine.h"

enum watch_event { WATCH_CREATED, WATCH_MODIFIED, WATCH_ATTRIBUTES, WATCH_DELETED };

struct watch {
    struct curvine *cv;
    bool recursive;
    /* Reports one change. `path` is below the root: empty, or with a leading '/'. A negative result ends the check.
     * While this is NULL, nothing is reported. */
    int (*report)(struct watch *w, enum watch_event event, const char *path, const struct curvine_attr *attr);

    struct watched *root; /* NULL: the watched directory was deleted */
    struct link_table by_name, by_inode;
    struct buf path;
};

/* Starts a watch, whose first three fields must be set. Errors of all functions: -ENOMEM; those of the library and
 * of report(). */
int watch_init(struct watch *w, const struct curvine_attr *root);
void watch_fini(struct watch *w);

int watch_check_all(struct watch *w);
int watch_check_name(struct watch *w, uint64_t directory, struct text name);
int watch_check_inode(struct watch *w, uint64_t inode);
