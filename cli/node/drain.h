/* SPDX-License-Identifier: Apache-2.0 */
/* Follows a drain until no row of the master names the worker. The workers move the blocks themselves. */
#pragma once

#include "cli/cli.h"
#include "client/curvine.h"

struct drain_count {
    uint64_t files, bytes;
    uint64_t sole_bytes; /* the part of the bytes that no other worker has */
};

/* Counts the data that the worker holds now. Errors: of the master; -CV_CANCELLED. */
int drain_count(struct curvine *cv, uint64_t worker, struct drain_count *ret);

struct drain_options {
    uint64_t worker;
    bool up;          /* the worker is up; otherwise only blocks that have another replica can move */
    uint64_t wait_ms; /* how long to wait for files that are open for writing, since the last block moved */
};

/* Waits while blocks move, and shows progress and failures on stderr. ret_left is the data that the worker still holds.
 * Errors: as drain_count(). */
int drain_run(struct cli *cli, struct curvine *cv, const struct drain_options *o, const struct drain_count *expected,
              struct drain_count *ret_left);

/* Adds the files with blocks that only this worker has to the cluster's list of lost files. ret_saved counts the files
 * that stay off the list because their bucket has them. Errors: as drain_count(); of cli/rpc/lost.h. */
int drain_give_up(struct curvine *cv, uint64_t worker, uint64_t *ret_saved);

struct drain_frozen {
    unsigned sets;  /* frozen sets that have no versions */
    uint64_t bytes; /* the bytes of those sets that had to move */
    uint64_t files_left, bytes_left;
};

/* Copies a draining worker's pinned files of such sets, and those that the store has lost, to other workers. dry_run
 * only counts the bytes. Errors: of the requests. */
int drain_frozen(struct cli *cli, struct curvine *cv, uint64_t worker, bool dry_run, struct drain_frozen *ret);
