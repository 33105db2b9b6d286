/* SPDX-License-Identifier: Apache-2.0 */
/* Watches the workers empty one that drains, until none of the master's rows names it. */
#pragma once

#include "cli/cli.h"
#include "client/curvine.h"

struct drain_count {
    uint64_t files, bytes;
    uint64_t sole_bytes; /* of these, bytes that no other worker has */
};

/* What the worker keeps now. Errors: of the master; -CV_CANCELLED. */
int drain_count(struct curvine *cv, uint64_t worker, struct drain_count *ret);

struct drain_options {
    uint64_t worker;
    bool up;          /* false: only blocks that have another replica can move */
    uint64_t wait_ms; /* for files that are open for writing, since the last block moved */
};

/* Wait while blocks move, and show progress and failures on stderr. ret_left: what the worker still keeps. Errors: as drain_count(). */
int drain_run(struct cli *cli, struct curvine *cv, const struct drain_options *o, const struct drain_count *expected,
              struct drain_count *ret_left);

/* Put the files of which only this worker has blocks on the cluster's list of lost files. ret_saved: how many stay off it,
 * since their bucket has them. Errors: as drain_count(); of cli/rpc/lost.h. */
int drain_give_up(struct curvine *cv, uint64_t worker, uint64_t *ret_saved);

struct drain_frozen {
    unsigned sets;  /* that are frozen and have no versions */
    uint64_t bytes; /* of them, that had to move */
    uint64_t files_left, bytes_left;
};

/* For a worker that drains: other workers take its pinned files of such sets, and those that the store has lost.
 * dry_run: only count the bytes. Errors: of asking. */
int drain_frozen(struct cli *cli, struct curvine *cv, uint64_t worker, bool dry_run, struct drain_frozen *ret);
