/* SPDX-License-Identifier: Apache-2.0 */
/* Finds this process's place in a job, from --hosts or from the variables of Slurm, mpirun or torchrun. */
#pragma once

#include "base/syntax/address.h"
#include "cli/cli.h"

#define LAUNCHER_TASKS_MAX (1u << 20)

struct launcher {
    uint32_t rank, tasks;
    char first[ADDRESS_HOST_MAX]; /* the name or address of the first host */
    bool is_first;
    bool fails_together; /* the launcher would end all tasks when one fails */
    struct buf job;      /* equal for all tasks of the job, and different for other jobs; no secret */
};

/* Fills a zeroed launcher. Without --hosts and a launcher, the job is this one task. Returns an exit status. */
int launcher_read(struct cli *cli, struct launcher *ret);
void launcher_fini(struct launcher *l);

/* Writes the host name or address by which the other hosts reach this one. Errors: -CV_UNREACHABLE the first host's
 * name is unknown; errno if there is no route to it. */
int launcher_self(const struct launcher *l, char ret[ADDRESS_HOST_MAX]);
