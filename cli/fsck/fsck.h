/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv fsck checks a cluster while it serves. The leader and the workers check their data, a page or a block at a time.
 * cv drives them, and itself checks the counts that span pages, such as link counts. An inode's "stamp" is a value
 * that changes with its names, entries or content. A wrong count is reported only if the stamp was the same before and
 * after counting, and is repaired only if the inode still has that stamp. id_counts.h describes the memory use.
 *
 *      cmd_fsck.c      options, and passes until nothing is left to repair
 *      fsck_report.c   the plan and the result          fsck_repair.c   carrying out the plan
 *      fsck_walk.c     the tree, directory by directory
 *      fsck_links.c    whole tables: links, orphans     fsck_data.c     blocks at workers, on a thread pool
 *      fsck_lost.c     the cluster's list of lost files
 *      fsck.c          findings, and queries of the leader
 *      id_counts.c     how often the walk has met each inode
 */
#pragma once

#include "base/error_text.h"
#include "base/thread_pool.h"
#include "cli/fsck/id_counts.h"
#include "cli/progress/progress.h"
#include "client/rpc/cluster_map.h"
#include "wire/check.h"

#define FSCK_ROOT 1

enum fsck_severity { FSCK_HARMLESS, FSCK_DAMAGED, FSCK_LOST, FSCK_UNCHECKED };

/* The kinds of findings, indexed by enum fsck_damage. DAMAGE_NONE stands for what could not be checked. */
extern const struct fsck_kind {
    const char *name;
    enum fsck_severity severity;
    const char *problem, *repair;
} fsck_kinds[DAMAGE_KINDS];

struct fsck_finding {
    struct rec_fsck_row row; /* the damaged row, in the form that MSG fsck_repair takes */
    const char *path;        /* the path of the damaged file or directory, such as ":/a/b"; NULL: not known */
    uint64_t worker;         /* the worker that has the damage; 0: it is in the metadata */
    struct rec_block block;
    char detail[128 + ERROR_TEXT_SIZE]; /* sized for a worker's address and its error */
    int result;                         /* the result of the finding's repair */
};

/* A list of findings, which owns their texts. */
struct fsck_findings {
    struct fsck_finding *list;
    size_t count, capacity;
};

struct fsck {
    struct cli *cli;
    struct curvine *cv;
    const char *path; /* the path at which the check begins, such as ":/a" */
    uint32_t inspect; /* bits of enum inspect_flag */
    unsigned jobs;
    bool repair, delete_lost, accept_stale, yes;
    unsigned rounds; /* rounds of repairs so far */
    struct fsck_findings repaired;

    struct fsck_pass {
        uint64_t top; /* the inode of path */
        bool whole;   /* the check began at the root, so it covers the whole namespace */
        struct cluster_map map;
        _Atomic int *worker_errors; /* for each worker of the map, why it is no longer queried; 0: it still is */
        struct progress progress;
        struct thread_pool pool;
        struct id_counts seen; /* how often the walk has met each inode */
        struct buf suspects;   /* uint64_t: inodes whose link count may be wrong, to be recounted */
        struct buf listed;     /* the lost files that the cluster knew of when the pass began */
        uint64_t directories, files;
        _Atomic uint64_t checked_bytes, compared_bytes;
        _Atomic int error;    /* an error that ends the pass */
        pthread_mutex_t lock; /* guards the fields below while the thread pool runs */
        struct fsck_findings found;
        uint64_t left_out;            /* findings beyond the limit of the list */
        bool has[FSCK_UNCHECKED + 1]; /* which severities occurred, including the findings left out */
        bool has_saved;               /* some file cannot be read here, but has a copy in its bucket */
    } pass;
};

/* ---- fsck.c; any thread ---- */

/* Stores a copy of a finding. The format gives its detail. */
void fsck_found(struct fsck *k, struct fsck_finding f, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Stores a finding for the damage that the leader has marked in the row, if any. */
void fsck_found_row(struct fsck *k, const struct rec_fsck_row *row, const char *path);

int fsck_findings_add(struct fsck_findings *to, struct fsck_finding f); /* adds a copy of f. Errors: -ENOMEM */
void fsck_findings_sort(struct fsck_findings *f); /* sorts into the order of repair, and drops duplicates */
void fsck_findings_fini(struct fsck_findings *f);

/* Returns 0, or the error that ends the pass: -ECANCELED after Ctrl-C. */
int fsck_stopped(const struct fsck *k);

/* Calls each() for every page of a range. Errors: those of each(), client_query() and fsck_stopped(). */
int fsck_scan(struct fsck *k, enum fsck_range range, uint64_t inode,
              int (*each)(struct fsck *k, const struct msg_fsck_scan_response *page, void *arg), void *arg);
int fsck_get(struct fsck *k, uint64_t inode, struct rec_fsck_row *ret);

/* Joins ":/a" and "b" to ":/a/b". The caller frees the result, which is NULL without memory. */
char *fsck_join(const char *directory, struct text name);

/* ---- the steps of a pass, in their order. Errors: as fsck_scan() ---- */

int fsck_walk(struct fsck *k);
int fsck_links(struct fsck *k);
int fsck_leftover_blocks(struct fsck *k);
/* Finds the paths of the findings that the scans of whole tables have made, which know only inodes. */
int fsck_name_findings(struct fsck *k);

/* ---- fsck_data.c ---- */

/* Queues a check of the blocks of each file in `rows` on the thread pool. */
int fsck_data_check(struct fsck *k, const char *directory, const struct wire_list *rows);
int fsck_inspect(struct fsck *k, const struct fsck_finding *f, uint32_t flags, struct msg_block_inspect_response *ret);
int fsck_held(struct fsck *k, uint64_t worker, uint64_t first, struct buf *body, struct text *ret);

/* ---- fsck_lost.c: updates the list of lost files. Call these before a pass, for each file whose data the pass checks,
 * and after the pass. Errors: those of cli/rpc/records.h ---- */

int fsck_lost_read(struct fsck *k);
void fsck_lost_meet(struct fsck *k, uint64_t inode);
int fsck_lost_update(struct fsck *k);

/* ---- fsck_repair.c, fsck_report.c ---- */

/* Returns the repair that --repair makes for a finding, or NULL. */
const char *fsck_plan_of(const struct fsck *k, const struct fsck_finding *f);
/* Carries out the plan. Returns how many repairs were made. Errors: -ENOMEM; -CV_DEADLINE. */
int fsck_repair(struct fsck *k);

/* Prints the plan on stderr. Returns whether to carry it out. */
bool fsck_confirm(struct fsck *k);
/* Prints the result. Returns the exit status. */
int fsck_report(struct fsck *k);
