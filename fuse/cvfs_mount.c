/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the mount point, mounts and unmounts: see cvfs_mount.h. */
#define FUSE_USE_VERSION 35
#include "fuse/cvfs_mount.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fuse3/fuse_lowlevel.h>
#include <mntent.h>
#include <poll.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <time.h>

#include "base/error.h"
#include "base/log.h"
#include "base/os/mount_probe.h"
#include "base/printable.h"
#include "base/text.h"
#include "fuse/cvfs_options.h"

#define PROBE_MS   2000 /* a mount that takes longer to respond is not dead */
#define DYING_MS   200
#define FUSE_MAJOR 10 /* the major device number of /dev/fuse */
#define FUSE_MINOR 229

extern char **environ;

struct cvfs_mount {
    struct fuse_session *session; /* libfuse's session; NULL: another daemon has mounted */
    int fd, abort_fd;
    char *point; /* the absolute path of the mount point */
    _Atomic bool mounted;
};

/* ---- checking the mount point ---- */

/* Finds what is mounted at the directory, in /proc/self/mounts. False: nothing is. */
static bool mounted_at(const char *point, char *source, size_t source_size, char *type, size_t type_size)
{
    FILE *f = setmntent("/proc/self/mounts", "re");
    bool found = false;
    struct mntent entry;
    char line[8192];
    while (f && getmntent_r(f, &entry, line, sizeof(line)))
        if (strcmp(entry.mnt_dir, point) == 0) { /* the last matching mount is on top */
            found = true;
            snprintf(source, source_size, "%s", entry.mnt_fsname);
            snprintf(type, type_size, "%s", entry.mnt_type);
        }
    if (f)
        endmntent(f);
    return found;
}

bool cvfs_mount_is_at(const char *point)
{
    char source[512], type[64];
    return mounted_at(point, source, sizeof(source), type, sizeof(type)) && strcmp(type, "fuse.curvine") == 0;
}

/* Does systemd, or another automounter, wait there for our mount (x-systemd.automount)? Then we must not look into the
 * directory, and treat it as empty. */
static bool is_awaited(const char *point)
{
    char source[512], type[64];
    return mounted_at(point, source, sizeof(source), type, sizeof(type)) && strcmp(type, "autofs") == 0;
}

static int run_fusermount(const char *point)
{
    const char *const argv[] = {"fusermount3", "-u", "-q", "-z", "--", point, NULL};
    pid_t pid;
    int status, r = -posix_spawnp(&pid, argv[0], NULL, NULL, (char **)(uintptr_t)argv, environ);
    if (r < 0)
        return r;
    while (waitpid(pid, &status, 0) < 0)
        if (errno != EINTR)
            return -errno;
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : -EPERM;
}

static int unmount(const char *point)
{
    return umount2(point, MNT_DETACH | UMOUNT_NOFOLLOW) == 0 ? 0 : run_fusermount(point);
}

/* Has a daemon died and left its mount? Any access then gets ENOTCONN. */
static bool is_dead(const char *point)
{
    return !is_awaited(point) && mount_probe(point, PROBE_MS) == -ENOTCONN;
}

/* Unmounts dead mounts, of which several may be stacked. */
static int clean_dead(const char *point)
{
    for (int i = 0; i < 8 && is_dead(point); i++) {
        int r = unmount(point);
        if (r < 0)
            return log_error(r, "'%s' is a dead mount (its cv-fuse died) and cannot be unmounted", point);
        log_warn(0, "'%s' was a dead mount (its cv-fuse died): unmounted it", point);
    }
    return 0;
}

static int check_empty(const char *point)
{
    DIR *d = opendir(point);
    if (!d)
        return log_error(-errno, "list '%s'", point);
    bool empty = true;
    for (struct dirent *e; empty && (e = readdir(d));)
        empty = strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0;
    closedir(d);
    return empty ? 0
                 : log_error(-ENOTEMPTY, "'%s' has files, which the mount would hide (fuse.nonempty=true allows that)",
                             point);
}

static int check_point(const struct cvfs_mount_options *o)
{
    struct stat st;
    char source[512], type[64], *full cleanup(freep) = realpath(o->point, NULL);
    if (!full)
        return log_error(-errno, errno == ENOENT ? "mount point '%s' (make it first: mkdir -p)" : "mount point '%s'",
                         o->point);
    /* Check this before any access to the file system there, which may hang. */
    if (mounted_at(full, source, sizeof(source), type, sizeof(type)) && strcmp(type, "fuse.curvine") == 0)
        return log_error(-EBUSY, "'%s' is a mount of %s already (cv umount %s)", full, source, SHELL(full));
    if (stat(full, &st) < 0)
        return log_error(-errno, "mount point '%s'", o->point);
    if (!S_ISDIR(st.st_mode))
        return log_error(-ENOTDIR, "mount point '%s'", o->point);
    return o->nonempty || is_awaited(full) ? 0 : check_empty(o->point);
}

/* Waits a moment, and returns whether the mount has died. When a supervisor was killed, its daemon serves for another
 * moment. */
static bool is_dying(const char *point)
{
    char *full cleanup(freep) = realpath(point, NULL);
    if (full && !cvfs_mount_is_at(full))
        return false;
    nanosleep(&(struct timespec){.tv_nsec = DYING_MS * 1000000l}, NULL);
    return is_dead(point);
}

int cvfs_mount_given_fd(const char *point)
{
    const char *digits = strncmp(point, "/dev/fd/", strlen("/dev/fd/")) == 0 ? point + strlen("/dev/fd/") : "";
    const size_t n = strspn(digits, "0123456789");
    return n && n < 10 && !digits[n] ? (int)strtol(digits, NULL, 10) : -1;
}

/* Checks a descriptor that another program has mounted. With ACLs the kernel checks permissions, even if the mount
 * lacks default_permissions. */
int cvfs_mount_check_given(int fd, const struct cvfs_options *o)
{
    struct stat st;
    if (fstat(fd, &st) < 0 || !S_ISCHR(st.st_mode) || st.st_rdev != makedev(FUSE_MAJOR, FUSE_MINOR))
        return log_error(-EBADF, "/dev/fd/%d is no open descriptor of /dev/fuse", fd);
    if (o->read_only || o->mount_options.n || !o->acl)
        return log_error(-EINVAL,
                         "fuse.read_only, fuse.mount_options and fuse.acl=false cannot apply to /dev/fd/%d: whoever "
                         "mounts it sets the options",
                         fd);
    return 0;
}

int cvfs_mount_check(const struct cvfs_mount_options *o)
{
    return is_dead(o->point) || is_dying(o->point) ? 0 : check_point(o);
}

/* ---- mounting --------------------------------------------------------------------------------------------------- */

/* Appends a mount option's value with escapes, because libfuse splits at commas. */
static int add_escaped(struct buf *b, const char *text)
{
    int r = 0;
    for (; r == 0 && *text; text++) {
        if (*text == ',' || *text == '\\')
            r = buf_append(b, "\\", 1);
        if (r == 0)
            r = buf_append(b, text, 1);
    }
    return r;
}

/* Builds the mount options. With default_permissions, the kernel checks every step of a path with the caller's whole
 * identity, from cached attributes. The master checks each request again. */
static int mount_arguments(const struct cvfs_mount_options *o, struct buf *b)
{
    int r =
        buf_printf(b, "subtype=curvine,default_permissions%s%s,fsname=curvine:", o->allow_other ? ",allow_other" : "",
                   o->read_only ? ",ro" : "");
    if (r == 0)
        r = add_escaped(b, o->path);
    for (uint32_t i = 0; r == 0 && i < o->options->n; i++)
        if (cvfs_option_of_kernel(o->options->items[i]))
            r = buf_printf(b, ",%s", o->options->items[i]);
    return r < 0 ? r : buf_append(b, "", 1);
}

/* Constants of linux/mount.h, which older C libraries cannot include beside sys/mount.h. */
enum { CLOEXEC = 1, PICK_EMPTY_PATH = 8, SET_FLAG = 0, CREATE = 6, RECONFIGURE = 7 };

/* Opens a private mount of fusectl, which containers often lack. Only root can make one, and nobody else sees it. */
static int open_private_fusectl(void)
{
    int context cleanup(closep) = (int)syscall(SYS_fsopen, "fusectl", CLOEXEC);
    if (context < 0 || syscall(SYS_fsconfig, context, CREATE, NULL, NULL, 0) < 0)
        return -1;
    return (int)syscall(SYS_fsmount, context, CLOEXEC, 0);
}

/* Opens the fusectl file that aborts our connection, or returns -1 without access. The open file stays with our
 * connection, even when a later mount gets its number. */
static int open_abort(const char *point)
{
    static const char connections[] = "/sys/fs/fuse/connections/";
    struct statx st;
    char path[64];
    if (statx(AT_FDCWD, point, AT_STATX_DONT_SYNC, 0, &st) < 0) /* this statx sends no FUSE request */
        return -1;
    snprintf(path, sizeof(path), "%s%u/abort", connections, st.stx_dev_minor);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    int root cleanup(closep) = fd < 0 ? open_private_fusectl() : -1;
    return root < 0 ? fd : openat(root, path + strlen(connections), O_WRONLY | O_CLOEXEC);
}

static struct cvfs_mount *mount_new(void)
{
    struct cvfs_mount *m = calloc(1, sizeof(*m));
    if (m)
        m->fd = m->abort_fd = -1;
    return m;
}

int cvfs_mount_adopt(const char *point, int fd, int abort_fd, struct cvfs_mount **ret)
{
    struct cvfs_mount *m cleanup(cvfs_mount_free_p) = mount_new();
    if (!m || !(m->point = strdup(point)))
        return -ENOMEM;
    m->fd = fd;
    m->abort_fd = abort_fd;
    m->mounted = cvfs_mount_given_fd(point) < 0; /* a mount that another program has made is not ours to unmount */
    *ret = take(m);
    return 0;
}

int cvfs_mount_new(const struct cvfs_mount_options *o, struct cvfs_mount **ret)
{
    static const struct fuse_lowlevel_ops none; /* requests never reach libfuse */
    struct buf options cleanup(buf_fini) = {};
    struct cvfs_mount *m cleanup(cvfs_mount_free_p) = mount_new();
    int r = m ? mount_arguments(o, &options) : -ENOMEM;
    if (r < 0)
        return log_error(r, "mount '%s'", o->point);
    r = clean_dead(o->point);
    if (r == 0)
        r = check_point(o);
    if (r < 0)
        return r;
    m->point = realpath(o->point, NULL);
    if (!m->point)
        return log_error(-errno, "mount point '%s'", o->point);
    const char *const argv[] = {"cv-fuse", "-o", (const char *)options.p, NULL};
    struct fuse_args args = FUSE_ARGS_INIT(3, (char **)(uintptr_t)argv);
    m->session = fuse_session_new(&args, &none, sizeof(none), NULL);
    fuse_opt_free_args(&args);
    if (!m->session)
        return log_error(-EINVAL, "mount '%s'", o->point);
    if (fuse_session_mount(m->session, o->point) != 0) /* libfuse has printed the reason */
        return log_error(-EPERM, "mount '%s'%s", o->point,
                         o->allow_other && geteuid() ? " (allow_other needs user_allow_other in /etc/fuse.conf)" : "");
    m->mounted = true;
    m->fd = fuse_session_fd(m->session);
    m->abort_fd = open_abort(m->point);
    if (m->abort_fd < 0)
        log_info("no access to /sys/fs/fuse/connections: if the mount hangs after cv-fuse was killed, use umount -f");
    *ret = take(m);
    return 0;
}

void cvfs_mount_read_ahead(const struct cvfs_mount *m, uint32_t bytes)
{
    struct statx st;
    char path[64];
    if (!m->session || statx(AT_FDCWD, m->point, AT_STATX_DONT_SYNC, 0, &st) < 0) /* this statx sends no FUSE request */
        return;
    snprintf(path, sizeof(path), "/sys/class/bdi/%u:%u/read_ahead_kb", st.stx_dev_major, st.stx_dev_minor);
    /* Leave read_ahead_kb alone if the mount point lies on a disk, which has a major number. Somebody has then
     * unmounted us, and the setting is that disk's. */
    int fd cleanup(closep) = st.stx_dev_major ? -1 : open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0 || dprintf(fd, "%u\n", bytes >> 10) < 0)
        log_info("no access to %s: the kernel reads ahead by its default", path);
}

/* The path of our abort file has the minor number, which is right also after a restart of the daemon. */
dev_t cvfs_mount_device(const struct cvfs_mount *m)
{
    char link[64], path[PATH_MAX] = "";
    snprintf(link, sizeof(link), "/proc/self/fd/%d", m->abort_fd);
    char *end = readlink(link, path, sizeof(path) - 1) < 0 ? NULL : strrchr(path, '/');
    const char *number = end && strcmp(end, "/abort") == 0 ? memrchr(path, '/', (size_t)(end - path)) : NULL;
    return number ? makedev(0, (unsigned)strtoul(number + 1, NULL, 10)) : 0;
}

/* Returns whether fd lies in our mount, which another file system may cover. */
static bool is_our_device(const struct cvfs_mount *m, int fd)
{
    struct statx st;
    return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) == 0 &&
           makedev(st.stx_dev_major, st.stx_dev_minor) == cvfs_mount_device(m);
}

/* Changes the read-only flag of the file system, with fsconfig(2). mount(2) would also set the flag of this one
 * mount, which bind mounts copy and would keep for ever. */
int cvfs_mount_set_read_only(const struct cvfs_mount *m, bool read_only)
{
    int root cleanup(closep) = open(m->point, O_PATH | O_CLOEXEC);
    int context cleanup(closep) = root < 0 ? -1 : (int)syscall(SYS_fspick, root, "", CLOEXEC | PICK_EMPTY_PATH);
    if (context < 0)
        return -errno;
    if (!is_our_device(m, root))
        return -EXDEV;
    if (syscall(SYS_fsconfig, context, SET_FLAG, read_only ? "ro" : "rw", NULL, 0) < 0 ||
        syscall(SYS_fsconfig, context, RECONFIGURE, NULL, NULL, 0) < 0)
        return -errno;
    return 0;
}

int cvfs_mount_fd(const struct cvfs_mount *m)
{
    return m->fd;
}

int cvfs_mount_abort_fd(const struct cvfs_mount *m)
{
    return m->abort_fd;
}

const char *cvfs_mount_point(const struct cvfs_mount *m)
{
    return m->point;
}

void cvfs_mount_abandon(struct cvfs_mount *m)
{
    m->mounted = false;
    if (m->abort_fd >= 0 && write(m->abort_fd, "1", 1) < 0)
        log_warn(-errno, "end the kernel's connection");
}

/* Has somebody unmounted us? Then another mount may be in our place, which we must not touch. */
static bool was_unmounted(const struct cvfs_mount *m)
{
    struct pollfd p = {.fd = cvfs_mount_fd(m)};
    return poll(&p, 1, 0) == 1 && p.revents & POLLERR;
}

/* Unmounts without libfuse, which closes the descriptor first and so would abort running requests. */
void cvfs_mount_detach(struct cvfs_mount *m)
{
    if (!m->mounted)
        return;
    m->mounted = false;
    if (was_unmounted(m))
        return;
    int r = unmount(m->point);
    if (r < 0)
        log_error(r, "unmount '%s'", m->point);
}

struct cvfs_mount *cvfs_mount_free(struct cvfs_mount *m)
{
    if (!m)
        return NULL;
    cvfs_mount_detach(m);
    if (m->session)
        fuse_session_destroy(m->session); /* closes the descriptor */
    else
        close_fd(m->fd);
    close_fd(m->abort_fd);
    free(m->point);
    free(m);
    return NULL;
}
