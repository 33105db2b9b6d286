/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A copy of a tree's names that says how it changes. The caller names what may have changed; the watch asks the master and reports the
 * difference. So it reports only what is committed, and a look at the whole tree makes up for anything that was missed.
 */
#pragma once

#include "base/link_table.h"
#include "base/text.h"
#include "client/curvine.h"

enum watch_event { WATCH_CREATED, WATCH_MODIFIED, WATCH_ATTRIBUTES, WATCH_DELETED };

struct watch {
    struct curvine *cv;
    bool recursive;
    /* path: below the root, empty or with a leading '/'. A negative result ends the look. NULL: report nothing yet. */
    int (*report)(struct watch *w, enum watch_event event, const char *path, const struct curvine_attr *attr);

    struct watched *root; /* NULL: it was deleted */
    struct link_table by_name, by_inode;
    struct buf path;
};

/* With the first three fields set. Errors of all: -ENOMEM; those of the library and of report(). */
int watch_init(struct watch *w, const struct curvine_attr *root);
void watch_fini(struct watch *w);

int watch_check_all(struct watch *w);
int watch_check_name(struct watch *w, uint64_t directory, struct text name);
int watch_check_inode(struct watch *w, uint64_t inode);
