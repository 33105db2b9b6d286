/* SPDX-License-Identifier: Apache-2.0 */
/* Blocking wrappers of libcurvine calls, for helper threads. They follow no symlink: a symlink within a path gives
 * -ENOTDIR. Paths contain no "." or ".." and have no trailing slash. "" is the root. */
#pragma once

#include <sys/stat.h>

#include "client/tree/client_listing.h"
#include "gateway/arena.h"
#include "wire/objects.h"

#define FILES_NAME_MAX  255
#define FILES_TEMPORARY TEMPORARY_NAME

#define FILES_LIST_TAGS (CURVINE_LIST_TAGS | READDIR_OBJECTS) /* client_listing.flags: with the tags of objects */

/* Returns whether the gateway or libcurvine reserves the name. Clients can neither list nor use such names. */
bool files_name_is_reserved(struct text name);
/* Returns whether the name is FILES_TEMPORARY plus the number that libcurvine or an upload appends. Any other name is a
 * user's. */
bool files_name_is_temporary(const char *name);
/* Returns the reason why `path`, such as "a/b", is not a valid relative path, or NULL if it is valid. */
const char *files_path_fault(struct text path);

/* Returns whether the error means that a name, or a directory on the way to it, does not exist. */
bool files_is_missing(int r);

/* Runs a request and frees it. Use this if no allocated result is needed. */
int files_run(struct curvine *cv, struct curvine_request *q);
#define files_do(cv, ...) files_run(cv, &(struct curvine_request){__VA_ARGS__})

/* Like files_run(), with these flags in the head of the request (wire/objects.h). */
int files_run_as(struct curvine *cv, uint32_t head_flags, struct curvine_request *q);

/* Looks a path up. A directory of a bucket may lack its time, since that can cost a LIST (meta/step/meta_date.h). */
int files_stat(struct curvine *cv, const char *path, struct curvine_attr *ret);
/* Completes the attributes of such a directory, for a response that shows its time. It bypasses the name cache. */
int files_fetch_time(struct curvine *cv, struct curvine_attr *attr);
/* Opens a file by path. ret_attr may be NULL. */
int files_open(struct curvine *cv, const char *path, uint32_t flags, struct curvine_file **ret,
               struct curvine_attr *ret_attr);
/* Creates an unnamed file in the deepest existing directory on the way to `path`. */
int files_open_unnamed(struct curvine *cv, const char *path, uint32_t mode, uint32_t umask, struct curvine_file **ret);
/* Like files_open_unnamed(), for a file that will replace the inode `replaces`. */
int files_open_replacement(struct curvine *cv, const char *path, uint64_t replaces, uint32_t mode, uint32_t umask,
                           struct curvine_file **ret);
int files_pwrite(struct curvine_file *file, const void *p, size_t n, uint64_t offset);
void files_close_p(struct curvine_file **file);
/* Makes all earlier changes of names and attributes survive the loss of the leader. */
[[nodiscard]] int files_sync(struct curvine *cv, uint64_t directory);
