/* SPDX-License-Identifier: Apache-2.0 */
/* Jobs on repositories of a model hub. An attachment of hf:// has a commit only after somebody has named it. */
#pragma once

#include "cli/jobs/job_order.h"

bool model_is_name(const char *argument);

/* These return a status. Add the paths of hf://[datasets/]ORG/NAME[@REVISION][/PATH] to the job, which becomes recursive. */
int model_add(struct job_order *o, const char *argument);
/* So without -r, refuse a directory among the job's other paths. */
int model_check_others(struct job_order *o);
/* If the path is the folder of a repository that has no commit yet, look up that of main. */
int model_fill_folder(struct job_order *o, const char *path);
