/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Selects a job's files by its list of paths, its filters and its byte range. Does no I/O.
 *
 * In the list each path is a u16 that counts the bytes it shares with the path before, then the rest and a zero. A
 * sorted list of a million paths takes some 10 MB that way.
 */
#pragma once

#include "wire/job.h"

#define JOB_PATH_SIZE 4400 /* bytes of a path, with the final zero */

/* An encoded list of paths. A zeroed struct is empty. Free it with buf_fini(&encoded). */
struct job_paths {
    struct buf encoded;
    uint32_t count;
    char last[JOB_PATH_SIZE];
};

/* Appends a path to the list. Errors: -ENAMETOOLONG; -ENOMEM. */
int job_paths_add(struct job_paths *p, const char *path);

/* Takes the next path off an encoded list. `path` holds the one before, or "". Returns 1, 0 at the end, or
 * -CV_BAD_MESSAGE. */
int job_paths_next(struct text *rest, char path[JOB_PATH_SIZE]);

/* Returns whether a relative path stays below its directory on every store: it has no empty component, "." or "..". */
bool job_path_is_plain(const char *name);

/* Returns whether the job's filters accept a name. The name is relative to the path that the job was given. A
 * pattern with a '/' inside matches from there; any other matches a name at any depth. A pattern that matches a
 * directory matches everything in it. Exclusion wins. */
bool job_wants_name(const struct rec_job_spec *spec, const char *name);
bool job_excludes_directory(const struct rec_job_spec *spec, const char *name_with_slash);
bool job_wants_file(const struct rec_job_spec *spec, uint64_t size, uint64_t mtime_ns);

struct job_range {
    uint64_t begin, end;
};
struct job_range job_range_of(const struct rec_job_spec *spec, uint64_t size);
