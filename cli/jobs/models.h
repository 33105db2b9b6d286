/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves hf:// names of models and data sets to paths of the namespace, for jobs such as cv load. An attachment of
 * hf:// shows a commit only after that commit has been looked up. */
#pragma once

#include "cli/jobs/job_order.h"

bool model_is_name(const char *argument);

/* These functions return an exit status. model_add() adds the paths of hf://[datasets/]ORG/NAME[@REVISION][/PATH] to
 * the job, which becomes recursive. */
int model_add(struct job_order *o, const char *argument);
/* Refuses a directory among the job's paths that are not models, unless the user has given -r. A model makes the job
 * recursive, so the job itself would accept the directory. */
int model_check_others(struct job_order *o);
/* If the path is the folder of a repository that has no commit yet, looks up the commit of main. */
int model_fill_folder(struct job_order *o, const char *path);
