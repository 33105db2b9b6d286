/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites the advice of cv health for a cluster on Kubernetes (cluster_pods.h). */
#include "cli/cluster/cluster_pods.h"

#include <stdio.h>
#include <string.h>

#include "base/printable.h"
#include "cli/release.h"

#define RESTART "there: systemctl restart cv-worker"

/* Returns the pod of a problem's master or journal, whose address begins with the pod's name. */
static const char *pod_of(const struct cluster_problem *p)
{
    static char pod[64];
    snprintf(pod, sizeof(pod), "%.*s", (int)min(strcspn(p->subject, ".:"), sizeof(pod) - 1), p->subject);
    return strstr(pod, "-master-") ? pod : NULL;
}

static void advise_master(struct cluster_survey *l, const struct release *r, struct cluster_problem *p)
{
    const char *pod = pod_of(p);
    const bool has_useless_data =
        p->code == HEALTH_TWO_CLUSTERS || p->code == HEALTH_MASTER_LEFT_BEHIND || p->code == HEALTH_MASTER_DAMAGED;
    if (!pod)
        snprintf(p->action, sizeof(p->action), "%s", release_hint(l->cli, "master"));
    else if (has_useless_data)
        snprintf(p->action, sizeof(p->action),
                 "if all other masters are healthy, give it an empty volume: kubectl -n %.63s delete pvc data-%.63s "
                 "--wait=false; kubectl -n %.63s delete pod %.63s",
                 SHELL(r->space), SHELL(pod), SHELL(r->space), SHELL(pod));
    else
        snprintf(p->action, sizeof(p->action),
                 "look at its pod: kubectl -n %.63s describe pod %.63s; kubectl -n %.63s logs %.63s --all-containers",
                 SHELL(r->space), SHELL(pod), SHELL(r->space), SHELL(pod));
}

/* Returns the Kubernetes node of a worker. The chart names a worker's host after its node. */
static struct text node_of(const struct wire_list *workers, const char *address)
{
    struct text node = {};
    unsigned count = 0;
    rec_for_each (worker, w, workers)
        if (text_equal(w.address, text_of(address)) && ++count)
            node = w.host;
    return count == 1 ? node : TEXT(""); /* a dead pod's address may have been reused on another node */
}

static void advise_worker(struct cluster_survey *l, const struct release *r, const struct wire_list *workers,
                          struct cluster_problem *p)
{
    const struct text node = node_of(workers, p->subject);
    char pods[RELEASE_WORDS_SIZE], action[sizeof(p->action)];
    const char *restart = strstr(p->action, RESTART);
    const int kept = restart ? min((int)(restart - p->action), 300) : 0;
    if (!node.n)
        snprintf(action, sizeof(action), "%.*s%s", kept, p->action, release_hint(l->cli, "worker"));
    else if (restart)
        snprintf(action, sizeof(action), "%.*srestart its pod: %s --field-selector spec.nodeName=%.100s", kept,
                 p->action, release_pods(r, "delete", "worker", pods), SHELL_TEXT(node));
    else
        snprintf(action, sizeof(action), "look at its pod: %s -o wide --field-selector spec.nodeName=%.253s",
                 release_pods(r, "get", "worker", pods), SHELL_TEXT(node));
    memcpy(p->action, action, sizeof(action));
}

void cluster_pods_advise(struct cluster_survey *l)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_workers_response map = {};
    struct release r;
    if (!l->problem_count || !release_find(l->cli, &r) || !r.masters)
        return;
    if (cluster_view_query(&l->view, MSG_workers, &(struct msg_workers){}, &body) == 0)
        (void)msg_workers_response_decode(body.p, body.n, &map);
    for (struct cluster_problem *p = l->problems; p < l->problems + l->problem_count; p++) {
        if (!strstr(p->action, "systemctl") && p->code != HEALTH_MASTER_NOT_MEMBER)
            continue;
        switch (p->code) {
        case HEALTH_GATEWAY_DOWN: snprintf(p->action, sizeof(p->action), "%s", release_hint(l->cli, "gateway")); break;
        case HEALTH_WORKER_DOWN:
        case HEALTH_WORKER_OUT:
        case HEALTH_WORKER_CLONED:
        case HEALTH_WORKER_TROUBLE:
        case HEALTH_DISK_ERRORS: advise_worker(l, &r, &map.workers, p); break;
        case HEALTH_TWO_CLUSTERS:
        case HEALTH_MASTER_LEFT_BEHIND:
        case HEALTH_MASTER_DAMAGED:
        case HEALTH_MASTER_DOWN:
        case HEALTH_MASTER_NO_JOURNAL:
        case HEALTH_MASTER_NOT_MEMBER:
        case HEALTH_JOURNAL_DOWN: advise_master(l, &r, p); break;
        default: break;
        }
    }
}
