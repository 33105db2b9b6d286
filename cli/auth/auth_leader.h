/* SPDX-License-Identifier: Apache-2.0 */
/* What the commands of cv auth begin with: a session, and what the leader says of access. */
#pragma once

#include "cli/rpc/connect.h"

struct auth_leader {
    struct curvine *cv;
    struct msg_auth_status_response status;
    struct buf body;
};

void auth_leader_fini(struct auth_leader *l);

/* Connect unless that is done, and ask. Reports, also a feature level that is too low, and returns a status. */
int auth_leader_query(struct cli *cli, struct auth_leader *l);

/* What to do about an error of a command for administrators; may be NULL. */
const char *auth_hint(int r);
