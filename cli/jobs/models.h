/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves the names of a model hub's repositories for jobs. An attachment of hf:// shows a commit only after it has
 * been looked up. */
#pragma once

#include "cli/jobs/job_order.h"

bool model_is_name(const char *argument);

/* These functions return an exit status. model_add() adds the paths of hf://[datasets/]ORG/NAME[@REVISION][/PATH] to
 * the job, which becomes recursive. */
int model_add(struct job_order *o, const char *argument);
/* Without -r, refuses a directory among the job's other paths, since a model has made the job recursive. */
int model_check_others(struct job_order *o);
/* If the path is the folder of a repository that has no commit yet, looks up the commit of main. */
int model_fill_folder(struct job_order *o, const char *path);
