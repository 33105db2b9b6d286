/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader's side of wire/watch.h. Its table is a part of the table of leases, under the same lock, and is made at the first watch.
 * It has a fixed size. A watch that has not ended is never evicted: the new one is refused.
 */
#pragma once

#include "meta/meta_core.h"

#define WATCH_DEPTH_MAX 32

/* What a walk has passed. */
struct watch_path {
    bool refused; /* it gets no watch */
    uint32_t count;
    struct watch_step {
        uint64_t directory, rights, name_key, staleness_ns;
        uint32_t attachment;
    } steps[WATCH_DEPTH_MAX];
};

/* Of all that decides who may read or search it. */
uint64_t rights_hash(const struct meta_inode *i);

/* The walk is about to look this name up. staleness_ns: the directory's max_staleness_ns(). */
void watch_step(const struct run *u, struct watch_path *p, const struct meta_inode *directory, struct text name,
                uint64_t staleness_ns);
/* It has ended at this file of a store. Returns the encoded watch, in the request's data, or nothing. */
struct text watch_start(const struct run *u, const struct watch_path *p, const struct meta_inode *file);

/* With the table locked. */
void watch_inode_changed(struct leases *t, const struct lease_change *cause, const struct meta_inode *i);
void watch_name_changed(struct leases *t, const struct lease_change *cause, uint64_t directory, struct text name);
/* After a NOTICE_ALL. files: they may have changed without a notice of their own. */
void watch_all_changed(struct leases *t, bool files);
