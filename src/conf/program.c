/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and runs the other programs of the project (program.h). */
#include "conf/program.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"

#define CONFIG_VARIABLE "CURVINE_CONFIG" /* the environment variable that config_default_path() reads */

enum { NOT_FOUND = 127 };

bool program_obeys(uint32_t sender)
{
    const char *owner = getenv(PROGRAM_OWNER);
    return !owner || strtoul(owner, NULL, 10) == sender;
}

void program_path(const char *name, char *out, size_t size)
{
    char self[4096];
    ssize_t n = readlink("/proc/self/exe", self, sizeof(self) - 1);
    char *slash = n > 0 ? memrchr(self, '/', (size_t)n) : NULL;
    if (slash) {
        snprintf(out, size, "%.*s/%s", (int)(slash - self), self, name);
        if (access(out, X_OK) == 0)
            return;
    }
    snprintf(out, size, "%s", name);
}

/* Points the child's CURVINE_CONFIG at an empty file. Unsetting it would select the usual file, which may be broken,
 * and naming a missing file is an error. */
static void use_empty_config(void)
{
    char path[40];
    int fd = memfd_create("no configuration", 0);
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    if (fd >= 0)
        setenv(CONFIG_VARIABLE, path, 1);
}

/* Switches to the user who owns `dir`, if this process is root. Runs in the child. */
static int become_owner(const char *dir)
{
    struct stat st;
    if (geteuid() != 0 || stat(dir, &st) < 0 || st.st_uid == 0)
        return 0;
    return setgroups(0, NULL) < 0 || setgid(st.st_gid) < 0 || setuid(st.st_uid) < 0 ? -errno : 0;
}

int program_capture(const char *const *argv, const char *dir, char *ret, size_t size)
{
    char path[4096];
    int out[2];
    program_path(argv[0], path, sizeof(path));
    if (pipe2(out, O_CLOEXEC) < 0)
        return -errno;
    pid_t pid = fork();
    if (pid == 0) {
        int null = open("/dev/null", O_RDWR);
        dup2(null, STDIN_FILENO);
        dup2(out[1], STDOUT_FILENO);
        dup2(null, STDERR_FILENO);
        use_empty_config();
        if (become_owner(dir) == 0)
            execvp(path, (char *const *)(uintptr_t)argv);
        _exit(NOT_FOUND);
    }
    int failed = pid < 0 ? -errno : 0;
    close(out[1]);
    size_t n = 0;
    for (ssize_t got; pid > 0 && (got = read(out[0], ret + n, size - 1 - n)) > 0;)
        n += (size_t)got;
    close(out[0]);
    ret[n] = '\0';
    int status;
    if (failed < 0 || waitpid(pid, &status, 0) < 0)
        return failed < 0 ? failed : -errno;
    if (!WIFEXITED(status))
        return -ECHILD;
    return WEXITSTATUS(status) == NOT_FOUND ? -ENOENT : WEXITSTATUS(status);
}
