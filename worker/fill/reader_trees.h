/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Distributes a popular clean block through a tree of workers. The block's owner serves two hosts itself. When a third
 * reads the same chunk within some seconds, the block is *crowded*: readers go to their own workers, and those form a
 * tree in the order in which they join.
 *
 *      owner --> 1st --+--> 2nd --> 4th, 5th           So no worker sends a block more than three times,
 *                      +--> 3rd --> 6th, 7th           and 500 hosts are nine steps deep.
 *
 * It is only in memory. Any thread.
 */
#pragma once

#include "worker/core/worker_core.h"

struct reader_trees;

int reader_trees_new(struct reader_trees **ret); /* Errors: -ENOMEM */
struct reader_trees *reader_trees_free(struct reader_trees *t);

/* Note that a client reads these chunks; `home` is the worker of its host. Returns whether so many hosts read the block
 * that they should get it through a tree of workers. */
bool reader_trees_read(struct reader_trees *t, const struct rec_block *b, uint64_t home, uint64_t chunks,
                       uint64_t now_ns);

/* Add the worker to the block's distribution tree. Returns the worker from which it should copy the block; 0: the
 * block's owner. */
uint64_t reader_trees_join(struct reader_trees *t, const struct rec_block *b, uint64_t worker, uint64_t now_ns);
