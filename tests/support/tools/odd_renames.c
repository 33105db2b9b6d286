/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For LD_PRELOAD: renames take no flags, as on NFS. A rival creates the names that begin with "raced" just after such a
 * refusal. A link to a name that begins with "resent" is executed twice, as after a lost answer. A rename to a name
 * that begins with "fatal" kills the process.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int renameat2(int old_dir, const char *old, int dir, const char *name, unsigned flags)
{
    if (strstr(name, "fatal") == name)
        raise(SIGKILL);
    if (!flags)
        return renameat(old_dir, old, dir, name);
    int fd = strstr(name, "raced") == name ? openat(dir, name, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0644) : -1;
    if (fd >= 0) {
        dprintf(fd, "winner\n");
        close(fd);
    }
    errno = EINVAL;
    return -1;
}

int linkat(int old_dir, const char *old, int dir, const char *name, int flags)
{
    if (strstr(name, "resent") == name)
        syscall(SYS_linkat, old_dir, old, dir, name, flags);
    return (int)syscall(SYS_linkat, old_dir, old, dir, name, flags);
}
