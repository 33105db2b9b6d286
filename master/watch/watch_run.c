/* SPDX-License-Identifier: Apache-2.0 */
/* Runs cv as a child process of the leader, for backups and test restores. So there is one way to do each, and a store
 * that hangs blocks no thread of the master. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "auth/auth_ring.h"
#include "base/data/backoff.h"
#include "base/log.h"
#include "conf/program.h"
#include "master/watch/watch_internal.h"

#define REST_TIMES 4 /* the pause before the next run, as a multiple of the last run's duration */

/*
 * A master that crashes cannot end its child. So the child holds one end of a pipe, which is set to kill the child's
 * process group when the master's end closes. Unlike PR_SET_PDEATHSIG, this needs no fork(), and also ends the tools
 * that cv runs.
 */
static void kill_on_master_exit(int child_end, pid_t group)
{
    if (fcntl(child_end, F_SETOWN, -group) < 0 || fcntl(child_end, F_SETSIG, SIGKILL) < 0 ||
        fcntl(child_end, F_SETFL, O_ASYNC) < 0)
        log_warn(-errno, "process %d would outlive a crash of this master", group);
}

static int spawn(const struct watch_command *command, const char *socket, struct watch_run *run)
{
    int leash[2];
    if (pipe2(leash, O_CLOEXEC) < 0)
        return -errno;
    char program[PATH_MAX], master[160], key[PATH_MAX + 32];
    program_path("cv", program, sizeof(program));
    snprintf(master, sizeof(master), "unix:%s", socket);
    snprintf(key, sizeof(key), "cluster.key_file=%s", auth_ring_cluster_file(auth_process_ring()) ?: AUTH_NO_KEY);
    const char *argv[] = {program, "--config", "/proc/self/fd/0", "--cluster",     master,
                          "--set", key,        command->name,     command->option, NULL};
    int empty_fd cleanup(closep) = memfd_create("no configuration", MFD_CLOEXEC);
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;
    sigemptyset(&none);
    posix_spawn_file_actions_init(&files);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETPGROUP);
    int error = posix_spawn_file_actions_adddup2(&files, run->output_fd, STDERR_FILENO);
    error = error ?: posix_spawn_file_actions_adddup2(&files, empty_fd, STDIN_FILENO);
    error = error ?: posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    error = error ?: posix_spawn_file_actions_adddup2(&files, leash[0], STDERR_FILENO + 1);
    error = error ?: posix_spawnp(&run->pid, program, &files, &attributes, (char *const *)(uintptr_t)argv, environ);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&files);
    if (error)
        close(leash[1]);
    else
        kill_on_master_exit(leash[0], run->pid);
    close(leash[0]);
    run->leash_fd = leash[1];
    return -error;
}

static void note_failure(struct watch_run *run, const struct watch_command *command)
{
    log_error(0, "the %s failed, retrying: %s", command->noun, run->failure);
    run->again_ns = max(run->again_ns, clock_ns() + backoff_pause(NS_PER_S, run->failures, command->retry_max_ns));
    run->failures++;
}

void watch_run_start(struct watch_run *run, const struct watch_command *command, const char *socket)
{
    run->began_ns = clock_ns();
    run->output_fd = memfd_create(command->noun, MFD_CLOEXEC);
    int r = run->output_fd < 0 ? -errno : spawn(command, socket, run);
    if (r == 0)
        return;
    close_fd(run->output_fd);
    snprintf(run->failure, sizeof(run->failure),
             "run cv, which the package curvine-client installs on the leader's host: %s", cv_error_text(r));
    note_failure(run, command);
}

/* Extracts the error from the run's output. A message of cv-master is preferred, because it is more exact than cv's. */
static void read_failure(struct watch_run *run, const struct watch_command *command, int status)
{
    char said[4096], speaker[32];
    const off_t from = max(lseek(run->output_fd, 0, SEEK_END) - (off_t)sizeof(said) + 1, (off_t)0);
    said[max(pread(run->output_fd, said, sizeof(said) - 1, from), (ssize_t)0)] = '\0';
    snprintf(speaker, sizeof(speaker), "cv %s: ", command->name);
    const char *line = strstr(said, speaker);
    line = strstr(said, "cv-master: ") ?: line ? line + strlen(speaker) : said;
    if (WIFSIGNALED(status))
        snprintf(run->failure, sizeof(run->failure), "cv was ended by signal %d", WTERMSIG(status));
    else
        snprintf(run->failure, sizeof(run->failure), "%.*s", (int)strcspn(line, "\n"), line);
}

bool watch_run_follow(struct watch_run *run, const struct watch_command *command)
{
    const uint64_t took_ns = clock_ns() - run->began_ns;
    int status = SIGKILL;
    if (took_ns > command->hung_ns)
        kill(-run->pid, SIGKILL);
    if (waitpid(run->pid, &status, WNOHANG) == 0)
        return false;
    run->pid = 0;
    run->again_ns = clock_ns() + min(REST_TIMES * took_ns, command->retry_max_ns);
    if (status == 0) {
        run->failures = 0;
    } else {
        read_failure(run, command, status);
        note_failure(run, command);
    }
    close(run->output_fd);
    close(run->leash_fd);
    return status == 0;
}

/* Kills the command, and leaves its leftovers to the next run. The wait is bounded, because the process may hang in a
 * file system. */
void watch_run_stop(struct watch_run *run)
{
    enum { PATIENCE_MS = 1000 };
    if (!run->pid)
        return;
    kill(-run->pid, SIGKILL);
    for (unsigned ms = 0; ms < PATIENCE_MS && waitpid(run->pid, NULL, WNOHANG) == 0; ms++)
        usleep(1000);
    close(run->output_fd);
    close(run->leash_fd);
    run->pid = 0;
}
