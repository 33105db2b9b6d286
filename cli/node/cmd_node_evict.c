/* SPDX-License-Identifier: Apache-2.0 */
/* cv node evict ends the sessions of a client that blocks others. */
#include <errno.h>
#include <stdio.h>

#include "base/error.h"
#include "cli/rpc/connect.h"

static bool is_this_command(const struct rec_client_info *c)
{
    return c->pid == (uint32_t)getpid() && text_equal(c->program, TEXT("cv"));
}

static int evict(struct curvine *cv, const struct rec_client_info *c)
{
    struct buf none cleanup(buf_fini) = {};
    char name[300];
    snprintf(name, sizeof(name), TEXT_FMT ":%u", TEXT_ARG(c->host), c->pid);
    int r = cli_query(cv, MSG_evict, &(struct msg_evict){cli_head(), c->session, text_of(name)}, &none, NULL);
    return r == -ENOENT ? 0 : r;
}

int cmd_node_evict(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {{"session", OUT_TEXT},     {"host", OUT_TEXT},
                                                {"pid", OUT_NUMBER},       {"program", OUT_TEXT},
                                                {"mount_point", OUT_TEXT}, {"open_files", OUT_NUMBER}};
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {};
    struct out *o cleanup(out_free_p) = out_table(columns, array_size(columns));
    struct msg_clients_response a = {};
    bool dry_run = cli_flag(cli, "dry-run"), any = false;
    int status = argc == 1 ? cli_connect(cli, &cv) : cli_usage(cli, "which client? cv top mounts lists them");
    if (status != CLI_OK)
        return status;
    int r = cli_query(cv, MSG_clients, &(struct msg_clients){cli_head(), text_of(argv[0])}, &body, &a);
    rec_for_each (client_info, c, &a.clients) {
        if (r < 0 || is_this_command(&c))
            continue;
        any = true;
        r = dry_run ? 0 : evict(cv, &c);
        out_id(o, c.session);
        out_text_of(o, c.host);
        out_number(o, c.pid);
        out_text_of(o, c.program);
        out_text_of(o, c.mount_point);
        out_number(o, c.handles);
    }
    if (r < 0 || (!any && !dry_run))
        return cli_fail(cli, r ?: -ENOENT, r ? NULL : "cv top --once mounts lists the clients", "evict %s", argv[0]);
    if (a.more)
        cli_say(cli, "%u more sessions have this name: repeat the command\n", a.more);
    return cli_print(cli, take(o));
}
