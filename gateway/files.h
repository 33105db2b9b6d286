/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Waiting calls of libcurvine that follow no symlink: one within a path gives -ENOTDIR. Paths have no "." or ".." and no slash at their
 * end; "" is the root. On a helper thread.
 */
#pragma once

#include <sys/stat.h>

#include "client/tree/client_listing.h"
#include "gateway/arena.h"
#include "wire/objects.h"

#define FILES_NAME_MAX  255
#define FILES_TEMPORARY TEMPORARY_NAME

#define FILES_LIST_TAGS (CURVINE_LIST_TAGS | READDIR_OBJECTS) /* client_listing.flags: with the tags of objects */

/* Names of the gateway and of libcurvine. Clients neither see nor use them. */
bool files_name_is_reserved(struct text name);
/* Is it FILES_TEMPORARY and the number that libcurvine or an upload gives it? Any other name is a user's. */
bool files_name_is_temporary(const char *name);
/* Why "a/b" cannot be a path below a directory; NULL: it can. */
const char *files_path_fault(struct text path);

/* Does the error say that a name, or a directory on the way to it, is not there? */
bool files_is_missing(int r);

/* For requests whose results need no freeing. */
int files_run(struct curvine *cv, struct curvine_request *q);
#define files_do(cv, ...) files_run(cv, &(struct curvine_request){__VA_ARGS__})

/* With these flags in its head (wire/objects.h). */
int files_run_as(struct curvine *cv, uint32_t head_flags, struct curvine_request *q);

int files_stat(struct curvine *cv, const char *path, struct curvine_attr *ret);
/* ret_attr may be NULL. */
int files_open(struct curvine *cv, const char *path, uint32_t flags, struct curvine_file **ret,
               struct curvine_attr *ret_attr);
/* A file without a name, in the deepest directory on the way to path that exists. */
int files_open_unnamed(struct curvine *cv, const char *path, uint32_t mode, uint32_t umask, struct curvine_file **ret);
/* The same for one that will take the place of this inode. */
int files_open_replacement(struct curvine *cv, const char *path, uint64_t replaces, uint32_t mode, uint32_t umask,
                           struct curvine_file **ret);
int files_pwrite(struct curvine_file *file, const void *p, size_t n, uint64_t offset);
void files_close_p(struct curvine_file **file);
/* All changes of names and attributes so far survive the loss of the leader. */
int files_sync(struct curvine *cv, uint64_t directory);
