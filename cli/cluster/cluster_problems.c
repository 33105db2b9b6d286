/* SPDX-License-Identifier: Apache-2.0 */
/* Collects, mutes and sorts the problems that cv health shows (cluster_problems.h). */
#include "cli/cluster/cluster_problems.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/printable.h"
#include "wire/clock_skew.h"

#define GROW_BY 64

void cluster_problem_add(struct cluster_survey *l, enum health_code code, struct text subject, const char *detail,
                         const char *format, ...)
{
    va_list args;
    if (l->problem_count % GROW_BY == 0) {
        struct cluster_problem *more = reallocarray(l->problems, l->problem_count + GROW_BY, sizeof(*more));
        if (!more) {
            l->error = -ENOMEM;
            return;
        }
        l->problems = more;
    }
    struct cluster_problem *p = &l->problems[l->problem_count++];
    *p = (struct cluster_problem){.code = code};
    snprintf(p->subject, sizeof(p->subject), TEXT_FMT, TEXT_ARG(subject));
    snprintf(p->text, sizeof(p->text), "%s: %s%s", health_rows[code].state, health_rows[code].summary, detail);
    va_start(args, format);
    vsnprintf(p->action, sizeof(p->action), format, args);
    va_end(args);
}

bool cluster_problem_counts(const struct cluster_problem *p)
{
    return !p->muted_until_ns && strcmp(health_rows[p->code].state, "NOTICE") != 0;
}

const struct cluster_problem *cluster_survey_worst(const struct cluster_survey *l)
{
    return l->problem_count && cluster_problem_counts(l->problems) ? l->problems : NULL;
}

bool cluster_problem_names(const struct cluster_survey *l, struct text subject)
{
    for (uint32_t i = 0; i < l->problem_count; i++)
        if (text_equal(text_of(l->problems[i].subject), subject))
            return true;
    return false;
}

bool cluster_problem_raised(const struct cluster_survey *l, enum health_code code)
{
    for (uint32_t i = 0; i < l->problem_count; i++)
        if (l->problems[i].code == code)
            return true;
    return false;
}

static int compare(const void *first, const void *second)
{
    const struct cluster_problem *a = first, *b = second;
    if (!a->muted_until_ns != !b->muted_until_ns)
        return a->muted_until_ns ? 1 : -1;
    return a->code != b->code ? (int)a->code - (int)b->code : strcmp(a->subject, b->subject);
}

void cluster_problems_sort(struct cluster_survey *l)
{
    for (uint32_t i = 0; i < l->problem_count; i++)
        l->problems[i].muted_until_ns = l->muted_until_ns[l->problems[i].code];
    if (l->problem_count)
        qsort(l->problems, l->problem_count, sizeof(*l->problems), compare);
}

/* Adds the notice that a host is in maintenance, once for all its nodes. */
static void add_maintenance(struct cluster_survey *l, const struct rec_node_info *n)
{
    char detail[300], left[32];
    for (uint32_t i = 0; i < l->problem_count; i++)
        if (l->problems[i].code == HEALTH_IN_MAINTENANCE && text_equal(text_of(l->problems[i].subject), n->address))
            return;
    snprintf(detail, sizeof(detail), ": " TEXT_FMT, TEXT_ARG(n->address));
    out_format_duration((n->started_ns - min(n->started_ns, l->view.leader->response.wall_ns)) / NS_PER_MS, left,
                        sizeof(left));
    cluster_problem_add(l, HEALTH_IN_MAINTENANCE, n->address, detail,
                        "it ends in %s; when the host is back: cv node resume %s", left, SHELL_TEXT(n->address));
}

static void add_reported(struct cluster_survey *l, const struct rec_node_info *n)
{
    char detail[sizeof(l->problems->subject) + 20];
    if (text_equal(n->role, TEXT("bucket"))) {
        snprintf(detail, sizeof(detail), ": that of :" TEXT_FMT, TEXT_ARG(n->address));
        cluster_problem_add(l, HEALTH_BUCKET_SILENT, text_of(strchr(detail + 1, ':')), detail,
                            "see cv doctor buckets; " TEXT_FMT, TEXT_ARG(n->detail));
    } else if (text_equal(n->role, TEXT("maintenance"))) {
        add_maintenance(l, n);
    } else if (text_equal(n->role, TEXT("mute")) && health_find(n->state) != HEALTH_CODES) {
        l->muted_until_ns[health_find(n->state)] = n->started_ns;
    } else if (text_equal(n->role, TEXT("problem")) && health_find(n->state) != HEALTH_CODES) {
        snprintf(detail, sizeof(detail), ": " TEXT_FMT, TEXT_ARG(n->address));
        cluster_problem_add(l, health_find(n->state), n->address, detail, TEXT_FMT, TEXT_ARG(n->detail));
    }
}

/* Reports a master whose clock differs from the leader's. The two masters read their clocks up to took_ns apart, so
 * that much is added to the tolerance. */
static void compare_clock(struct cluster_survey *l, const struct master_says *m)
{
    uint64_t its = m->response.wall_ns, leaders = l->view.leader->response.wall_ns;
    uint64_t apart_ns = its > leaders ? its - leaders : leaders - its;
    char detail[300], advice[CLOCK_ADVICE_SIZE];
    if (!its || !leaders || apart_ns <= l->view.took_ns + CLOCK_SKEW_MAX_MS * NS_PER_MS)
        return;
    snprintf(detail, sizeof(detail), ": %s", m->address);
    cluster_problem_add(l, HEALTH_CLOCK_SKEW, text_of(m->address), detail, "%s",
                        clock_skew_advice((int64_t)(its - leaders) / (int64_t)NS_PER_MS, advice));
}

static void compare_versions(struct cluster_survey *l)
{
    const struct cluster_view *v = &l->view;
    struct rec_node_info leader;
    struct text other = {};
    uint32_t level = UINT32_MAX;
    char detail[200];
    if (!master_self(v->leader, &leader))
        return;
    for (const struct master_says *m = v->list; m < v->list + v->count; m++) {
        level = min(level, m->error < 0 ? 0 : m->response.feature_level_max);
        if (m->error < 0)
            continue;
        rec_for_each (node_info, n, &m->response.nodes)
            if ((m == v->leader || text_equal(n.role, TEXT("master"))) && n.version.n &&
                !text_equal(n.version, leader.version))
                other = n.version;
    }
    if (other.n) {
        snprintf(detail, sizeof(detail), ": " TEXT_FMT " and " TEXT_FMT, TEXT_ARG(leader.version), TEXT_ARG(other));
        cluster_problem_add(l, HEALTH_VERSIONS_DIFFER, TEXT(""), detail, "cv upgrade status");
    } else if (v->leader->response.inodes && v->leader->response.feature_level &&
               level > v->leader->response.feature_level) {
        cluster_problem_add(l, HEALTH_UPGRADE_UNFINISHED, TEXT(""), "", "cv upgrade finish");
    }
}

void cluster_problems_of_leader(struct cluster_survey *l)
{
    rec_for_each (node_info, n, &l->view.leader->response.nodes)
        add_reported(l, &n);
    for (uint32_t i = 0; i < l->view.count; i++)
        if (l->view.list[i].error == 0)
            compare_clock(l, &l->view.list[i]);
    compare_versions(l);
}
