/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cluster as its masters see it. A view asks every master of the configuration, all at once and without a session. So it works
 * when some masters are down, and when there is no leader. It can ask again as often as wanted, over the same connections.
 *
 *      cluster_view.c     what each master says of itself and of the cluster (MSG cluster_status)
 *      cluster_voters.c   what the journal beside each master says (MSG raft_admin)
 */
#pragma once

#include "cli/cli.h"
#include "cli/rpc/query_client.h"
#include "cli/rpc/cluster_voters.h"
#include "wire/message.h"

#define MASTERS_MAX 32
/* A daemon that is being restarted is back by then; when nobody listens for longer, waiting is of no use. */
#define MASTERS_ABSENT_MS 2000

struct master_says {
    char address[256];
    bool configured;  /* else a voter has named it */
    int error;        /* 0, or why it did not answer */
    char reason[160]; /* the same in words, "" when there is nothing to add */
    bool absent;      /* nobody listens there */
    bool leads;
    struct msg_cluster_status_response response; /* error 0; borrows from body */
    struct buf body;
    struct journal_says {
        int error;  /* of the last question: 0, or why nobody answered */
        bool there; /* the master did, if only to say so of its journal */
        uint64_t node;
        char reason[256];
    } journal;
};

/* All zero before the first look. Free with cluster_view_fini() in every case. */
struct cluster_view {
    struct master_says list[MASTERS_MAX];
    uint32_t count, responses;        /* the first so many are asked for their own view */
    uint32_t known;                   /* with those that only voters have named */
    uint64_t took_ns;                 /* all answers were given within so long */
    const struct master_says *leader; /* NULL: nobody says that it leads */
    /* Leads, too, in an incarnation of the cluster that was given up for the leader's; NULL: nobody does. */
    const struct master_says *given_up;
    struct raft_view voters;           /* as of the last cluster_view_poll_voters() */
    struct query_client *query_client; /* NULL: nobody was asked yet */
};

/* Take the masters from the configuration, unless that is done. Returns CLI_OK, or reports what is wrong. */
int cluster_view_open(struct cli *cli, struct cluster_view *v);

/* Open, and ask all; while nobody leads, again for up to patience_ms, unless the cluster is stopped. Returns CLI_OK (also when nobody
 * answers), or reports what is wrong with the configuration. */
int cluster_view_poll(struct cli *cli, uint32_t patience_ms, struct cluster_view *v);
/* The same once, leader or not: for half a second at most. */
int cluster_view_glance(struct cli *cli, struct cluster_view *v);
/* Ask all again, and also those that the voters have named. */
void cluster_view_widen(struct cli *cli, struct cluster_view *v);
void cluster_view_fini(struct cluster_view *v);

/* Nobody listens at any of the addresses: the cluster is stopped, rather than slow or without a leader. */
bool cluster_view_absent(const struct cluster_view *v);

/* The leader has taken over: its list of workers is complete. */
bool cluster_view_serves(const struct cluster_view *v);

/* Ask the leader something that needs no session, for a second at most. *body gets the response. Errors: -CV_NOT_LEADER nobody leads;
 * those of the message. */
int cluster_view_query(struct cluster_view *v, uint16_t type, const void *message, struct buf *body);

/* Whether one of them belongs to an earlier incarnation of the cluster. */
bool cluster_view_any_left(const struct cluster_view *v);

/* What it says of itself among its nodes; false: nothing. */
bool master_self(const struct master_says *m, struct rec_node_info *ret);

/* Returns its place in the list; MASTERS_MAX: the list is full. */
uint32_t cluster_view_add(struct cluster_view *v, const char *address);

/* ---- voters; the view is open ---- */

/* Ask all journals for their status, and then those that they name. 0 when any answered. Errors: -CV_UNREACHABLE and such: the first
 * master's. */
int cluster_view_poll_voters(struct cluster_view *v, uint64_t deadline_ns);
/* Report that this failed. Returns the status to exit with. */
int cluster_view_fail_voters(struct cli *cli, const struct cluster_view *v, int r);

/* Ask the journal beside one master. *ret_text: JSON, or the reason in words (zero-terminated). Errors: the journal's
 * (-CV_NOT_LEADER, ...), or why the master could not be asked. */
int cluster_view_query_journal(struct cluster_view *v, uint32_t master, const struct msg_raft_admin *m,
                               uint64_t deadline_ns, struct buf *ret_text);

/* Whose journal is beside the master that serves clients at an address: the node. Errors: why nobody says. */
int cluster_view_who_serves(struct cluster_view *v, const char *address, uint64_t deadline_ns, uint64_t *ret_node);
