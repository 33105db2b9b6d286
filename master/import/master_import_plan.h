/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the query of the store for one request. It is a pure function from facts to an action and its cost.
 * master_import_plan.c has the rules.
 */
#pragma once

#include "master/import/master_import.h"
#include "ufs/ufs_directory.h"

#define IMPORT_PAGE_KEYS  1000u /* the keys that a bucket lists in one request */
#define IMPORT_PAGE_HEADS 13u   /* this many HEADs cost as much as one page, at the prices of S3 */
#define IMPORT_RENEW_USES 4u    /* uses that renew an expiring listing; fewer may come from one command */

/* A directory's known size, and its credit for listings. */
struct import_account {
    uint64_t names;             /* a lower bound of the directory's number of names */
    bool listed;                /* `names` was exact at the last listing */
    uint64_t credit, period_ns; /* the credit for speculative listings, in HEADs; when it began to accrue */
    uint64_t last_name;         /* hash of the name that was looked up last */
    uint64_t window_ns;         /* when the counting of lookups began */
    uint32_t window_lookups;
    uint64_t previewed_ns; /* when the directory's preview was last requested */
    uint64_t job_ns;       /* when a job last paid for a speculative listing */
    bool found_file;       /* the last lookup found a file */
    bool had_name;         /* a new name in the directory has been requested */
};

enum import_reply { NOT_KNOWN, SAYS_NO, SAYS_YES };

struct import_facts {
    uint64_t now;
    /* Facts about the attachment. */
    enum master_ufs_guess guess;
    bool is_bucket, is_plain, restores, has_unique_names, freezes;
    bool has_capacity; /* a slot is free for a speculative listing */
    /* Facts about the directory. */
    enum ufs_directory kind;
    uint32_t prefix_n;
    struct import_account account;
    bool lists, guesses; /* a listing runs; that listing is speculative */
    uint64_t listing_ns; /* when the running listing was requested; 0: not yet */
    bool previewing;
    uint64_t preview_ns, preview_names; /* time and size of the directory's last preview; 0: it has none */
    bool has_preview, has_page;         /* a fresh preview exists; a fresh flat page exists */
    bool tree_is_small, tree_brings;    /* see master_import_tree.c */
    /* The replies of the prefetchers. */
    enum import_reply tree, walk, flat;
};

struct import_plan {
    enum import_action {
        PLAN_LOOKUP,           /* look up the one name, if a request waits */
        PLAN_PREVIEW,          /* request the directory's preview, and search that first */
        PLAN_JOIN,             /* wait for the running listing */
        PLAN_LIST,             /* wait for all names; a running speculative listing becomes the real one */
        PLAN_GUESS,            /* begin a speculative listing, and wait for its first page */
        PLAN_GUESS_FOR_JOB,    /* begin a speculative listing, and wait for all of it */
        PLAN_GUESS_AND_LOOKUP, /* begin a speculative listing, and look up the name without waiting for it */
        /* These report the visit to a prefetcher. The caller then plans again with its reply. */
        PLAN_QUERY_TREE, /* is a renewal of the tree under way? */
        PLAN_QUERY_WALK, /* does a listing that runs ahead of a walk bring the directory? */
        PLAN_QUERY_FLAT, /* has the visit earned a flat (recursive) page? */
    } action;
    /* Where a new listing gets its keys. */
    enum import_source { FROM_STORE, FROM_PAGE, FROM_BOUGHT_PAGE, FROM_TREE_PAGE, FROM_RENEWAL } source;
    bool by_preview; /* a lookup may use the directory's preview, and fetch the preview of the name itself */
    /* The cost of the plan. */
    struct import_account account; /* the account after the charge */
    uint32_t page_price;           /* the credit that a speculative listing pays for each page */
    uint32_t tree_heads;           /* credit, in HEADs, for the renewal of the directory's tree */
};

struct import_plan import_plan(struct import_facts f, const struct master_import_wait *w);
