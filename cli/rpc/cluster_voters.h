/* SPDX-License-Identifier: Apache-2.0 */
/* The state of the journals' Raft group, as cv shows it in a view of the cluster (cluster_view.h). The leader's status
 * takes precedence, and the other journals' fill in the rest. The journals respond in JSON, which is parsed into the
 * structs below. */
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

    /* These fields come from the leader. For the leader itself, they describe the end of its log. */
    bool followed;     /* the leader reports on this member */
    char progress[16]; /* Raft's replication state: "probe", "replicate", "snapshot"; "" for the leader */
    /* The last entry that the member has acknowledged, and the last that its master has on disk. */
    uint64_t match, flushed;
    uint64_t lag;                /* how many entries the member is behind the leader */
    int64_t last_contact_ago_ms; /* -1: never in this term; the leader: 0 */
    uint64_t snapshot_index;     /* the snapshot that the member is fetching; 0: none */
    bool caught_up, can_lead;
    char reason[200]; /* why the leader cannot reach the member, or "" */
    char error[32];   /* the name of the error in `reason`: "ECONNREFUSED" */

    /* These fields come from the member's journal, if its master was polled. */
    bool responded;
    char role[16]; /* "leader", "follower", ...; "" if unknown */
    uint64_t term, commit;
    uint64_t disk_wait_ms; /* the longest time that the member has recently waited for its disk */
};

static inline bool raft_view_disk_is_slow(const struct raft_view_member *m)
{
    enum { SLOW_MS = 2000 };
    return m->disk_wait_ms >= SLOW_MS;
}

struct raft_view {
    uint64_t checked_ns; /* clock_ns() at the start of the poll */
    uint32_t responses;
    uint64_t leader;        /* the leader's node id; 0: no journal claims to lead */
    uint32_t leader_master; /* the leader's index in the list of masters */
    uint64_t term, commit, last, conf_index;
    bool conf_committed;
    uint64_t transfer_to;
    uint32_t warnings; /* the leader's warnings, as bits of enum raft_view_warning */
    char cluster[40];
    uint32_t incarnation;
    struct raft_view_member members[RAFT_VIEW_MEMBERS];
    uint32_t count;
};

/* Returns whether a follower has not responded to the leader for so long that it counts as down. False without a
 * leader. */
bool raft_view_silent(const struct raft_view *v, const struct raft_view_member *m);

const struct raft_view_member *raft_view_find(const struct raft_view *v, uint64_t id);
uint32_t raft_view_voters(const struct raft_view *v, bool full_only);

/* Resolves a name to a member. The name is an id or a prefix of at least 4 digits, the "host:port" of a journal or
 * master, or a host. *ret_id is also set for a whole id that belongs to no member. Errors: -ENOENT; -ENOTUNIQ. */
int raft_view_resolve(const struct raft_view *v, const char *name, const struct raft_view_member **ret,
                      uint64_t *ret_id);

/* Reports that an argument names no member, or more than one. Returns CLI_FAILED. */
int raft_view_fail_name(struct cli *cli, int r, const char *name);

/* Formats the id as "0123456789abcdef". Returns out. */
char *raft_node_text(uint64_t node, char out[17]);
