/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a daemon's keys and other secrets, before it makes or accepts a connection. */
#pragma once

#include <grp.h>

#include "auth/auth_ring.h"
#include "base/os/crash.h"
#include "base/log.h"
#include "conf/common_options.h"
#include "conf/daemon.h"

/* Looks up cluster.local_group. A daemon does that only when it starts, because a name service may hang later. */
static inline struct auth_group daemon_local_group(const struct daemon *d)
{
    const char *name = config_options(daemon_config(d), cluster)->local_group;
    char *end;
    const unsigned long number = strtoul(name, &end, 10);
    if (strcmp(name, "*") == 0)
        return (struct auth_group){.kind = GROUP_EVERYBODY};
    if (*name && !*end && number < (gid_t)-1)
        return (struct auth_group){GROUP_BY_ID, (gid_t)number};
    const struct group *group = getgrnam(name);
    if (!group && *name)
        log_info("this host has no group '%s' (cluster.local_group), so other accounts need a key", name);
    return group ? (struct auth_group){GROUP_BY_ID, group->gr_gid} : (struct auth_group){.kind = GROUP_EMPTY};
}

/* Loads the daemon's keys. Returns an exit status. */
static inline int daemon_open_keys(const struct daemon *d, const char *data_dir)
{
    const struct auth_ring_options o = {.config = daemon_config(d),
                                        .config_path = daemon_config_path(d),
                                        .data_dir = data_dir,
                                        .local_group = data_dir ? daemon_local_group(d) : (struct auth_group){}};
    crash_dump_no_memory();
    return auth_process_open(&o) < 0 ? DAEMON_USAGE : DAEMON_OK;
}
