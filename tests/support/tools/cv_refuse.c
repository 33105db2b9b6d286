/* SPDX-License-Identifier: Apache-2.0 */
/* cv-refuse ERRNO CALL,... PROGRAM...: run a program for which these system calls fail, as on an old kernel or in a
 * container. */
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "base/cleanup.h"

/* From 424 on, all architectures have the same numbers. */
static const struct {
    const char *name;
    unsigned number;
} calls[] = {
    {"io_uring_setup", 425},        {"io_uring_enter", 426}, {"fsopen", 430},       {"pidfd_open", 434},
    {"close_range", 436},           {"openat2", 437},        {"epoll_pwait2", 441}, {"cachestat", 451},
#ifdef SYS_epoll_wait
    {"epoll_wait", SYS_epoll_wait},
#else
    {"epoll_wait", SYS_epoll_pwait},
#endif
};

static int refuse(const char *name, unsigned error)
{
    for (size_t i = 0; i < array_size(calls); i++) {
        struct sock_filter steps[] = {
            BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
            BPF_JUMP(BPF_JMP | BPF_JEQ, calls[i].number, 1, 0),
            BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
            BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | error),
        };
        if (strcmp(name, calls[i].name) == 0)
            return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW,
                                &(struct sock_fprog){array_size(steps), steps});
    }
    return -1;
}

int main(int argc, char **argv)
{
    if (argc < 4 || (geteuid() && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)) {
        fputs("usage: cv-refuse ERRNO CALL,... PROGRAM...\n", stderr);
        return 2;
    }
    for (char *name; (name = strsep(&argv[2], ","));)
        if (refuse(name, (unsigned)strtoul(argv[1], NULL, 10)) < 0) {
            fprintf(stderr, "cv-refuse: cannot refuse '%s'\n", name);
            return 2;
        }
    execvp(argv[3], argv + 3);
    perror(argv[3]);
    return 127;
}
