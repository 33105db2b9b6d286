/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches and prints the status of replica repair (repair.h). */
#include "cli/rpc/repair.h"

#include <inttypes.h>

#include "client/rpc/client_query.h"
#include "wire/replica.h"

int cli_repair_status(struct curvine *cv, struct text inodes, struct buf *body, struct msg_repair_status_response *ret)
{
    const struct msg_repair_status m = {.head = cli_head(), .inodes = inodes};
    body->n = 0;
    int r = client_query(cv, MSG_repair_status, msg_repair_status_desc(), &m, 0, body);
    return r < 0 ? r : msg_repair_status_response_decode(body->p, body->n, ret);
}

void cli_say_replicas(struct cli *cli, struct curvine *cv)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_repair_status_response a;
    char size[24];
    if (cli_repair_status(cv, TEXT(""), &body, &a) < 0)
        return;
    if (a.replicas > 1)
        cli_say(cli, "written data has up to %u replicas, and each counts here\n", a.replicas);
    if (a.blocks)
        cli_say(cli, "%s wait for repair: cv scrub status\n", format_size(a.bytes, size, sizeof(size)));
}

static uint64_t short_blocks(struct curvine *cv)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_repair_status_response a;
    return cli_repair_status(cv, TEXT(""), &body, &a) == 0 ? a.short_blocks : 0;
}

void cli_say_short(struct cli *cli, struct curvine *cv)
{
    uint64_t blocks = short_blocks(cv);
    if (blocks)
        cli_say(cli, "blocks of the cluster with too few replicas: %" PRIu64 "; cv scrub status shows their repair\n",
                blocks);
}

void cli_say_short_of(struct cli *cli, struct curvine *cv, uint64_t inode)
{
    static const char *const states[] = {
        [REPAIR_DUE] = "is under way",
        [REPAIR_WRITER] = "waits for a writer",
        [REPAIR_WORKER] = "waits for a worker that is down",
        [REPAIR_NO_SPACE] = "waits for room on another host that is up",
        [REPAIR_UNREACHABLE] = "reaches none of them",
    };
    struct buf body cleanup(buf_fini) = {};
    struct msg_repair_scan_response page = {.inode = short_blocks(cv) ? inode : 0};
    uint64_t blocks = 0;
    unsigned worst = REPAIR_DUE;
    while (page.inode) {
        const struct msg_repair_scan m = {cli_head(), inode, page.index, .one_file = 1};
        body.n = 0;
        if (client_query(cv, MSG_repair_scan, msg_repair_scan_desc(), &m, 0, &body) < 0 ||
            msg_repair_scan_response_decode(body.p, body.n, &page) < 0)
            return;
        rec_for_each (repair_row, row, &page.rows)
            if (row.flags & REPAIR_SHORT && row.state < array_size(states)) {
                blocks++;
                worst = max(worst, (unsigned)row.state);
            }
    }
    if (blocks)
        cli_say(cli, "blocks with too few replicas: %" PRIu64 "; the repair %s\n", blocks, states[worst]);
}
