/* SPDX-License-Identifier: Apache-2.0 */
/* cv doctor: checks that the data directories exist, are on a suitable disk with free space, and belong to their
 * daemon's user. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/printable.h"
#include "cli/doctor/doctor_host.h"
#include "cli/daemons/host.h"
#include "cli/release.h"

#define GIB (1ull << 30)

static bool is_one_of(const char *type, const char *const *types)
{
    for (; *types; types++)
        if (strcmp(type, *types) == 0)
            return true;
    return false;
}

static void missing(struct doctor *d, const struct doctor_dir *dir)
{
    char local[4096];
    if (dir->error == -EACCES)
        doctor_say(d, DOCTOR_WARNING, "sudo cv doctor", "%s: only its owner and root can look into it", dir->path);
    else if (dir->error != -ENOENT)
        doctor_say(d, DOCTOR_WRONG, "see dmesg; or name another directory", "%s: %s", dir->path, strerror(-dir->error));
    else if (!dir->chosen)
        doctor_say(d, DOCTOR_OK, NULL, "%s is not set up here", dir->program);
    else
        doctor_say(d, DOCTOR_WRONG,
                   cli_is_local(d->cli, local, sizeof(local))
                       ? "put it back, or remove the whole cluster and make a new one"
                       : "mount its disk; if it is new: cv cluster init",
                   "%s: there is no such directory", dir->path);
}

/* Finds the first file with another owner, such as one that a tool run by root has left. */
static bool find_foreign(const char *path, uid_t owner, char *name, size_t size)
{
    DIR *list = opendir(path);
    bool found = false;
    for (struct dirent *e; list && !found && (e = readdir(list));) {
        struct stat st;
        found = strcmp(e->d_name, "..") != 0 && strcmp(e->d_name, "lost+found") != 0 &&
                fstatat(dirfd(list), e->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_uid != owner;
        if (found)
            snprintf(name, size, "%s", e->d_name);
    }
    if (list)
        closedir(list);
    return found;
}

/* Returns the user of the installed services, or NULL if the configuration in use is not the installed one. */
static const struct passwd *find_service_user(struct doctor *d)
{
    const char *path = cli_config_path(d->cli);
    return !path || strcmp(path, config_installed_path()) == 0 ? getpwnam(HOST_USER) : NULL;
}

static void check_owner(struct doctor *d, const struct doctor_dir *dir)
{
    struct stat st;
    char name[256], action[4400];
    if (stat(dir->path, &st) < 0)
        return;
    const struct passwd *service = find_service_user(d);
    if (service && st.st_uid != service->pw_uid) {
        snprintf(action, sizeof(action), "chown -R " HOST_USER ": %s", SHELL(dir->path));
        doctor_say(d, DOCTOR_WRONG, action, "%s does not belong to " HOST_USER ", whom %s runs as", dir->path,
                   dir->program);
        return;
    }
    const struct passwd *owner = getpwuid(st.st_uid);
    if ((st.st_mode & S_IRWXU) != S_IRWXU) {
        snprintf(action, sizeof(action), "chmod u+rwx %s", SHELL(dir->path));
        doctor_say(d, DOCTOR_WRONG, action, "%s: its owner may not write there", dir->path);
    } else if (find_foreign(dir->path, st.st_uid, name, sizeof(name))) {
        snprintf(action, sizeof(action), "chown -R %s %s", owner ? SHELL(owner->pw_name) : "OWNER", SHELL(dir->path));
        doctor_say(d, DOCTOR_WRONG, action, "%s: '%s' in it belongs to somebody else", dir->path, name);
    }
}

static void check_disk(struct doctor *d, const struct doctor_dir *dir)
{
    static const char *const remote[] = {"nfs", "nfs4", "cifs", "smb3", "9p", "ceph", "lustre", NULL};
    static const char *const memory[] = {"tmpfs", "ramfs", NULL};
    const char *type = dir->mount.type;
    bool worker = strcmp(dir->section, "worker") == 0;
    char action[4400];
    if (is_one_of(type, remote) || strncmp(type, "fuse.", 5) == 0) {
        snprintf(action, sizeof(action), "move it to a disk of this host, and change %s.%s", dir->section,
                 worker ? "dirs" : "dir");
        doctor_say(d, DOCTOR_WARNING, action, "%s is on another host (%s)", dir->path, type);
    } else if (!worker && is_one_of(type, memory)) {
        snprintf(action, sizeof(action), "move it to a disk, and change %s.dir", dir->section);
        doctor_say(d, DOCTOR_WARNING, action, "%s is in memory (%s): a restart of this host deletes it", dir->path,
                   type);
    }
}

static void check_space(struct doctor *d, const struct doctor_dir *dir, const struct statvfs *fs)
{
    const struct config *config;
    const char *key = strcmp(dir->section, "worker") == 0 ? "reserve_bytes" : "disk_reserve_bytes";
    const uint64_t *reserve = cli_config(d->cli, &config) == 0 ? doctor_option(config, dir->section, key) : NULL;
    const uint64_t space = (uint64_t)fs->f_bavail * fs->f_frsize;
    const uint64_t wanted = reserve ? option_space_bytes(*reserve, (uint64_t)fs->f_blocks * fs->f_frsize) : 0;
    char action[4400];
    if (fs->f_flag & ST_RDONLY) {
        snprintf(action, sizeof(action), "see dmesg, then mount -o remount,rw %s", SHELL(dir->mount.point));
        doctor_say(d, DOCTOR_WRONG, action, "%s is on a read-only file system", dir->path);
    } else if (space < wanted) {
        snprintf(action, sizeof(action), "make room on %s, or lower %s.%s", dir->mount.point, dir->section, key);
        doctor_say(d, DOCTOR_WRONG, action, "%s: %" PRIu64 " MiB are free, %s keeps %" PRIu64 " in reserve", dir->path,
                   space >> 20, dir->program, wanted >> 20);
    } else if (fs->f_files && !fs->f_favail) {
        snprintf(action, sizeof(action), "delete files on %s", dir->mount.point);
        doctor_say(d, DOCTOR_WRONG, action, "%s: its file system takes no more files (df -i)", dir->path);
    }
}

static void check(struct doctor *d, const struct doctor_dir *dir)
{
    unsigned before = d->wrong;
    struct statvfs fs;
    d->seen++;
    if (dir->mount.ours) {
        doctor_say(d, DOCTOR_WRONG, "name a directory on a disk", "%s is in a mount of Curvine, which needs it",
                   dir->path);
        return;
    }
    if (dir->error < 0) {
        missing(d, dir);
        return;
    }
    check_owner(d, dir);
    check_disk(d, dir);
    if (statvfs(dir->path, &fs) < 0)
        return;
    check_space(d, dir, &fs);
    if (d->wrong == before)
        doctor_say(d, DOCTOR_OK, NULL, "%s (%s): %.1f GiB free", dir->path, dir->mount.type,
                   (double)fs.f_bavail * (double)fs.f_frsize / (double)GIB);
}

void doctor_check_directories(struct doctor *d)
{
    const struct config *config = doctor_config(d);
    if (config)
        doctor_host_dirs(d, config, check);
    if (config && !d->seen)
        doctor_say(d, DOCTOR_OK, NULL,
                   release_find(d->cli, NULL) ? "none in this pod" : "none: no daemon is installed here");
}
