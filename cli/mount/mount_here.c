/* SPDX-License-Identifier: Apache-2.0 */
/* Mounts a path of the namespace on this host: checks the mount point, and starts cv-fuse (mount.h). */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include "auth/auth_ring.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/os/mount_probe.h"
#include "base/printable.h"
#include "cli/daemons/local.h"
#include "cli/host/mounts.h"
#include "cli/host/process.h"
#include "cli/mount/launch.h"
#include "cli/mount/mount.h"
#include "cli/mount/mount_state.h"
#include "cli/rpc/connect.h"

#define READY_MS     30000
#define PROBE_MS     2000 /* a mount that takes longer to respond is slow, not dead */
#define DYING_MS     200
#define DYING_CHECKS 5
#define RETRY_S      3

/* ---- the command line of cv-fuse ---- */

/* Makes the key file's path absolute, because cv-fuse starts in the root directory. Symlinks stay, since a rotation
 * may point them elsewhere. */
static int make_key_file_absolute(void)
{
    const char *file = getenv("CURVINE_KEY_FILE");
    char here[PATH_MAX], whole[2 * PATH_MAX];
    if (!file || !*file || *file == '/' || strcmp(file, AUTH_NO_KEY) == 0)
        return 0;
    if (!getcwd(here, sizeof(here)))
        return -errno;
    snprintf(whole, sizeof(whole), "%s/%s", here, file);
    return setenv("CURVINE_KEY_FILE", whole, 1) < 0 ? -errno : 0;
}

/* Builds the command line and environment for the mount's cv-fuse (launch.h). Returns an exit status. */
static int launch_of(struct cli *cli, const struct host_mounting *m, const char *point, struct buf *ret)
{
    char config[PATH_MAX], masters[4096], path[4096], kernel[600];
    const char *argv[LAUNCH_ARGUMENTS_MAX], *file = cli_config_path(cli);
    unsigned n = 0;
    argv[n++] = "cv-fuse";
    if (file) {
        if (!realpath(file, config))
            return cli_fail(cli, -errno, NULL, "configuration '%s'", file);
        argv[n++] = "--config";
        argv[n++] = config;
    }
    if (cli->masters) {
        snprintf(masters, sizeof(masters), "cluster.masters=%s", cli->masters);
        argv[n++] = "--set";
        argv[n++] = masters;
    }
    for (uint32_t i = 0; i < cli->n_sets && n < LAUNCH_ARGUMENTS_MAX - 2 * MOUNT_SETS_MAX - 10; i++) {
        argv[n++] = "--set";
        argv[n++] = cli->sets[i];
    }
    if (m->options->allow_other) {
        argv[n++] = "--set";
        argv[n++] = "fuse.allow_other=true";
    }
    if (m->options->over) {
        argv[n++] = "--set";
        argv[n++] = "fuse.nonempty=true";
    }
    for (unsigned i = 0; i < m->options->n_sets; i++) {
        argv[n++] = "--set";
        argv[n++] = m->options->sets[i];
    }
    if (m->options->kernel[0]) {
        snprintf(kernel, sizeof(kernel), "fuse.mount_options=%s", m->options->kernel);
        argv[n++] = "--set";
        argv[n++] = kernel;
    }
    snprintf(path, sizeof(path), ":%s", m->path);
    argv[n++] = path;
    argv[n++] = point;
    argv[n] = NULL;
    int r = make_key_file_absolute();
    if (r < 0)
        return cli_fail(cli, r, NULL, "find the file $CURVINE_KEY_FILE");
    r = launch_make(argv, ret);
    return r < 0 ? cli_fail(cli, r, NULL, "mount :%s", m->path) : CLI_OK;
}

/* ---- checks before mounting ------------------------------------------------------------------------------------- */

static bool is_empty(const char *dir)
{
    DIR *d = opendir(dir);
    bool empty = true;
    for (struct dirent *e; d && empty && (e = readdir(d));)
        empty = strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0;
    if (d)
        closedir(d);
    return empty;
}

static bool in_path(const char *program)
{
    const char *path = getenv("PATH");
    char *copy cleanup(freep) = strdup(path ? path : "/usr/bin:/bin"), *save, file[4096];
    for (char *dir = copy ? strtok_r(copy, ":", &save) : NULL; dir; dir = strtok_r(NULL, ":", &save)) {
        snprintf(file, sizeof(file), "%s/%s", dir, program);
        if (access(file, X_OK) == 0)
            return true;
    }
    return false;
}

static int host_check(struct cli *cli)
{
    if (access("/dev/fuse", F_OK) < 0)
        return cli_fail(
            cli, -errno, "modprobe fuse; in a container: run it with --device /dev/fuse --cap-add SYS_ADMIN",
            "this host has no /dev/fuse, so nothing can be mounted; cv fs, the SDKs and the gateway work without");
    if (access("/dev/fuse", R_OK | W_OK) < 0)
        return cli_fail(cli, -errno, "chmod 666 /dev/fuse, its usual mode, or ask your administrator", "/dev/fuse");
    if (geteuid() != 0 && !in_path("fusermount3"))
        return cli_fail(cli, -ENOENT, "install fuse3 (apt install fuse3, dnf install fuse3)",
                        "mounting without being root takes fusermount3");
    return CLI_OK;
}

/* Returns whether an automounter (x-systemd.automount in fstab) waits at this directory for our mount. The kernel then
 * blocks every access to the directory, except from the automounter's process group. cv is in that group, and cv-fuse
 * must stay in it. */
static bool is_awaited(const char *point)
{
    struct host_mount there;
    return mounts_find(point, &there) == 0 && strcmp(there.type, "autofs") == 0;
}

/* Returns whether the mount has lost its server. It checks several times, because a daemon serves for another moment
 * after its supervisor was killed. */
static bool is_dead(const char *point)
{
    int r = mount_probe(point, PROBE_MS);
    for (unsigned i = 0; i < DYING_CHECKS && r != -ENOTCONN; i++) {
        nanosleep(&(struct timespec){.tv_nsec = DYING_MS * NS_PER_MS}, NULL);
        r = mount_probe(point, PROBE_MS);
        if (r == -ETIMEDOUT || (r == 0 && mounts_server(point, NULL, NULL, 0)))
            break;
    }
    return r == -ENOTCONN;
}

/* Checks a mount point that already has a mount. A mount whose cv-fuse has died is accepted, because the new cv-fuse
 * removes it. So is a running mount with the same command line. */
static int check_mounted(struct cli *cli, struct host_mounting *m, const struct host_mount *there, const char *point)
{
    struct buf launch cleanup(buf_fini) = {};
    pid_t pid = there->ours ? mounts_server(point, NULL, NULL, 0) : 0;
    if (there->ours && is_dead(point)) {
        print_text(stderr, "the cv-fuse of '%s' died: mounting it again\n", point);
        return CLI_OK;
    }
    if (pid && launch_of(cli, m, point, &launch) == CLI_OK && launch_has_started(&launch, pid)) {
        m->server = pid;
        return CLI_OK;
    }
    print_text(stderr, "cv mount: '%s' is busy: %s is mounted there (%s)", point, there->source, there->type);
    fprintf(stderr, pid ? ", served by cv-fuse, pid %d, with another path, cluster, key or options\n" : "\n", (int)pid);
    cli_say(cli, "  try: another directory, or cv umount %s\n", SHELL(point));
    return CLI_FAILED;
}

int mount_point_check(struct cli *cli, struct host_mounting *m, char *out, size_t size)
{
    struct host_mount there;
    struct stat st;
    int status = host_check(cli);
    if (status != CLI_OK)
        return status;
    int r = mounts_absolute(m->point, out, size);
    if (r == -ENOENT) {
        char hint[4200];
        snprintf(hint, sizeof(hint), "make it first: mkdir -p %s; to attach without a mount: cv mount URI :/PATH",
                 SHELL(m->point));
        return cli_fail(cli, r, hint, "mount point '%s'", m->point);
    }
    if (r < 0)
        return cli_fail(cli, r, NULL, "mount point '%s'", m->point);
    bool awaited = is_awaited(out);
    if (!awaited && mounts_find(out, &there) == 0)
        return check_mounted(cli, m, &there, out);
    if (stat(out, &st) < 0)
        return cli_fail(cli, -errno, NULL, "mount point '%s'", out);
    if (!S_ISDIR(st.st_mode))
        return cli_fail(cli, -ENOTDIR, NULL, "mount point '%s'", out);
    if (!m->options->over && !awaited && !is_empty(out))
        return cli_fail(cli, -ENOTEMPTY, "an empty directory; --over hides the files of this one while it is mounted",
                        "mount point '%s'", out);
    if (geteuid() != 0 && st.st_uid != geteuid())
        return cli_fail(cli, -EPERM, "use your own directory, or be root", "mount point '%s' is another user's", out);
    return CLI_OK;
}

/* Makes the unmounted directory refuse writes, with mode 0 and the immutable flag. The service cv-fuse@ covers the
 * directory with a tmpfs instead. A mount unit cannot do that: systemd would take any mount at its path for the unit,
 * and start the jobs that need it. The mode and flag persist, so they also protect the directory from the first moment
 * of the next boot. */
static int lock_directory(const char *point)
{
    int fd cleanup(closep) = open(point, O_RDONLY | O_DIRECTORY | O_CLOEXEC), flags = 0;
    if (fd < 0)
        return -errno;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 && flags & FS_IMMUTABLE_FL)
        return 0;
    flags |= FS_IMMUTABLE_FL;
    return fchmod(fd, 0) < 0 || ioctl(fd, FS_IOC_SETFLAGS, &flags) < 0 ? -errno : 0;
}

int mount_await_cluster(struct cli *cli, const struct host_mounting *m, const char *point, struct curvine **ret)
{
    struct host_mount there;
    const bool is_bare = geteuid() == 0 && !m->options->over && mounts_find(point, &there) < 0;
    const int r = is_bare ? lock_directory(point) : 0;
    if (r < 0)
        cli_say(cli, "cv mount: cannot make '%s' immutable: %s. Root can write to it while nothing is mounted there\n",
                point, cv_error_text(r));
    int status;
    /* Retry even after a refusal, which may be transient: at boot, the clock may not be set yet. */
    while ((status = cli_connect(cli, ret)) != CLI_OK && status != CLI_USAGE)
        sleep(RETRY_S);
    return status;
}

/* ---- mounting --------------------------------------------------------------------------------------------------- */

static int make_dirs(const char *path)
{
    char part[4096];
    for (const char *p = path + 1;; p++)
        if (*p == '/' || !*p) {
            snprintf(part, sizeof(part), "%.*s", (int)(p - path), path);
            if (mkdir(part, 0700) < 0 && errno != EEXIST)
                return -errno;
            if (!*p)
                return 0;
        }
}

/* Builds the path of a mount's log, "…/fuse-mnt-d.log": beside the logs of a local cluster, or else in this user's
 * log directory. */
static int log_path(struct cli *cli, const char *point, char *out, size_t size)
{
    char dir[3000], local[LOCAL_DIR_MAX + 1];
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
    if (cli_is_local(cli, local, sizeof(local)))
        snprintf(dir, sizeof(dir), "%s/log", local);
    else if (geteuid() == 0)
        snprintf(dir, sizeof(dir), "/var/log/curvine");
    else if (state && state[0] == '/')
        snprintf(dir, sizeof(dir), "%s/curvine", state);
    else
        snprintf(dir, sizeof(dir), "%s/.local/state/curvine", home && home[0] == '/' ? home : "/tmp");
    int r = make_dirs(dir);
    int n = snprintf(out, size, "%s/fuse%.200s.log", dir, strlen(point) > 200 ? point + strlen(point) - 200 : point);
    for (char *p = out + strlen(dir) + 1; n < (int)size && *p; p++)
        if (*p == '/')
            *p = '-';
    return r < 0 ? r : n >= (int)size ? -ENAMETOOLONG : 0;
}

/* Starts cv-fuse, and waits until it serves. Returns an exit status. */
static int start(struct cli *cli, const char *const *argv, const char *path, const char *point)
{
    char log[4096];
    pid_t pid;
    int r = log_path(cli, point, log, sizeof(log));
    if (r < 0)
        return cli_fail(cli, r, NULL, "log file '%s'", log);
    r = process_start(argv, log, !is_awaited(point), clock_ns() + cli_timeout_ms(cli, READY_MS) * NS_PER_MS, &pid);
    if (r == -CV_DEADLINE)
        return cli_fail(cli, r, "it is still trying; see its log, or end it: cv umount --force DIR",
                        "cv-fuse does not serve '%s' yet", point);
    if (r < 0)
        return cli_fail(cli, r, NULL, "cv-fuse ended while it mounted :%s at '%s'", path, point);
    /* cv local up prints to stderr, because a shell may evaluate its stdout. */
    if (cli->form == OUT_TABLE)
        print_text(cli->command == cli_command_named("local up") ? stderr : stdout,
                   "mounted :%s at %s (pid %d, log %s)\n", path, point, (int)pid, log);
    return CLI_OK;
}

static int keep_mount(struct cli *cli, const struct host_mounting *m, const char *point)
{
    const char *trouble = mount_trouble(point, mount_patience_ms(cli));
    if (trouble) {
        cli_say(cli,
                "cv mount: :%s is mounted at '%s' already, but: %s\n  try: cv umount %s, then repeat this command\n",
                m->path, point, trouble, SHELL(point));
        return CLI_FAILED;
    }
    if (cli->form == OUT_TABLE)
        print_text(stdout, ":%s is mounted at %s already (pid %d)\n", m->path, point, (int)m->server);
    return CLI_OK;
}

int mount_here(struct cli *cli, const struct host_mounting *m, const char *point)
{
    struct buf launch cleanup(buf_fini) = {};
    const char *argv[LAUNCH_ARGUMENTS_MAX];
    char dir[LOCAL_DIR_MAX + 1];
    if (m->server)
        return keep_mount(cli, m, point);
    int status = launch_of(cli, m, point, &launch);
    if (status != CLI_OK)
        return status;
    launch_arguments(&launch, argv);
    if ((status = start(cli, argv, m->path, point)) != CLI_OK)
        return status;
    const int r = m->lasts && cli_is_local(cli, dir, sizeof(dir)) ? launch_remember(dir, point, &launch) : 0;
    if (r < 0)
        cli_say(cli, "cv local up --mounts will not bring it back: cannot write to %s/mounts: %s\n", dir,
                cv_error_text(r));
    if (m->lasts && geteuid() == 0 && !m->options->allow_other && cli->form == OUT_TABLE && isatty(STDERR_FILENO))
        cli_say(cli, "unless fuse.allow_other is set, only root can use it: --allow-other lets all users in\n");
    return CLI_OK;
}

struct restoring {
    struct cli *cli;
    bool only_prints;
    int status;
};

static void restore(const struct buf *launch, void *arg)
{
    struct restoring *x = arg;
    struct host_mount there;
    const char *argv[LAUNCH_ARGUMENTS_MAX], *point = launch_arguments(launch, argv), *path = NULL;
    for (unsigned i = 1; point && argv[i + 1]; i++)
        path = argv[i] + 1;
    const bool is_taken = point && mounts_find(point, &there) == 0;
    if (is_taken && there.ours && mounts_server(point, NULL, NULL, 0))
        return;
    if (x->only_prints && point)
        cli_say(x->cli, "%s is not mounted: cv local up --mounts brings it back, cv umount forgets it\n", point);
    if (x->only_prints)
        return;
    const int r = !point ? -CV_BAD_FORMAT : is_taken && !there.ours ? -EBUSY : launch_set_variables(launch);
    const int status = r < 0 ? cli_fail(x->cli, r, NULL, "bring back the mount %s",
                                        point ?: "of a file in the cluster's folder mounts")
                             : start(x->cli, argv, path, point);
    x->status = x->status ?: status;
}

int mounts_restore(struct cli *cli, const char *dir, bool only_prints)
{
    struct restoring x = {cli, only_prints};
    struct buf own cleanup(buf_fini) = {};
    int r = launch_make((const char *const[]){NULL}, &own);
    if (r == 0) {
        const int restored = launch_each(dir, restore, &x);
        r = launch_set_variables(&own) ?: restored;
    }
    return r < 0 && !only_prints ? cli_fail(cli, r, NULL, "read the mounts in %s/mounts", dir) : x.status;
}

int mount_change(struct cli *cli, const struct host_mounting *m)
{
    char point[4096], options[600];
    struct host_mount there;
    int r = mounts_absolute(m->point, point, sizeof(point));
    if (r == 0)
        r = mounts_find(point, &there);
    if (r < 0 || !there.ours)
        return cli_fail(cli, r < 0 ? r : -EINVAL, "cv mount lists what is mounted", "'%s' is not a Curvine mount",
                        m->point);
    /* nosuid and nodev are what a FUSE mount has by default; a remount would drop them. */
    snprintf(options, sizeof(options), "remount,nosuid,nodev,%s", m->options->kernel);
    /* -i keeps mount from calling mount.curvine, which would run this code again. The variable forces mount(2): since
     * util-linux 2.39, mount prefers fsconfig(2), through which FUSE refuses the options that it already has. */
    const char *const argv[] = {"env", "LIBMOUNT_FORCE_MOUNT2=always", "mount", "-i", "-o", options, point, NULL};
    r = process_run(argv);
    return r < 0 ? cli_fail(cli, r, NULL, "change the options of '%s'", point) : CLI_OK;
}
