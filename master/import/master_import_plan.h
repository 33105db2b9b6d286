/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What to ask the store for one request. Pure: facts go in, and one action comes out with its charge. master_import_plan.c has
 * the rules.
 */
#pragma once

#include "master/import/master_import.h"
#include "ufs/ufs_directory.h"

#define IMPORT_PAGE_KEYS  1000u /* that a bucket lists for one request */
#define IMPORT_PAGE_HEADS 13u   /* cost as much as one page, at the prices of S3 */
#define IMPORT_RENEW_USES 4u    /* of an expiring listing: fewer may be one command */

/* What is known of a directory, and what it may spend. */
struct import_account {
    uint64_t names;             /* it has at least so many */
    bool listed;                /* exactly so many, at its last listing */
    uint64_t credit, period_ns; /* what guesses may spend, in HEADs; since when it was gathered */
    uint64_t last_name;         /* hash of the last one that was looked up */
    uint64_t window_ns;         /* when counting began */
    uint32_t window_lookups;
    uint64_t previewed_ns; /* when it last asked for its preview */
    uint64_t job_ns;       /* when a job last paid for a guess */
    bool found_file;       /* the last look-up did */
    bool had_name;         /* somebody has asked for a new name in it */
};

enum import_reply { NOT_KNOWN, SAYS_NO, SAYS_YES };

struct import_facts {
    uint64_t now;
    /* Of the attachment. */
    enum master_ufs_guess guess;
    bool is_bucket, is_plain, restores, has_unique_names, freezes;
    bool has_capacity; /* for a guess among the running listings */
    /* Of the directory. */
    enum ufs_directory kind;
    uint32_t prefix_n;
    struct import_account account;
    bool lists, guesses; /* it has a listing; that is a guess */
    uint64_t listing_ns; /* when that was asked for; 0: not yet */
    bool previewing;
    uint64_t preview_ns, preview_names; /* of its last preview; 0: it has none */
    bool has_preview, has_page;         /* that are fresh enough; the second is a flat page */
    bool tree_is_small, tree_brings;    /* see master_import_tree.c */
    /* What the prefetchers have replied. */
    enum import_reply tree, walk, flat;
};

struct import_plan {
    enum import_action {
        PLAN_LOOKUP,           /* ask for the one name, if somebody waits */
        PLAN_PREVIEW,          /* ask for the directory's preview, and look there first */
        PLAN_JOIN,             /* wait for the running listing */
        PLAN_LIST,             /* wait for all names. A running guess becomes that listing */
        PLAN_GUESS,            /* begin a guess, and wait for its first page */
        PLAN_GUESS_FOR_JOB,    /* begin a guess, and wait for all of it */
        PLAN_GUESS_AND_LOOKUP, /* begin a guess, and do not wait for it */
        /* Tell a prefetcher of the visit, and plan again with its reply. */
        PLAN_QUERY_TREE, /* is a renewal of the tree under way? */
        PLAN_QUERY_WALK, /* does a span bring the directory? */
        PLAN_QUERY_FLAT, /* does it buy a flat page? */
    } action;
    /* Where a new listing gets its keys. */
    enum import_source { FROM_STORE, FROM_PAGE, FROM_BOUGHT_PAGE, FROM_TREE_PAGE, FROM_RENEWAL } source;
    bool by_preview; /* a look-up may use the directory's preview, and bring that of its name */
    /* The charge. */
    struct import_account account; /* afterwards */
    uint32_t page_price;           /* what a guess takes from its credit for each page */
    uint32_t tree_heads;           /* for the renewal of its tree */
};

struct import_plan import_plan(struct import_facts f, const struct master_import_wait *w);
