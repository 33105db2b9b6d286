/* SPDX-License-Identifier: Apache-2.0 */
/* One request of a Hub's client while it is served, on a helper thread. An operation answers and returns 0, or returns an error. */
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
    const char *path; /* in the repository; "": its top */
    struct buf form;  /* the body of the request */
    /* After hub_find_commit(). */
    char commit[HUB_COMMIT_DIGITS + 1];
    const char *snapshot; /* the commit's directory in the namespace */
};

/* Answers. code: of the header X-Error-Code, by which clients tell errors apart; may be NULL. Returns -ECANCELED. */
int hub_refuse(struct hub_call *c, unsigned status, const char *code, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Answers with this error, unless there is a response. */
void hub_fail(struct hub_call *c, int r);
int hub_respond_json(struct hub_call *c);
/* With expand, a client names the fields that it wants. */
bool hub_wants_field(const struct hub_call *c, const char *name);

/* Refuses if there is none. *ret: its directory in the namespace. */
int hub_find_repository(struct hub_call *c, const char **ret);
/* Resolves the revision. All that follows is read below that commit. */
int hub_find_commit(struct hub_call *c);
/* The path in the namespace for one in the repository. Errors: -ENOENT there can be none. */
int hub_place(struct hub_call *c, const char *path, const char **ret);
/* Of a file or directory. Errors: -ENOENT also for anything else. */
int hub_look_up(struct hub_call *c, const char *path, struct curvine_attr *ret);
/* What clients name a file's content by. tag: from a listing; NULL: ask for it. */
int hub_content_id(struct hub_call *c, const struct curvine_attr *attr, const char *tag, const char **ret);

/* hub_tree.c */
int hub_get_revision(struct hub_call *c);
int hub_get_tree(struct hub_call *c);
int hub_get_paths(struct hub_call *c);

/* hub_records.c */
/* Begins the response with the record of the commit, and leaves its object open. */
int hub_put_record(struct hub_call *c);
int hub_get_refs(struct hub_call *c);
int hub_check_access(struct hub_call *c);
int hub_get_user(struct hub_call *c);

/* hub_content.c */
int hub_get_content(struct hub_call *c);
