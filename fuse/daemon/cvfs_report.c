/* SPDX-License-Identifier: Apache-2.0 */
/* Reports a mount's figures to the leader, and on its unix socket: see cvfs_report.h. */
#include "fuse/daemon/cvfs_report.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "client/session/client_report.h"
#include "fuse/cvfs_metrics.h"
#include "rpc/rpc_supervisor.h"

#define PAUSE_US 10000 /* the pause after each response, which bounds the time that other users' queries take */

struct cvfs_report {
    struct client_report_mount mount;
    struct cvfs *fs;
    struct curvine *client;
    struct metrics *metrics;
    const char *path;
    uint64_t started_ns;
    int fd;
    pthread_t thread;
    _Atomic bool serving;
};

static void add_rows(const struct client_report_mount *m, struct reporter *r)
{
    const struct cvfs_report *p = container_of(m, struct cvfs_report, mount);
    struct cvfs_metrics *sums cleanup(freep) = metrics_sum(p->metrics, &cvfs_metric_set);
    for (unsigned op = 0; sums && op < CVFS_OP_COUNT; op++)
        reporter_op(r, LAYER_MOUNT, cvfs_op_names[op], &sums->op_ns[op],
                    op != CVFS_OP_SETLKW); /* SETLKW waits for other programs, so its time is no latency */
}

static void add_cells(const struct client_report_mount *m, struct reporter *r)
{
    const struct cvfs_report *p = container_of(m, struct cvfs_report, mount);
    struct cvfs_gauges gauges;
    metrics_gauges(p->metrics, &cvfs_metric_set, &gauges);
    rows_number(&r->rows, F_queue, (uint64_t)gauges.requests);
    rows_number(&r->rows, F_wait, cvfs_longest_wait_ns(p->fs) / NS_PER_MS);
    rows_text(&r->rows, F_path, text_of(p->path));
}

static void respond(const struct cvfs_report *p, int fd)
{
    struct reporter r cleanup(reporter_fini);
    reporter_init(&r, p->started_ns);
    reporter_begin(&r);
    client_report_figures(p->client, &r);
    (void)send(fd, r.rows.bytes.p, r.rows.bytes.n, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void *serve(void *arg)
{
    struct cvfs_report *p = arg;
    while (p->serving) {
        int fd = accept4(p->fd, NULL, NULL, SOCK_CLOEXEC);
        if (fd >= 0) {
            respond(p, fd);
            close(fd);
        }
        if (p->serving)
            usleep(PAUSE_US);
    }
    return NULL;
}

int cvfs_report_listen(void)
{
    char name[64];
    snprintf(name, sizeof(name), "@" REPORT_SOCKET, getpid());
    return supervisor_listen(name);
}

static int start_serving(struct cvfs_report *p)
{
    if (p->fd < 0)
        return p->fd;
    p->serving = true;
    int r = thread_spawn("report", 0, serve, p, &p->thread);
    p->serving = r == 0;
    return r;
}

struct cvfs_report *cvfs_report_start(struct cvfs *fs, struct curvine *client, struct metrics *metrics,
                                      const char *path, int fd)
{
    struct cvfs_report *p = malloc(sizeof(*p));
    if (!p)
        return NULL;
    *p = (struct cvfs_report){{add_rows, add_cells}, fs, client, metrics, path, clock_ns(), .fd = fd};
    reporter_keep_log();
    client_report_set_mount(client, &p->mount);
    int r = start_serving(p);
    if (r < 0)
        log_warn(r, "open the socket for cv stats and cv profile, ignoring");
    return p;
}

struct cvfs_report *cvfs_report_stop(struct cvfs_report *p)
{
    if (!p)
        return NULL;
    if (atomic_exchange(&p->serving, false)) {
        shutdown(p->fd, SHUT_RDWR); /* wakes accept4() */
        pthread_join(p->thread, NULL);
    }
    closep(&p->fd);
    client_report_set_mount(p->client, NULL);
    free(p);
    return NULL;
}
