/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The log's state, as the small rows of its database record it, and the check of its entries against that state. It is
 * loaded once at the start, and the store keeps it up to date while it writes.
 */
#pragma once

#include <stdbool.h>

#include "journal/store/journal_db.h"
#include "raft/raft.h"

struct journal_state {
    struct uuid cluster;
    uint64_t node;
    uint32_t incarnation;
    uint64_t created_ns; /* wall clock */

    uint64_t term, vote;
    uint64_t commit; /* a hint: this index is known to be committed */
    /* The first retained index, and the term and hash chain of the entry before it. */
    uint64_t first, base_term, base_chain;
    /* The index, term and hash chain of the last entry. In an empty log, they are those of entry first - 1. */
    uint64_t last, last_term, last_chain;

    /* The runs of equal terms in entries first..last, ascending; the first begins at or before `first`. */
    struct raft_run *runs;
    uint32_t run_count, run_capacity;
    uint64_t *confs; /* indexes of the configurations kept, ascending */
    uint32_t conf_count, conf_capacity;

    uint64_t snap_index; /* the log index of the last installed snapshot; 0: none was ever installed */
    char snap_directory[256];

    uint32_t forced_incarnation; /* 0: force-new-cluster has never run on this log */
    uint64_t forced_index;
};

/* Read all rows. why gets the cause. Errors: -CV_NOT_FORMATTED no ident; -CV_LOG_DAMAGED a row is missing, damaged or
 * contradicts another; -CV_FORMAT_TOO_NEW; -ENOMEM. */
int journal_state_load(const struct journal_db *d, struct buf *why, struct journal_state *ret);
void journal_state_fini(struct journal_state *s);

/* Read only the log's identity, which also works for a log that cannot be loaded. Errors: as journal_state_load(). */
int journal_state_load_ident(const struct journal_db *d, struct buf *why, struct journal_state *ret);

/* Returns the term of an entry from the table of runs; 0 if the index is not in first - 1 .. last. */
uint64_t journal_state_term(const struct journal_state *s, uint64_t index);

/* Record a new term, or a new configuration, in the state's tables. Errors: -ENOMEM. */
int journal_state_add_run(struct journal_state *s, uint64_t first, uint64_t term);
int journal_state_add_conf(struct journal_state *s, uint64_t index);

/* ---- check ---- */

/* The options and results of a check. problem() runs for each fault. */
struct journal_check {
    void (*problem)(void *arg, const char *text); /* may be NULL */
    void *arg;
    uint32_t problems_max; /* stop after so many; 0: never */

    uint64_t entries, bytes, operations; /* counts of what was checked so far; bytes of payload */
    uint64_t by_type[RAFT_BARRIER + 1];
    uint32_t problems;
    uint64_t first_bad; /* lowest index with a problem; 0 none */
};

/* Check the entries from..last against their checksums, the hash chain, each other and the table of terms. from: at
 * least s->first. Errors: -CV_LOG_DAMAGED there was a problem; -CV_FORMAT_TOO_NEW. */
int journal_check_entries(const struct journal_db *d, const struct journal_state *s, uint64_t from,
                          struct journal_check *check);

/* Returns the index at which a check must begin, to cover the last `bytes` of entries. */
uint64_t journal_check_tail_from(const struct journal_db *d, const struct journal_state *s, uint64_t bytes);
