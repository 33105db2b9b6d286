/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of cv doctor: does this host have what Curvine needs? A row of doctor.def and one function each:
 *
 *     void doctor_check_clock(struct doctor *d)
 *     {
 *         if (...)
 *             doctor_say(d, DOCTOR_WARNING, "timedatectl set-ntp true", "the clock is not synchronised");
 *         else
 *             doctor_say(d, DOCTOR_OK, NULL, "synchronised");
 *     }
 *
 * Each runs in a process of its own, all at once. So a check may block: it is given up at its deadline. It leaves nothing, and it
 * never touches a mount of ours.
 *
 *      doctor_run.c      runs the checks
 *      doctor_kernel.c   kernel, fuse, clock            doctor_cluster.c   masters, versions
 *      doctor_config.c   config                         doctor_dirs.c      directories
 *      doctor_limits.c   limits                         doctor_ports.c     ports
 *      doctor_network.c  network                        doctor_buckets.c   buckets
 *      doctor_disks.c    disks
 *      doctor_host.c     the daemons that are set up on this host, for limits, directories and ports
 *      doctor.c          how a check answers
 */
#pragma once

#include "cli/cluster/cluster_survey.h"

enum doctor_check {
#define DOCTOR(name, hangs) CHECK_##name,
#include "cli/doctor/doctor.def"
#undef DOCTOR
    DOCTOR_CHECKS
};

enum doctor_state {
    DOCTOR_OK,
    DOCTOR_WARNING, /* works, but not as it should */
    DOCTOR_WRONG,   /* something does not work */
};

/* One line of the response. It goes through a pipe, whole. */
struct doctor_finding {
    enum doctor_state state;
    char found[1000];
    char action[700]; /* the command or setting that mends it; "" */
};

struct doctor {
    struct cli *cli;
    uint64_t deadline_ns;
    int to;         /* where findings go */
    unsigned wrong; /* how many were not DOCTOR_OK */
    unsigned seen;  /* the check's own: how many things it has looked at */
};

/* Report a finding. action: may be NULL; commands of cv in it get the options that name the cluster. */
void doctor_say(struct doctor *d, enum doctor_state state, const char *action, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Report that a node could not be asked to try something. */
void doctor_node_unreachable(struct doctor *d, const char *node, int error);

/* The configuration; NULL: it is wrong, and the finding says so. */
const struct config *doctor_config(struct doctor *d);

/* Look at the cluster, in at most half of the check's time. False: no master answers. End the look in every case. */
bool doctor_survey(struct doctor *d, struct cluster_survey *ret);

/* How long the check may still wait for answers, so that it can say who gave none. */
uint32_t doctor_left_ms(const struct doctor *d);

const char *doctor_name(enum doctor_check check);

/* Run the checks that are wanted, each for deadline_ms at most, and call each() for every finding, in the order of the table.
 * Errors: errno, when not even a process can be made. */
int doctor_run(struct cli *cli, const bool wanted[DOCTOR_CHECKS], uint32_t deadline_ms,
               void (*each)(enum doctor_check check, const struct doctor_finding *f, void *arg), void *arg);

#define DOCTOR(name, hangs) void doctor_check_##name(struct doctor *d);
#include "cli/doctor/doctor.def"
#undef DOCTOR
