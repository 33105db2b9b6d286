/* SPDX-License-Identifier: Apache-2.0 */
/* cv cluster status, cv node list and cv health show the cluster's state, and the command that fixes each problem. */
#include <stdio.h>
#include <string.h>

#include "auth/auth_file.h"
#include "base/printable.h"
#include "base/uuid.h"
#include "cli/cluster/cluster_screen.h"
#include "cli/cluster/open_ports.h"
#include "cli/rpc/volumes.h"

static int status_of(const struct cluster_survey *l)
{
    return !l->view.leader ? CLI_UNREACHABLE : cluster_survey_worst(l) ? CLI_DEGRADED : CLI_OK;
}

static struct out *problems_table(const struct cluster_survey *l)
{
#define COLUMNS(any_muted)                                                                                             \
    {                                                                                                                  \
        {"code", OUT_TEXT}, {"muted_until", OUT_TIME, .wide = !(any_muted)}, {"problem", OUT_TEXT},                    \
            {"action", OUT_TEXT}, {"state", OUT_TEXT, .wide = true},                                                   \
        {                                                                                                              \
            "subject", OUT_TEXT, .wide = true                                                                          \
        }                                                                                                              \
    }
    static const struct out_column plain[] = COLUMNS(false), with_mutes[] = COLUMNS(true);
#undef COLUMNS
    bool any_muted = l->problem_count && l->problems[l->problem_count - 1].muted_until_ns;
    struct out *o = out_table(any_muted ? with_mutes : plain, array_size(plain));
    for (uint32_t i = 0; i < l->problem_count; i++) {
        const struct cluster_problem *p = &l->problems[i];
        out_text(o, health_rows[p->code].code);
        out_colour(o, p->code == HEALTH_NO_LEADER ? OUT_BAD : cluster_problem_counts(p) ? OUT_WARN : OUT_DIM);
        out_number_if(o, p->muted_until_ns, p->muted_until_ns);
        out_text(o, strchr(p->text, ' ') + 1); /* skip the state that begins the text */
        out_text(o, cli_typed(l->cli, p->action));
        out_text(o, health_rows[p->code].state);
        out_text_of(o, text_of(p->subject));
    }
    return o;
}

int cmd_node_list(struct cli *cli, int argc, char **argv)
{
    struct cluster_survey l cleanup(cluster_survey_end) = {.cli = cli};
    int status = cluster_survey(cli, &l);
    return status == CLI_OK ? cli_print(cli, l.table) : status;
}

/* Builds the output for scripts and for -o wide. */
static struct out *status_record(struct cluster_survey *l, const struct msg_cluster_status_response *a, bool unhealthy)
{
    static const struct out_column columns[] = {
        {"status", OUT_TEXT},
        {"action", OUT_TEXT},
        {"cluster", OUT_TEXT},
        {"incarnation", OUT_NUMBER},
        {"leader", OUT_TEXT},
        {"term", OUT_NUMBER},
        {"uptime", OUT_DURATION},
        {"ack_mode", OUT_TEXT},
        {"committed", OUT_NUMBER},
        {"applied", OUT_NUMBER},
        {"flushed", OUT_NUMBER},
        {"inodes", OUT_NUMBER},
        {"directories", OUT_NUMBER},
        {"memory", OUT_SIZE},
        {"sessions", OUT_NUMBER},
        {"feature_level", OUT_NUMBER},
        {"open_to_everybody", OUT_JSON},
        {"access", OUT_TEXT},
        {"capacity", OUT_SIZE},
        {"used", OUT_SIZE},
        {"unsaved", OUT_SIZE},
        SPACE_COLUMNS,
        {"last_backup", OUT_TIME},
        {"last_drill", OUT_TIME},
    };
    const struct cluster_problem *worst = cluster_survey_worst(l);
    struct cluster_space space = cluster_space_of(l);
    char id[UUID_STRING], ports[OPEN_PORTS_TEXT];
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, worst ? worst->text : "OK");
    out_colour(o, !worst ? OUT_GOOD : l->view.leader ? OUT_WARN : OUT_BAD);
    out_text(o, worst ? cli_typed(l->cli, worst->action) : NULL);
    out_text(o, uuid_format(uuid_from_bytes(a->cluster), id));
    out_number(o, a->incarnation);
    out_id(o, a->leader);
    out_number(o, a->term);
    out_number(o, a->uptime_ms);
    out_text_of(o, a->ack_mode);
    out_number(o, a->committed);
    out_number(o, a->applied);
    out_number(o, a->flushed);
    out_number(o, a->inodes);
    out_number(o, a->directories);
    out_number(o, a->memory_bytes);
    out_number(o, a->sessions);
    out_number(o, max(a->feature_level, 1u));
    out_json(o, ports, open_ports_find(l->cli, a->access > ACCESS_OPEN ? NULL : &l->view, &l->view.voters, ports));
    out_text(o, access_mode_name(a->access));
    out_number_if(o, space.known, space.capacity);
    out_number_if(o, space.known, space.used);
    out_number_if(o, space.known && !space.uncounted, space.unsaved);
    volumes_out_space(o, space.known ? &l->view.leader->response.space : &(struct rec_space){}, true);
    struct rec_node_info backup = {}, drill = {};
    (void)cluster_survey_find(l, "backup", 0, &backup);
    out_number_if(o, backup.started_ns, backup.started_ns);
    (void)cluster_survey_find(l, "drill", 0, &drill);
    out_number_if(o, drill.started_ns, drill.started_ns);
    if (l->problem_count || l->cli->form != OUT_WIDE)
        out_nest(o, "problems", problems_table(l));
    out_nest(o, "nodes", unhealthy ? take(l->unhealthy) : take(l->table));
    out_free(l->table);
    return o;
}

int cmd_cluster_status(struct cli *cli, int argc, char **argv)
{
    struct cluster_survey l cleanup(cluster_survey_end) = {.cli = cli};
    const bool unhealthy = cli_flag(cli, "unhealthy");
    int status = cluster_survey(cli, &l);
    if (status != CLI_OK)
        return status;
    const struct master_says *m = l.view.leader ? l.view.leader : l.view.list;
    while (m->error < 0) /* at least one master has responded */
        m++;
    status = cli->form == OUT_TABLE ? cluster_screen_print(&l, &m->response, unhealthy)
                                    : cli_print(cli, status_record(&l, &m->response, unhealthy));
    return status != CLI_OK ? status : status_of(&l);
}

int cmd_health(struct cli *cli, int argc, char **argv)
{
    struct cluster_survey l cleanup(cluster_survey_end) = {.cli = cli};
    int status = cluster_survey(cli, &l);
    if (status != CLI_OK)
        return status;
    out_free(l.table);
    char texts[2][64];
    const char *backup = cluster_survey_age(&l, "backup", texts[0]), *drill = cluster_survey_age(&l, "drill", texts[1]);
    if (!l.problem_count && cli->form == OUT_TABLE)
        printf("OK\n");
    else
        status = cli_print(cli, problems_table(&l));
    if (backup && cli->form < OUT_AS_JSON)
        print_text(stdout, "last good backup: %s\n", backup);
    if (drill && cli->form < OUT_AS_JSON)
        print_text(stdout, "last good restore drill: %s\n", drill);
    return status != CLI_OK ? status : status_of(&l);
}
