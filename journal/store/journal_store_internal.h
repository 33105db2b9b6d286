/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the journal store's two files share: journal_store.c opens and reads, journal_append.c writes. */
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

    /* Owned by the writer. */
    struct journal_state state; /* includes all added units, synced or not */
    rocksdb_writebatch_t *batch;
    size_t batch_bytes; /* the size of the batch's payloads and their headers */
    bool hs_known;      /* state.term and .vote are in the log or in the batch */
    uint64_t marked_ns; /* when durable.mark was raised */
    bool mark_late;     /* the log is further than durable.mark says */
    uint64_t hint;      /* last commit hint added */
};
