/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A data directory as the configuration names it: "[KIND:SIZE]PATH", e.g. "[SSD:200GiB]/data/curvine" or just a path.
 * Making it the first of a new worker. All functions block.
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
    enum block_kind kind; /* BLOCK_SSD unless told */
    bool kind_given;
    uint64_t capacity_bytes; /* 0: what the file system has, less worker.reserve_bytes */
};

/* Errors: -EINVAL; -ENODEV an unknown tier; -ENAMETOOLONG. */
int worker_dir_parse(const char *text, struct worker_dir *ret);

/* Do two paths name one directory, or one within the other? By their text, and by the file system if both exist. */
bool worker_dirs_overlap(const char *a, const char *b);

/* The one given, or a formatted directory of the configuration, or its first that is not MEM (else its first). Logs. Errors: -EINVAL. */
int worker_dir_choose(const struct worker_options *o, const char *override, struct worker_dir *ret);

/* Make it (mode 0700) if its parent exists, and a worker's of this cluster, with a new random worker id.
 * Errors: as block_store_format(). */
int worker_dir_format(const struct worker_dir *d, struct uuid cluster, uint64_t *ret_worker);

/* The size in its name, or else what its file system allows. */
uint64_t worker_dir_capacity(const struct worker_dir *d, const struct worker_options *o);

/* worker.state_bytes, or its default for one of dir_count directories. */
uint64_t worker_dir_state_bytes(uint64_t capacity, uint32_t dir_count, const struct worker_options *o);
