/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the output of cv cluster status for people: a summary of the cluster, its problems and its nodes, fitted to
 * one terminal screen (cluster_screen.h). */
#include "cli/cluster/cluster_screen.h"

#include <inttypes.h>
#include <stdarg.h>

#include "base/clock.h"
#include "base/printable.h"
#include "base/uuid.h"
#include "cli/cluster/open_ports.h"
#include "wire/access.h"
#include "wire/space.h"

#define SCREEN_LINES 23 /* a terminal has 24 lines, and the prompt takes the last */
#define NODES_LEAST  4  /* unhealthy nodes that are shown even when the screen is full */

#define BOLD   "\033[1m"
#define GREEN  "\033[32m"
#define YELLOW "\033[33m"
#define RED    "\033[31m"
#define DIM    "\033[2m"
#define PLAIN  ""

struct screen {
    struct cluster_survey *survey;
    unsigned lines;
};

static void put(struct screen *s, const char *colour, const char *text)
{
    bool on = s->survey->cli->colour && *colour;
    fputs(on ? colour : "", stdout); /* raw: the terminal's code */
    print_text(stdout, "%s", text);
    puts(on ? "\033[0m" : "");
    s->lines++;
}

static __attribute__((format(printf, 4, 5))) void line(struct screen *s, const char *label, const char *colour,
                                                       const char *format, ...)
{
    char text[OPEN_PORTS_TEXT];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    char *safe cleanup(freep) = out_printable(text);
    print_text(stdout, "  %-9s ", label);
    put(s, colour, safe ? safe : "");
}

/* Prints one line for the `count` problems that share a health code. */
static void print_problem(struct screen *s, const struct cluster_problem *p, uint32_t count)
{
    char more[40] = "", left[32];
    const char *code = health_rows[p->code].code;
    if (count > 1)
        snprintf(more, sizeof(more), ", and %" PRIu32 " more", count - 1);
    if (p->muted_until_ns) {
        uint64_t ns = p->muted_until_ns - min(p->muted_until_ns, s->survey->view.leader->response.wall_ns);
        line(s, "muted:", DIM, "%s%s (%s), for %s", health_rows[p->code].summary, more, code,
             out_format_duration(ns / NS_PER_MS, left, sizeof(left)));
        return;
    }
    line(s, "status:",
         p->code == HEALTH_NO_LEADER ? RED
         : cluster_problem_counts(p) ? YELLOW
                                     : PLAIN,
         "%s%s (%s)", p->text, more, code);
    line(s, "action:", PLAIN, "%s", cli_typed(s->survey->cli, p->action));
}

static void print_health(struct screen *s)
{
    const struct cluster_survey *l = s->survey;
    const struct cluster_problem *worst = cluster_survey_worst(l);
    if (!worst)
        line(s, "status:", GREEN, "OK");
    for (uint32_t i = 0, next = 0; i < l->problem_count; i = next) {
        while (next < l->problem_count && l->problems[next].code == l->problems[i].code)
            next++;
        print_problem(s, &l->problems[i], next - i);
    }
    if (worst)
        line(s, "see:", PLAIN, "cv health explain %s", health_rows[worst->code].code);
}

static void print_service(struct screen *s, const char *label, struct cluster_count count, const char *rest)
{
    line(s, label, count.up < count.all ? YELLOW : PLAIN, "%" PRIu32 " of %" PRIu32 " healthy%s", count.up, count.all,
         rest);
}

/* Prints how many workers or gateways are up. For some seconds, a new leader lists them as up before they have reported
 * to it. Such nodes have no version yet, and are shown as awaited instead. */
static void print_reporting(struct screen *s, const char *label, struct text role, struct cluster_count count,
                            const char *rest)
{
    char text[OPEN_PORTS_TEXT];
    uint32_t awaited = 0;
    rec_for_each (node_info, n, &s->survey->view.leader->response.nodes)
        awaited += text_equal(n.role, role) && text_equal(n.state, TEXT("up")) && !n.version.n && !n.started_ns;
    count.up -= min(awaited, count.up);
    snprintf(text, sizeof(text), ", waiting for %" PRIu32 " to report to the new leader%s", awaited, rest);
    print_service(s, label, count, awaited ? text : rest);
}

static void print_services(struct screen *s, const struct msg_cluster_status_response *a)
{
    const struct cluster_survey *l = s->survey;
    char text[OPEN_PORTS_TEXT];
    put(s, BOLD, "services:");
    snprintf(text, sizeof(text), ", leader: %s", l->view.leader ? l->view.leader->address : "none");
    print_service(s, "masters:", l->master_count, text);
    snprintf(text, sizeof(text), ", term %" PRIu64 ", %" PRIu64 " committed, ack mode " TEXT_FMT, a->term, a->committed,
             TEXT_ARG(a->ack_mode));
    print_service(s, "journals:", l->journal_count, text);
    uint32_t draining = 0;
    rec_for_each (node_info, n, &a->nodes)
        draining += n.draining;
    snprintf(text, sizeof(text), ", %" PRIu32 " draining or drained", draining);
    if (l->worker_count.all)
        print_reporting(s, "workers:", TEXT("worker"), l->worker_count, draining ? text : "");
    else
        line(s, "workers:", YELLOW, "%s",
             cluster_view_serves(&l->view) ? "none: files above 4 KiB need one" : "only a leader knows them");
    if (l->gateway_count.all)
        print_reporting(s, "gateways:", TEXT("gateway"), l->gateway_count, "");
    const char *backup = cluster_survey_age(l, "backup", text);
    if (backup)
        line(s, "backup:", PLAIN, "%s", backup);
    const char *drill = cluster_survey_age(l, "drill", text);
    if (drill)
        line(s, "drill:", PLAIN, "%s", drill);
    line(s, "sessions:", PLAIN, "%" PRIu64, a->sessions);
    json_decref(open_ports_find(l->cli, &l->view, &l->view.voters, text));
    if (a->access > ACCESS_OPEN)
        line(s, "access:", PLAIN, "closed, %s; others reach: %s",
             a->access == ACCESS_CLOSED ? "TLS except for file content" : "with TLS", text);
    else
        line(s, "access:", PLAIN, "no key is needed (%s); open to everybody: %s", cli_typed(l->cli, "cv auth close"),
             text);
}

struct cluster_space cluster_space_of(const struct cluster_survey *l)
{
    struct cluster_space sum = {.known = cluster_view_serves(&l->view)};
    if (!sum.known)
        return sum;
    rec_for_each (node_info, n, &l->view.leader->response.nodes) {
        if (!text_equal(n.role, TEXT("worker")))
            continue;
        sum.uncounted += !cluster_worker_counted(&n);
        sum.unsaved += cluster_worker_counted(&n) ? n.dirty : 0;
        if (text_equal(n.state, TEXT("down")) || text_equal(n.state, TEXT("out"))) {
            sum.unsaved_down |= n.dirty > 0;
            continue;
        }
        sum.capacity += n.capacity;
        sum.used += n.used;
    }
    return sum;
}

static void print_data(struct screen *s, const struct msg_cluster_status_response *a)
{
    struct cluster_space space = cluster_space_of(s->survey);
    char memory[24], used[24], capacity[24], unsaved[24];
    put(s, BOLD, "data:");
    line(s, "inodes:", PLAIN, "%" PRIu64 " (directories: %" PRIu64 "), %s in memory", a->inodes, a->directories,
         format_size(a->memory_bytes, memory, sizeof(memory)));
    if (!space.known || !s->survey->worker_count.all)
        return;
    format_size(space.used, used, sizeof(used));
    format_size(space.capacity, capacity, sizeof(capacity));
    format_size(space.unsaved, unsaved, sizeof(unsaved));
    const struct rec_space *parts = &s->survey->view.leader->response.space;
    char held[SPACE_TEXT_SIZE], cached[24], empty[24];
    /* The parts leave out the workers that are down, and their unsaved data matters most. */
    if (!space.uncounted && parts->known && !space.unsaved_down)
        line(s, "space:", PLAIN, "%s: %s cached, %s, %s free", capacity,
             format_size(parts->cached, cached, sizeof(cached)), space_held_text(parts, held),
             format_size(parts->free, empty, sizeof(empty)));
    else if (!space.uncounted)
        line(s, "space:", PLAIN, "%s of %s used, %s unsaved (in no bucket)", used, capacity, unsaved);
    else
        line(s, "space:", YELLOW, "unsaved: %s%s; %" PRIu32 " of %" PRIu32 " workers have not reported",
             space.unsaved ? "at least " : "unknown", space.unsaved ? unsaved : "", space.uncounted,
             s->survey->worker_count.all);
}

/* Prints all nodes if they fit, or else the unhealthy ones if those fit. */
static int print_nodes(struct screen *s, bool unhealthy)
{
    struct cluster_survey *l = s->survey;
    struct out *all cleanup(out_free_p) = take(l->table);
    uint32_t count = l->master_count.all + l->journal_count.all + l->worker_count.all + l->gateway_count.all;
    uint32_t lines_left = SCREEN_LINES - min(s->lines + 2, (unsigned)SCREEN_LINES);
    if (!unhealthy && count <= lines_left) {
        put(s, BOLD, "nodes:");
        return cli_print(l->cli, take(all));
    }
    if (l->unhealthy_count && (unhealthy || l->unhealthy_count <= max(lines_left, (uint32_t)NODES_LEAST))) {
        put(s, BOLD, "unhealthy nodes:");
        return cli_print(l->cli, take(l->unhealthy));
    }
    if (!unhealthy)
        put(s, PLAIN,
            cli_typed(l->cli, l->unhealthy_count ? "nodes: cv cluster status --unhealthy" : "nodes: cv node list"));
    return cli_printed(l->cli, 0);
}

int cluster_screen_print(struct cluster_survey *l, const struct msg_cluster_status_response *a, bool unhealthy)
{
    struct screen s = {.survey = l};
    char id[UUID_STRING];
    put(&s, BOLD, "cluster:");
    if (!unhealthy)
        line(&s, "id:", PLAIN, "%s, incarnation %" PRIu32 ", feature level %" PRIu32,
             uuid_format(uuid_from_bytes(a->cluster), id), a->incarnation, max(a->feature_level, 1u));
    print_health(&s);
    if (!unhealthy) {
        print_services(&s, a);
        print_data(&s, a);
    }
    return print_nodes(&s, unhealthy);
}
