/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hf://: the Hugging Face Hub or a mirror of it, read-only. hf:// alone has all repositories, with the keys of hub_key.h.
 * hf://ORG/NAME@REVISION has the content of one commit. Only for this folder. Its files, from the top down:
 *
 *      hub.c         the URI, the parameters and the table of operations
 *      hub_get.c     content, by links that are remembered
 *      hub_names.c   revisions and directories
 *      hub_job.c     requests: the token, rate limits, errors
 *      hub_key.c     what a key stands for
 */
#pragma once

#include "ufs/hub/hub_key.h"
#include "ufs/ufs_tree.h"
#include "ufs/web/ufs_web.h"

/* The Hub limits these requests separately. */
enum hub_limit { HUB_API, HUB_RESOLVERS, HUB_LIMITS };

struct hub {
    struct ufs_http *pool;
    struct buf base;          /* the endpoint, with a final '/' */
    size_t origin_n;          /* of base, with the '/' after the host */
    struct buf authorization; /* the header; empty: none */
    /* With one repository. */
    struct hub_repository repository;   /* name "": it has all */
    struct buf revision;                /* as the URI has it */
    char commit[HUB_COMMIT_DIGITS + 1]; /* of the URI or the parameter; "": neither has one */

    uint64_t paused_until_ns[HUB_LIMITS];
    struct list resolving; /* gets that ask the Hub for a link */
    struct list links;     /* the least recently used first */
    uint32_t link_count;
};

struct hub_job {
    struct web_job web;
    struct hub_key key;                          /* borrows from text */
    void (*step)(struct hub_job *j);             /* prepares and sends a request; runs again for a retry */
    void (*then)(struct hub_job *j, int result); /* the request has ended for good */
    struct buf url;                              /* of the next request */
    enum hub_limit limit;
    /* From the headers of the answer. */
    char error_code[32], error_message[200];
    struct buf next_query; /* of the next page; empty: there is none */
    bool other_content;    /* than the key stands for */
    /* hub_names.c */
    struct ufs_level *level; /* NULL: it looks for key.path */
    struct buf query;
    uint32_t pages;
    bool gated;
    char commit[HUB_COMMIT_DIGITS + 1];
    /* hub_get.c */
    struct web_range range;
    uint64_t size; /* UINT64_MAX: not known */
    bool by_link, checked;
    struct list link;    /* in hub.resolving, or among the waiters of a job in it */
    struct list waiters; /* for its link */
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
/* With one repository, it gives the commit of the revision as the ETag of op->entry. */
void hub_check(struct ufs *u, struct ufs_op *op);
void hub_stat(struct ufs *u, struct ufs_op *op, struct text key);
void hub_read_level(struct ufs *u, struct ufs_op *op, struct ufs_level *l);
enum ufs_directory hub_directory(const struct ufs *u, struct text prefix);
/* Ask for the commit of the key's revision. */
void hub_ask_ref(struct hub_job *j, void (*then)(struct hub_job *j, int result));
/* In then(): put it into j->commit. False: the job retries, or has ended. */
bool hub_take_commit(struct hub_job *j, int result);
/* Does the URI name a branch, which nobody has fixed to a commit? Then the job has ended. */
bool hub_job_lacks_commit(struct hub_job *j);

/* --- hub_job.c */
/* HUB_NOTHING also for a repository that is not allowed. It borrows from key and from u. */
struct hub_key hub_key_of(const struct ufs *u, struct text key);
/* first() runs later, on the loop. */
struct hub_job *hub_job_start(struct ufs_op *op, struct text key, void (*first)(struct hub_job *j));
/* Begin j->url with the endpoint and the repository: "api/models/ORG/NAME" or "ORG/NAME", as the limit needs it. */
void hub_job_address(struct hub_job *j, enum hub_limit limit);
/* Get j->url, as soon as the rate limit allows. */
void hub_job_send(struct hub_job *j, enum ufs_verb verb, void (*then)(struct hub_job *j, int result));
/* Run j->step again at this time. */
void hub_job_wake(struct hub_job *j, uint64_t at_ns);
/* Those who wait for its link go on. */
void hub_job_release_waiters(struct hub_job *j);
/* End it with a reason in words, after the URL of its request. */
void hub_job_fail(struct hub_job *j, int result, const char *why);
