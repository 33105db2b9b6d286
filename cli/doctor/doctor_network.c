/* SPDX-License-Identifier: Apache-2.0 */
/* cv doctor: checks the network between all nodes. This host and each master and worker test their connections to the
 * others (rpc/rpc_probe.h), all at once. In a large cluster, a node probes only the masters and the next workers in the
 * list, so that some thirty others probe each worker. Only masters probe journals, because a firewall may keep all
 * others out. While the cluster is down, this host probes the masters in its configuration. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/doctor/doctor.h"
#include "cli/daemons/host.h"
#include "cli/release.h"
#include "rpc/rpc_probe.h"

#define SLOW_US  50000 /* a round trip is slow if it takes as long as a journal's heartbeat interval */
#define AGAIN_MS 50

enum fault {
    FAULT_NAME,
    FAULT_REFUSED,
    FAULT_NO_CONNECTION,
    FAULT_SILENT,
    FAULT_LARGE,
    FAULT_STRANGER,
    FAULT_SLOW,
    FAULT_MTU,
    FAULTS
};

static const struct {
    enum doctor_state state;
    const char *found, *action;
} faults[FAULTS] = {
    [FAULT_NAME] = {DOCTOR_WRONG, "its name is not found", "add the name to DNS or /etc/hosts, or use the address"},
    [FAULT_REFUSED] = {DOCTOR_WRONG, "its port is closed",
                       "start it, or look at its option listen and at the firewall"},
    [FAULT_NO_CONNECTION] = {DOCTOR_WRONG, "no connection", "look at the host, its routes and its firewall"},
    [FAULT_SILENT] = {DOCTOR_WRONG, "its port is open, but no daemon of ours answers",
                      "on its host: ss -ltnp; restart it if it hangs"},
    [FAULT_LARGE] = {DOCTOR_WRONG, "small packets arrive, large ones do not",
                     "give both hosts an MTU that all switches between them carry: ip link set DEVICE mtu 1500"},
    [FAULT_STRANGER] = {DOCTOR_WRONG, "another daemon answers there",
                        "give it an address that is the same for all hosts: worker.advertise, cluster.masters"},
    [FAULT_SLOW] = {DOCTOR_WARNING, "a round trip is slow", "look at the network between them, and its load"},
    [FAULT_MTU] = {DOCTOR_WARNING, "the MTUs differ", "give both hosts the same: ip link set DEVICE mtu 1500"},
};

struct node {
    enum rpc_role role; /* the kind of node; RPC_CLIENT stands for the host on which cv runs */
    uint64_t id;        /* the node's id; 0: not known */
    char address[256];  /* where other nodes reach this one; "": nowhere */
    char name[280];
    const char *probe_at; /* where this node takes requests to test its connections; NULL: it gets none */

    /* The nodes that this node probes. */
    struct node *targets[PROBE_TARGETS_MAX];
    struct rec_probe_result results[PROBE_TARGETS_MAX];
    uint32_t result_count;
    struct buf list;
    struct msg_net_probe message;
    struct question question;

    /* For each kind of fault that probes find at this node: which node reported it first, and how many did. */
    struct sighting {
        const struct node *by;
        uint32_t count;
        char detail[256];
    } seen[FAULTS];
    bool faulty;
};

struct network {
    struct node *nodes; /* this host, masters, journals, workers */
    uint32_t count, first_worker;
    uint32_t paths, slowest_us, least_mtu;
};

static void network_fini(struct network *net)
{
    for (uint32_t i = 0; i < net->count; i++) {
        buf_fini(&net->nodes[i].list);
        buf_fini(&net->nodes[i].question.body);
    }
    free(net->nodes);
}

/* ---- who probes whom -------------------------------------------------------------------------------------------- */

static struct node *add_node(struct network *net, enum rpc_role role, const char *kind, uint64_t id,
                             struct text address)
{
    struct node *n = &net->nodes[net->count++];
    n->role = role;
    n->id = id;
    snprintf(n->name, sizeof(n->name), "%s%s" TEXT_FMT, kind, address.n ? " " : "", TEXT_ARG(address));
    if (address.n < strlen("unix:") || memcmp(address.p, "unix:", strlen("unix:")) != 0)
        snprintf(n->address, sizeof(n->address), TEXT_FMT, TEXT_ARG(address));
    return n;
}

static int list_nodes(const struct cluster_survey *l, struct network *net)
{
    const struct cluster_view *v = &l->view;
    net->nodes = calloc(1 + MASTERS_MAX + RAFT_VIEW_MEMBERS + l->worker_count.all, sizeof(*net->nodes));
    if (!net->nodes)
        return -ENOMEM;
    add_node(net, RPC_CLIENT, "this host", 0, TEXT(""));
    for (const struct master_says *m = v->list; m < v->list + v->count; m++) {
        struct rec_node_info self = {};
        bool up = master_self(m, &self);
        struct text address =
            up && host_is_loopback(m->address) ? cluster_survey_address(l, m, self.address) : text_of(m->address);
        add_node(net, RPC_MASTER, "master", self.node, address)->probe_at = up ? m->address : NULL;
    }
    for (uint32_t i = 0; l->view.voters.count > 1 && i < l->view.voters.count; i++)
        add_node(net, RPC_JOURNAL, "journal", 0, text_of(l->view.voters.members[i].address));
    net->first_worker = net->count;
    if (!v->leader)
        return 0;
    rec_for_each (node_info, w, &v->leader->response.nodes)
        if (text_equal(w.role, TEXT("worker"))) {
            struct node *n = add_node(net, RPC_WORKER, "worker", w.node, w.address);
            n->probe_at = n->address;
        }
    return 0;
}

static void add_target(struct node *from, struct node *at)
{
    uint32_t count = from->message.targets.count;
    const struct rec_probe_target target = {.address = text_of(at->address), .role = (uint8_t)at->role};
    /* Other hosts must not probe a master at a loopback address. They know that master under another address. */
    bool ours_only =
        at->role == RPC_MASTER && host_is_loopback(at->address) && *from->address && !host_is_loopback(from->address);
    if (at == from || !*at->address || count == PROBE_TARGETS_MAX || ours_only ||
        (at->role == RPC_JOURNAL && from->role != RPC_MASTER) || rec_probe_target_append(&from->list, &target) < 0)
        return;
    from->targets[count] = at;
    from->message.targets = wire_list_of(&from->list, count + 1);
}

static void choose_targets(struct network *net, uint32_t from)
{
    uint32_t workers = net->count - net->first_worker,
             next = from < net->first_worker ? from * PROBE_TARGETS_MAX : from - net->first_worker;
    for (uint32_t i = 0; i < net->first_worker; i++)
        add_target(&net->nodes[from], &net->nodes[i]);
    for (uint32_t i = 0; i < min(workers, PROBE_TARGETS_MAX); i++)
        add_target(&net->nodes[from], &net->nodes[net->first_worker + (next + i) % workers]);
}

/* ---- probing ---------------------------------------------------------------------------------------------------- */

static void request_probe(struct query_client *query_client, struct node *n, uint64_t deadline_ns)
{
    n->question = (struct question){.address = n->probe_at,
                                    .type = MSG_net_probe,
                                    .desc = msg_net_probe_desc(),
                                    .message = &n->message,
                                    .deadline_ns = deadline_ns};
    question_start(query_client, &n->question);
}

/* Waits for a node's probe results. Retries a busy node, because several hosts may run cv doctor at once. */
static void wait_for(struct query_client *query_client, struct node *n, uint64_t deadline_ns)
{
    for (question_wait(&n->question); n->question.result == -CV_BUSY && clock_ns() < deadline_ns;
         question_wait(&n->question)) {
        usleep(AGAIN_MS * 1000);
        request_probe(query_client, n, deadline_ns);
    }
}

static void probe_all(struct network *net, struct query_client *query_client, uint32_t left_ms)
{
    uint64_t deadline_ns = clock_ns() + left_ms * NS_PER_MS;
    for (uint32_t i = 0; i < net->count; i++) {
        choose_targets(net, i);
        net->nodes[i].message.timeout_ms = left_ms / 2;
        if (net->nodes[i].probe_at)
            request_probe(query_client, &net->nodes[i], deadline_ns);
    }
    net->nodes->question.result = rpc_probe(&net->nodes->message, &net->nodes->question.body);
    for (struct node *n = net->nodes; n < net->nodes + net->count; n++) {
        struct msg_net_probe_response a = {};
        if (n->probe_at)
            wait_for(query_client, n, deadline_ns);
        if (n->question.body.n)
            n->question.result = msg_net_probe_response_decode(n->question.body.p, n->question.body.n, &a);
        rec_for_each (probe_result, result, &a.results)
            if (n->result_count < n->message.targets.count)
                n->results[n->result_count++] = result;
    }
}

/* ---- evaluating the results ------------------------------------------------------------------------------------- */

static void note_fault(const struct node *from, struct node *at, enum fault fault, const char *detail)
{
    struct sighting *s = &at->seen[fault];
    at->faulty |= faults[fault].state == DOCTOR_WRONG;
    if (s->count++)
        return;
    s->by = from;
    snprintf(s->detail, sizeof(s->detail), "%s", detail);
}

static uint32_t mtu_towards(const struct node *from, const struct node *at)
{
    for (uint32_t i = 0; i < from->result_count; i++)
        if (from->targets[i] == at)
            return from->results[i].mtu;
    return 0;
}

static void evaluate_probe(struct network *net, const struct node *from, struct node *at,
                           const struct rec_probe_result *r)
{
    static const enum fault after[PROBE_ALL] = {FAULT_NAME, FAULT_NO_CONNECTION, FAULT_SILENT, FAULT_LARGE};
    uint32_t back = mtu_towards(at, from);
    char detail[80];
    if (r->reached < PROBE_ALL)
        return note_fault(from, at, r->error == ECONNREFUSED ? FAULT_REFUSED : after[r->reached],
                          cv_error_text(-(int)r->error));
    net->paths++;
    net->slowest_us = max(net->slowest_us, r->round_trip_us);
    net->least_mtu = min(net->least_mtu, r->mtu);
    snprintf(detail, sizeof(detail), "node %016" PRIx64, r->node);
    if (at->id && r->node != at->id)
        note_fault(from, at, FAULT_STRANGER, detail);
    snprintf(detail, sizeof(detail), "%.0f ms", r->round_trip_us / 1000.0);
    if (r->round_trip_us > SLOW_US)
        note_fault(from, at, FAULT_SLOW, detail);
    snprintf(detail, sizeof(detail), "%" PRIu32 " to it, %" PRIu32 " back", r->mtu, back);
    if (back && back < r->mtu && back < UINT16_MAX) /* a loopback's MTU is one byte larger for IPv6 */
        note_fault(from, at, FAULT_MTU, detail);
}

static void report(struct doctor *d, const struct node *n)
{
    for (enum fault i = 0; i < FAULTS; i++) {
        const struct sighting *s = &n->seen[i];
        char more[32] = "";
        if (s->count > 1)
            snprintf(more, sizeof(more), " and %" PRIu32 " more", s->count - 1);
        if (s->count)
            doctor_say(d, faults[i].state, faults[i].action, "%s, from %s%s: %s (%s)", n->name, s->by->name, more,
                       faults[i].found, s->detail);
    }
    if (n->question.result < 0 && !n->faulty)
        doctor_node_unreachable(d, n->name, n->question.result);
}

static void check_rdma(struct doctor *d, const struct node *host)
{
    struct rdma_trial trials[PROBE_TARGETS_MAX] = {};
    unsigned count = 0, good = 0;
    for (uint32_t i = 0; i < host->result_count; i++)
        if (host->targets[i]->role == RPC_WORKER && host->results[i].reached == PROBE_ALL)
            memcpy(trials[count++].address, host->targets[i]->address, sizeof(trials->address));
    query_client_try_rdma(trials, count, clock_ns() + doctor_left_ms(d) * NS_PER_MS);
    for (const struct rdma_trial *t = trials; t < trials + count; t++) {
        good += t->result == 1;
        if (*t->reason)
            doctor_say(d, DOCTOR_WARNING, "on both hosts: fi_info -t FI_EP_RDM; rdma link; ulimit -l",
                       "worker %s, from this host: TCP in place of RDMA (%s)", t->address, t->reason);
    }
    if (good)
        doctor_say(d, DOCTOR_OK, NULL, "RDMA works between this host and %u of %u workers", good, count);
}

/* Checks how the nodes are spread over zones. Only Kubernetes knows the zones of hosts, and only the controller's
 * pod may query it. */
static void check_zones(struct doctor *d)
{
    char zones[400] = "";
    if (!release_find(d->cli, NULL))
        return;
    FILE *out = popen("cv-kube zones worker 2> /dev/null", "re"); /* NOLINT(cert-env33-c): fixed words */
    if (out && fgets(zones, sizeof(zones), out))
        doctor_say(d, DOCTOR_WARNING, "see \"Zones\" in docs/operating/kubernetes.md",
                   "the workers span the zones %.*s: most reads cross zones, which AWS bills with $0.02 for each GB",
                   (int)strcspn(zones, "\n"), zones);
    if (out)
        pclose(out);
}

void doctor_check_network(struct doctor *d)
{
    struct cluster_survey l cleanup(cluster_survey_end) = {};
    struct network net cleanup(network_fini) = {.least_mtu = UINT32_MAX};
    if (!doctor_config(d))
        return;
    doctor_survey(d, &l);
    if (list_nodes(&l, &net) < 0)
        return;
    probe_all(&net, l.view.query_client, doctor_left_ms(d));
    for (const struct node *n = net.nodes; n < net.nodes + net.count; n++)
        for (uint32_t i = 0; i < n->result_count; i++)
            evaluate_probe(&net, n, n->targets[i], &n->results[i]);
    for (uint32_t i = 0; i < net.count; i++)
        report(d, &net.nodes[i]);
    if (net.paths)
        doctor_say(d, DOCTOR_OK, NULL, "%" PRIu32 " paths work: round trips up to %.2f ms, MTU %" PRIu32 " or more",
                   net.paths, net.slowest_us / 1000.0, net.least_mtu);
    check_rdma(d, net.nodes);
    check_zones(d);
    if (l.view.refusal)
        doctor_masters_refuse(d, &l.view);
    else if (!l.view.leader)
        doctor_say(d, DOCTOR_WARNING, "cv cluster status", "workers not checked: only a leader knows them");
}
