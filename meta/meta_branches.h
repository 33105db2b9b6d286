/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The branches that the planners of write-back can take: `rw` with --rw, and `ledger` in mode fs. A master counts them
 * in the metric writeback_branches. tests/system/writeback/thresholds.bats reads them.
 */
#pragma once

// clang-format off
/* The branches that both planners have. */
#define WRITEBACK_SHARED_BRANCHES_(X, planner)                                                                         \
    X(planner##_upload)  /* send a file or a directory */                                                              \
    X(planner##_change)  /* send a file whose unchanged blocks come from its object */                                 \
    X(planner##_spill)   /* send a file to its staging key */                                                          \
    X(planner##_early)   /* send parts before the close */                                                             \
    X(planner##_adopt)   /* complete such an upload */                                                                 \
    X(planner##_copy)    /* copy an object */                                                                          \
    X(planner##_stage)   /* copy it to its staging key */                                                              \
    X(planner##_unstage) /* copy it from there */                                                                      \
    X(planner##_skip)    /* a key has the version already */                                                           \
    X(planner##_delete)                                                                                                \
    X(planner##_fence)   /* a worker's lease is over */                                                                \
    X(planner##_repeat)  /* repeat a step whose outcome is not known */                                                \
    X(planner##_check)   /* only find out that outcome */                                                              \
    X(planner##_block)   /* the store must not get the file, or cannot */                                              \
    X(planner##_saved)   /* the store has a file that is still open */                                                 \
    X(planner##_clean)   /* a closed file has spilled, and its blocks become clean */                                  \
    X(planner##_finish)  /* the inode leaves the queue */

/* The others are those of enum rw_action, and the ledger's waits by enum writeback_reason. */
#define WRITEBACK_BRANCHES_(X)                                                                                         \
    WRITEBACK_SHARED_BRANCHES_(X, rw)                                                                                  \
    WRITEBACK_SHARED_BRANCHES_(X, ledger)                                                                              \
    X(rw_wait) X(rw_drop) X(rw_withdraw) X(rw_keep)                                                                    \
    X(ledger_wait_delay) X(ledger_wait_entry) X(ledger_wait_quiet) X(ledger_wait_writer) X(ledger_wait_key)            \
    X(ledger_wait_blocked_key) X(ledger_wait_clash) X(ledger_wait_fence) X(ledger_wait_old_files)                      \
    X(ledger_wait_old_marker)

enum writeback_branch {
#define BRANCH(name) BRANCH_##name,
    WRITEBACK_BRANCHES_(BRANCH)
#undef BRANCH
    BRANCH_COUNT
};
// clang-format on

_Static_assert(BRANCH_COUNT <= 64, "meta_request.branches has a bit for each");
