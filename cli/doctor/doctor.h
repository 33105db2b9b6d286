/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of cv doctor. Each is a row of doctor.def and one function:
 *
 *     void doctor_check_clock(struct doctor *d)
 *     {
 *         if (...)
 *             doctor_say(d, DOCTOR_WARNING, "timedatectl set-ntp true", "the clock is not synchronised");
 *         else
 *             doctor_say(d, DOCTOR_OK, NULL, "synchronised");
 *     }
 *
 * All checks run at once, each in a separate process. So a check may block, and is abandoned at its deadline. It must
 * leave nothing behind, and must never touch a Curvine mount.
 *
 *      doctor_run.c      runs the checks
 *      doctor_kernel.c   kernel, fuse, clock            doctor_cluster.c   masters, versions
 *      doctor_config.c   config                         doctor_dirs.c      directories
 *      doctor_limits.c   limits                         doctor_ports.c     ports
 *      doctor_network.c  network                        doctor_buckets.c   buckets
 *      doctor_disks.c    disks
 *      doctor_host.c     the daemons that are set up on this host, for limits, directories and ports
 *      doctor.c          how a check reports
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
    DOCTOR_WARNING, /* the checked thing works, but not as it should */
    DOCTOR_WRONG,   /* something does not work */
};

/* One line of cv doctor's output. The check's process sends it to the parent through a pipe, in one write. */
struct doctor_finding {
    enum doctor_state state;
    char found[1000];
    char action[700]; /* the command or setting that fixes the finding, or "" */
};

struct doctor {
    struct cli *cli;
    uint64_t deadline_ns;
    int to;         /* the pipe for findings */
    unsigned wrong; /* the number of findings that were not DOCTOR_OK */
    unsigned seen;  /* for the check's use: how many things it has inspected */
};

/* Reports a finding. action may be NULL. Commands of cv in it get the options that name the cluster. */
void doctor_say(struct doctor *d, enum doctor_state state, const char *action, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Reports that a node could not be reached for a test. */
void doctor_node_unreachable(struct doctor *d, const char *node, int error);

/* Reports that the masters could not be asked, as cluster_view_poll() has found. */
void doctor_masters_refuse(struct doctor *d, const struct cluster_view *v);

/* Returns the configuration, or reports a finding and returns NULL if it is invalid. */
const struct config *doctor_config(struct doctor *d);

/* Surveys the cluster in at most half of the check's time. Returns false if no master responds. Always call
 * cluster_survey_end(). */
bool doctor_survey(struct doctor *d, struct cluster_survey *ret);

/* Returns how long the check may still wait for responses. That leaves it time to report the missing ones. */
uint32_t doctor_left_ms(const struct doctor *d);

const char *doctor_name(enum doctor_check check);

/* Runs the wanted checks, each for deadline_ms at most. Calls each() for every finding, in the order of the table.
 * Errors: errno, if a process cannot be started. */
int doctor_run(struct cli *cli, const bool wanted[DOCTOR_CHECKS], uint32_t deadline_ms,
               void (*each)(enum doctor_check check, const struct doctor_finding *f, void *arg), void *arg);

#define DOCTOR(name, hangs) void doctor_check_##name(struct doctor *d);
#include "cli/doctor/doctor.def"
#undef DOCTOR
