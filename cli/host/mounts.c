/* SPDX-License-Identifier: Apache-2.0 */
/* Lists and unmounts the mounts of this host, and finds the processes that serve or use them (mounts.h). */
#include "cli/host/mounts.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/os/descriptors.h"
#include "base/printable.h"
#include "cli/host/process.h"

struct wanted {
    const char *point;
    struct host_mount *ret;
    bool found;
};

static int is_wanted(const struct host_mount *m, void *arg)
{
    struct wanted *w = arg;
    if (strcmp(m->point, w->point) == 0) {
        *w->ret = *m; /* the last matching mount is the uppermost */
        w->found = true;
    }
    return 0;
}

int mounts_find(const char *point, struct host_mount *ret)
{
    struct wanted w = {point, ret, false};
    int r = mounts_each(is_wanted, &w);
    return r < 0 ? r : w.found ? 0 : -ENOENT;
}

/* ---- the serving process ---------------------------------------------------------------------------------------- */

struct server {
    const char *point;
    char *path, *config;
    size_t size;
    pid_t pid;
    uint64_t started;
};

/* Returns whether a process's argument names this mount point. The argument may be relative to the directory of its
 * process. Only the parent is resolved: the mount itself may hang. */
static bool names_point(pid_t pid, const char *argument, const char *point)
{
    char path[PATH_MAX], parent[PATH_MAX];
    const char *name = strrchr(point, '/');
    int n = *argument == '/' ? snprintf(path, sizeof(path), "%s", argument)
                             : snprintf(path, sizeof(path), "/proc/%d/cwd/%s", (int)pid, argument);
    if (n >= (int)sizeof(path) || !name)
        return false;
    while (n > 1 && path[n - 1] == '/')
        path[--n] = '\0';
    char *last = strrchr(path, '/');
    if (strcmp(path, point) == 0 || strcmp(last, name) != 0)
        return strcmp(path, point) == 0;
    last[1] = '\0';
    const size_t before = max((size_t)(name - point), 1ul);
    return realpath(path, parent) && strlen(parent) == before && memcmp(parent, point, before) == 0;
}

/* Returns whether the process sees a different Curvine mount at this path than we do, as it may in a container. */
static bool has_another_mount(pid_t pid, const char *point)
{
    char mountinfo[64];
    struct host_mount theirs = {}, here = {};
    snprintf(mountinfo, sizeof(mountinfo), "/proc/%d/mountinfo", (int)pid);
    (void)mounts_each_in(mountinfo, is_wanted, &(struct wanted){point, &theirs, false});
    return theirs.ours && (mounts_find(point, &here) < 0 || !here.ours || here.minor != theirs.minor);
}

static int is_server(pid_t pid, const char *const *argv, void *arg)
{
    struct server *s = arg;
    const char *name = strrchr(argv[0], '/'), *path = "", *config = "";
    bool here = false;
    if (strcmp(name ? name + 1 : argv[0], "cv-fuse") != 0)
        return true;
    for (unsigned i = 1; argv[i]; i++) {
        here |= names_point(pid, argv[i], s->point);
        if (strncmp(argv[i], ":/", 2) == 0)
            path = argv[i];
        if (strcmp(argv[i], "--config") == 0 && argv[i + 1])
            config = argv[i + 1];
    }
    uint64_t started = here ? process_started(pid) : 0;
    if (!here || started < s->started || has_another_mount(pid, s->point) || !process_has_executed(pid, argv[0]))
        return true;
    s->pid = pid;
    s->started = started;
    if (s->path)
        snprintf(s->path, s->size, "%s", path);
    if (s->config)
        snprintf(s->config, s->size, "%s", config);
    return true; /* keep searching for a newer cv-fuse: an older one may serve only another mount namespace */
}

pid_t mounts_server(const char *point, char *path, char *config, size_t size)
{
    struct server s = {point, path, config, size, 0, 0};
    if (path)
        path[0] = '\0';
    if (config)
        config[0] = '\0';
    process_each(is_server, &s);
    return s.pid;
}

/* ---- unmounting ------------------------------------------------------------------------------------------------- */

static char helper_said[200];

const char *mounts_helper_said(void)
{
    return helper_said;
}

/* Reads fusermount3's output from fd to its end, and keeps the first line in helper_said. */
static void read_helper_message(int fd)
{
    char rest[256];
    size_t n = 0;
    for (ssize_t r; (r = read(fd, rest, sizeof(rest))) > 0;) {
        size_t more = min((size_t)r, sizeof(helper_said) - 1 - n);
        memcpy(helper_said + n, rest, more);
        n += more;
    }
    helper_said[n] = '\0';
    helper_said[strcspn(helper_said, "\n")] = '\0';
}

static bool message_ends_with(const char *said, const char *end)
{
    size_t n = strlen(said), m = strlen(end);
    return n >= m && strcmp(said + n - m, end) == 0;
}

int mounts_helper_error(const char *said)
{
    /* The messages of fusermount3, and of umount, which it calls where /etc/mtab is a file. */
    return message_ends_with(said, ": Device or resource busy") || message_ends_with(said, ": target is busy.") ? -EBUSY
                                                                                                                : -EIO;
}

/* Unmounts by running fusermount3, which is how users other than root must do it. */
static int run_fusermount(const char *point, bool lazy)
{
    int said[2];
    if (pipe2(said, O_CLOEXEC) < 0)
        return -errno;
    pid_t pid = fork();
    if (pid == 0) {
        dup2(said[1], STDOUT_FILENO);
        dup2(said[1], STDERR_FILENO);
        descriptors_restore_limit();
        execlp("fusermount3", "fusermount3", lazy ? "-uz" : "-u", "--", point, (char *)NULL);
        _exit(127);
    }
    int status, r = pid < 0 ? -errno : 0;
    close(said[1]);
    read_helper_message(said[0]);
    close(said[0]);
    if (r == 0 && waitpid(pid, &status, 0) < 0)
        r = -errno;
    struct host_mount m;
    if (r < 0 || (WIFEXITED(status) && WEXITSTATUS(status) == 0) || mounts_find(point, &m) == -ENOENT)
        return r;
    if (WIFEXITED(status) && WEXITSTATUS(status) == 127)
        return -EPERM;
    return mounts_helper_error(helper_said);
}

int mounts_unmount(const char *point, bool lazy)
{
    if (umount2(point, UMOUNT_NOFOLLOW | (lazy ? MNT_DETACH : 0)) == 0)
        return 0;
    return errno == EPERM ? run_fusermount(point, lazy) : -errno;
}

int mounts_abort(const struct host_mount *m)
{
    char path[64];
    snprintf(path, sizeof(path), "/sys/fs/fuse/connections/%u/abort", m->minor);
    int fd cleanup(closep) = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    return write(fd, "1", 1) == 1 ? 0 : -errno;
}

/* ---- processes that hold a mount -------------------------------------------------------------------------------- */

static bool link_is_below(int dir_fd, const char *name, const char *point)
{
    char target[4096];
    size_t n = strlen(point);
    ssize_t got = readlinkat(dir_fd, name, target, sizeof(target) - 1);
    if (got < (ssize_t)n || memcmp(target, point, n) != 0)
        return false;
    target[got] = '\0';
    return target[n] == '\0' || target[n] == '/' || target[n] == ' '; /* the kernel may append " (deleted)" */
}

static bool has_mapping(int proc_fd, const char *point)
{
    char needle[4100], *line = NULL;
    size_t capacity = 0;
    bool found = false;
    int fd = openat(proc_fd, "maps", O_RDONLY | O_CLOEXEC);
    FILE *f = fd < 0 ? NULL : fdopen(fd, "re");
    if (!f) {
        close_fd(fd);
        return false;
    }
    snprintf(needle, sizeof(needle), " %s/", point);
    while (!found && getline(&line, &capacity, f) > 0)
        found = strstr(line, needle) != NULL;
    free(line);
    fclose(f);
    return found;
}

/* Returns how a process keeps the mount busy, such as "an open file", or NULL if it does not. */
static const char *why_busy(int proc_fd, const char *point)
{
    const char *why = NULL;
    if (link_is_below(proc_fd, "cwd", point))
        return "its working directory";
    if (link_is_below(proc_fd, "root", point))
        return "its root directory";
    if (link_is_below(proc_fd, "exe", point))
        return "its program";
    int fd = openat(proc_fd, "fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *d = fd < 0 ? NULL : fdopendir(fd);
    if (!d)
        close_fd(fd);
    for (struct dirent *e; d && !why && (e = readdir(d));)
        if (isdigit((unsigned char)e->d_name[0]) && link_is_below(dirfd(d), e->d_name, point))
            why = "an open file";
    if (d)
        closedir(d);
    return why ? why : has_mapping(proc_fd, point) ? "a mapped file" : NULL;
}

unsigned mounts_holders(const char *point, struct buf *ret)
{
    unsigned count = 0;
    DIR *d = opendir("/proc");
    for (struct dirent *e; d && (e = readdir(d));) {
        if (!isdigit((unsigned char)e->d_name[0]))
            continue;
        int fd cleanup(closep) = openat(dirfd(d), e->d_name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        const char *why = fd < 0 ? NULL : why_busy(fd, point);
        if (!why)
            continue;
        char name[64] = "?";
        int comm cleanup(closep) = openat(fd, "comm", O_RDONLY | O_CLOEXEC);
        ssize_t n = comm < 0 ? 0 : read(comm, name, sizeof(name) - 1);
        name[max(n, (ssize_t)0)] = '\0';
        char shown[4 * sizeof(name)];
        printable_copy((struct text){name, (uint32_t)strcspn(name, "\n")}, shown, sizeof(shown));
        buf_printf(ret, "    %7s %s (%s)\n", e->d_name, shown, why);
        count++;
    }
    if (d)
        closedir(d);
    return count;
}

pid_t mounts_elsewhere(const struct host_mount *m)
{
    char device[sizeof(m->point) + 2];
    pid_t found = 0;
    DIR *d = opendir("/proc");
    if (m->minor)
        snprintf(device, sizeof(device), " 0:%u ", m->minor);
    else
        snprintf(device, sizeof(device), " %s ", m->point);
    for (struct dirent *e; d && !found && (e = readdir(d));) {
        char path[64], *line = NULL;
        size_t capacity = 0;
        snprintf(path, sizeof(path), "/proc/%.20s/mountinfo", e->d_name);
        FILE *f = isdigit((unsigned char)e->d_name[0]) ? fopen(path, "re") : NULL;
        while (f && !found && getline(&line, &capacity, f) > 0)
            if (strstr(line, device) && strstr(line, " " MOUNT_TYPE " "))
                found = (pid_t)strtol(e->d_name, NULL, 10);
        free(line);
        if (f)
            fclose(f);
    }
    if (d)
        closedir(d);
    return found;
}

/* ---- paths ------------------------------------------------------------------------------------------------------ */

int mounts_absolute(const char *path, char *out, size_t size)
{
    char whole[PATH_MAX], parent[PATH_MAX], resolved[PATH_MAX], here[PATH_MAX] = "";
    struct host_mount m;
    if (path[0] != '/' && !getcwd(here, sizeof(here)))
        return -errno;
    int n = snprintf(whole, sizeof(whole), "%s%s%s", here, path[0] == '/' ? "" : "/", path);
    if (n >= (int)sizeof(whole))
        return -ENAMETOOLONG;
    while (n > 1 && whole[n - 1] == '/')
        whole[--n] = '\0';
    /* A path that is a mount point as written is returned without accessing it, since the mount may hang. */
    if (mounts_find(whole, &m) == 0)
        return snprintf(out, size, "%s", whole) < (int)size ? 0 : -ENAMETOOLONG;
    char *slash = strrchr(whole, '/');
    if (slash[1] == '\0' || strcmp(slash + 1, ".") == 0 || strcmp(slash + 1, "..") == 0) {
        if (!realpath(whole, resolved))
            return -errno;
        return snprintf(out, size, "%s", resolved) < (int)size ? 0 : -ENAMETOOLONG;
    }
    snprintf(parent, sizeof(parent), "%.*s", slash == whole ? 1 : (int)(slash - whole), whole);
    if (!realpath(parent, resolved))
        return -errno;
    n = snprintf(out, size, "%s%s%s", resolved, strcmp(resolved, "/") ? "/" : "", slash + 1);
    if (n >= (int)size)
        return -ENAMETOOLONG;
    if (mounts_find(out, &m) == 0)
        return 0;
    if (!realpath(out, resolved))
        return -errno;
    return snprintf(out, size, "%s", resolved) < (int)size ? 0 : -ENAMETOOLONG;
}
