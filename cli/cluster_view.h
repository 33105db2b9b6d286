/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cluster as its masters see it. Asks every master of the configuration for its view of itself and of the cluster
 * (MSG cluster_status), all at once and without a session. So it works when some masters are down, and when there is no
 * leader. A view can ask again as often as wanted, over the same connections. raft_view.h has the voters.
 */
#pragma once

#include "cli/asker.h"
#include "cli/cli.h"
#include "wire/message.h"

#define MASTERS_MAX 16
/* A daemon that is being restarted is back by then; when nobody listens for longer, waiting is of no use. */
#define MASTERS_ABSENT_MS 2000

struct master_says {
    char address[256]; /* as configured */
    int error;         /* 0, or why it did not answer */
    char reason[160];  /* the same in words, "" when there is nothing to add */
    bool absent;       /* nobody listens there */
    bool leads;
    struct msg_cluster_status_answer answer; /* error 0; borrows from body */
    struct buf body;
};

/* All zero before the first look. Free with cluster_view_fini() in every case. */
struct cluster_view {
    struct master_says list[MASTERS_MAX];
    uint32_t count, answers;
    uint64_t took_ns;                 /* all answers were given within so long */
    const struct master_says *leader; /* NULL: nobody says that it leads */
    /* Leads, too, in an incarnation of the cluster that was given up for the leader's; NULL: nobody does. */
    const struct master_says *given_up;
    struct asker *asker; /* NULL: nobody was asked yet */
};

/* Ask all; while nobody leads, again for up to patience_ms, unless the cluster is stopped. Returns CLI_OK (also when nobody
 * answers), or reports what is wrong with the configuration. */
int cluster_view_look(struct cli *cli, uint32_t patience_ms, struct cluster_view *v);
/* The same once, leader or not: for half a second at most. */
int cluster_view_glance(struct cli *cli, struct cluster_view *v);
/* Ask all again, and another one. Without a free slot nothing is asked. */
void cluster_view_add(struct cli *cli, struct cluster_view *v, const char *address);
void cluster_view_fini(struct cluster_view *v);

/* Nobody listens at any of the addresses: the cluster is stopped, rather than slow or without a leader. */
bool cluster_view_absent(const struct cluster_view *v);

/* The leader has taken over: its list of workers is complete. */
bool cluster_view_serves(const struct cluster_view *v);

/* Ask the leader something that needs no session, for a second at most. *body gets the answer. Errors: -CV_NOT_LEADER nobody leads;
 * those of the message. */
int cluster_view_ask(struct cluster_view *v, uint16_t type, const void *message, struct buf *body);

/* Whether one of them belongs to an earlier incarnation of the cluster. */
bool cluster_view_any_left(const struct cluster_view *v);

/* What it says of itself among its nodes; false: nothing. */
bool master_self(const struct master_says *m, struct rec_node_info *ret);
