/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of the cluster as its masters report it. A view queries all configured masters in parallel and without a
 * session. So it works when some masters are down, and when there is no leader. Repeated polls reuse the connections.
 *
 *      cluster_view.c     each master's status of itself and of the cluster (MSG cluster_status)
 *      cluster_voters.c   the status of the journal beside each master (MSG raft_admin)
 */
#pragma once

#include "cli/cli.h"
#include "cli/rpc/query_client.h"
#include "cli/rpc/cluster_voters.h"
#include "wire/message.h"

#define MASTERS_MAX 32
/* The time within which a restarting daemon listens again. If no master listens for this long, cv stops waiting. */
#define MASTERS_ABSENT_MS 2000

struct master_says {
    char address[256];
    bool configured;  /* the configuration lists this master; otherwise cv has learned it from a journal */
    int error;        /* 0, or why the master did not respond */
    char reason[160]; /* details of the error, or "" */
    bool absent;      /* no process listens at the address */
    bool leads;
    struct msg_cluster_status_response response; /* valid if error is 0; borrows from body */
    struct buf body;
    struct journal_says {
        int error;  /* the result of the last request to the journal */
        bool there; /* the master responded, perhaps with its journal's error */
        uint64_t node;
        char reason[256];
    } journal;
};

/* The status of all masters. Zero it before the first poll, and always free it with cluster_view_fini(). */
struct cluster_view {
    struct master_says list[MASTERS_MAX];
    uint32_t count, responses;        /* how many masters of `list` are polled, and how many of them have responded */
    uint32_t known;                   /* count, plus the masters that cv has learned from the journals */
    int refusal;                      /* the refusal of a handshake that cluster_view_poll() has reported, or 0 */
    uint64_t took_ns;                 /* the duration of the last poll */
    const struct master_says *leader; /* NULL: no master claims to lead */
    /* A second leader, in an incarnation of the cluster that the leader's has superseded; or NULL. */
    const struct master_says *given_up;
    struct raft_view voters;           /* as of the last cluster_view_poll_voters() */
    struct query_client *query_client; /* NULL: the view is not open yet */
};

/* Takes the masters from the configuration, on the first call. Returns CLI_OK, or reports the failure. */
int cluster_view_open(struct cli *cli, struct cluster_view *v);

/* Opens the view and polls all masters. While there is no leader, it retries for up to patience_ms, unless the cluster
 * is stopped. Reports a bad configuration, and a refused handshake unless another master responds. Otherwise returns
 * CLI_OK, even if no master responds. */
int cluster_view_poll(struct cli *cli, uint32_t patience_ms, struct cluster_view *v);
/* Opens the view and polls once, for half a second at most. */
int cluster_view_glance(struct cli *cli, struct cluster_view *v);
/* Polls again, including the masters that the configuration lacks and that cv has learned from the journals. */
void cluster_view_widen(struct cli *cli, struct cluster_view *v);
void cluster_view_fini(struct cluster_view *v);

/* Returns true if no process listens at any address: the cluster is stopped, rather than slow or without a leader. */
bool cluster_view_absent(const struct cluster_view *v);

/* Returns true if the leader has finished taking over, so that its list of workers is complete. */
bool cluster_view_serves(const struct cluster_view *v);

/* Sends the leader a request that needs no session, and waits a second at most. *body gets the response. Errors:
 * -CV_NOT_LEADER there is no leader; those of the message. */
int cluster_view_query(struct cluster_view *v, uint16_t type, const void *message, struct buf *body);

/* Returns whether a master belongs to an earlier incarnation of the cluster. */
bool cluster_view_any_left(const struct cluster_view *v);

/* Finds the master's entry for itself among its nodes. Returns false if there is none. */
bool master_self(const struct master_says *m, struct rec_node_info *ret);

/* Adds a master unless it is known. Returns the address's index in the list, or MASTERS_MAX if the list is full. */
uint32_t cluster_view_add(struct cluster_view *v, const char *address);

/* ---- voters; these need an open view ---------------------------------------------------------------------------- */

/* Polls all known journals for their status, and then the further members that their responses list. Returns 0 if any
 * responded, else the first master's error, such as -CV_UNREACHABLE. */
int cluster_view_poll_voters(struct cluster_view *v, uint64_t deadline_ns);
/* Reports a failure of cluster_view_poll_voters(). Returns the exit status. */
int cluster_view_fail_voters(struct cli *cli, const struct cluster_view *v, int r);

/* Sends a request to the journal beside one master. *ret_text gets zero-terminated JSON, or the reason for an error.
 * Errors: the journal's (-CV_NOT_LEADER, ...), or those of reaching the master. */
int cluster_view_query_journal(struct cluster_view *v, uint32_t master, const struct msg_raft_admin *m,
                               uint64_t deadline_ns, struct buf *ret_text);

/* Finds the node id of the journal beside the master that serves clients at address. Errors: of the request. */
int cluster_view_who_serves(struct cluster_view *v, const char *address, uint64_t deadline_ns, uint64_t *ret_node);
