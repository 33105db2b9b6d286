/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The read-only driver of hf://, for the Hugging Face Hub or a mirror of it. hf:// alone has all repositories, with the
 * keys of hub_key.h. hf://ORG/NAME@REVISION has the content of one commit. This header is private to the folder. Its
 * files, from the top down:
 *
 *      hub.c         the URI, the parameters and the table of operations
 *      hub_get.c     content, through cached links
 *      hub_names.c   revisions and directories
 *      hub_records.c responses of the API, as files
 *      hub_trees.c   the cached listings of commits
 *      hub_job.c     requests: the token, rate limits, errors
 *      hub_key.c     the meaning of keys
 */
#pragma once

#include "ufs/hub/hub_key.h"
#include "ufs/ufs_tree.h"
#include "ufs/web/ufs_web.h"

/* The classes of requests that the Hub limits separately. */
enum hub_limit { HUB_API, HUB_RESOLVERS, HUB_LIMITS };

struct hub {
    struct ufs_http *pool;
    struct buf base;          /* the endpoint, with a final '/' */
    size_t origin_n;          /* the length of `base` up to and including the '/' after the host */
    struct buf authorization; /* the Authorization header; empty: none */
    /* The fields below are for a store with one repository. */
    struct hub_repository repository;   /* the store's one repository; an empty name: the store has all repositories */
    struct buf revision;                /* the revision as the URI has it */
    char commit[HUB_COMMIT_DIGITS + 1]; /* the commit from the URI or the parameter; "": neither has one */

    uint64_t paused_until_ns[HUB_LIMITS];
    struct list resolving; /* gets that are requesting a signed download URL from the Hub */
    struct list links;     /* cached download links, the least recently used first */
    uint32_t link_count;
    struct list listing; /* jobs that request a page of a recursive listing */
    struct list trees;   /* cached listings of commits, the least recently used first */
};

struct hub_job {
    struct web_job web;
    struct hub_key key;                          /* borrows from text */
    void (*step)(struct hub_job *j);             /* prepares and sends a request; runs again for a retry */
    void (*then)(struct hub_job *j, int result); /* runs when the request has ended */
    struct buf url;                              /* the URL of the next request */
    enum hub_limit limit;
    /* The fields below come from the headers of the response. */
    char error_code[32], error_message[200];
    struct buf next_query; /* the query of the next page; empty: there is none */
    bool other_content;    /* the response has another commit or size than the key */
    /* The state of hub_names.c. */
    struct ufs_level *level; /* receives the entries of a listing; NULL: the job only looks up key.path */
    struct buf query;
    uint32_t pages;
    bool has_begun;      /* the job has begun to wait for pages of the commit's recursive listing */
    uint32_t last_page;  /* the last page of the commit's recursive listing that the job will wait for */
    uint32_t pages_seen; /* the pages that the recursive listing had at the job's last check */
    bool gated;
    char commit[HUB_COMMIT_DIGITS + 1];
    /* The state of hub_get.c. */
    struct web_range range;
    uint64_t size; /* the file's size; UINT64_MAX: not known */
    bool by_link, checked;
    /* Repeat with the signed URL and a Range header: the response began far before the range. */
    bool wants_range;
    char etag[HUB_SHA256_DIGITS + 1]; /* hub_records.c: the ETag that a get expects; "": any */
    struct list link;    /* links the job into hub.resolving or hub.listing, or into the waiters of a job there */
    struct list waiters; /* jobs that wait for this job's link or page */
    char text[];
};

static inline struct hub *hub_of(const struct hub_job *j)
{
    return j->web.op->ufs->impl;
}

/* --- hub_get.c */
void hub_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
             uint64_t n);
void hub_forget_links(struct hub *h);

/* --- hub_names.c */
/* Checks that the Hub is reachable and accepts us. If the attachment is one repository, the ETag of op->entry becomes
 * the commit that its revision points to. */
void hub_check(struct ufs *u, struct ufs_op *op);
void hub_stat(struct ufs *u, struct ufs_op *op, struct text key);
void hub_read_level(struct ufs *u, struct ufs_op *op, struct ufs_level *l);
enum ufs_directory hub_directory(const struct ufs *u, struct text prefix);
/* Requests the commit of the key's revision. */
void hub_resolve_ref(struct hub_job *j, void (*then)(struct hub_job *j, int result));
/* Call it in the then() of hub_resolve_ref(). Stores the commit in j->commit. Returns false if the job retries, or has
 * ended. */
bool hub_take_commit(struct hub_job *j, int result);
/* Ends the job and returns true if the URI names a branch that is not pinned to a commit. */
bool hub_job_lacks_commit(struct hub_job *j);

/* --- hub_records.c */
void hub_stat_record(struct hub_job *j);
void hub_get_record(struct hub_job *j);

/* --- hub_trees.c */
/* The cached recursive listing of one commit, as far as its pages have arrived. */
struct hub_tree {
    struct list link;
    struct hub_repository repository;
    char commit[HUB_COMMIT_DIGITS + 1];
    enum { HUB_TREE_PARTIAL, HUB_TREE_WHOLE, HUB_TREE_GIVEN_UP } state;
    struct buf query;    /* the query of the listing's next page */
    struct buf entries;  /* an array of struct hub_entry *; sorted by directory once the tree is whole */
    uint32_t pages, run; /* pages received; how many further pages the next job will wait for */
};

struct hub_entry {
    uint64_t size;
    char id[HUB_SHA256_DIGITS + 1]; /* the hash of the file's content; "": a directory */
    uint32_t name_at;
    char path[];
};

/* Returns the cached listing of a commit, or NULL. It is valid until the next call that makes or fills any such
 * listing. */
struct hub_tree *hub_tree_find(struct hub *h, const struct hub_repository *r, struct text commit);
/* Creates the cached listing of a commit, or finds the existing one. */
struct hub_tree *hub_tree_make(struct hub *h, const struct hub_repository *r, struct text commit);
/* Adds an entry to a commit's cached listing. Errors: -ENOMEM. */
int hub_tree_add(struct hub_tree *t, struct text path, const struct ufs_entry *e);
/* Records that a page was added to the cached listing; it was the last if next_query is empty. A listing that is too
 * large is no longer cached. */
void hub_tree_end_page(struct hub *h, struct hub_tree *t, struct text next_query);
void hub_tree_give_up(struct hub_tree *t);
/* Finds the entries of one directory in a commit's complete listing. Returns how many. */
size_t hub_tree_directory(const struct hub_tree *t, struct text directory, struct hub_entry *const **ret);
void hub_forget_trees(struct hub *h);

/* --- hub_job.c */
/* Parses a key. A repository that is not allowed also gives HUB_NOTHING. The result borrows from key and from u. */
struct hub_key hub_key_of(const struct ufs *u, struct text key);
/* Creates the job for an operation. first() runs later, on the loop. */
struct hub_job *hub_job_start(struct ufs_op *op, struct text key, void (*first)(struct hub_job *j));
/* Begins j->url with the endpoint and the repository: "api/models/ORG/NAME" for HUB_API, or "ORG/NAME" for
 * HUB_RESOLVERS. */
void hub_job_address(struct hub_job *j, enum hub_limit limit);
/* Requests j->url as soon as the rate limit allows. */
void hub_job_send(struct hub_job *j, enum ufs_verb verb, void (*then)(struct hub_job *j, int result));
/* Runs j->step again at the time at_ns. */
void hub_job_wake(struct hub_job *j, uint64_t at_ns);
/* Makes j wait for the download URL or listing page that `requester` is fetching. j->step runs again when that arrives,
 * or after a second. Returns false if j has no time left to wait. */
bool hub_job_wait_for(struct hub_job *j, struct hub_job *requester);
/* Wakes the jobs that wait for j. */
void hub_job_release_waiters(struct hub_job *j);
/* Ends the job with a message: the URL of its request, and the reason. */
void hub_job_fail(struct hub_job *j, int result, const char *why);
