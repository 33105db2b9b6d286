/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A small cluster in the process for tests of libcurvine's data path: a master that keeps files, layouts and grants,
 * and workers that keep blocks in sparse files, all over the real rpc. Blocks are 2 MiB (two chunks). What a worker
 * does wrong is asked for with trouble[type]: how many of the next requests of a message type end with error[type].
 */
#pragma once

#include "tests/unit/client/client_rig_master.h"

static inline void rig_worker_start(struct rig *g, unsigned i, bool local)
{
    struct rig_worker *w = &g->workers[i];
    *w = (struct rig_worker){.rig = g, .id = 1000 + i, .local = local};
    for (unsigned k = 0; k < RIG_FILES; k++) {
        char path[160];
        snprintf(path, sizeof(path), "%s/w%u-%u", unit_tempdir(), i, k);
        w->fds[k] = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
        ck_assert_int_ge(w->fds[k], 0);
    }
    struct rpc_server_options o = {.self = {.role = RPC_WORKER, .program = "test"},
                                   .request = rig_worker_request,
                                   .hello = rig_worker_hello,
                                   .one_way = rig_worker_one_way,
                                   .user = w};
    snprintf(w->socket, sizeof(w->socket), "%s/w%u", unit_tempdir(), i);
    char address[160];
    snprintf(address, sizeof(address), "unix:%s/w%u", unit_tempdir(), i);
    ck_assert_int_eq(rpc_server_new(g->loop, &o, &w->server), 0);
    ck_assert_int_eq(rpc_server_listen(w->server, address, 0, 0600), 0);
    ck_assert_int_eq(rpc_server_listen(w->server, "127.0.0.1:0", 0, 0), 0);
    snprintf(w->tcp, sizeof(w->tcp), "127.0.0.1:%u", rpc_server_port(w->server));
}

static inline void rig_start(struct rig *g, unsigned workers, unsigned replicas, bool local)
{
    memset(g, 0, sizeof(*g));
    log_set_level(LOG_LEVEL_ERROR);
    ck_assert_str_ne(boot_id_text(g->boot), "");
    gethostname(g->host, sizeof(g->host) - 1);
    g->worker_count = workers;
    g->replicas = replicas;
    g->map_version = 1;
    snprintf(g->address, sizeof(g->address), "unix:%s/m", unit_tempdir());
    ck_assert_int_eq(loop_new(&(struct loop_options){.name = "rig"}, &g->loop), 0);
    struct rpc_server_options o = {
        .self = {.role = RPC_MASTER, .program = "test"}, .request = rig_master_request, .user = g};
    ck_assert_int_eq(rpc_server_new(g->loop, &o, &g->master), 0);
    ck_assert_int_eq(rpc_server_listen(g->master, g->address, 0, 0600), 0);
    for (unsigned i = 0; i < workers; i++)
        rig_worker_start(g, i, local);
    for (unsigned i = 0; i < RIG_FILES; i++)
        g->files[i] = (struct rig_file){.there = true, .version = 1};
    ck_assert_int_eq(loop_start(g->loop), 0);
}

static inline void rig_stopped(void *arg)
{
    struct rig *g = arg;
    if (g->worker_count == 0)
        loop_stop(g->loop);
    else
        rpc_server_stop(g->workers[--g->worker_count].server, 100, rig_stopped, g);
}

static inline int rig_stop_here(void *arg)
{
    struct rig *g = arg;
    while (g->deaf_count)
        rpc_respond(g->deaf[--g->deaf_count], -CV_STOPPING, 0, NULL, NULL);
    rpc_server_stop(g->master, 100, rig_stopped, g);
    return 0;
}

static inline void rig_stop(struct rig *g)
{
    unsigned n = g->worker_count;
    loop_call(g->loop, rig_stop_here, g);
    loop_join(g->loop);
    rpc_server_free(g->master);
    for (unsigned i = 0; i < n; i++) {
        rpc_server_free(g->workers[i].server);
        for (unsigned k = 0; k < RIG_FILES; k++)
            close(g->workers[i].fds[k]);
        if (g->workers[i].generations) {
            munmap((void *)g->workers[i].generations, BLOCK_GENERATIONS_BYTES);
            close(g->workers[i].generations_fd);
        }
    }
    loop_free(g->loop);
}

static inline struct curvine *rig_client(struct rig *g)
{
    struct curvine *cv;
    ck_assert_int_eq(curvine_open(&(struct curvine_options){.masters = g->address, .timeout_ms = 10000}, &cv), 0);
    return cv;
}

static inline struct curvine_file *rig_open_file(struct curvine *cv, unsigned i, int flags)
{
    struct curvine_request q = {.op = CURVINE_OPEN, .inode = RIG_FIRST_INODE + i, .flags = (uint32_t)flags};
    ck_assert_int_eq(curvine_run(cv, &q), 0);
    ck_assert_ptr_nonnull(q.file);
    return q.file;
}

static inline int rig_truncate_file(struct curvine *cv, unsigned i, uint64_t size)
{
    struct curvine_request q = {
        .op = CURVINE_SETATTR, .inode = RIG_FIRST_INODE + i, .valid = CURVINE_SET_SIZE, .size = size};
    return curvine_run(cv, &q);
}

static inline int rig_flush(struct curvine *cv, struct curvine_file *f)
{
    struct curvine_request q = {.op = CURVINE_FLUSH, .file = f};
    return curvine_run(cv, &q);
}

static inline uint64_t rig_size(struct curvine *cv, unsigned i)
{
    struct curvine_request q = {.op = CURVINE_GETATTR, .inode = RIG_FIRST_INODE + i};
    ck_assert_int_eq(curvine_run(cv, &q), 0);
    return q.attr.size;
}
