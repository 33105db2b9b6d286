/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every daemon and mount checks in with the leader about once a second. It reports its version, its slow operations
 * (base/slow.h) and its refusals. It receives the cluster's settings and whether the cluster is closed. The check-in
 * has a dedicated thread and connection. So it is the same in all four programs, and it works while their other threads
 * are stuck, which is when people raise the log level. Nothing else depends on the check-in. Without a leader, the
 * settings stay as they are.
 */
#pragma once

#include "base/uuid.h"
#include "rpc/rpc_hello.h"
#include "settings/settings.h"

struct check_in_options {
    enum rpc_role role;
    const char *name; /* a worker's address, a mount point; may be NULL */
    uint64_t id;      /* the id of a worker or a journal */
    uint32_t pid;     /* the pid by which users know the daemon; 0: this process's */
    uint32_t feature_level;
    struct uuid cluster; /* the cluster's id; all zero: not known */
    const char *run_dir; /* while cluster.masters is not set, the master whose socket is here is used; may be NULL */
    struct settings *settings; /* receives the cluster's settings; NULL: an internal struct without callbacks does */
    /* Returns when a second certificate of the daemon expires, if that is soon, like auth_ring_certificate_due(). May
     * be NULL. */
    uint64_t (*certificate_due)(void *arg);
    void *arg;
};

/* Calls daemon_run(). While that runs, reports to the leader about once a second, and receives the cluster's
 * settings. */
int check_in_run(struct daemon *d, const struct check_in_options *o);
