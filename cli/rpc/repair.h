/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader knows of the repair of replicas and of the scrub, for commands. */
#pragma once

#include "cli/rpc/connect.h"
#include "wire/message.h"

/* MSG repair_status. The response borrows from *body. Errors: of client_query(). */
int cli_repair_status(struct curvine *cv, struct text inodes, struct buf *body, struct msg_repair_status_response *ret);

/* A note for people, if written data has several replicas or some waits for a copy. */
void cli_say_replicas(struct cli *cli, struct curvine *cv);

/* A note, if blocks have too few replicas: of the cluster; of one file. Only administrators get the second. */
void cli_say_short(struct cli *cli, struct curvine *cv);
void cli_say_short_of(struct cli *cli, struct curvine *cv, uint64_t inode);
