/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides how the leader queries a store for a request that lacks names: by a lookup, a listing or a prefetched page.
 * It is a pure function from facts to an action and its cost. master_import_plan.c has the rules.
 */
#pragma once

#include "master/import/master_import.h"
#include "ufs/ufs_directory.h"

#define IMPORT_PAGE_KEYS  1000u /* the keys that a bucket lists in one request */
#define IMPORT_PAGE_HEADS 13u   /* this many HEADs cost as much as one page, at the prices of S3 */
#define IMPORT_RENEW_USES 4u    /* this many uses renew an expiring listing; fewer may all come from one command */

/* A directory's known size, and its budget (credit) for speculative listings, which grows with each lookup in it. */
struct import_account {
    uint64_t names;             /* a lower bound of the directory's number of names */
    bool listed;                /* `names` was exact at the last listing */
    uint32_t subdirectories;    /* how many the last listing has found */
    uint64_t credit, period_ns; /* the credit for speculative listings, in HEADs; when it began to accrue */
    uint64_t last_name;         /* hash of the name that was looked up last */
    uint64_t window_ns;         /* when the counting of lookups began */
    uint32_t window_lookups;
    uint64_t previewed_ns; /* when the directory's first page (its preview) was last requested */
    uint64_t job_ns;       /* when a job last paid for a speculative listing */
    bool found_file;       /* the last lookup found a file */
    bool had_name;         /* a client has already looked up a new name in the directory */
};

/* Counts an attachment's recent lookups of further files in their directories, to detect a program that reads a data
 * set. */
struct import_readings {
    uint32_t attachment, count;
    uint64_t since_ns;
};

enum import_reply { NOT_KNOWN, SAYS_NO, SAYS_YES };

struct import_facts {
    uint64_t now;
    /* Facts about the attachment. */
    enum master_ufs_guess guess;
    bool is_bucket, is_plain, restores, has_unique_names, freezes;
    bool has_capacity; /* a slot is free for a speculative listing */
    struct import_readings readings;
    /* Facts about the directory. */
    enum ufs_directory kind;
    uint32_t prefix_n;
    struct import_account account;
    bool lists, guesses; /* a listing runs; that listing is speculative */
    uint64_t listing_ns; /* when the running listing was requested; 0: not yet */
    bool previewing;
    /* Time and size of the directory's last cached first page (its preview); 0: it has none. */
    uint64_t preview_ns, preview_names;
    /* A fresh cached page has the directory's direct entries; a fresh recursive page covers the directory. */
    bool has_preview, has_page;
    /* The directory's tree fits into one page; a running recursive listing will reach the directory soon. */
    bool tree_is_small, tree_brings;
    /* The replies to PLAN_QUERY_TREE, PLAN_QUERY_WALK and PLAN_QUERY_FLAT. */
    enum import_reply tree, walk, flat;
};

struct import_plan {
    enum import_action {
        PLAN_LOOKUP,           /* look up the one name, if a request waits */
        PLAN_PREVIEW,          /* request the directory's first page (its preview), and search that first */
        PLAN_PREFIX,           /* list only the names with the request's prefix */
        PLAN_JOIN,             /* wait for the running listing */
        PLAN_LIST,             /* wait for all names; a running speculative listing becomes the real one */
        PLAN_GUESS,            /* begin a speculative listing, and wait for its first page */
        PLAN_GUESS_FOR_JOB,    /* begin a speculative listing, and wait for all of it */
        PLAN_GUESS_AND_LOOKUP, /* begin a speculative listing, and look up the name without waiting for it */
        /* The next three actions report the visit to a prefetcher. The caller then plans again with its reply. */
        PLAN_QUERY_TREE, /* is a recursive listing of the surrounding tree under way? */
        PLAN_QUERY_WALK, /* does the prefetch for a tree walk bring the directory? */
        PLAN_QUERY_FLAT, /* has the visit earned enough credit for a page of a recursive listing? */
    } action;
    /* Where a new listing gets its keys. */
    enum import_source { FROM_STORE, FROM_PAGE, FROM_BOUGHT_PAGE, FROM_TREE_PAGE, FROM_RENEWAL } source;
    /* The lookup may use the parent's cached first page of entries. If the name is a directory, the lookup may also
     * fetch that directory's first page. */
    bool by_preview;
    /* The cost of the plan. */
    struct import_account account; /* the account after the charge */
    struct import_readings readings;
    uint32_t page_price; /* the price of each page of a speculative listing, in HEADs */
    uint32_t tree_heads; /* credit, in HEADs, towards a recursive listing of the directory's tree */
};

struct import_plan import_plan(struct import_facts f, const struct master_import_wait *w);
