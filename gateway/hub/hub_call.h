/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one request of a Hub client while a helper thread serves it. An operation responds and returns 0, or
 * returns an error. */
#pragma once

#include <errno.h>

#include "gateway/exchange.h"
#include "ufs/hub/hub_key.h"

struct hub_call {
    struct exchange *x;
    struct curvine *cv;
    int (*run)(struct hub_call *c);
    bool has_revision;
    const char *bucket;
    struct hub_repository repository;
    const char *revision;
    const char *path; /* the path in the repository; "" is its root */
    struct buf form;  /* the body of the request */
    /* The commit that the revision names, which hub_find_commit() sets. */
    char commit[HUB_COMMIT_DIGITS + 1];
    const char *snapshot; /* the commit's directory in the namespace */
};

/* Responds with an error, and returns -ECANCELED. `code` is the header X-Error-Code, by which clients distinguish
 * errors. It may be NULL. */
int hub_refuse(struct hub_call *c, unsigned status, const char *code, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Responds with this error, unless there is already a response. */
void hub_fail(struct hub_call *c, int r);
int hub_respond_json(struct hub_call *c);
/* Returns whether the response should have this field. A client selects fields with the parameter expand. */
bool hub_wants_field(const struct hub_call *c, const char *name);

/* Sets *ret to the repository's directory in the namespace, or refuses the request if there is none. */
int hub_find_repository(struct hub_call *c, const char **ret);
/* Resolves the revision to a commit. The functions below read in that commit. */
int hub_find_commit(struct hub_call *c);
/* Maps a path in the repository to a path in the namespace. Errors: -ENOENT the path is not valid. */
int hub_place(struct hub_call *c, const char *path, const char **ret);
/* Looks up a file or directory. Errors: -ENOENT also for any other type. */
int hub_look_up(struct hub_call *c, const char *path, struct curvine_attr *ret);
/* Returns the id by which clients identify a file's content. `tag` comes from a listing. If it is NULL, it is
 * fetched. */
int hub_content_id(struct hub_call *c, const struct curvine_attr *attr, const char *tag, const char **ret);

/* hub_tree.c */
int hub_get_revision(struct hub_call *c);
int hub_get_tree(struct hub_call *c);
int hub_get_paths(struct hub_call *c);

/* hub_records.c */
/* Begins the response with the record of the commit, and leaves the JSON object open. */
int hub_put_record(struct hub_call *c);
int hub_get_refs(struct hub_call *c);
int hub_check_access(struct hub_call *c);
int hub_get_user(struct hub_call *c);

/* hub_content.c */
int hub_get_content(struct hub_call *c);
