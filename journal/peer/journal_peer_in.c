/* SPDX-License-Identifier: Apache-2.0 */
/* Accepts the connections of other journals, checks their hello, and refuses nodes that do not belong to
 * the cluster. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "auth/auth_refusal.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "journal/driver/journal_digest.h"
#include "journal/driver/journal_status.h"
#include "journal/peer/journal_peer_internal.h"
#include "rpc/rpc_handshake.h"

enum { HELLO_NS = 3 * NS_PER_S, HELLO_BODY_MAX = 4096, REFUSED_LOG_NS = 60 * NS_PER_S, QUESTION_NS = 10 * NS_PER_S };

/* A request, in a hello, for the digest of a range of our log. It may outlive its connection. */
struct peer_question {
    struct journal_peers *p;
    struct peer_in *in; /* NULL: the connection is gone */
    struct journal_digest_job job;
};

/* ---- hello ---- */

static void note_refused(struct journal_peers *p, uint64_t node, const char *from, int error, const char *reason)
{
    struct peer_refused *found = NULL, *oldest = &p->refused[0];
    for (uint32_t i = 0; i < p->refused_count; i++) {
        struct peer_refused *x = &p->refused[i];
        if (x->node == node && x->error == error)
            found = x;
        if (x->at_ns < oldest->at_ns)
            oldest = x;
    }
    uint64_t now = clock_ns();
    bool say = !found || now - found->at_ns > REFUSED_LOG_NS;
    if (!found) {
        found = p->refused_count < PEER_REFUSED_MAX ? &p->refused[p->refused_count++] : oldest;
        *found = (struct peer_refused){.node = node, .error = error};
    }
    found->reason = reason;
    snprintf(found->from, sizeof(found->from), "%s", from);
    found->count++;
    char text[17];
    if (say)
        log_warn(error, "refused node %s (%s): %s", journal_node_text(node, text), from, reason);
    found->at_ns = now;
    counter_add(&journal_driver_metrics(p->driver)->peer_refused, 1);
}

/* Refuse a connecting node that is known not to be a member. We know that only if we lead, or saw it removed by a
 * committed configuration. A follower must accept unknown nodes: one may be the new leader, added by entries that the
 * follower still lacks (Raft dissertation, 4.1). */
static int check_member(struct journal_peers *p, uint64_t id, struct msg_peer_hello_response *response)
{
    const struct raft_conf *conf = journal_driver_conf(p->driver);
    struct raft_status s;
    if (!conf || raft_conf_find(conf, id))
        return 0;
    raft_status(journal_driver_raft(p->driver), &s);
    if (s.conf_committed && peers_was_removed(p, id)) {
        journal_hello_refuse(response, -EPERM, "removed from the cluster: to come back, rejoin as a new member");
        return -EPERM;
    }
    if (s.role == RAFT_LEADER && s.conf_committed) {
        journal_hello_refuse(response, -EPERM, "not a member of the cluster: add it first (cv raft add)");
        return -EPERM;
    }
    return 0;
}

static void send_response(struct peer_in *in, const struct msg_peer_hello_response *response)
{
    struct frame_header h = {
        .type = MSG_peer_hello_response, .flags = FRAME_ONE_WAY, .incarnation = in->p->options.self.incarnation};
    int r = rpc_conn_send(in->conn, &h, msg_peer_hello_response_desc(), response);
    if (r < 0)
        rpc_conn_close(in->conn, r);
}

/* Make `in` the peer's incoming connection for this channel, and close an earlier one, which is dead or abandoned. */
static void adopt_connection(struct peer_in *in, struct peer *peer, enum peer_channel channel)
{
    if (peer->in[channel]) {
        struct peer_in *old = peer->in[channel];
        old->peer = NULL;
        rpc_conn_close(old->conn, -CV_CLOSED);
    }
    in->peer = peer;
    in->channel = channel;
    peer->in[channel] = in;
    in->p->new_count--;
    rpc_conn_set_max(in->conn, PEER_BODY_MAX, channel == PEER_ENTRIES ? JOURNAL_ENTRY_SIZE_MAX : 1);
    peer_pump(peer);
}

static void forget_in(struct peer_in *in)
{
    struct journal_peers *p = in->p;
    if (in->question)
        in->question->in = NULL;
    list_remove(&in->link);
    p->in_count--;
    free(in);
}

/* ---- requests for digests ---- */

static void respond_to_digest_query(struct peer_in *in, const struct journal_digest *d, int result)
{
    const struct journal_self *self = &in->p->options.self;
    struct buf text cleanup(buf_fini) = {};
    struct msg_peer_hello_response a = {.version = PEER_VERSION_MAX,
                                        .node = self->node,
                                        .cluster = uuid_bytes(&self->cluster),
                                        .incarnation = self->incarnation};
    if (result == 0)
        result = journal_digest_write(d, self->node, &text);
    if (result < 0)
        journal_hello_refuse(&a, result,
                             result == -ENOENT ? "these entries are not in its log" : cv_error_text(result));
    a.digest = (struct text){(const char *)text.p, (uint32_t)text.n};
    send_response(in, &a);
    rpc_conn_finish(in->conn, -CV_CLOSED);
}

static void question_done(struct journal_digest_job *job, int result)
{
    struct peer_question *q = container_of(job, struct peer_question, job);
    struct journal_peers *p = q->p;
    if (q->in) {
        q->in->question = NULL;
        respond_to_digest_query(q->in, &job->digest, result);
    }
    p->question_count--;
    free(q);
    peers_finish_stop(p);
}

static void start_question(struct peer_in *in, uint64_t from, uint64_t to)
{
    struct journal_peers *p = in->p;
    struct peer_question *q = !in->question && p->question_count < PEER_QUESTIONS_MAX ? calloc(1, sizeof(*q)) : NULL;
    if (!q) {
        respond_to_digest_query(in, NULL, -CV_BUSY);
        return;
    }
    q->p = p;
    q->in = in;
    q->job = (struct journal_digest_job){.digest = {.from = from, .to = to}, .done = question_done};
    in->question = q;
    in->since_ns = clock_ns() + QUESTION_NS; /* allow time for the digest; the requester gives up earlier */
    p->question_count++;
    journal_digest_start(p->options.loop, p->driver, &q->job);
}

static void on_hello(struct peer_in *in, const struct rpc_frame *f)
{
    struct journal_peers *p = in->p;
    struct msg_peer_hello hello;
    struct msg_peer_hello_response response;
    int r =
        f->header.type == MSG_peer_hello ? msg_peer_hello_decode(f->body, f->header.body_len, &hello) : -CV_BAD_MESSAGE;
    if (r < 0) {
        rpc_conn_close(in->conn, r);
        return;
    }
    r = journal_hello_check(&p->options.self, &hello, &response);
    if (r == -CV_WRONG_CLUSTER)
        auth_refusal_note(&(struct rec_refusal){TEXT("connect"), hello.program, CV_WRONG_CLUSTER, hello.address,
                                                text_of(rpc_conn_peer(in->conn))});
    uint32_t later = journal_hello_later(&p->options.self, hello.cluster, hello.incarnation, hello.features);
    if (p->later && r != -CV_WRONG_CLUSTER) {
        response.incarnation = p->later; /* tell the peer of the cluster's later incarnation */
        journal_hello_refuse(&response, r = -CV_WRONG_INCARNATION,
                             "the cluster was founded again without this journal: it must rejoin as a new member");
    }
    if (r == 0 && hello.channel == PEER_IDENTIFY && hello.to_index) {
        start_question(in, hello.from_index, hello.to_index);
        return;
    }
    if (r == 0 && hello.channel == PEER_IDENTIFY) {
        send_response(in, &response);
        rpc_conn_finish(in->conn, -CV_CLOSED);
        return;
    }
    if (r == 0)
        r = check_member(p, hello.node, &response);
    struct peer *peer = NULL;
    if (r == 0 && hello.channel == PEER_SNAPSHOT && !p->options.snapshot)
        journal_hello_refuse(&response, r = -EPROTONOSUPPORT, "no snapshots here");
    else if (r == 0 && hello.channel != PEER_SNAPSHOT && !(peer = peers_get(p, hello.node)))
        journal_hello_refuse(&response, r = -CV_BUSY, "too many nodes connect");
    send_response(in, &response);
    if (r < 0) {
        note_refused(p, hello.node, rpc_conn_peer(in->conn), r, response.reason.p);
        rpc_conn_finish(in->conn, r);
        peers_note_incarnation(p, later, rpc_conn_peer(in->conn));
    } else if (peer) {
        adopt_connection(in, peer, (enum peer_channel)hello.channel);
    } else {
        struct rpc_conn *c = in->conn;
        p->new_count--;
        rpc_conn_set_max(c, 0, 0);
        p->options.snapshot(p->options.snapshot_arg, c, hello.node);
        forget_in(in);
    }
}

static void in_frame(struct rpc_conn *c, const struct rpc_frame *f, void *user)
{
    struct peer_in *in = user;
    if (in->p->stopping)
        return;
    if (in->peer)
        peer_on_frame(in->peer, in->channel, c, f);
    else
        on_hello(in, f);
}

static void in_closed(struct rpc_conn *c, int reason, void *user)
{
    struct peer_in *in = user;
    struct journal_peers *p = in->p;
    if (in->peer)
        in->peer->in[in->channel] = NULL;
    else if (in->channel == 0)
        p->new_count--;
    forget_in(in);
    peers_finish_stop(p);
}

static void in_drained(struct rpc_conn *c, void *user)
{
    struct peer_in *in = user;
    if (in->peer)
        peer_pump(in->peer);
}

static const struct rpc_conn_ops in_ops = {.frame = in_frame, .closed = in_closed, .drained = in_drained};

/* ---- accept ---- */

/* Close the oldest connection that has sent no hello, so that silent connections cannot keep a voter out. */
static bool evict_unidentified(struct journal_peers *p)
{
    list_for_each (e, &p->in) {
        struct peer_in *in = list_entry(e, struct peer_in, link);
        if (!in->peer && in->channel == 0 && !in->question && rpc_conn_is_open(in->conn)) {
            rpc_conn_close(in->conn, -CV_BUSY);
            return true;
        }
    }
    return false;
}

static void add(struct journal_peers *p, int fd)
{
    struct peer_in *in = p->new_count < PEER_NEW_MAX || evict_unidentified(p) ? calloc(1, sizeof(*in)) : NULL;
    if (!in) {
        loop_close(p->options.loop, fd);
        return;
    }
    in->p = p;
    in->since_ns = clock_ns();
    struct rpc_conn_limits limits = {
        .send_high = PEER_ENTRIES_QUEUE,
        .send_max = PEER_ENTRIES_QUEUE + 2 * JOURNAL_ENTRY_SIZE_MAX,
        .body_max = HELLO_BODY_MAX,
        .data_max = 1,
    };
    if (rpc_conn_new(p->options.loop, fd, &in_ops, in, &limits, &in->conn) < 0) {
        free(in);
        return;
    }
    (void)net_give_up(fd, peers_silent_ms(p));
    list_push_back(&p->in, &in->link);
    p->in_count++;
    p->new_count++;
    int r = rpc_handshake_accept(p->options.loop, in->conn, &(struct rpc_accept){auth_process_ring(), MSG_peer_hello});
    if (r < 0)
        rpc_conn_close(in->conn, r);
}

static void accepted(struct io_op *op, int result)
{
    struct journal_peers *p = container_of(op, struct journal_peers, accept);
    if (result >= 0 && p->stopping)
        loop_close(p->options.loop, result);
    else if (result >= 0)
        add(p, result);
    if (p->stopping)
        peers_finish_stop(p);
    else if (result >= 0 || result == -ECONNABORTED || result == -EINTR)
        peers_start_accept(p); /* accept the next connection; after other errors, the timer does so in a second */
}

void peers_start_accept(struct journal_peers *p)
{
    io_accept(p->options.loop, &p->accept, p->fd, accepted);
}

void peers_close_late(struct journal_peers *p, uint64_t now)
{
    list_for_each (e, &p->in) {
        struct peer_in *in = list_entry(e, struct peer_in, link);
        if (!in->peer && now > in->since_ns + HELLO_NS)
            rpc_conn_close(in->conn, -CV_DEADLINE);
    }
}
