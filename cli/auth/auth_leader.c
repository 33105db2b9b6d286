/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the commands of cv auth to the leader, and fetches its access status (auth_leader.h). */
#include "cli/auth/auth_leader.h"

#include "base/error.h"
#include "client/rpc/client_query.h"

void auth_leader_fini(struct auth_leader *l)
{
    curvine_close(l->cv);
    buf_fini(&l->body);
}

const char *auth_hint(int r)
{
    return r == -EPERM ? "run it as root on a master's host, or with a key of the role admin" : NULL;
}

int auth_leader_query(struct cli *cli, struct auth_leader *l)
{
    int status = l->cv ? CLI_OK : cli_connect(cli, &l->cv);
    if (status != CLI_OK)
        return status;
    l->body.n = 0;
    int r = client_query(l->cv, MSG_auth_status, msg_auth_status_desc(), &(struct msg_auth_status){}, 0, &l->body);
    r = r ? r : msg_auth_status_response_decode(l->body.p, l->body.n, &l->status);
    return r < 0 ? cli_fail(cli, r, auth_hint(r), "ask the leader about keys") : CLI_OK;
}
