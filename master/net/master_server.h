/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The master's network side: event loops, one for each spare core, that listen on TCP and on a unix socket. The
 * requests of one loop iteration are handled together under one read lock:
 *
 *      read      -> meta_read on the loop                 --> respond when its batches are safe
 *      mutation  -> meta_prepare on the loop --> applier  --> respond when the applier returns it
 *      unknown names      -> the thread ufs queries the store; then retry
 *      rows not in memory -> read the database's cache at once, or else the disk on a file thread; then retry
 *
 * A client with a key names its user, within the key's rights (auth/auth_rights.def). Without a key, on the unix
 * socket, the kernel names the user. Root and this daemon's user may then act for others, as a mount does. Everybody
 * else acts only for themselves.
 */
#pragma once

#include <stdint.h>

#include "base/uuid.h"
#include "conf/metrics.h"
#include "master/apply/master_applier.h"
#include "master/core/master_core.h"
#include "master/core/master_options.h"

struct master_server;
struct master_sessions;
struct top;
struct master_workers;
struct master_ufs;
struct master_import;

struct master_server_options {
    const struct master_options *options; /* listen, port, threads, connections, sessions; borrowed */
    const char *socket;                   /* path of the unix socket; NULL: none */
    struct uuid cluster;
    uint64_t master;         /* the random id of the master's data directory */
    struct metrics *metrics; /* may be NULL */
    uint32_t io_backend;     /* enum loop_backend */
    struct master_sessions *sessions;
    struct master_lock_waits *lock_waits; /* set by the server */
    struct master_peers *peers;           /* set by the server */
    struct master_process_list *process_list;
    struct master_audit *audit;
    struct master_history *history;
    struct top *top;
    struct master_workers *workers;
    struct master_ufs *ufs;
    struct master_writeback *writeback;
    struct master_import *import;
    struct master_costs *costs;
    struct master_lost *lost;
    struct master_repair *repair;
    struct master_watch *watch;
    /* Fills in the response to cluster_status, on any loop. Its strings are stored in texts. */
    void (*status)(void *arg, struct msg_cluster_status_response *ret, struct buf *texts);
    void *arg;
};

/* Creates the loops and their RPC servers, and registers them with the applier, which must not run yet. Errors:
 * -ENOMEM; those of the loops. */
int master_server_new(struct master_core *core, struct master_applier *applier,
                      const struct master_server_options *options, struct master_server **ret);

/* Frees the server. Call it after master_server_end(), or if the server never started. Accepts NULL. */
struct master_server *master_server_free(struct master_server *s);
DEFINE_CLEANUP(struct master_server *, master_server_free)

/* Listens, and starts the loops. Errors: -EADDRINUSE, -EADDRNOTAVAIL, -EACCES, ... (logged) */
int master_server_start(struct master_server *s);

/* Begins the stop, and refuses new connections and requests. A connection is closed when its requests have their
 * responses, or after grace_ms. The applier must still run. Stop it next, so that it returns its requests. */
void master_server_stop(struct master_server *s, uint32_t grace_ms);

/* Waits for all responses, and ends the loops. The applier must have stopped. */
void master_server_end(struct master_server *s);

/* Returns the TCP port, which the kernel chooses if the option is 0. */
uint16_t master_server_port(const struct master_server *s);

struct master_gauges;
/* The server's gauges. Any thread may read them, and they are approximate. */
void master_server_gauges(struct master_server *s, struct master_gauges *g);
