/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv doctor: checks that the ports of this host's daemons are available. It binds to each port without listening, which
 * fails if another program listens there. That disturbs no daemon, since they bind with SO_REUSEADDR too (socket(7)).
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/doctor/doctor_host.h"
#include "cli/release.h"
#include "io/net.h"
#include "base/syntax/address.h"

static int try_port(const char *listen, uint32_t port)
{
    char text[ADDRESS_TEXT_MAX];
    struct net_address a;
    int fd cleanup(closep) = -1;
    int r = net_resolve(address_join(listen, port, text), 0, &a, 1);
    return r < 0 ? r : net_listen(&a, 0, &fd);
}

/* Returns whether this is the port of the journal in a cluster with only one journal. Such a journal does not listen on
 * its port. */
static bool needs_no_port(struct doctor *d, const struct doctor_dir *dir, const char *port_key)
{
    struct cluster_survey survey cleanup(cluster_survey_end) = {};
    return strcmp(dir->section, "journal") == 0 && strcmp(port_key, "port") == 0 && doctor_survey(d, &survey) &&
           survey.journal_count.all == 1;
}

static void check_port(struct doctor *d, const struct doctor_dir *dir, const struct config *c, const char *listen_key,
                       const char *port_key)
{
    const char *const *listen = doctor_option(c, dir->section, listen_key);
    const uint32_t *port = doctor_option(c, dir->section, port_key);
    char action[300];
    if (!listen || !port || !*port)
        return;
    int r = try_port(*listen, *port);
    if (r == -EADDRINUSE && !dir->pid && dir->error == -EACCES) {
        doctor_say(d, DOCTOR_WARNING, "run cv doctor as root",
                   "port %" PRIu32 " is in use, and this user cannot see whether by %s", *port, dir->program);
    } else if (r == -EADDRINUSE && !dir->pid) {
        snprintf(action, sizeof(action), "ss -ltnp 'sport = :%" PRIu32 "' names it; stop it, or change %s.%s", *port,
                 dir->section, port_key);
        doctor_say(d, DOCTOR_WRONG, action, "port %" PRIu32 " of %s is taken by another program", *port, dir->program);
    } else if (r == 0 && dir->pid && !needs_no_port(d, dir, port_key)) {
        snprintf(action, sizeof(action), "restart %s: its configuration has changed since it started", dir->program);
        doctor_say(d, DOCTOR_WARNING, action, "%s runs, but does not listen on port %" PRIu32, dir->program, *port);
    } else if (r == -EACCES) {
        snprintf(action, sizeof(action), "choose %s.%s above 1023", dir->section, port_key);
        doctor_say(d, DOCTOR_WRONG, action, "port %" PRIu32 " of %s is root's", *port, dir->program);
    } else if (r < 0 && r != -EADDRINUSE) {
        snprintf(action, sizeof(action), "set %s.%s to an address of this host, or '::' for all", dir->section,
                 listen_key);
        doctor_say(d, DOCTOR_WRONG, action, "%s cannot listen on '%s'", dir->program, *listen);
    }
}

static void check(struct doctor *d, const struct doctor_dir *dir)
{
    const struct config *config;
    if (!dir->first || cli_config(d->cli, &config) < 0)
        return;
    if (dir->error == -EACCES) {
        doctor_say(d, DOCTOR_WARNING, "sudo cv doctor", "not checked for %s: only root sees whether it runs",
                   dir->program);
        return;
    }
    check_port(d, dir, config, "listen", "port");
    check_port(d, dir, config, "http_listen", "http_port");
}

void doctor_check_ports(struct doctor *d)
{
    const struct config *config = doctor_config(d);
    if (!config)
        return;
    if (release_find(d->cli, NULL)) /* cv cannot see the processes of the pod's other containers */
        return doctor_say(d, DOCTOR_OK, NULL, "not checked in a pod");
    doctor_host_dirs(d, config, check);
    if (!d->wrong)
        doctor_say(d, DOCTOR_OK, NULL, "those of this host's daemons are free, or theirs");
}
