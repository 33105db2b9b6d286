/* SPDX-License-Identifier: Apache-2.0 */
/* Starts a local cluster. It sets up a new one, starts the stopped daemons, and waits until the cluster serves. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/daemons/local.h"
#include "cli/host/process.h"
#include "cli/rpc/connect.h"
#include "client/rpc/cluster_map.h"
#include "conf/program.h"

#define UP_MS       60000
#define REGISTER_MS 5000 /* how long to wait for the workers to register; the next command may need them */

static int start_all(struct cli *cli, const char *dir)
{
    uint64_t until = clock_ns() + cli_timeout_ms(cli, UP_MS) * NS_PER_MS;
    struct local_daemon daemons[LOCAL_DAEMONS_MAX];
    unsigned n = local_daemons(dir, daemons);
    for (const struct local_daemon *d = daemons; d < daemons + n; d++) {
        pid_t pid = local_pid(dir, d);
        uint64_t start = clock_ns();
        if (pid) {
            print_text(stderr, "%-10s runs already (pid %d)\n", d->name, (int)pid);
            continue;
        }
        int status = local_start(cli, dir, d, until, &pid);
        if (status != CLI_OK)
            return status;
        print_text(stderr, "%-10s ready after %llu ms (pid %d)\n", d->name,
                   (unsigned long long)((clock_ns() - start) / NS_PER_MS), (int)pid);
    }
    return CLI_OK;
}

/* Makes the user the owner of the namespace's root directory, which belongs to root in a new namespace. The masters
 * allow that, because the user who runs the daemons may act as root. */
static int chown_root(struct cli *cli, struct curvine *cv)
{
    static const struct curvine_caller root = {};
    struct curvine_attr attr;
    int r = geteuid() == 0 ? 0 : curvine_stat(cv, "/", 0, &attr);
    /* A key that may not read the root was issued by this cluster. So the namespace is not new, and stays as it is. */
    if (geteuid() == 0 || r == -CV_KEY_TOO_WEAK || (r == 0 && attr.uid != 0))
        return CLI_OK;
    struct curvine_request q = {.op = CURVINE_SETATTR,
                                .caller = &root,
                                .inode = CURVINE_ROOT,
                                .valid = CURVINE_SET_UID | CURVINE_SET_GID,
                                .uid = geteuid(),
                                .gid = getegid()};
    if (r == 0)
        r = curvine_run(cv, &q);
    curvine_request_free(&q);
    return r < 0 ? cli_fail(cli, r, NULL, "give you the root of the namespace") : CLI_OK;
}

static bool lacks_worker(struct curvine *cv, unsigned workers)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    unsigned up = 0;
    if (cluster_map_get(cv, &map) < 0)
        return false;
    for (unsigned w = 0; w < map.count; w++)
        up += map.workers[w].up;
    return up < workers || map.count - cluster_awaited(&map) < workers;
}

/* Prints the capacity of the workers, which each reports when it registers. */
static void say_capacity(struct curvine *cv, unsigned workers)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    uint64_t capacity = 0;
    char size[32];
    if (cluster_map_get(cv, &map) < 0)
        return;
    for (const struct rec_worker *w = map.workers; w < map.workers + map.count; w++)
        if (w->up && !w->awaited && w->capacity) {
            capacity += w->capacity;
            workers -= workers > 0;
        }
    if (!workers)
        print_text(stderr, "the cache holds %s\n", format_size(capacity, size, sizeof(size)));
}

/* Checks with a request that the cluster serves. The daemons' readiness does not show that, since a daemon reports it
 * as soon as it listens. */
static int check_serves(struct cli *cli, const char *dir)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    cli->dir = dir;
    int status = cli_connect(cli, &cv);
    for (uint64_t until_ms = clock_ms() + REGISTER_MS;
         status == CLI_OK && clock_ms() < until_ms && lacks_worker(cv, local_workers(dir));)
        nanosleep(&(struct timespec){.tv_nsec = 10 * NS_PER_MS}, NULL);
    if (status == CLI_OK) {
        say_capacity(cv, local_workers(dir));
        return chown_root(cli, cv);
    }
    struct local_daemon daemons[LOCAL_DAEMONS_MAX];
    unsigned n = local_daemons(dir, daemons);
    for (const struct local_daemon *d = daemons; d < daemons + n; d++) {
        char log[4200];
        snprintf(log, sizeof(log), "%s/log/%.23s.log", dir, d->name);
        process_show_log(log);
    }
    return status;
}

static int check_installed(struct cli *cli)
{
    static const char *const programs[] = {"cv-journal", "cv-master", "cv-worker"};
    char version[256];
    for (size_t i = 0; i < array_size(programs); i++)
        if (program_capture((const char *const[]){programs[i], "--version", NULL}, "/", version, sizeof(version)) ==
            -ENOENT)
            return cli_fail(cli, -ENOENT, "install the packages curvine-journal, curvine-master and curvine-worker",
                            "run %s", programs[i]);
    return CLI_OK;
}

uint64_t local_capacity(struct cli *cli, const char *dir)
{
    struct config *c cleanup(config_free_p) = NULL;
    char path[4200], dirs[PATH_MAX];
    local_config(dir, 1, path, sizeof(path));
    if (config_new(cli->sections, &c) < 0 || config_load(c, path) < 0 ||
        config_text(c, "worker", "dirs", dirs, sizeof(dirs)) < 0 || !strstr(dirs, "[SSD:"))
        return 0;
    char *size = strstr(dirs, "[SSD:") + strlen("[SSD:");
    uint64_t bytes;
    return parse_size(strsep(&size, "]"), &bytes) == 0 ? bytes : 0;
}

int local_check_capacity(struct cli *cli, const char *dir, uint64_t capacity)
{
    return !config_local_is_set_up(dir) || local_capacity(cli, dir) >> 20 == capacity >> 20
               ? CLI_OK
               : cli_usage(cli, "the cluster in '%s' is there: its capacity is worker.dirs in %s/curvine.yaml", dir,
                           dir);
}

int local_up(struct cli *cli, const char *dir, struct local_size size, bool gateway)
{
    int status = CLI_OK;
    if (!config_local_is_set_up(dir)) {
        if (strchr(dir, ','))
            return cli_usage(cli, "'%s': lists of masters have commas between them, so its name cannot have one", dir);
        const uint64_t until = clock_ns() + cli_timeout_ms(cli, UP_MS) * NS_PER_MS;
        unsigned stopped;
        if ((status = check_installed(cli) ?: local_stop_leftovers(cli, dir, until, &stopped)) != CLI_OK)
            return status;
        print_text(stderr, "setting up a cluster in %s\n", dir);
        status = local_set_up(cli, dir, size);
    }
    if (status == CLI_OK && gateway)
        status = local_add_gateway(cli, dir);
    if (status == CLI_OK)
        status = start_all(cli, dir);
    return status == CLI_OK ? check_serves(cli, dir) : status;
}
