/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Repairs a stopped journal's directory when no other voter can provide the log. Each repair is one atomic write, or a
 * sequence of renames that can be repeated, and holds the directory's lock. These functions prompt nobody: the caller
 * has had a person confirm what is lost (journal/tool/journal_tool.h).
 */
#pragma once

#include "journal/store/journal_store.h"

/* ---- comparing logs ---- */

/* One of the logs that journal_compare() compares, with its result. */
struct journal_copy {
    const struct journal_store *store; /* the log, opened read-only */
    uint64_t same_to; /* the index up to which this log equals the most advanced log; 0: no common entry is equal */
    bool compared;    /* the two logs overlap, so same_to is known */
    bool diverged;    /* the logs differ at an entry that both know as committed: one of them is wrong */
};

/* Returns whether a is further than b: by incarnation, then by the term of the last entry, then by the last index
 * (Ongaro 3.6.1). */
bool journal_state_is_further(const struct journal_state *a, const struct journal_state *b);

/* Compare n logs; *ret_best: which is the furthest. Errors: -CV_LOG_DAMAGED an entry cannot be read; -ENOMEM. */
int journal_compare(struct journal_copy *copies, uint32_t n, uint32_t *ret_best);

/* ---- a new incarnation: quorum is gone for good ---- */

/* force-new-cluster skips this many terms, which old members may have used since. */
enum { JOURNAL_FORCE_TERMS = 1000 };

/* Make the configuration in which this node is the only voter. It takes this node's entry from the newest
 * configuration. Errors: -ENOENT it is in no configuration (never added, or removed); -EINVAL it is journal-only: it
 * has no state. */
int journal_alone_conf(const struct journal_store *s, struct raft_conf *ret);

/* Returns the incarnation that force-new-cluster would begin: above the log's own, and above any later one that it
 * knows of. */
uint32_t journal_next_incarnation(const struct journal_store *s);

/* Force a new cluster, in one synced write: the next incarnation, the term plus JOURNAL_FORCE_TERMS without a vote, and
 * conf as the next entry. The whole log counts as committed from then on. Errors: fatal, see journal_store_add(). */
int journal_force(struct journal_store *s, const struct raft_conf *conf);

/* ---- throw the log away ---- */

/* Replace the log in dir with an empty one under a new id, which waits to be added to `cluster`. The old log may be
 * damaged, half deleted by an earlier attempt, or missing. If cluster is none or incarnation is 0, the old log's is
 * used. *ret_node: the new id; *ret_old: the old id, 0 if it is unknown. Errors: -CV_LOCKED;
 * -CV_NOT_FORMATTED there never was a log; -CV_LOG_DAMAGED the old log cannot be read and no cluster is given;
 * errno. */
int journal_rejoin(const char *dir, struct uuid cluster, uint32_t incarnation, struct buf *why,
                   struct uuid *ret_cluster, uint64_t *ret_old, uint64_t *ret_node);

/* ---- a damaged end ---- */

/* Check that the log may be truncated at its first bad entry, which is *ret_from. Errors: -ENODATA nothing is wrong;
 * -EPERM the damage reaches what is known committed, or what durable.mark says was on disk: why says which;
 * -CV_FORMAT_TOO_NEW. */
int journal_tail_check(const struct journal_store *s, struct journal_check *check, struct buf *why, uint64_t *ret_from);

/* Truncate the log at the entry that journal_tail_check() has found. The store is open for writing (with no_check).
 * Errors: fatal. */
int journal_tail_truncate(struct journal_store *s, uint64_t from);
