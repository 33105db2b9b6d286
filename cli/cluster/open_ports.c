/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the ports of a cluster that other hosts can reach (open_ports.h). */
#include "cli/cluster/open_ports.h"

#include <stdio.h>
#include <string.h>

#include "cli/daemons/host.h"
#include "conf/program.h"
#include "base/syntax/address.h"

#define SHOWN_MAX 6 /* ports in the line for people; the JSON has all */

struct open_ports {
    json_t *list;
    struct buf shown;
    uint32_t count;
    int r;
};

static void add(struct open_ports *p, const char *program, const char *address)
{
    char text[400];
    if (!*address || host_is_loopback(address))
        return;
    snprintf(text, sizeof(text), "%s %s", program, address);
    p->r |= json_array_append_new(p->list, json_string(text));
    if (p->count++ < SHOWN_MAX)
        p->r |= buf_printf(&p->shown, "%s%s", p->count > 1 ? ", " : "", text);
}

/* Adds the ports of the masters. A master may report a wildcard such as "0.0.0.0:8995". So the address at which cv has
 * queried it is listed instead, unless that is a loopback address. */
static void add_masters(struct open_ports *p, const struct cluster_view *masters)
{
    for (uint32_t i = 0; i < masters->count; i++) {
        const struct master_says *m = &masters->list[i];
        struct rec_node_info self;
        char said[300] = "";
        if (m->error == 0 && master_self(m, &self))
            snprintf(said, sizeof(said), TEXT_FMT, TEXT_ARG(self.address));
        if (!host_is_loopback(said))
            add(p, "cv-master", host_is_loopback(m->address) ? said : m->address);
    }
}

static void add_workers(struct open_ports *p, const struct cluster_view *masters)
{
    if (!masters->leader)
        return;
    rec_for_each (node_info, n, &masters->leader->response.nodes) {
        char address[300];
        snprintf(address, sizeof(address), TEXT_FMT, TEXT_ARG(n.address));
        if (text_equal(n.role, TEXT("worker")))
            add(p, "cv-worker", address);
    }
}

static void add_daemons(struct open_ports *p, const struct cluster_view *masters, const struct raft_view *journals)
{
    add_masters(p, masters);
    for (uint32_t i = 0; journals->count > 1 && i < journals->count; i++)
        add(p, "cv-journal", journals->members[i].address); /* a single voter's journal opens no port */
    add_workers(p, masters);
}

bool open_ports_any(const struct cluster_view *masters, const struct raft_view *journals)
{
    struct open_ports p = {.list = json_array()};
    add_daemons(&p, masters, journals);
    json_decref(p.list);
    buf_fini(&p.shown);
    return p.count;
}

/* Adds the HTTP ports of the daemons in this host's configuration. */
static void add_http(struct open_ports *p, struct cli *cli)
{
    static const char *const sections[][2] = {
        {"journal", "cv-journal"}, {"master", "cv-master"}, {"worker", "cv-worker"}};
    const struct config *config;
    if (cli->masters || cli_config(cli, &config) < 0)
        return;
    for (size_t i = 0; i < array_size(sections); i++) {
        char listen[OPTION_WRITTEN_MAX], port[OPTION_WRITTEN_MAX], address[ADDRESS_TEXT_MAX];
        char program[4096];
        program_path(sections[i][1], program, sizeof(program));
        if (program[0] != '/' || /* the program is not installed here */
            config_text(config, sections[i][0], "http_listen", listen, sizeof(listen)) < 0 ||
            config_text(config, sections[i][0], "http_port", port, sizeof(port)) < 0 || strcmp(port, "0") == 0)
            continue;
        add(p, sections[i][1], address_join(listen, (uint32_t)strtoul(port, NULL, 10), address));
    }
}

json_t *open_ports_find(struct cli *cli, const struct cluster_view *masters, const struct raft_view *journals,
                        char shown[OPEN_PORTS_TEXT])
{
    struct open_ports p = {.list = json_array()};
    if (masters)
        add_daemons(&p, masters, journals);
    add_http(&p, cli);
    if (p.count > SHOWN_MAX)
        p.r |= buf_printf(&p.shown, " and %u more", p.count - SHOWN_MAX);
    p.r |= p.count ? buf_printf(&p.shown, " (who may reach them: docs/operating/security.md)")
                   : buf_printf(&p.shown, "nothing");
    p.r |= buf_append(&p.shown, "", 1);
    if (p.r != 0) {
        json_decref(p.list);
        p.list = NULL;
    }
    snprintf(shown, OPEN_PORTS_TEXT, "%s", p.r == 0 ? (const char *)p.shown.p : "");
    buf_fini(&p.shown);
    return p.list;
}
