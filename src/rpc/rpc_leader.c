/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and watches the leading master (rpc_leader.h). */
#include "rpc/rpc_leader.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "rpc/rpc_incarnation.h"

#define REQUEST_MS    1000 /* the timeout of a query; it is then repeated with twice the time */
#define DOUBLINGS_MAX 3u
#define AGAIN_MIN_MS  10 /* the least pause between the queries of a search */
#define AGAIN_MAX_MS  50
#define LONG_MS       5000 /* a search that lasts longer queries less often */
#define LONG_MAX_MS   200
#define CALM_MS       1000 /* if a leader is lost sooner after it was found, the next search begins with a pause */
#define WATCH_MS      250
#define SILENT_MS     500
#define GIVE_UP_MS    3000 /* a connection without a TCP acknowledgement for so long is closed and made again */
#define CONNECT_MS    2000
#define MEET_MS       100   /* the first search waits so long for the responses of all other masters */
#define MEET_AGAIN_MS 10000 /* the default interval at which all masters are queried again */

enum state { IDLE, SEARCHING, KNOWN, CLOSING };

/* One master: the connection to it, and its latest response to the query for the leader. */
struct master_link {
    struct rpc_leader *leader;
    struct rpc_client *client;
    struct rpc_call query;
    unsigned doublings;   /* doublings of the query's timeout, so that even an overloaded leader is found */
    uint32_t incarnation; /* the incarnation that the master last reported; 0: unknown */
    uint64_t term;        /* the term in which the master last reported that it serves */
    struct uuid cluster;
    bool met; /* the master has responded to the query, or was unreachable */
};

struct rpc_leader {
    struct loop *loop;
    struct rpc_leader_options o;
    struct master_link seats[RPC_LEADER_MAX];
    unsigned count, open;
    enum state state;
    struct master_link *current; /* the leader; in state SEARCHING, the previous leader or NULL */
    struct loop_timer timer;     /* repeats the query in state SEARCHING; checks for a silent leader in state KNOWN */
    uint64_t since_ns;           /* when the current state began */
    uint32_t again_ms;
    uint64_t term;                 /* the latest term that any master has named */
    struct rpc_incarnation latest; /* the latest incarnation that has a leader */
    struct master_link *candidate; /* a master that serves, but is not used until all others have responded or failed */
    bool all_met;
    bool is_bound;   /* only masters of the cluster in `latest` are accepted */
    uint64_t met_ns; /* when all masters were last queried */
    void (*closed)(void *arg);
    void *closed_arg;
};

/* ---- incarnations ----------------------------------------------------------------------------------------------- */

static void search_leader(struct rpc_leader *l);
static void query_one(struct master_link *s);

static bool is_superseded(const struct rpc_leader *l, const struct master_link *s)
{
    return rpc_incarnation_is_left(&l->latest, s->cluster, s->incarnation);
}

static bool is_foreign(const struct rpc_leader *l, const struct master_link *s)
{
    return l->is_bound && !uuid_equal(l->latest.cluster, s->cluster);
}

/* Records that this master's incarnation of the cluster has a leader. If it is a later one, abandons the masters of
 * earlier incarnations. */
static void note_incarnation(struct rpc_leader *l, const struct master_link *s)
{
    bool first = !uuid_equal(l->latest.cluster, s->cluster) || !l->latest.incarnation;
    if (!s->incarnation || (!first && !rpc_incarnation_is_later(s->incarnation, l->latest.incarnation)))
        return;
    l->latest = (struct rpc_incarnation){s->cluster, s->incarnation};
    if (s->incarnation > 1 && l->o.on_incarnation)
        l->o.on_incarnation(&l->latest, l->o.user);
    struct master_link *current = l->state == KNOWN ? l->current : NULL;
    for (unsigned i = 0; i < l->count; i++)
        if (is_superseded(l, &l->seats[i])) {
            log_warn(-CV_WRONG_INCARNATION, "ignoring the master at %s: the cluster continues as incarnation %u",
                     rpc_client_address(l->seats[i].client), l->latest.incarnation);
            query_one(&l->seats[i]); /* the query notifies that master of the later incarnation */
        }
    if (current && is_superseded(l, current)) {
        search_leader(l);
        l->o.lost(-CV_WRONG_INCARNATION, l->o.user);
    }
}

/* ---- queries ---- */

static void set_leader(struct rpc_leader *l, struct master_link *s)
{
    struct master_link *before = l->current;
    l->state = KNOWN;
    l->current = s;
    l->candidate = NULL;
    l->all_met = true;
    l->is_bound |= l->o.keeps_cluster && l->latest.incarnation && uuid_equal(l->latest.cluster, s->cluster);
    l->since_ns = l->met_ns = clock_ns();
    loop_timer_stop(l->loop, &l->timer);
    if (l->count > 1)
        loop_timer_start(l->loop, &l->timer, l->since_ns + WATCH_MS * NS_PER_MS);
    if (before && before != s) /* end the old leader's calls, so that their callers resend them */
        rpc_client_drop(before->client);
    l->o.found(s->client, l->o.user);
}

/* Accepts the master that claims to lead, once all masters have responded or failed, or MEET_MS has passed. We wait
 * because another master may lead a later incarnation of the cluster. */
static void choose_leader(struct rpc_leader *l)
{
    struct master_link *s = l->candidate;
    if (!s || l->state != SEARCHING)
        return;
    bool met = l->all_met || clock_ns() - l->since_ns >= MEET_MS * NS_PER_MS;
    for (unsigned i = 0; !met && i < l->count; i++)
        if (!l->seats[i].met)
            return;
    l->candidate = NULL;
    if (!is_superseded(l, s))
        set_leader(l, s);
}

static int add_master(struct rpc_leader *l, const char *address);

/* Adds the leader that a follower names, if its address is new: the cluster's members have changed. Adds nothing if we
 * use unix sockets, since the TCP address is then only another name of a known master. */
static void add_named_leader(struct rpc_leader *l, struct text address)
{
    char name[256];
    if (!address.n || address.n >= sizeof(name) || l->count == RPC_LEADER_MAX)
        return;
    snprintf(name, sizeof(name), TEXT_FMT, TEXT_ARG(address));
    for (unsigned i = 0; i < l->count; i++) {
        const char *ours = rpc_client_address(l->seats[i].client);
        if (strcmp(ours, name) == 0 || strncmp(ours, "unix:", 5) == 0)
            return;
    }
    if (add_master(l, name) == 0)
        log_info("asking the master at %s too", name);
}

/* Returns whether `other` has replaced s as the leader. Terms of different incarnations cannot be compared. */
static bool is_deposed_by(const struct master_link *s, const struct master_link *other)
{
    return other && uuid_equal(s->cluster, other->cluster) && s->incarnation == other->incarnation &&
           s->term < other->term;
}

static void on_query_done(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct master_link *s = container_of(call, struct master_link, query);
    struct rpc_leader *l = s->leader;
    struct msg_leader_response a = {};
    if (l->state == CLOSING)
        return;
    if (result == 0)
        result = msg_leader_response_decode(f->body, f->header.body_len, &a);
    s->met = true;
    s->doublings = result == -CV_DEADLINE ? min(s->doublings + 1, DOUBLINGS_MAX) : 0;
    if (result == 0 && is_foreign(l, s))
        result = -CV_WRONG_CLUSTER;
    if (result == 0 && a.incarnation)
        s->incarnation = a.incarnation;
    if (result == 0 && (a.node || a.serving)) {
        note_incarnation(l, s);
        if (!is_superseded(l, s))
            l->term = max(l->term, a.term);
    }
    if (is_superseded(l, s)) {
        if (l->state == SEARCHING && l->o.missed)
            l->o.missed(rpc_client_address(s->client), -CV_WRONG_INCARNATION, "", l->o.user);
        choose_leader(l);
        return;
    }
    if (l->state == KNOWN && l->current == s) {
        if (result == 0 && (!a.serving || a.term != s->term)) {
            search_leader(l);
            l->o.lost(-CV_NOT_LEADER, l->o.user);
        }
        return;
    }
    if (result == 0 && a.serving) {
        s->term = a.term;
        if (is_deposed_by(s, l->state == KNOWN ? l->current : l->candidate))
            return choose_leader(l);
        if (l->state == KNOWN) {
            l->o.lost(-CV_DEADLINE, l->o.user);
            set_leader(l, s);
            return;
        }
        if (!l->candidate || s->incarnation >= l->candidate->incarnation)
            l->candidate = s;
        choose_leader(l);
        return;
    }
    if (result == 0 && l->state == SEARCHING)
        add_named_leader(l, a.address);
    if (l->state == SEARCHING && l->o.missed && result != -CV_UNREACHABLE && result != -CV_CLOSED) {
        l->o.missed(rpc_client_address(s->client), result ? result : -CV_NOT_LEADER, "", l->o.user);
    }
    choose_leader(l);
}

static void query_one(struct master_link *s)
{
    const struct rpc_leader *l = s->leader;
    /* The flag makes the query a long poll during a search: a master that does not serve responds only once it does, or
     * knows a later leader. */
    const struct msg_leader m = {
        .flags = l->state == SEARCHING,
        .known_term = l->term,
        .incarnation = l->latest.incarnation,
        .cluster = uuid_bytes(&l->latest.cluster),
    };
    if (rpc_call_busy(&s->query))
        return;
    s->query.done = on_query_done;
    const uint64_t deadline_ns = clock_ns() + (REQUEST_MS * NS_PER_MS << s->doublings);
    rpc_client_call(s->client, &s->query, MSG_leader, msg_leader_desc(), &m, deadline_ns);
}

static void query_masters(struct rpc_leader *l, const struct master_link *but)
{
    for (unsigned i = 0; i < l->count; i++)
        if (&l->seats[i] != but)
            query_one(&l->seats[i]);
}

static void query_again(struct rpc_leader *l)
{
    uint64_t now = clock_ns();
    uint32_t longest = now - l->since_ns > LONG_MS * NS_PER_MS ? LONG_MAX_MS : AGAIN_MAX_MS;
    query_masters(l, NULL);
    loop_timer_start(l->loop, &l->timer, now + l->again_ms * NS_PER_MS);
    l->again_ms = min(l->again_ms * 2, longest);
}

static void on_timer(struct loop_timer *timer)
{
    struct rpc_leader *l = container_of(timer, struct rpc_leader, timer);
    if (l->state == SEARCHING) {
        choose_leader(l);
        if (l->state == SEARCHING)
            query_again(l);
    } else if (l->state == KNOWN) {
        if (rpc_client_silent_ms(l->current->client) >= SILENT_MS ||
            clock_ns() - l->met_ns >= l->o.meet_ms * NS_PER_MS) {
            l->met_ns = clock_ns();
            query_masters(l, l->current);
        }
        if (l->o.watch)
            query_one(l->current);
        loop_timer_start(l->loop, &l->timer, clock_ns() + WATCH_MS * NS_PER_MS);
    }
}

static void search_leader(struct rpc_leader *l)
{
    uint64_t now = clock_ns();
    bool calm = l->state != KNOWN || now - l->since_ns >= CALM_MS * NS_PER_MS;
    if (calm)
        l->again_ms = AGAIN_MIN_MS;
    l->state = SEARCHING;
    l->since_ns = now;
    if (calm) {
        query_again(l);
    } else { /* the last leader was lost soon after it was found, so pause first */
        loop_timer_start(l->loop, &l->timer, now + l->again_ms * NS_PER_MS);
        l->again_ms = min(l->again_ms * 2, (uint32_t)AGAIN_MAX_MS);
    }
}

static void on_state(struct rpc_client *c, int error, const struct msg_hello_response *response, const char *reason,
                     void *user)
{
    struct master_link *s = user;
    struct rpc_leader *l = s->leader;
    if (error == 0) {
        s->incarnation = response->incarnation;
        s->cluster = uuid_from_bytes(response->cluster);
        return;
    }
    if (l->state == CLOSING)
        return;
    s->met = true;
    if (l->candidate == s)
        l->candidate = NULL;
    if (l->state == KNOWN && l->current == s) {
        search_leader(l);
        l->o.lost(error, l->o.user);
    } else if (l->state == SEARCHING && l->o.missed) {
        l->o.missed(rpc_client_address(c), error, reason, l->o.user);
    }
    choose_leader(l);
}

/* ---- entry points ---- */

void rpc_leader_find(struct rpc_leader *l)
{
    assert_on_loop(l->loop);
    if (l->state == IDLE)
        search_leader(l);
}

void rpc_leader_lost(struct rpc_leader *l, int error)
{
    assert_on_loop(l->loop);
    if (l->state == KNOWN)
        search_leader(l);
}

struct rpc_incarnation rpc_leader_incarnation(const struct rpc_leader *l)
{
    return l->latest;
}

struct rpc_client *rpc_leader_client(const struct rpc_leader *l)
{
    return l->state == KNOWN ? l->current->client : NULL;
}

/* ---- creating and closing ---- */

static void on_late(struct rpc_client *c, const struct rpc_frame *f, void *user)
{
    struct rpc_leader *l = ((struct master_link *)user)->leader;
    if (l->o.late)
        l->o.late(f, l->o.user);
}

static void on_one_way(struct rpc_client *c, const struct rpc_frame *f, void *user)
{
    struct rpc_leader *l = ((struct master_link *)user)->leader;
    if (l->o.on_notice && c == rpc_leader_client(l))
        l->o.on_notice(f, l->o.user);
}

static int add_master(struct rpc_leader *l, const char *address)
{
    struct master_link *s = &l->seats[l->count];
    struct rpc_client_options o = {
        .address = address,
        .default_port = l->o.default_port,
        .self = l->o.self,
        .connect_timeout_ms = CONNECT_MS,
        .give_up_ms = GIVE_UP_MS,
        .state = on_state,
        .late = on_late,
        .one_way = on_one_way,
        .user = s,
    };
    s->leader = l;
    int r = rpc_client_new(l->loop, &o, &s->client);
    if (r == 0)
        l->count++;
    return r;
}

static void on_closed(void *arg)
{
    struct rpc_leader *l = arg;
    if (--l->open)
        return;
    void (*closed)(void *) = l->closed;
    arg = l->closed_arg;
    free(l);
    if (closed)
        closed(arg);
}

int rpc_leader_new(struct loop *loop, const struct rpc_leader_options *options, char *const *addresses, unsigned count,
                   struct rpc_leader **ret, const char **ret_bad)
{
    if (ret_bad)
        *ret_bad = "";
    if (count == 0 || count > RPC_LEADER_MAX)
        return count ? -E2BIG : -EINVAL;
    struct rpc_leader *l = calloc(1, sizeof(*l));
    if (!l)
        return -ENOMEM;
    l->loop = loop;
    l->o = *options;
    l->again_ms = AGAIN_MIN_MS;
    l->latest = options->before;
    if (!l->o.meet_ms)
        l->o.meet_ms = MEET_AGAIN_MS;
    loop_timer_init(&l->timer, on_timer);
    for (unsigned i = 0; i < count; i++) {
        int r = add_master(l, addresses[i]);
        if (r < 0) {
            if (ret_bad)
                *ret_bad = addresses[i];
            rpc_leader_close(l, NULL, NULL);
            return r;
        }
    }
    *ret = l;
    return 0;
}

void rpc_leader_close(struct rpc_leader *l, void (*closed)(void *arg), void *arg)
{
    l->state = CLOSING;
    l->closed = closed;
    l->closed_arg = arg;
    loop_timer_stop(l->loop, &l->timer);
    /* Count the RPC clients that must finish closing, plus one for this function, so that closed() also runs if there
     * are none. */
    l->open = l->count + 1;
    for (unsigned i = 0; i < l->count; i++)
        rpc_client_close(l->seats[i].client, on_closed, l);
    on_closed(l);
}
