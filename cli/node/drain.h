/* SPDX-License-Identifier: Apache-2.0 */
/* Monitors the drain of a worker for cv node drain and remove, until the master's metadata no longer refers to that
 * worker. The workers move the blocks themselves. */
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
    uint64_t wait_ms; /* after the last block has moved, how long to wait for files that are open for writing */
};

/* Waits while blocks move, and shows progress and failures on stderr. ret_left is the data that the worker still holds.
 * Errors: as drain_count(). */
int drain_run(struct cli *cli, struct curvine *cv, const struct drain_options *o, const struct drain_count *expected,
              struct drain_count *ret_left);

/* Adds the files with blocks that only this worker has to the cluster's list of lost files. ret_saved counts the files
 * that stay off the list because their bucket has them. Errors: as drain_count(); of cli/rpc/lost.h. */
int drain_give_up(struct curvine *cv, uint64_t worker, uint64_t *ret_saved);

struct drain_frozen {
    unsigned sets;  /* the number of frozen data sets that do not use object versions */
    uint64_t bytes; /* the bytes of those sets that had to move */
    uint64_t files_left, bytes_left;
};

/* Copies frozen files from a draining worker to other workers. It covers the data sets without object versions, and
 * there the files that are pinned, or that neither the store nor another worker has. dry_run only counts the bytes.
 * Errors: of the requests. */
int drain_frozen(struct cli *cli, struct curvine *cv, uint64_t worker, bool dry_run, struct drain_frozen *ret);
