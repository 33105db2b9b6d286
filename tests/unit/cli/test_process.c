/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <spawn.h>
#include <string.h>
#include <sys/wait.h>

#include "cli/host/process.h"

enum { ARGUMENTS = 100 };

struct child {
    pid_t pid;
    unsigned arguments;
};

static int count_arguments(pid_t pid, const char *const *argv, void *arg)
{
    struct child *c = arg;
    while (pid == c->pid && argv[c->arguments])
        c->arguments++;
    return pid != c->pid;
}

/* The mount point is the last argument of cv-fuse. */
TEST(a_long_command_line_is_seen_whole)
{
    char shell[] = "sh", option[] = "-c", script[] = "kill -STOP $$", word[500] = "";
    char *argv[ARGUMENTS + 1] = {shell, option, script};
    struct child c = {};
    memset(word, 'x', sizeof(word) - 1);
    for (int i = 3; i < ARGUMENTS; i++)
        argv[i] = word;
    ck_assert_int_eq(posix_spawnp(&c.pid, shell, NULL, NULL, argv, environ), 0);
    waitpid(c.pid, NULL, WUNTRACED);
    process_each(count_arguments, &c);
    kill(c.pid, SIGKILL);
    waitpid(c.pid, NULL, 0);
    ck_assert_uint_eq(c.arguments, ARGUMENTS);
}
