/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/repair.h"

#include <inttypes.h>

#include "client/client_ask.h"

int cli_repair_status(struct curvine *cv, struct text inodes, struct buf *body, struct msg_repair_status_answer *ret)
{
    const struct msg_repair_status m = {.head = cli_head(), .inodes = inodes};
    body->n = 0;
    int r = client_ask(cv, MSG_repair_status, msg_repair_status_desc(), &m, 0, body);
    return r < 0 ? r : msg_repair_status_answer_decode(body->p, body->n, ret);
}

void cli_say_replicas(struct cli *cli, struct curvine *cv)
{
    struct buf body cleanup(buf_fini) = {0};
    struct msg_repair_status_answer a;
    char size[24];
    if (cli_repair_status(cv, TEXT(""), &body, &a) < 0)
        return;
    if (a.replicas > 1)
        cli_say(cli, "written data has up to %u replicas, and each counts here\n", a.replicas);
    if (a.blocks)
        cli_say(cli, "%s wait for repair: cv scrub status\n", format_size(a.bytes, size, sizeof(size)));
}
