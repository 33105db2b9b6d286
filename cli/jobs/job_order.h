/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the description of a job, its "order", from the command line of cv load, cv copy and the like. Each file of
 * this folder calls those below it:
 *
 *      cmd_load.c      load, free, pin, unpin, verify, export, copy       cmd_jobs.c   cv jobs ...
 *      job_follow.c    starts a job and shows it                          load_check.c cv load --check
 *      job_options.c   options                                            job_places.c paths, lists of paths, the ends
 *                      of a copy
 *      models.c        names of a model hub
 */
#pragma once

#include "cli/cli.h"
#include "cli/mount/attachment_params.h"
#include "client/rpc/cluster_map.h"
#include "job/job_paths.h"

#define JOB_TITLE_SIZE 240

enum { JOB_FROM, JOB_TO, JOB_BOTH };

struct job_order {
    struct cli *cli;
    struct rec_job job; /* `job` and `spec` point into the fields below */
    struct rec_job_spec spec;
    bool detach, check, null, names;
    uint64_t pinned_bytes; /* the bytes that the job has not freed because they are pinned */
    const char *list_file, *other_end;
    char **arguments;
    struct job_paths paths;
    struct {
        struct curvine *cv; /* NULL until the command needs the cluster */
        struct buf body;
        struct msg_attachment_list_response list;
        struct buf numbers; /* the indexes (uint32_t, ascending) of the paths that were given as a model's name */
    } hub;
    struct buf patterns;
    char title[JOB_TITLE_SIZE];
    struct job_order_end {
        char place[JOB_PATH_SIZE];
        struct buf params;
    } ends[JOB_BOTH + 1];
};

/* The functions that return int report their failures, and return an exit status. */

int job_options_read(struct job_order *o);

/* Parses "100MiB", "100MiB/s" or "off". */
int job_limit_parse(struct cli *cli, const char *text, uint64_t *ret);

/* Parses an age such as "12h", or "2026-01-31" or "2026-01-31T12:00:00Z". */
int job_time_parse(struct cli *cli, const char *text, uint64_t *ret_ns);

/* Removes final slashes in place. */
void job_path_trim_slashes(char *path);
int job_order_add_path(struct job_order *o, char *path);

/* Sets the job's paths, or its source and destination, and its title, from the arguments and the list file. */
int job_places_read(struct job_order *o);

/* Refuses a copy whose source and destination overlap, even if they do so through an attachment. */
int job_places_check(struct job_order *o, struct curvine *cv);

/* The steps of cv free --names. The first function checks that the names below the paths may be forgotten, and the
 * second forgets them after the job. */
int free_names_check(struct job_order *o, struct curvine *cv);
int free_names(struct job_order *o, struct curvine *cv);

void job_order_fini(struct job_order *o);

int load_check(struct job_order *order, struct curvine *cv, const struct cluster_map *map);

/* Refuses to free the only copy of a frozen file (free_frozen.c). */
int free_frozen_check(struct job_order *o, struct curvine *cv, const struct cluster_map *map);
