/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names of one attachment that cannot be shown: its under file system has them, the namespace does not. `cv mount` and `cv load` count
 * them and name one of each directory. A listing replaces what the last listing of its directory left out. Only so many
 * directories are remembered (bound(master_left_out)); `more`: there are
 * others, which their next listing counts when a slot is free.
 */
#pragma once

#include "base/list.h"
#include "wire/message.h"

struct left_out {
    struct list directories;
    uint32_t count;
    bool more;
};

void left_out_init(struct left_out *l);
void left_out_fini(struct left_out *l);

/* A listing of this directory (its path below the attachment) left out so many names; 0: none. name: one of them. */
void left_out_set(struct left_out *l, uint64_t inode, struct text directory, uint64_t count, struct text name);

/* All of them as records, appended to list. Errors: -ENOMEM. */
int left_out_list(const struct left_out *l, struct buf *list, uint32_t *count);
