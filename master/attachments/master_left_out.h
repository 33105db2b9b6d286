/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the names of an attachment's store that the namespace cannot show. `cv mount` and `cv load` report their
 * count, and one example for each directory. Each listing replaces its directory's previous result. At most
 * bound(master_left_out) directories are kept. `more` means that there are others, which their next listing counts once
 * a slot is free.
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

/* Records that a listing of this directory left out `count` names, which may be 0. directory is relative to the
 * attachment, and name is one example. */
void left_out_set(struct left_out *l, uint64_t inode, struct text directory, uint64_t count, struct text name);

/* Appends a record for each directory to list. Errors: -ENOMEM. */
int left_out_list(const struct left_out *l, struct buf *list, uint32_t *count);
