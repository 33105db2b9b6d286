/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses, sizes and formats a data directory. The configuration writes it as "[KIND:SIZE]PATH", e.g.
 * "[SSD:200GiB]/data/curvine", or as just a path. All functions block.
 */
#pragma once

#include "base/uuid.h"
#include "worker/block/block_store.h"
#include "worker/conf/worker_options.h"

#define WORKER_CAPACITY_MIN (64ull << 20)
#define WORKER_PATH_MAX     4000
#define WORKER_DIR_FORM     "write [KIND:SIZE]PATH, e.g. [SSD:100GiB]/data"

struct worker_dir {
    char path[WORKER_PATH_MAX];
    enum block_kind kind; /* BLOCK_SSD unless given */
    bool kind_given;
    uint64_t capacity_bytes; /* 0: the file system's space, less worker.reserve_bytes */
};

/* Parse "[KIND:SIZE]PATH". Errors: -EINVAL; -ENODEV an unknown tier; -ENAMETOOLONG. */
int worker_dir_parse(const char *text, struct worker_dir *ret);

/* Returns whether two paths name the same directory, or one lies within the other. It compares their text, and their
 * real paths if they exist. */
bool worker_dirs_overlap(const char *a, const char *b);

/* Choose the worker's first directory: `override`; else a formatted one of the configuration; else the first that is
 * not MEM; else the first. Logs. Errors: -EINVAL. */
int worker_dir_choose(const struct worker_options *o, const char *override, struct worker_dir *ret);

/* Create the directory (mode 0700) if its parent exists, and format it for this cluster with a new random worker id.
 * Errors: as block_store_format(). */
int worker_dir_format(const struct worker_dir *d, struct uuid cluster, uint64_t *ret_worker);

/* Returns the configured SIZE, or else what the file system allows. */
uint64_t worker_dir_capacity(const struct worker_dir *d, const struct worker_options *o);

/* worker.state_bytes, or its default for one of dir_count directories. */
uint64_t worker_dir_state_bytes(uint64_t capacity, uint32_t dir_count, const struct worker_options *o);
