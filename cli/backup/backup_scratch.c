/* SPDX-License-Identifier: Apache-2.0 */
/* Creates the private temporary directory of a download or a restore drill, and deletes stale ones
 * (backup_scratch.h). */
#include "cli/backup/backup_scratch.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/cleanup.h"

#define PREFIX   "cv-restore."
#define TEMPLATE PREFIX "XXXXXX"
#define MARK     "scratch-of-cv" /* created once the directory is locked; a directory without it is new, or not ours */

const char *backup_scratch_parent(void)
{
    const char *dir = getenv("TMPDIR");
    return dir && *dir ? dir : "/var/tmp";
}

static void remove_if_abandoned(const char *path)
{
    struct stat st;
    int fd cleanup(closep) = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0 && fstat(fd, &st) == 0 && st.st_uid == geteuid() && faccessat(fd, MARK, F_OK, 0) == 0 &&
        flock(fd, LOCK_EX | LOCK_NB) == 0)
        file_remove_tree(path);
}

static void sweep(void)
{
    char path[PATH_MAX];
    DIR *d = opendir(backup_scratch_parent());
    if (!d)
        return;
    for (struct dirent *e; (e = readdir(d));)
        if (strncmp(e->d_name, PREFIX, strlen(PREFIX)) == 0 && strlen(e->d_name) == strlen(TEMPLATE) &&
            snprintf(path, sizeof(path), "%s/%s", backup_scratch_parent(), e->d_name) < (int)sizeof(path))
            remove_if_abandoned(path);
    closedir(d);
}

int backup_scratch_init(struct backup_scratch *s)
{
    char path[PATH_MAX];
    if (*s->path)
        return 0;
    sweep();
    snprintf(path, sizeof(path), "%s/" TEMPLATE, backup_scratch_parent());
    if (!mkdtemp(path))
        return -errno;
    memcpy(s->path, path, sizeof(path));
    s->lock_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (s->lock_fd < 0)
        return -errno;
    if (flock(s->lock_fd, LOCK_EX) < 0) /* without flock(), omit MARK, so that no cleanup deletes the directory */
        return 0;
    return mkdirat(s->lock_fd, MARK, 0700) < 0 ? -errno : 0;
}

void backup_scratch_fini(struct backup_scratch *s)
{
    if (!*s->path)
        return;
    file_remove_tree(s->path);
    close_fd(s->lock_fd);
}
