/* SPDX-License-Identifier: Apache-2.0 */
/* cv doctor: checks that each master responds, and how soon. Also compares the versions of the masters and of this
 * host's programs with that of cv. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/doctor/doctor.h"
#include "cli/release.h"
#include "cli/rpc/cluster_view.h"
#include "conf/program.h"

#define POLL_MS 2000
#define SLOW_US 100000 /* a slower round trip gets a warning, since a change waits for several */

/* Times one request over the existing connection. Returns 0 without a response. */
static uint64_t measure_us(struct cluster_view *v, const char *address)
{
    static const struct msg_cluster_status message;
    uint64_t from = clock_ns();
    struct question q = {.address = address,
                         .type = MSG_cluster_status,
                         .desc = msg_cluster_status_desc(),
                         .message = &message,
                         .deadline_ns = from + NS_PER_S};
    question_start(v->query_client, &q);
    question_wait(&q);
    buf_fini(&q.body);
    return q.result < 0 ? 0 : (clock_ns() - from) / 1000 + 1;
}

static void check_master(struct doctor *d, struct cluster_view *v, const struct master_says *m)
{
    char local[4096];
    uint64_t us = m->error == 0 ? measure_us(v, m->address) : 0;
    if (m->absent)
        doctor_say(d, DOCTOR_WRONG,
                   cli_is_local(d->cli, local, sizeof(local)) ? "cv local up"
                                                              : release_hint(d->cli, "master") ?: "on that host: systemctl start cv-master",
                   "%s: nobody listens there", m->address);
    else if (!us)
        doctor_say(d, DOCTOR_WRONG, "look at the host, its firewall, and cluster.masters", "%s: %s", m->address,
                   m->reason[0] ? m->reason : cv_error_text(m->error ? m->error : -CV_DEADLINE));
    else
        doctor_say(d, us > SLOW_US ? DOCTOR_WARNING : DOCTOR_OK,
                   us > SLOW_US ? "look at the network to it, and its load" : NULL, "%s answers in %.1f ms", m->address,
                   (double)us / 1000);
}

void doctor_check_masters(struct doctor *d)
{
    struct cluster_view v cleanup(cluster_view_fini) = {};
    if (!doctor_config(d))
        return;
    if (cluster_view_poll(d->cli, POLL_MS, &v) != CLI_OK)
        doctor_masters_refuse(d, &v);
    else
        for (uint32_t i = 0; i < v.count; i++)
            check_master(d, &v, &v.list[i]);
}

static void check_program(struct doctor *d, const char *program)
{
    char path[4096], said[200], expected[200];
    const char *const argv[] = {program, "--version", NULL};
    program_path(program, path, sizeof(path));
    if (path[0] != '/')
        return; /* the program is not installed */
    int r = program_capture(argv, "/", said, sizeof(said));
    said[strcspn(said, "\n")] = '\0';
    snprintf(expected, sizeof(expected), "%s " CV_VERSION, program);
    if (r != 0)
        doctor_say(d, DOCTOR_WRONG, "install its package again", "%s does not run", path);
    else if (strcmp(said, expected) != 0)
        doctor_say(d, DOCTOR_WARNING, "install all packages in the same version", "%s is here beside cv " CV_VERSION,
                   said);
}

void doctor_check_versions(struct doctor *d)
{
    static const char *const programs[] = {"cv-journal", "cv-master", "cv-worker", "cv-fuse"};
    struct cluster_view v cleanup(cluster_view_fini) = {};
    struct rec_node_info n;
    for (size_t i = 0; i < array_size(programs); i++)
        check_program(d, programs[i]);
    if (!doctor_config(d))
        return;
    if (cluster_view_poll(d->cli, POLL_MS, &v) != CLI_OK)
        return doctor_masters_refuse(d, &v);
    for (uint32_t i = 0; i < v.count; i++)
        if (master_self(&v.list[i], &n) && !text_equal(n.version, TEXT(CV_VERSION)))
            doctor_say(d, DOCTOR_WARNING, "cv upgrade status", "master %s runs %.*s, this host has " CV_VERSION,
                       v.list[i].address, (int)n.version.n, n.version.p);
    if (!d->wrong)
        doctor_say(d, DOCTOR_OK, NULL, CV_VERSION "%s", v.responses ? ", as the masters" : "; no master says its own");
}
