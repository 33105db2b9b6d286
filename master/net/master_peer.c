/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records who is on the other end of each connection to the master, and checks which users it may act for. A key may
 * name any user, unless it squashes or maps users. So may anybody on TCP in an open cluster. On the unix socket without
 * a key, only root and the daemon's user may. All others act only for themselves (master_net.h).
 */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/log.h"
#include "master/net/master_net.h"

#define GROUPS_MAX    1024
#define STRANGERS_MAX 500 /* the most connections listed in one response */

struct master_peer {
    struct lease_line line;
    bool trusted; /* the peer may act for any user */
    bool foreign; /* master_peer_log_foreign() has logged this peer */
    bool too_old; /* a request has shown that the peer is of a release before 0.7 */
    struct auth_principal who;
    struct meta_rights rights;
    struct buf id_map; /* storage for the id map in the peer's rights */
    struct master_peers *all;
    struct list stranger; /* link in all->strangers, if a closed cluster would refuse this peer */
    char host[HOST_NAME_MAX + 1], address[NET_TEXT_MAX], program[64];
    uint32_t pid;
    struct process_list_entry *entry;
    uint64_t session;    /* the last session that the peer has opened */
    uint32_t restarts;   /* the restart count of the mount's daemon, from its session_resume */
    uint64_t leadership; /* the start of the leadership that the peer knows of; 0: none */
    uid_t uid;
    gid_t gid;
    uint32_t group_count;
    gid_t groups[];
};

void master_peers_init(struct master_peers *all)
{
    pthread_mutex_init(&all->lock, NULL);
    list_init(&all->strangers);
}

void master_peers_fini(struct master_peers *all)
{
    pthread_mutex_destroy(&all->lock);
}

static bool administers_all(const struct auth_principal *who)
{
    return who->role == AUTH_DAEMON || (who->role == AUTH_ADMIN && !who->subtree);
}

struct meta_rights master_peers_rights(struct master_peers *all, const struct auth_principal *who)
{
    return (struct meta_rights){.holder = who->holder,
                                .confined = !administers_all(who),
                                .read_only = who->role == AUTH_READ_ONLY,
                                .subtree = who->subtree,
                                .squash = who->squash,
                                .uid = who->uid,
                                .gid = who->gid,
                                .reached = all->reached};
}

uint32_t master_peers_strangers(struct master_peers *all, struct buf *list, uint32_t *ret_more)
{
    uint32_t count = 0, more = 0;
    pthread_mutex_lock(&all->lock);
    list_for_each (e, &all->strangers) {
        const struct master_peer *p = list_entry(e, struct master_peer, stranger);
        const struct rec_stranger s = {text_of(p->host),   text_of(p->program), p->pid, text_of(p->address),
                                       !p->who.knows_keys, p->who.outsider,     p->uid};
        *(count < STRANGERS_MAX && rec_stranger_append(list, &s) == 0 ? &count : &more) += 1;
    }
    pthread_mutex_unlock(&all->lock);
    *ret_more = more;
    return count;
}

/* Returns whether the peer is an outsider, or has a daemon's rights without having proved a key. A closed cluster would
 * refuse such a peer, unless it can use the unix socket instead. */
static bool is_stranger(const struct auth_principal *who)
{
    return who->outsider || (who->proof == AUTH_BY_NOTHING && who->role == AUTH_DAEMON);
}

int master_peer_new(struct master_peers *all, struct rpc_peer *p, const struct msg_hello *hello, struct buf *id_map,
                    struct master_peer **ret)
{
    const struct auth_principal *who = rpc_peer_principal(p);
    gid_t groups[GROUPS_MAX];
    bool trusted = !auth_is_plain_user(who);
    int n = trusted ? 0 : rpc_conn_groups(rpc_peer_conn(p), groups, GROUPS_MAX);
    uint32_t count = n > 0 ? (uint32_t)n : 0; /* after an error, only the peer's primary group counts */
    struct master_peer *peer = malloc(sizeof(*peer) + count * sizeof(gid_t));
    if (!peer)
        return -ENOMEM;
    *peer = (struct master_peer){.trusted = trusted,
                                 .who = *who,
                                 .rights = master_peers_rights(all, who),
                                 .id_map = *id_map,
                                 .all = all,
                                 .pid = hello->pid,
                                 .uid = who->uid,
                                 .gid = who->gid,
                                 .group_count = count};
    peer->rights.id_map = (struct text){(const char *)id_map->p, (uint32_t)id_map->n};
    *id_map = (struct buf){};
    snprintf(peer->host, sizeof(peer->host), TEXT_FMT, TEXT_ARG(hello->host));
    snprintf(peer->program, sizeof(peer->program), TEXT_FMT, TEXT_ARG(hello->program));
    snprintf(peer->address, sizeof(peer->address), "%s", rpc_conn_peer(rpc_peer_conn(p)));
    if (count)
        memcpy(peer->groups, groups, count * sizeof(gid_t));
    if (is_stranger(who)) {
        pthread_mutex_lock(&all->lock);
        list_push_back(&all->strangers, &peer->stranger);
        pthread_mutex_unlock(&all->lock);
    }
    *ret = peer;
    return 0;
}

void master_peer_free(struct master_peer *p)
{
    if (p && is_stranger(&p->who)) {
        pthread_mutex_lock(&p->all->lock);
        list_remove(&p->stranger);
        pthread_mutex_unlock(&p->all->lock);
    }
    if (p)
        buf_fini(&p->id_map);
    free(p);
}

const struct meta_rights *master_peer_rights(const struct master_peer *p)
{
    return &p->rights;
}

struct lease_line *master_peer_line(struct master_peer *p)
{
    return &p->line;
}

const char *master_peer_host(const struct master_peer *p)
{
    return p->host;
}

const char *master_peer_program(const struct master_peer *p)
{
    return p->program;
}

const char *master_peer_address(const struct master_peer *p)
{
    return p->address;
}

void master_peer_log_foreign(struct master_peer *p)
{
    if (!p->foreign)
        log_warn(-CV_WRONG_CLUSTER, "%s (%s on %s) refused, so mount again or restart that program", p->address,
                 p->program, p->host);
    p->foreign = true;
}

uint32_t master_peer_uid(const struct master_peer *p, uint32_t named)
{
    return p->trusted ? named : p->uid;
}

void master_peer_note_leadership(struct master_peer *p, uint64_t led_since_ns)
{
    p->leadership = led_since_ns;
}

bool master_peer_missed_failover(const struct master_peer *p, uint64_t led_since_ns)
{
    return p->leadership && p->leadership != led_since_ns;
}

struct process_list_entry **master_peer_entry(struct master_peer *p)
{
    return &p->entry;
}

static bool has_group(const struct master_peer *p, gid_t gid)
{
    if (gid == p->gid)
        return true;
    for (uint32_t i = 0; i < p->group_count; i++)
        if (p->groups[i] == gid)
            return true;
    return false;
}

int master_peer_check(const struct master_peer *p, const struct meta_caller *caller)
{
    if (p->trusted)
        return 0;
    if (caller->uid != p->uid || !has_group(p, caller->gid))
        return -EPERM;
    for (uint32_t i = 0; i < caller->group_count; i++)
        if (!has_group(p, get_le32(caller->groups + 4 * i)))
            return -EPERM;
    return 0;
}

void master_peer_note_too_old(struct master_peer *p)
{
    log_warn(0, "%s (%s on %s) refused: it runs a version before 0.7, so upgrade it and start it again", p->address,
             p->program, p->host);
    p->too_old = true;
}

int master_peer_check_age(const struct master_peer *p)
{
    return p->too_old ? -CV_FORMAT_TOO_NEW : 0;
}

int master_peer_check_request(const struct master_peer *p, struct meta_request *q)
{
    q->one_user = !p->trusted;
    q->opened_session = p->session;
    q->rights = p->rights;
    q->restarts = p->restarts;
    int r = meta_request_squash(q, q->type);
    if (r < 0)
        return r;
    if (q->type == MSG_session_open || (q->type == MSG_session_close && q->message.session_close.session == p->session))
        return 0;
    return master_peer_check(p, &q->caller);
}

void master_peer_opened(struct master_peer *p, uint64_t session)
{
    p->session = session;
}

void master_peer_resumed(struct master_peer *p, const struct msg_session_resume *m)
{
    p->session = m->session;
    p->restarts = m->restarts;
}

bool master_peer_may_administer(const struct master_peer *p, const struct meta_caller *caller)
{
    if (p->who.proof == AUTH_BY_CLIENT_KEY)
        return administers_all(&p->who);
    return p->trusted && (caller->uid == 0 || caller->uid == geteuid());
}

bool master_peer_is_worker(const struct rpc_peer *p)
{
    return rpc_peer_role(p) == RPC_WORKER && rpc_peer_principal(p)->role == AUTH_DAEMON;
}
