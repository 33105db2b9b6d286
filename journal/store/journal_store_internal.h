/* SPDX-License-Identifier: Apache-2.0 */
/* The internal state of a voter's log on disk. journal_store.c opens and reads the log, and journal_append.c
 * writes it. */
#pragma once

#include "journal/store/journal_mark.h"
#include "journal/store/journal_store.h"

struct journal_store {
    int dir_fd, lock_fd;
    char *log_dir; /* RocksDB's directory */
    char *mark_path;
    bool read_only;
    struct journal_db db;
    struct journal_mark_file mark;

    /* The log writer's thread owns the following fields. */
    struct journal_state state; /* includes all added writes, synced or not */
    rocksdb_writebatch_t *batch;
    size_t batch_bytes; /* the size of the batch's payloads and their headers */
    bool hs_known;      /* state.term and .vote are in the log or in the batch */
    uint64_t marked_ns; /* when durable.mark was last advanced */
    bool mark_late;     /* the log is further than durable.mark says */
    uint64_t hint;      /* the last commit index that was added to a batch */
};
