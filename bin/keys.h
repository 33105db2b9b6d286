/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a daemon's keys and other secrets, before it makes or accepts a connection. */
#pragma once

#include "auth/auth_ring.h"
#include "base/crash.h"
#include "conf/daemon.h"

/* Loads the daemon's keys. Returns an exit status. */
static inline int daemon_open_keys(const struct daemon *d, const char *data_dir)
{
    const struct auth_ring_options o = {
        .config = daemon_config(d), .config_path = daemon_config_path(d), .data_dir = data_dir};
    crash_dump_no_memory();
    return auth_process_open(&o) < 0 ? DAEMON_USAGE : DAEMON_OK;
}
