/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The voters in a view of the cluster (cluster_view.h). What the leader says decides; what others say of themselves fills in the rest.
 * Journals answer in JSON; what it says stands in the structs below, with types.
 */
#pragma once

#include "cli/cli.h"
#include "wire/link.h"

/* The numbers of enum raft_warning of raft/raft.h. */
enum raft_view_warning { RAFT_VIEW_HANDOVER = 1, RAFT_VIEW_LEFT_BEHIND = 2, RAFT_VIEW_NOT_MEMBER = 4 };

enum { RAFT_VIEW_MEMBERS = 16, RAFT_VIEW_ADDRESS = 128 };

struct raft_view_member {
    uint64_t id;
    bool voter, journal_only;
    char address[RAFT_VIEW_ADDRESS], client_address[RAFT_VIEW_ADDRESS];

    /* As the leader sees it; of the leader itself: its own end. */
    bool followed;               /* the leader says something of it */
    char progress[16];           /* "probe", "replicate", "snapshot"; "" of the leader */
    uint64_t match, flushed;     /* entries it has acknowledged; its master's state on disk */
    uint64_t lag;                /* entries behind the leader's last */
    int64_t last_contact_ago_ms; /* -1: never in this term; the leader: 0 */
    uint64_t snapshot_index;     /* being fetched; 0: none */
    bool caught_up, can_lead;
    char reason[200]; /* why the leader does not reach it; "" */
    char error[32];   /* the same by name: "ECONNREFUSED" */

    /* As its own journal says, if its master was asked. */
    bool responded;
    char role[16]; /* "leader", "follower", ...; "" not known */
    uint64_t term, commit;
    uint64_t disk_wait_ms; /* the longest wait of a write lately */
};

static inline bool raft_view_disk_is_slow(const struct raft_view_member *m)
{
    enum { SLOW_MS = 2000 };
    return m->disk_wait_ms >= SLOW_MS;
}

struct raft_view {
    uint64_t checked_ns; /* when it began, clock_ns() */
    uint32_t responses;
    uint64_t leader;        /* node; 0: nobody says that it leads */
    uint32_t leader_master; /* its place in the list of masters */
    uint64_t term, commit, last, conf_index;
    bool conf_committed;
    uint64_t transfer_to;
    uint32_t warnings; /* the leader's, enum raft_view_warning */
    char cluster[40];
    uint32_t incarnation;
    struct raft_view_member members[RAFT_VIEW_MEMBERS];
    uint32_t count;
};

/* Whether the leader has heard nothing of a follower for so long that it is not there. False without a leader. */
bool raft_view_silent(const struct raft_view *v, const struct raft_view_member *m);

const struct raft_view_member *raft_view_find(const struct raft_view *v, uint64_t id);
uint32_t raft_view_voters(const struct raft_view *v, bool full_only);

/* The member an argument names: its id, the beginning of it (4 digits at least), "host:port" of journal or master, or the
 * host alone. 0, and *ret; errors: -ENOENT; -ENOTUNIQ. *ret_id: the number, when it is a whole id of no member. */
int raft_view_resolve(const struct raft_view *v, const char *name, const struct raft_view_member **ret,
                      uint64_t *ret_id);

/* Report that an argument names no member, or more than one. Returns CLI_FAILED. */
int raft_view_fail_name(struct cli *cli, int r, const char *name);

/* "0123456789abcdef" into out (17 bytes); returns out. */
char *raft_node_text(uint64_t node, char out[17]);
