/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every daemon and mount checks in with the leader about once a second. It says which version it runs, hands in its
 * slow operations (base/slow.h) and refusals, and gets the cluster's settings and whether it is closed. A thread and a connection of its own do that, so it is
 * the same in all four programs, and it works while their other threads are stuck: that is when people raise the log
 * level. Nothing else depends on it. Without a leader the settings stay as they are.
 */
#pragma once

#include "base/uuid.h"
#include "rpc/rpc_hello.h"
#include "settings/settings.h"

struct check_in_options {
    enum rpc_role role;
    const char *name; /* a worker's address, a mount point; may be NULL */
    uint64_t id;      /* a worker's or a journal's */
    uint32_t pid;     /* by which users know it; 0: this process's */
    uint32_t feature_level;
    struct uuid cluster; /* all zero: not known */
    const char *run_dir; /* while cluster.masters is not set, the master with its socket here is asked; may be NULL */
    struct settings *settings; /* NULL: plain ones */
    /* As auth_ring_certificate_due(), of a second certificate; may be NULL. */
    uint64_t (*certificate_due)(void *arg);
    void *arg;
};

/* daemon_run(), with check-ins meanwhile. */
int check_in_run(struct daemon *d, const struct check_in_options *o);
