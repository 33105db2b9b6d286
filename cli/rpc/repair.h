/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches and prints the leader's status of replica repair and of the scrub. */
#pragma once

#include "cli/rpc/connect.h"
#include "wire/message.h"

/* Sends MSG repair_status. The response borrows from *body. Errors: of client_query(). */
int cli_repair_status(struct curvine *cv, struct text inodes, struct buf *body, struct msg_repair_status_response *ret);

/* Prints a note if written data has several replicas, or if some of it still waits for a replica to be copied. */
void cli_say_replicas(struct cli *cli, struct curvine *cv);

/* These functions print a note if blocks of the cluster, or of one file, have too few replicas. Only administrators get
 * the note about a file. */
void cli_say_short(struct cli *cli, struct curvine *cv);
void cli_say_short_of(struct cli *cli, struct curvine *cv, uint64_t inode);
