/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The agent of cv run on one host (run.h). It starts the daemons, waits for all tasks of the job, and mounts. After its
 * tasks it unmounts and uploads, waits for the other hosts, and stops. The signals that end a job are blocked here.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/data/backoff.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/file.h"
#include "base/printable.h"
#include "cli/host/process.h"
#include "cli/local/local_down.h"
#include "cli/mount/mount.h"
#include "cli/rpc/connect.h"
#include "cli/run/run.h"
#include "client/rpc/cluster_map.h"
#include "conf/program.h"

#define TASKS_MAX     4096 /* of one host */
#define WORDS_MAX     256
#define PAUSE_MAX_MS  500
#define ORPHAN_NS     (30 * NS_PER_S) /* the time that the command of a killed task gets for its SIGTERM */
#define LEFTOVER_NS   (10 * NS_PER_S)
#define MISSING_NAMED 8

struct agent_task {
    int fd; /* -1: the task has gone */
    pid_t command;
    uint32_t rank;
    bool has_arrived, is_announced, has_ended;
};

struct agent {
    struct run *run;
    struct cli *cli;
    struct run_peers peers;
    struct local_size size;
    int listener;
    struct agent_task tasks[TASKS_MAX];
    unsigned count, running;
    bool is_reused;   /* the directory has the cluster of an earlier job */
    bool has_begun;   /* the tasks were allowed to start their commands */
    bool has_failed;  /* a task has ended with another status than 0 */
    bool has_unsaved; /* an upload has failed */
    bool was_forced;  /* a job that can write was unmounted by force */
    char self[ADDRESS_HOST_MAX];
};

/* ---- commands of cv ---- */

/* Runs another command of cv in this process, since the daemons must be our children. `words` follow its name. */
static int call(struct agent *a, const char *name, int (*function)(struct cli *, int, char **),
                const char *const *words)
{
    char *argv[WORDS_MAX + 2] = {}, *copies[WORDS_MAX + 1] = {argv[0] = strdup(name)};
    int argc = 1;
    for (; words[argc - 1]; argc++)
        copies[argc] = argv[argc] = strdup(words[argc - 1]);
    const int status = cli_run(a->cli, cli_command_named(name), function, argc, argv);
    while (argc--)
        free(copies[argc]);
    return status;
}

/* Runs a step, and prints its messages only if it fails. A thousand hosts would repeat them in one log. */
static int quietly(struct agent *a, int (*step)(struct agent *a))
{
    struct buf said cleanup(buf_fini) = {};
    int real cleanup(closep) = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
    int file cleanup(closep) = memfd_create("messages", MFD_CLOEXEC);
    if (real < 0 || dup2(file, STDERR_FILENO) < 0)
        return cli_fail(a->cli, -errno, NULL, "collect messages");
    const int status = step(a);
    dup2(real, STDERR_FILENO);
    if (status != CLI_OK && lseek(file, 0, SEEK_SET) == 0 && file_read_fd(file, 1 << 20, &said) == 0)
        fwrite(said.p, 1, said.n, stderr); /* raw: the step has escaped it */
    return status;
}

/* ---- the tasks of this host ---- */

static void send_message(const struct agent_task *t, enum run_message_kind kind, uint32_t value)
{
    (void)send(t->fd, &(struct run_message){kind, value}, sizeof(struct run_message), MSG_NOSIGNAL);
}

static void send_all(const struct agent *a, enum run_message_kind kind, uint32_t value)
{
    for (const struct agent_task *t = a->tasks; t < a->tasks + a->count; t++)
        send_message(t, kind, value);
}

static bool has_rank(const struct agent *a, uint32_t rank)
{
    for (const struct agent_task *t = a->tasks; t < a->tasks + a->count; t++)
        if (t->has_arrived && t->rank == rank)
            return true;
    return false;
}

static void end_task(struct agent *a, struct agent_task *t, bool has_failed)
{
    a->running -= !t->has_ended;
    a->has_failed |= !t->has_ended && has_failed;
    t->has_ended = true;
}

static void receive(struct agent *a, struct agent_task *t)
{
    struct run_message m;
    if (recv(t->fd, &m, sizeof(m), MSG_WAITALL) != sizeof(m)) {
        if (!t->has_ended && t->command)
            (void)process_wait(t->command, clock_ns() + ORPHAN_NS);
        t->fd = close_fd(t->fd);
        end_task(a, t, true);
    } else if (m.kind == RUN_ARRIVED && has_rank(a, m.value)) { /* the same line was typed twice */
        send_message(t, RUN_DONE, CLI_USAGE);
        end_task(a, t, false);
    } else if (m.kind == RUN_ARRIVED) {
        t->has_arrived = true;
        t->rank = m.value;
    } else if (m.kind == RUN_STARTED) {
        t->command = (pid_t)m.value;
    } else {
        end_task(a, t, m.value != 0);
    }
}

/* Handles the tasks' messages, and waits up to timeout_ms for the first. */
static void serve_tasks(struct agent *a, int timeout_ms)
{
    struct pollfd fds[TASKS_MAX + 1] = {{.fd = a->count < TASKS_MAX ? a->listener : -1, .events = POLLIN}};
    for (bool more = true; more; timeout_ms = 0) {
        const unsigned count = a->count;
        for (unsigned i = 0; i < count; i++)
            fds[i + 1] = (struct pollfd){.fd = a->tasks[i].fd, .events = POLLIN};
        more = poll(fds, count + 1, timeout_ms) > 0;
        for (unsigned i = 0; i < count; i++)
            if (fds[i + 1].revents)
                receive(a, &a->tasks[i]);
        const int fd = fds[0].revents && count < TASKS_MAX ? accept4(a->listener, NULL, NULL, SOCK_CLOEXEC) : -1;
        if (fd >= 0) {
            a->tasks[a->count++] = (struct agent_task){.fd = fd};
            a->running++;
        } else if (fds[0].revents) {
            fds[0].fd = -1;
        }
    }
}

/* Waits a little longer with each call, so that many hosts do not overload the master. */
static void pause_for(struct agent *a, uint32_t *pauses)
{
    serve_tasks(a, (int)backoff_pause(RUN_POLL_US / 1000, (*pauses)++ / 16, PAUSE_MAX_MS));
}

/* Pauses during the start. Errors: -ECANCELED a task was ended; -CV_DEADLINE. */
static int pause_at_start(struct agent *a, uint32_t *pauses)
{
    pause_for(a, pauses);
    return a->has_failed ? -ECANCELED : clock_ms() < a->run->start_by_ms ? 0 : -CV_DEADLINE;
}

/* ---- start ---- */

static int fail_first_host(struct agent *a, int r)
{
    if (r == -ECANCELED)
        return CLI_FAILED;
    cli_say(a->cli, "cv run: no response from the job's first host, %s: %s\n  try: read that host's messages%s\n",
            a->run->job.master, cv_error_text(r),
            a->has_begun ? "" : "; all hosts need the same --mount flags, and must reach its port; or --wait longer");
    return CLI_FAILED;
}

/* Half of the free space, or what a kept cache has had. */
static uint64_t default_capacity(struct agent *a)
{
    struct statvfs s;
    const uint64_t half = statvfs(a->run->dir, &s) == 0 ? (uint64_t)s.f_bavail * s.f_frsize / 2 : 0;
    return max(a->is_reused ? local_capacity(a->cli, a->run->dir) : half, (uint64_t)64 << 20);
}

static int set_up(struct agent *a)
{
    struct run *run = a->run;
    const bool is_first = run->launcher.is_first;
    a->is_reused = config_local_is_set_up(run->dir);
    if (a->is_reused && (local_masters(run->dir) > 0) != is_first)
        return cli_usage(a->cli, "'%s' was %s host's: give the job the same first host, or another --keep", run->dir,
                         is_first ? "not the first" : "the first");
    run->job.self = a->self;
    a->size = (struct local_size){is_first, 1, cli_number(a->cli, "capacity", default_capacity(a)), &run->job};
    const int r = local_configure_job(run->dir, a->size);
    if (r < 0)
        return cli_fail(a->cli, r, "choose another directory: --cache DIR", "write to '%s'", run->dir);
    a->cli->dir = run->dir;
    return a->is_reused ? CLI_OK : local_set_up(a->cli, run->dir, a->size);
}

static int start_daemons(struct agent *a)
{
    return local_up(a->cli, a->run->dir, a->size, false);
}

/* The first host may start later than this one, and so may its name. */
static int find_self(struct agent *a)
{
    uint32_t pauses = 0;
    int r;
    while ((r = launcher_self(&a->run->launcher, a->self)) < 0 && pause_at_start(a, &pauses) == 0)
        ;
    return r < 0 && !a->has_failed ? cli_fail(a->cli, r, "name it by its address: --hosts",
                                              "find the job's first host, %s", a->run->launcher.first)
           : r < 0                 ? CLI_FAILED
                                   : CLI_OK;
}

/* Ends the sessions that a killed job has left on this host. Otherwise the master grants no lock until they expire. */
static int evict_sessions(struct agent *a)
{
    char host[ADDRESS_HOST_MAX] = "";
    (void)gethostname(host, sizeof(host) - 1);
    (void)call(a, "node evict", cmd_node_evict, (const char *[]){host, NULL});
    return CLI_OK;
}

static int join(struct agent *a)
{
    uint32_t pauses = 0;
    int r, paused = 0;
    while ((r = run_peers_join(a->run, &a->peers)) < 0 && curvine_errno(r) != EACCES && r != -CV_WRONG_CLUSTER &&
           (paused = pause_at_start(a, &pauses)) == 0)
        if (r == -CV_DEADLINE && a->is_reused)
            (void)quietly(a, evict_sessions);
    if (r == 0 || paused)
        return r == 0 ? CLI_OK : fail_first_host(a, paused == -ECANCELED ? paused : r);
    cli_say(
        a->cli,
        "cv run: the job's first host, %s, does not accept this host's key: %s\n  try: copy its %s to all hosts%s\n",
        a->run->job.master, cv_error_text(r), a->run->secret ?: "secret",
        a->is_reused ? ", or choose a new --keep" : "");
    return CLI_FAILED;
}

/* Returns 1 if this host's worker has registered, so that it gets its share of the first reads. */
static int has_worker(struct agent *a)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    const int r = cluster_map_get(a->peers.cv, &map);
    for (const struct rec_worker *w = map.workers; r == 0 && w < map.workers + map.count; w++)
        if (w->up && !w->awaited && address_has_host(w->address, text_of(a->self)))
            return 1;
    return r == -CV_DEADLINE ? 0 : r;
}

static int announce_tasks(struct agent *a)
{
    int r = 0;
    for (struct agent_task *t = a->tasks; r == 0 && t < a->tasks + a->count; t++)
        if (t->has_arrived && !t->is_announced && (r = run_peers_set(&a->peers, SIGN_RANKS + t->rank)) == 0)
            t->is_announced = true;
    return r;
}

/* Advances *rank to the next one whose task has not arrived, or to the number of tasks. */
static int skip_arrived(struct agent *a, uint32_t *rank)
{
    int r = 1;
    while (*rank < a->run->launcher.tasks &&
           (has_rank(a, *rank) || (r = run_peers_test(&a->peers, SIGN_RANKS + *rank)) == 1))
        ++*rank;
    return min(r, 0);
}

static int fail_missing(struct agent *a)
{
    struct buf ranks cleanup(buf_fini) = {};
    uint32_t rank = 0;
    for (int n = 0; n < MISSING_NAMED && skip_arrived(a, &rank) == 0 && rank < a->run->launcher.tasks; n++)
        (void)buf_printf(&ranks, "%s%u", n ? ", " : "", rank++);
    cli_say(a->cli,
            "cv run: not all %u tasks of the job have arrived; missing ranks include %s\n"
            "  try: read the messages of their hosts, or --wait longer\n",
            a->run->launcher.tasks, ranks.n ? (const char *)ranks.p : "unknown ones");
    return CLI_FAILED;
}

/* Waits until each task of the job has a host with a worker. If one came later, blocks would be fetched twice. Only the
 * first agent counts the ranks. */
static int await_tasks(struct agent *a)
{
    const bool is_first = a->run->launcher.is_first;
    uint32_t pauses = 0, rank = 0;
    int r;
    while ((r = has_worker(a)) == 0 && (r = pause_at_start(a, &pauses)) == 0)
        ;
    for (r = min(r, 0); r == 0; r = pause_at_start(a, &pauses)) {
        if ((r = announce_tasks(a) ?: is_first ? skip_arrived(a, &rank) : run_peers_test(&a->peers, SIGN_READY)) != 0)
            break;
        if (is_first && rank == a->run->launcher.tasks)
            return CLI_OK;
        if ((r = run_peers_test(&a->peers, SIGN_FAILED)) != 0) {
            r = r < 0 ? r : -ESRCH;
            break;
        }
    }
    if (r == -ESRCH)
        cli_say(a->cli,
                "cv run: another host of the job has failed to start\n  try: read the messages of the other hosts\n");
    return r == 1 ? CLI_OK : r == -ESRCH ? CLI_FAILED : r == -CV_DEADLINE ? fail_missing(a) : fail_first_host(a, r);
}

/* Gives the attachments of a kept cluster this job's keys, since those of the last job may have expired. */
static int renew_keys(struct agent *a)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    char path[PATH_MAX];
    if (cli_attachment_list(a->peers.cv, &body, &list) < 0)
        return CLI_OK;
    rec_for_each (attachment, old, &list.attachments)
        for (const struct run_mount *m = a->run->mounts; m < a->run->mounts + a->run->mount_count; m++) {
            snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(old.path));
            if (attachment_same_uri(old.uri, text_of(m->uri))) /* cv mount reports keys that do not work */
                (void)call(a, "mount update", cmd_mount_update, (const char *[]){path, NULL});
        }
    return CLI_OK;
}

static int flush(struct agent *a)
{
    return call(a, "sync flush", cmd_sync_flush, (const char *[]){NULL});
}

/* The first agent uploads what an earlier job has left, and then lets all hosts mount. */
static int release_hosts(struct agent *a)
{
    if (!a->run->launcher.is_first)
        return CLI_OK;
    if (a->is_reused && quietly(a, renew_keys) == CLI_OK)
        (void)quietly(a, flush); /* the job's end tries again, and fails then */
    const int r = run_peers_set(&a->peers, SIGN_READY);
    return r < 0 ? fail_first_host(a, r) : CLI_OK;
}

static int mount_all(struct agent *a)
{
    int status = CLI_OK;
    for (struct run_mount *m = a->run->mounts; status == CLI_OK && m < a->run->mounts + a->run->mount_count; m++) {
        const char *words[WORDS_MAX] = {m->mode ?: "--options=ro"}, **end = words + 1;
        for_each_flag (f, a->cli, "param")
            if (end < words + WORDS_MAX - 5) {
                *end++ = "--param";
                *end++ = f->value;
            }
        memcpy(end, (const char *[]){"--", m->uri, m->point}, 3 * sizeof(*end));
        m->is_made = *m->point != ':' && mkdir(m->point, 0700) == 0;
        status = call(a, "mount", cmd_mount, words);
    }
    return status;
}

static int start(struct agent *a)
{
    const bool is_first = a->run->launcher.is_first;
    int status = find_self(a) ?: quietly(a, set_up);
    status = status ?: is_first ? quietly(a, start_daemons) ?: join(a) : join(a) ?: quietly(a, start_daemons);
    return status ?: await_tasks(a) ?: release_hosts(a) ?: quietly(a, mount_all);
}

/* ---- the job, and its end ---- */

/* Waits for this host's tasks. A launcher that would end all tasks after a failure cannot notice one, since the task
 * stays for the other hosts. So the agents end the commands. */
static void await_commands(struct agent *a)
{
    bool is_cancelled = !a->run->launcher.fails_together;
    a->has_begun = true;
    send_all(a, RUN_READY, 0);
    for (uint32_t pauses = 0; a->running; pause_for(a, &pauses))
        if (!is_cancelled && (is_cancelled = a->has_failed || run_peers_test(&a->peers, SIGN_FAILED) == 1))
            send_all(a, RUN_CANCEL, 0);
}

/* A process of the command may still be finishing a file. */
static int unmount_gently(struct agent *a)
{
    const uint64_t until_ns = clock_ns() + LEFTOVER_NS;
    int status;
    while ((status = local_unmount_all(a->cli, a->run->dir, UNMOUNT_NORMAL)) != CLI_OK && clock_ns() < until_ns &&
           ftruncate(STDERR_FILENO, lseek(STDERR_FILENO, 0, SEEK_SET)) ==
               0) /* quietly() prints only the last failure */
        serve_tasks(a, PAUSE_MAX_MS);
    return status;
}

static int unmount_by_force(struct agent *a)
{
    return local_unmount_all(a->cli, a->run->dir, UNMOUNT_FORCE);
}

static int flush_all(struct agent *a)
{
    return call(a, "sync flush", cmd_sync_flush, (const char *[]){"--open", NULL});
}

static bool has_writable(const struct agent *a)
{
    for (unsigned i = 0; i < a->run->mount_count; i++)
        if (a->run->mounts[i].mode)
            return true;
    return false;
}

/* Uploads at once, since a job that is being ended has only seconds left. When all hosts have ended, uploads what a
 * dead one has left. The first host shows the progress. */
static int save(struct agent *a)
{
    const bool is_first = a->run->launcher.is_first;
    uint32_t pauses = 0;
    int r = a->has_failed || !a->has_begun ? run_peers_set(&a->peers, SIGN_FAILED) : 0;
    if (quietly(a, unmount_gently) != CLI_OK) { /* the command has left a process behind */
        (void)quietly(a, unmount_by_force);
        if ((a->was_forced = has_writable(a)))
            cli_say(a->cli, "cv run: a mount was still in use, so files that were being written may be incomplete\n"
                            "  try: let the command wait for the processes that it starts\n");
    }
    r = r ?: min(run_peers_test(&a->peers, SIGN_READY), 0);
    const int status = r < 0 || !a->has_begun ? CLI_OK : is_first && has_writable(a) ? flush(a) : quietly(a, flush);
    r = r ?: run_peers_clear(&a->peers, SIGN_BUSY);
    while (r == 0 && (r = run_peers_have_ended(&a->peers, is_first)) == 0)
        pause_for(a, &pauses);
    if (r < 0)
        return a->has_begun ? fail_first_host(a, r) : CLI_FAILED;
    a->has_unsaved = status != CLI_OK || quietly(a, flush_all) != CLI_OK;
    return a->has_unsaved ? CLI_FAILED : CLI_OK;
}

static int stop_daemons(struct agent *a)
{
    return config_local_is_set_up(a->run->dir) ? local_stop(a->cli, a->run->dir) : CLI_OK;
}

static void stop(struct agent *a)
{
    uint32_t pauses = 0;
    while (a->peers.cv && a->run->launcher.is_first && run_peers_test(&a->peers, SIGN_PRESENT) == 1)
        pause_for(a, &pauses);
    if (a->run->launcher.is_first)
        run_peers_leave(&a->peers);
    (void)quietly(a, stop_daemons);
    run_peers_leave(&a->peers);
}

static void clean_up(struct agent *a, bool is_saved)
{
    struct run *run = a->run;
    char parent[sizeof(run->dir)];
    dirname(strcpy(parent, run->dir));
    for (unsigned i = run->mount_count; i-- > 0;)
        if (run->mounts[i].is_made)
            rmdir(run->mounts[i].point);
    unlink(run->socket + strlen("unix:"));
    if (!is_saved && (a->has_unsaved || (a->has_begun && has_writable(a))))
        cli_say(a->cli,
                "cv run: the cache stays, because the bucket may lack some files\n"
                "  try: to upload them, repeat the command on all hosts with --keep %s\n",
                SHELL(parent));
    else if (!run->keeps && (is_saved || !a->is_reused))
        file_remove_tree(parent);
}

int run_agent(struct run *run, int listener)
{
    static struct agent a;
    char pid[16];
    a = (struct agent){.run = run, .cli = run->cli, .listener = listener};
    snprintf(pid, sizeof(pid), "%d", (int)getpid());
    setenv(PROGRAM_OWNER, pid, 1);
    const int status = start(&a);
    if (status == CLI_OK)
        await_commands(&a);
    const int saved = a.peers.cv ? save(&a) : CLI_FAILED;
    stop(&a);
    clean_up(&a, saved == CLI_OK);
    serve_tasks(&a, 0);
    send_all(&a, RUN_DONE, status || saved || a.was_forced ? CLI_FAILED : CLI_OK);
    return CLI_OK;
}
