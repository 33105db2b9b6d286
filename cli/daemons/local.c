/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and starts the daemons of a local cluster, and finds its mounts and leftover processes (local.h). */
#include "cli/daemons/local.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/error.h"
#include "base/printable.h"
#include "cli/host/process.h"
#include "conf/data_dirs.h"
#include "conf/dir_lock.h"

void local_config(const char *dir, unsigned node, char *out, size_t size)
{
    if (node <= 1)
        snprintf(out, size, "%s/curvine.yaml", dir);
    else
        snprintf(out, size, "%s/curvine-%u.yaml", dir, node);
}

void local_worker_config(const char *dir, unsigned worker, char *out, size_t size)
{
    if (worker <= 1)
        local_config(dir, 1, out, size);
    else
        snprintf(out, size, "%s/worker-%u.yaml", dir, worker);
}

void local_gateway_config(const char *dir, char *out, size_t size)
{
    snprintf(out, size, "%s/gateway.yaml", dir);
}

static unsigned count_configs(const char *dir, unsigned most, typeof(local_config) *name)
{
    char path[LOCAL_DIR_MAX + 32];
    unsigned n = 1;
    for (; n < most; n++) {
        name(dir, n + 1, path, sizeof(path));
        if (access(path, F_OK) < 0)
            break;
    }
    return n;
}

unsigned local_masters(const char *dir)
{
    char path[LOCAL_DIR_MAX + 32];
    snprintf(path, sizeof(path), "%s/" LOCAL_NO_MASTER, dir);
    return access(path, F_OK) == 0 ? 0 : count_configs(dir, LOCAL_MASTERS_MAX, local_config);
}

unsigned local_workers(const char *dir)
{
    return count_configs(dir, LOCAL_WORKERS_MAX, local_worker_config);
}

unsigned local_daemons(const char *dir, struct local_daemon ret[LOCAL_DAEMONS_MAX])
{
    static const char *const kinds[][2] = {{"journal", "cv-journal"}, {"master", "cv-master"}, {"worker", "cv-worker"}};
    unsigned masters = local_masters(dir), workers = local_workers(dir), n = 0;
    for (size_t i = 0; i < array_size(kinds); i++)
        for (unsigned node = 1; node <= (i < 2 ? masters : workers); node++) {
            struct local_daemon *d = &ret[n++];
            *d = (struct local_daemon){.program = kinds[i][1], .node = node};
            snprintf(d->name, sizeof(d->name), node > 1 ? "%s-%u" : "%s", kinds[i][0], node);
        }
    char path[LOCAL_DIR_MAX + 32];
    local_gateway_config(dir, path, sizeof(path));
    if (access(path, F_OK) == 0)
        ret[n++] = (struct local_daemon){"gateway", "cv-gateway", 1};
    return n;
}

/* ---- starting --------------------------------------------------------------------------------------------------- */

/* Returns the pid of the worker that listens on its unix socket, or 0. The lock file cannot identify a worker whose
 * first data directory is gone. */
static pid_t listener_of(const char *dir, const struct local_daemon *d)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct ucred who = {};
    socklen_t size = sizeof(who);
    int fd cleanup(closep) = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int n = snprintf(address.sun_path, sizeof(address.sun_path), "%s/run/%s.sock", dir, d->name);
    if (fd >= 0 && n < (int)sizeof(address.sun_path) && connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0)
        (void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &who, &size);
    return who.pid;
}

struct gateway_search {
    char config[LOCAL_DIR_MAX + 32];
    pid_t pid;
};

static int if_gateway(pid_t pid, const char *const *argv, void *arg)
{
    struct gateway_search *s = arg;
    if (argv[0] && argv[1] && argv[2] && strcmp(argv[2], s->config) == 0 && process_is_program(pid, "cv-gateway"))
        s->pid = pid;
    return !s->pid;
}

/* Finds the gateway by its arguments, because it has no directory to lock. */
static pid_t gateway_pid(const char *dir)
{
    struct gateway_search s = {.pid = 0};
    local_gateway_config(dir, s.config, sizeof(s.config));
    process_each(if_gateway, &s);
    return s.pid;
}

pid_t local_pid(const char *dir, const struct local_daemon *d)
{
    char path[LOCAL_DIR_MAX + 32];
    pid_t holder = 0;
    if (strcmp(d->program, "cv-gateway") == 0)
        return gateway_pid(dir);
    snprintf(path, sizeof(path), "%s/%s", dir, d->name);
    if (dir_lock_holder(path, &holder) <= 0)
        holder = strcmp(d->program, "cv-worker") == 0 ? listener_of(dir, d) : 0;
    return holder && process_is_program(holder, d->program) ? holder : 0;
}

/* Returns whether a worker's data directory inside the cluster's directory is empty. A directory on another disk does
 * not count, because that disk may only be unmounted. */
static bool was_wiped(struct cli *cli, const char *dir, const struct local_daemon *d, const char *config)
{
    struct config *c cleanup(config_free_p) = NULL;
    char folder[LOCAL_DIR_MAX + 32], dirs[PATH_MAX];
    struct stat st;
    snprintf(folder, sizeof(folder), "%s/%s", dir, d->name);
    return strcmp(d->program, "cv-worker") == 0 && data_dir_is_empty(folder) == 1 &&
           (lstat(folder, &st) < 0 || !S_ISLNK(st.st_mode)) && config_new(cli->sections, &c) == 0 &&
           config_load(c, config) == 0 && config_text(c, "worker", "dirs", dirs, sizeof(dirs)) >= 0 &&
           strstr(dirs, folder);
}

int local_start(struct cli *cli, const char *dir, const struct local_daemon *d, uint64_t deadline_ns, pid_t *ret)
{
    char config[LOCAL_DIR_MAX + 32], log[LOCAL_DIR_MAX + 64];
    (strcmp(d->program, "cv-worker") ? local_config : local_worker_config)(dir, d->node, config, sizeof(config));
    if (strcmp(d->program, "cv-gateway") == 0)
        local_gateway_config(dir, config, sizeof(config));
    snprintf(log, sizeof(log), "%s/log/%s.log", dir, d->name);
    const bool wiped = was_wiped(cli, dir, d, config);
    /* The cluster's directory has mode 700. So an account that reaches a socket has been let in by the owner. */
    const char *const argv[] = {d->program,
                                "--config",
                                config,
                                "--set",
                                "cluster.local_group=*",
                                wiped ? "--set" : NULL,
                                "worker.temporary=true",
                                NULL};
    if (wiped)
        print_text(stderr, "%-10s has lost its data, and begins with an empty cache\n", d->name);
    int r = process_start(argv, log, true, deadline_ns, ret);
    if (r == -ECHILD) { /* process_start() has shown the log's last lines, which give the reason */
        print_text(stderr, "cv local up: %s ended while it started; its log: %s\n", d->program, log);
        return CLI_FAILED;
    }
    return r < 0 ? cli_fail(cli, r, NULL, "%s is not ready yet", d->program) : CLI_OK;
}

/* ---- a deleted directory ---- */

/* As realpath(), but the end of the absolute path need not exist. */
static bool resolve(const char *path, char out[PATH_MAX])
{
    char start[PATH_MAX];
    snprintf(start, sizeof(start), "%s", path);
    while (!realpath(*start ? start : "/", out)) {
        char *slash = strrchr(start, '/');
        if (errno != ENOENT || !slash)
            return false;
        *slash = '\0';
    }
    const size_t n = *start ? strlen(out) : 0;
    return snprintf(out + n, PATH_MAX - n, "%s", path + strlen(start)) < (int)(PATH_MAX - n);
}

struct leftover {
    char dir[PATH_MAX];
    const char *program;
    pid_t pid;
};

/* Returns whether the link /proc/PID/NAME leads to the same file as /proc/self/NAME. */
static bool shares_with_us(pid_t pid, const char *name)
{
    char theirs[64], ours[64];
    struct stat a, b;
    snprintf(theirs, sizeof(theirs), "/proc/%d/%s", (int)pid, name);
    snprintf(ours, sizeof(ours), "/proc/self/%s", name);
    return stat(theirs, &a) == 0 && stat(ours, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

/* Notes a process if it is a daemon of this cluster whose configuration file was deleted. It must share our mount
 * namespace and root, because a container may have another cluster at the same path. */
static int if_left_over(pid_t pid, const char *const *argv, void *arg)
{
    struct leftover *l = arg;
    char config[PATH_MAX];
    if (!argv[1] || strcmp(argv[1], "--config") != 0 || !argv[2] || *argv[2] != '/' ||
        !process_is_program(pid, l->program) || !resolve(argv[2], config))
        return true;
    *strrchr(config, '/') = '\0';
    if (strcmp(config, l->dir) == 0 && access(argv[2], F_OK) < 0 && shares_with_us(pid, "ns/mnt") &&
        shares_with_us(pid, "root"))
        l->pid = pid;
    return !l->pid;
}

static pid_t find_leftover(const char *dir, const char *program)
{
    struct leftover l = {.program = program};
    if (resolve(dir, l.dir))
        process_each(if_left_over, &l);
    return l.pid;
}

int local_stop_leftovers(struct cli *cli, const char *dir, uint64_t deadline_ns, unsigned *ret_count)
{
    static const char *const programs[] = {"cv-gateway", "cv-worker", "cv-master", "cv-journal"};
    unsigned count = 0;
    for (size_t i = 0; i < array_size(programs); i++)
        for (pid_t pid; (pid = find_leftover(dir, programs[i])); count++) {
            const int r = process_stop(pid, deadline_ns);
            if (r < 0)
                return cli_fail(cli, r, "kill it: its directory was deleted", "stop %s (pid %d)", programs[i],
                                (int)pid);
            print_text(stderr, "%-10s stopped: its directory was deleted\n", programs[i] + strlen("cv-"));
        }
    *ret_count = count;
    return CLI_OK;
}

/* ---- mounts ----------------------------------------------------------------------------------------------------- */

struct of_cluster {
    char config[PATH_MAX];
    int (*each)(const struct host_mount *m, pid_t pid, void *arg);
    void *arg;
};

static int if_of_cluster(const struct host_mount *m, void *arg)
{
    struct of_cluster *c = arg;
    char config[PATH_MAX];
    pid_t pid = m->ours ? mounts_server(m->point, NULL, config, sizeof(config)) : 0;
    return pid && strcmp(config, c->config) == 0 ? c->each(m, pid, c->arg) : 0;
}

int local_each_mount(const char *dir, int (*each)(const struct host_mount *m, pid_t pid, void *arg), void *arg)
{
    struct of_cluster c = {.each = each, .arg = arg};
    char config[LOCAL_DIR_MAX + 32];
    snprintf(config, sizeof(config), "%s/curvine.yaml", dir);
    return resolve(config, c.config) ? mounts_each(if_of_cluster, &c) : 0;
}

struct serving {
    char config[PATH_MAX], *point;
    size_t size;
    pid_t pid;
};

static int if_serves(pid_t pid, const char *const *argv, void *arg)
{
    struct serving *s = arg;
    struct host_mount m;
    const char *name = strrchr(argv[0], '/'), *config = "", *point = "";
    if (strcmp(name ? name + 1 : argv[0], "cv-fuse") != 0)
        return true;
    for (unsigned i = 1; argv[i]; i++) {
        if (strcmp(argv[i], "--config") == 0 && argv[i + 1])
            config = argv[i + 1];
        point = argv[i];
    }
    if (strcmp(config, s->config) != 0 || mounts_find(point, &m) == 0)
        return true;
    s->pid = pid;
    snprintf(s->point, s->size, "%s", point);
    return false;
}

pid_t local_hidden_mount(const char *dir, char *point, size_t size)
{
    struct serving s = {.point = point, .size = size};
    char config[LOCAL_DIR_MAX + 32];
    snprintf(config, sizeof(config), "%s/curvine.yaml", dir);
    if (resolve(config, s.config))
        process_each(if_serves, &s);
    return s.pid;
}
