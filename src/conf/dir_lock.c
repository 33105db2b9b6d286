/* SPDX-License-Identifier: Apache-2.0 */
/* The lock of a data directory (dir_lock.h). */
#include "conf/dir_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/error.h"

static pid_t read_pid(int fd)
{
    char text[32] = "";
    return pread(fd, text, sizeof(text) - 1, 0) > 0 ? (pid_t)strtol(text, NULL, 10) : 0;
}

int dir_lock_sign(int fd)
{
    char text[32];
    int n = snprintf(text, sizeof(text), "%ld\n", (long)getpid());
    if (ftruncate(fd, 0) < 0 || pwrite(fd, text, (size_t)n, 0) != n)
        return -errno;
    /* Also take a record lock, which dir_lock_holder() can test. An flock cannot be tested without taking it. */
    (void)fcntl(fd, F_OFD_SETLK, &(struct flock){.l_type = F_WRLCK});
    return 0;
}

int dir_lock(const char *dir, int *ret_fd, pid_t *ret_holder)
{
    int dir_fd cleanup(closep) = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return -errno;
    int fd cleanup(closep) = openat(dir_fd, "lock", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0644);
    if (fd < 0)
        return -errno;
    if (flock(fd, LOCK_EX | LOCK_NB) < 0) {
        if (errno != EWOULDBLOCK)
            return -errno;
        if (ret_holder)
            *ret_holder = read_pid(fd);
        return -CV_LOCKED;
    }
    int r = dir_lock_sign(fd);
    if (r < 0)
        return r;
    *ret_fd = take_fd(fd);
    return 0;
}

/* Returns whether /proc/locks shows that `pid` has an flock on this file, in a line such as "7: FLOCK  ADVISORY  WRITE
 * 1234 08:01:5678 0 EOF". That finds daemons of version 0.1, which take no record lock. */
static bool is_listed(int fd, pid_t pid)
{
    char line[256];
    struct stat st;
    bool found = false;
    FILE *f = fstat(fd, &st) == 0 ? fopen("/proc/locks", "re") : NULL;
    while (f && !found && fgets(line, sizeof(line), f)) {
        long holder;
        unsigned long long inode;
        found = sscanf(line, "%*s FLOCK %*s %*s %ld %*x:%*x:%llu", &holder, &inode) == 2 && holder == pid &&
                inode == st.st_ino;
    }
    if (f)
        fclose(f);
    return found;
}

int dir_lock_holder(const char *dir, pid_t *ret_holder)
{
    struct flock lock = {.l_type = F_RDLCK};
    int dir_fd cleanup(closep) = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return -errno;
    int fd cleanup(closep) = openat(dir_fd, "lock", O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    bool held = fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    pid_t pid = read_pid(fd);
    if (!held && !is_listed(fd, pid))
        return 0;
    *ret_holder = pid;
    return 1;
}
