/* SPDX-License-Identifier: Apache-2.0 */
/* The leader runs `cv backup --scheduled`. So there is one way to make a backup, and a store that hangs holds up no thread of the master. */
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
#include "base/hash.h"
#include "base/log.h"
#include "conf/program.h"
#include "meta/master/watch/watch_internal.h"

#define RETRY_MAX_NS (300 * NS_PER_S)
#define GRACE_NS     (60 * NS_PER_S)
#define HUNG_NS      (6 * 3600ull * NS_PER_S)
#define REST_TIMES   4 /* as long as a backup took, before the next one */

struct schedule {
    uint64_t revision, every_ns; /* 0: there is none */
    uint64_t stamp;              /* a key that was revoked must leave the newest backup at once */
    struct rec_backup_made last;
};

static struct schedule schedule_of(struct master_core *core)
{
    struct schedule s = {0};
    struct rec_backup_plan plan;
    struct rec_record r;
    master_core_read_lock(core);
    if (meta_record_find(core->meta, RECORD_BACKUP, TEXT(BACKUP_PLAN_KEY), &r) &&
        rec_backup_plan_decode(r.value.p, r.value.n, &plan) == 0) {
        s = (struct schedule){r.revision, plan.every_ms * NS_PER_MS, r.revision + master_core_access(core)};
        if (meta_record_newest(core->meta, RECORD_BACKUP, TEXT(BACKUP_MADE_KEY), &r))
            (void)rec_backup_made_decode(r.value.p, r.value.n, &s.last);
        for (r.key.n = 0; meta_record_next(core->meta, RECORD_KEY, r.key, &r);)
            s.stamp = hash_u64(s.stamp) + r.revision;
    }
    master_core_unlock(core);
    return s;
}

static int spawn(const char *socket, int output_fd, pid_t *ret)
{
    char program[PATH_MAX], master[160], key[PATH_MAX + 32];
    program_path("cv", program, sizeof(program));
    snprintf(master, sizeof(master), "unix:%s", socket);
    snprintf(key, sizeof(key), "cluster.key_file=%s", auth_ring_cluster_file(auth_process_ring()) ?: AUTH_NO_KEY);
    const char *argv[] = {program, "--config", "/proc/self/fd/0", "--cluster",   master,
                          "--set", key,        "backup",          "--scheduled", NULL};
    int empty_fd cleanup(closep) = memfd_create("no configuration", MFD_CLOEXEC);
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;
    sigemptyset(&none);
    posix_spawn_file_actions_init(&files);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    int error = posix_spawn_file_actions_adddup2(&files, output_fd, STDERR_FILENO);
    error = error ?: posix_spawn_file_actions_adddup2(&files, empty_fd, STDIN_FILENO);
    error = error ?: posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    error = error ?: posix_spawnp(ret, program, &files, &attributes, (char *const *)(uintptr_t)argv, environ);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&files);
    return -error;
}

static void note_failure(struct backup_run *b)
{
    log_error(0, "the backup failed, retrying: %s", b->failure);
    b->again_ns = max(b->again_ns, clock_ns() + min(NS_PER_S << min(b->failures, 16u), RETRY_MAX_NS));
    b->failures++;
}

static void begin(struct master_watch *w, const struct schedule *s)
{
    struct backup_run *b = &w->backup;
    b->made = (struct rec_backup_made){clock_wall_ns(), s->stamp, s->revision};
    b->began_ns = clock_ns();
    b->output_fd = memfd_create("backup", MFD_CLOEXEC);
    int r = b->output_fd < 0 ? -errno : spawn(w->o.socket, b->output_fd, &b->pid);
    if (r == 0)
        return;
    close_fd(b->output_fd);
    snprintf(b->failure, sizeof(b->failure),
             "run cv, which the package curvine-client installs on the leader's host: %s", cv_error_text(r));
    note_failure(b);
}

static void read_failure(struct backup_run *b, int status)
{
    char said[4096];
    const off_t from = max(lseek(b->output_fd, 0, SEEK_END) - (off_t)sizeof(said) + 1, (off_t)0);
    said[max(pread(b->output_fd, said, sizeof(said) - 1, from), (ssize_t)0)] = '\0';
    const char *line = strstr(said, "cv backup: ");
    line = line ? line + strlen("cv backup: ") : said;
    if (WIFSIGNALED(status))
        snprintf(b->failure, sizeof(b->failure), "cv was ended by signal %d", WTERMSIG(status));
    else
        snprintf(b->failure, sizeof(b->failure), "%.*s", (int)strcspn(line, "\n"), line);
}

static void note_success(struct master_watch *w)
{
    struct buf value cleanup(buf_fini) = {0};
    w->backup.failures = 0;
    if (rec_backup_made_encode(&w->backup.made, &value) == 0)
        (void)master_records_put(&w->records,
                                 &(struct msg_record_put){.kind = RECORD_BACKUP,
                                                          .key = TEXT(BACKUP_MADE_KEY),
                                                          .value = {(const char *)value.p, (uint32_t)value.n}},
                                 NULL, NULL);
}

static void follow(struct master_watch *w)
{
    struct backup_run *b = &w->backup;
    const uint64_t took_ns = clock_ns() - b->began_ns;
    int status = SIGKILL;
    if (took_ns > HUNG_NS)
        kill(b->pid, SIGKILL);
    if (waitpid(b->pid, &status, WNOHANG) == 0)
        return;
    b->pid = 0;
    b->again_ns = clock_ns() + min(REST_TIMES * took_ns, RETRY_MAX_NS);
    if (status == 0) {
        note_success(w);
    } else {
        read_failure(b, status);
        note_failure(b);
    }
    close(b->output_fd);
}

/* The next backup removes what this one leaves. A process that hangs in a file system is not waited for. */
void watch_backup_cancel(struct master_watch *w)
{
    enum { PATIENCE_MS = 1000 };
    if (w->backup.pid) {
        kill(w->backup.pid, SIGKILL);
        for (unsigned ms = 0; ms < PATIENCE_MS && waitpid(w->backup.pid, NULL, WNOHANG) == 0; ms++)
            usleep(1000);
        close(w->backup.output_fd);
    }
    w->backup = (struct backup_run){0};
}

void watch_backup(struct master_watch *w, struct findings *f)
{
    const struct schedule s = schedule_of(w->o.core);
    const struct backup_run *b = &w->backup;
    if (b->made.plan_revision != s.revision)
        watch_backup_cancel(w);
    if (!s.revision)
        return;
    const bool ran = b->pid;
    if (ran)
        follow(w);
    /* The record of a success comes a moment later. */
    const uint64_t good_ns = (b->pid || b->failures ? 0 : b->made.began_ns) ?: s.last.began_ns;
    const uint64_t now_ns = clock_wall_ns(), age_ns = now_ns - min(good_ns ?: s.revision, now_ns);
    if (!ran && clock_ns() >= b->again_ns &&
        (s.stamp != s.last.stamp || age_ns >= s.every_ns || s.last.began_ns > now_ns))
        begin(w, &s);
    f->backup_age_seconds = good_ns ? (int64_t)(age_ns / NS_PER_S) + 1 : 0;
    f->backup_overdue = b->failures || age_ns > 2 * s.every_ns + GRACE_NS;
    const char *state = b->failures ? "failed" : s.last.plan_revision == s.revision ? "good" : "running";
    findings_add(f, &(struct rec_node_info){
                        .node = s.revision, .role = TEXT("backup"), .state = text_of(state), .started_ns = good_ns});
    if (b->failures)
        findings_problem(f, "BACKUP_OVERDUE", TEXT("the last attempt failed"),
                         "%s; mend that, and the leader tries again", b->failure);
    else if (f->backup_overdue)
        findings_problem(f, "BACKUP_OVERDUE", TEXT("it is still running"),
                         "look at its destination, which cv backup --status shows");
}
