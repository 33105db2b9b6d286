/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one WebHDFS request while a helper thread serves it. An operation responds and returns 0, or returns an
 * error. */
#pragma once

#include <errno.h>

#include "gateway/exchange.h"

#define WEBHDFS_PREFIX "/webhdfs/v1"
#define WEBHDFS_BLOCK  (128ull << 20) /* the block size by which Hadoop splits its work */

#define JAVA_ARGUMENT "java.lang.IllegalArgumentException"
#define JAVA_IO       "java.io.IOException"

struct web_call {
    struct exchange *x;
    struct curvine *cv;
    const char *name; /* the path as the client sent it */
    const char *path; /* the path in the namespace */
    const struct web_route *route;
    struct curvine_file *file; /* the file that receives the request's body */
    uint64_t offset;
    struct web_listing *listing;
    uint32_t uid, gid; /* the ids whose names are cached below */
    const char *user, *group;
};

/* These functions set the response. web_throw() returns -ECANCELED, and the others return 0. */
int web_throw(struct web_call *c, unsigned status, const char *java_class, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
int web_respond(struct web_call *c, unsigned status); /* sends the JSON in the body, if there is any */
int web_respond_boolean(struct web_call *c, bool value);
/* Responds with the exception for r, unless there is already a response. */
void web_fail(struct web_call *c, int r);

/* Returns a parameter, ignoring the case of its name. Returns NULL if it is absent or empty. */
const char *web_param(const struct exchange *x, const char *name);
bool web_flag(const struct web_call *c, const char *name, bool otherwise);
/* Parses a numeric parameter. If it is absent, or is a time of -1, *value is unchanged. */
int web_number(struct web_call *c, const char *name, int base, uint64_t limit, uint64_t *value);
/* Maps a client's path to a path in the namespace. */
int web_path(struct web_call *c, const char *name, const char **ret);

/* Looks up a file or directory. Errors: -ENOENT for any other type. */
int web_stat(struct web_call *c, const char *path, struct curvine_attr *ret);
void web_put_text(struct web_call *c, const char *s); /* appends s as a JSON string */

/* webhdfs_names.c */
int web_get_status(struct web_call *c);
int web_list(struct web_call *c);
int web_list_batch(struct web_call *c);
int web_summary(struct web_call *c);
int web_space(struct web_call *c);
int web_check_access(struct web_call *c);
int web_mkdirs(struct web_call *c);
int web_rename(struct web_call *c);
int web_delete(struct web_call *c);
int web_set_owner(struct web_call *c);
int web_set_permission(struct web_call *c);
int web_set_times(struct web_call *c);

/* webhdfs_content.c. A function *_begin runs before the body arrives. */
int web_open_file(struct web_call *c);
int web_create_begin(struct web_call *c);
int web_create(struct web_call *c);
int web_append_begin(struct web_call *c);
int web_append(struct web_call *c);
int web_concat(struct web_call *c);
int web_truncate(struct web_call *c);
int web_locations(struct web_call *c);
