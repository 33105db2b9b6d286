/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the private state of delegations: the delegated inodes in memory, and the log of their changes. Each file
 * calls only those below it:
 *
 *      delegation_dispatch.c  which request goes where      delegation_exchange.c  messages, claims, terms
 *      delegation_op_name.c   names                         delegation_op_file.c   attributes, handles, content
 *      delegation_budget.c    what quotas allow
 *      delegation_tree.c      inodes in memory, logging, giving back
 *      delegation_names.c     a directory's names           change_log.c           the ring
 *
 * An operation checks, allocates, logs, and then changes memory exactly as meta/op/meta_op_*.c will change rows. The
 * leader must never refuse what was logged. tests/unit/client/test_delegation_sim.c compares the two.
 */
#pragma once

#include "base/data/link_table.h"
#include "base/list.h"
#include "client/delegation/delegation.h"
#include "client/delegation/delegation_names.h"
#include "wire/meta_flags.h"
#include "wire/quota.h"

/* The largest body of a request that may be logged, and of its response. */
#define DELEGATION_BODY_MAX       (12u << 10)
#define DELEGATION_REPLICAS_BYTES 32u
#define DELEGATION_CANDIDATES     4093u

struct delegation_replicas {
    uint32_t n;
    char packed[DELEGATION_REPLICAS_BYTES];
};

struct delegation_block {
    uint32_t valid_length, holes;
    struct delegation_replicas replicas;
};

struct delegation_node {
    struct link link; /* key: the inode */
    struct list of_tree;
    struct delegation_tree *tree;
    struct rec_attr attr;
    struct delegation_node *parent; /* a directory's parent; NULL: this is the root of the delegated tree */
    struct delegation_name *names;
    char *data;                      /* inline content, or the target of a symlink */
    struct delegation_block *blocks; /* the file's blocks, from block 0 on, without gaps */
    uint32_t data_bytes;
    uint8_t block_count, block_shift;
    uint8_t name_bytes;               /* the length of a directory's name */
    uint64_t open, writing, reported; /* masks of handles: open; open for writing; their opening is in the log */
};

struct delegation_budget {
    uint64_t quota;
    struct quota_headroom headroom; /* the quota's free space, from the leader's last response */
    uint32_t trees;                 /* trees under this quota; 0: the budget is unused */
};

/* A delegated directory with everything below it. */
struct delegation_tree {
    struct list by_use, nodes;
    struct delegation_node *root;
    struct delegation_budget *budget; /* the budget of the tree's quota; NULL: the tree lies below no quota */
    uint64_t used_ns;
    uint32_t attachment;
    uint32_t entry;        /* the tree's index in change_log.roots */
    uint32_t key_space;    /* the bytes that the store allows in a key after the root's key; 0: no known limit */
    uint32_t longest_path; /* no path below the root has more bytes */
    bool has_store;
    uint8_t replicas; /* how many of the offered workers get a new block; 0: one, and replicas cannot be marked stale */
};

struct delegations {
    struct change_log *log;
    struct client_view *view;
    struct rec_op_head self;
    /* Change numbers: the last logged, the last committed, and the last that gives a tree back. */
    uint64_t logged, committed, last_give_back;

    struct link_table nodes;
    struct list trees; /* the delegated trees, least recently used first */
    uint64_t tree_count, bytes, names_made;
    /* Entries of change_log.roots that the previous daemon left; where to look for a free entry. */
    uint32_t inherited, next_entry;

    /* Directories that we made and whose delegation we may request, by inode. */
    uint64_t candidates[DELEGATION_CANDIDATES];
    /* For the next message: the directory whose delegation we request; the worker that should get new blocks. */
    uint64_t claim, near;
    struct delegation_sent {
        uint64_t at_ns, claim, near;
    } sent, terms_sent; /* the message in flight; the message whose response brought `terms` */
    struct rec_delegation_terms terms;
    struct delegation_replicas replicas;
    uint64_t terms_ns; /* when `terms` arrived: the lease, ids and workers that the leader lets us use */
    uint64_t next_id, time_ns;

    struct delegation_budget budgets[DELEGATION_QUOTAS_MAX];
    char budget_list[DELEGATION_QUOTAS_MAX * sizeof(uint64_t)];
    struct quota_headroom unreported; /* an upper bound of what the logged changes add to quotas */

    struct buf record, body, list, message; /* scratch buffers for encoding */
};

/* A request about a delegated inode. */
struct delegation_run {
    struct delegations *o;
    struct delegation_request *q;
    struct delegation_node *node;
    const struct rec_op_head *head;
    uint64_t time_ns;
    uint32_t lease_ms;
};

/* A delegation's operations return 0, a negative code for the caller, or one of these: the leader has to serve the
 * request; retry after the leader's next response. */
enum { DELEGATION_CANNOT = 1, DELEGATION_LATER = 2 };

/* The operations that delegations serve: OP(message, whether it is logged). All begin with an op_head and an inode. */
// clang-format off
#define DELEGATION_OPS_(OP) \
    OP(lookup, false) OP(readdir, false) OP(readlink, false) OP(getattr, false) OP(layout, false) OP(write_turn, false) \
    OP(getxattr, false) OP(listxattr, false) OP(removexattr, false) OP(setxattr, true) OP(setattr, true) \
    OP(create, true) OP(mkdir, true) OP(mknod, true) OP(symlink, true) OP(link, true) OP(unlink, true) OP(rmdir, true) \
    OP(unlink_same, true) OP(rename, true) OP(open, true) OP(close, true) OP(write_grant, true) OP(write_commit, true) \
    OP(quota_grow, false)
// clang-format on
#define OP(name, logs) int delegation_op_##name(struct delegation_run *u, const struct msg_##name *m);
DELEGATION_OPS_(OP)
#undef OP

#define DELEGATION_RESPOND(u, name, ...)                                                                               \
    msg_##name##_response_encode(&(struct msg_##name##_response){__VA_ARGS__}, (u)->q->response)

static inline struct inode_times delegation_times(const struct rec_attr *a)
{
    return (struct inode_times){(int64_t)a->atime_ns, (int64_t)a->mtime_ns, (int64_t)a->ctime_ns};
}

/* ---- delegation_budget.c ---- */

/* Finds or creates the budget of a quota. NULL: all budgets are in use. */
struct delegation_budget *delegation_budget_get(struct delegations *o, uint64_t quota);
struct text delegation_budgets_list(struct delegations *o);
void delegation_budgets_take(struct delegations *o, struct text headrooms);
/* Checks whether `wanted` fits into the tree's budget. Returns 0, DELEGATION_LATER or DELEGATION_CANNOT. */
int delegation_budget_check(const struct delegation_run *u, struct quota_headroom wanted);
int delegation_budget_check_size(const struct delegation_run *u, uint64_t size);
void delegation_budget_spend(const struct delegation_run *u, struct quota_headroom spent);
/* Returns the value for layout.size_limit. */
uint64_t delegation_size_limit(const struct delegation_run *u, uint64_t size);

/* ---- delegation_tree.c. Functions that allocate return NULL or false without memory ---- */

struct delegation_node *delegation_node_find(const struct delegations *o, uint64_t inode);
struct delegation_node *delegation_node_new(struct delegations *o, struct delegation_tree *t,
                                            const struct rec_attr *attr);
void delegation_node_free(struct delegations *o, struct delegation_node *n);
void delegation_node_free_unused(struct delegations *o,
                                 struct delegation_node *n); /* frees n if it has neither a name nor a handle */
bool delegation_node_set_data(struct delegations *o, struct delegation_node *n, struct text data);
struct delegation_name *delegation_name_new(struct delegations *o, struct text name);
void delegation_name_free(struct delegations *o, struct delegation_name *e);
bool delegation_tree_new(struct delegations *o, const struct msg_changes_response *a, struct delegation_budget *budget,
                         uint64_t now_ns);
void delegation_tree_free(struct delegations *o, struct delegation_tree *t);

/* Does the caller have this access (R_OK, W_OK, X_OK), whatever groups it has? */
bool delegation_may_access(const struct delegation_run *u, const struct delegation_node *n, uint32_t mask);

/* Log the request with the values that we chose for it, or another message in its place. delegation_handle_request()
 * has checked that it fits. */
void delegation_log_request(struct delegation_run *u, struct rec_change chosen);
void delegation_log_message(struct delegations *o, uint16_t type, const void *message, uint64_t time_ns);
/* Saves the number of the next logged change in the request's record, so that a restarted daemon does not run the
 * request twice. */
void delegation_log_note(const struct delegation_run *u, uint64_t inode);

/* Log a node's open handles, or the return of a tree to the leader. Both return false when the log is full: retry
 * later. */
bool delegation_log_handles(struct delegations *o, struct delegation_node *n);
bool delegation_return(struct delegations *o, uint64_t root);
