/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the commands of cv auth to the leader, and fetches the cluster's access mode and key issuer for them. */
#pragma once

#include "cli/rpc/connect.h"

struct auth_leader {
    struct curvine *cv;
    struct msg_auth_status_response status;
    struct buf body;
};

void auth_leader_fini(struct auth_leader *l);

/* Connects if necessary, and fetches the status. Reports errors, including a feature level that is too low, and returns
 * an exit status. */
int auth_leader_query(struct cli *cli, struct auth_leader *l);

/* Returns the advice for an error of an administrator's command, or NULL. */
const char *auth_hint(int r);
