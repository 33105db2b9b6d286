/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the flags of cv run, and derives from them what all tasks of a job must agree on (run.h). */
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "auth/auth_file.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/hash.h"
#include "cli/run/run.h"

#define WAIT_MS    (5 * 60 * 1000)
#define PORT_FIRST 10000u /* below the ports of cv local up, and the kernel's ephemeral ones */
#define PORTS      5000u

static bool remove_suffix(char *text, const char *suffix)
{
    const size_t n = strlen(text), length = strlen(suffix);
    if (n <= length || strcmp(text + n - length, suffix) != 0)
        return false;
    text[n - length] = '\0';
    return true;
}

static int read_mounts(struct run *run)
{
    static char fs[] = "--mode=fs", rw[] = "--rw";
    for_each_flag (f, run->cli, "mount") {
        char *equals = strrchr(f->value, '='); /* a URI may have more, as in s3://lake/day=1 */
        if (!equals || !equals[1] || !memmem(f->value, (size_t)(equals - f->value), "://", 3))
            return cli_expected(run->cli, f, "URI=DIR, such as s3://data=/tmp/data");
        if (run->mount_count == RUN_MOUNTS_MAX)
            return cli_usage(run->cli, "takes at most %d mounts", RUN_MOUNTS_MAX);
        if (buf_printf(&run->launcher.job, "%s\n", f->value) < 0)
            return cli_fail(run->cli, -ENOMEM, NULL, "read --mount");
        struct run_mount *m = &run->mounts[run->mount_count++];
        *m = (struct run_mount){.uri = strndup(f->value, (size_t)(equals - f->value)), .point = strdup(equals + 1)};
        if (!m->uri || !m->point)
            return cli_fail(run->cli, -ENOMEM, NULL, "read --mount");
        m->mode = remove_suffix(m->point, ":fs") ? fs : remove_suffix(m->point, ":rw") ? rw : NULL;
        if (!m->mode && !remove_suffix(m->point, ":ro") && strchr(m->point + 1, ':'))
            return cli_expected(run->cli, f, "DIR, DIR:fs or DIR:rw after the '='");
    }
    return CLI_OK;
}

/* Reads the user's secret. The first task that misses it makes it, also in a home directory that the hosts share. */
static int read_secret(struct run *run, struct auth_file *ret)
{
    static char usual[PATH_MAX];
    char parent[PATH_MAX];
    struct stat st;
    const char *home = getenv("HOME");
    *ret = (struct auth_file){.count = 1};
    auth_key_new_cluster(ret->keys);
    if (run->launcher.tasks == 1)
        return CLI_OK;
    if (!(run->secret = cli_value(run->cli, "secret"))) {
        if (!home)
            return cli_usage(run->cli, "HOME is not set, so name the file of the hosts' secret: --secret FILE");
        snprintf(usual, sizeof(usual), "%s/.config/curvine/run.key", home);
        snprintf(parent, sizeof(parent), "%s/.config", home);
        (void)mkdir(parent, 0700);
        (void)mkdir(dirname(strcpy(parent, usual)), 0700);
        run->secret = usual;
    }
    int r = access(run->secret, F_OK) == 0 ? 0 : auth_file_write(run->secret, ret, (gid_t)-1, false);
    if (r == 0 || r == -EEXIST)
        r = stat(run->secret, &st) < 0 ? -errno : auth_file_read(run->secret, ret);
    if (r < 0)
        return cli_fail(run->cli, r, "name a file that cv run may make: --secret FILE", "use '%s'", run->secret);
    if (st.st_mode & (S_IRWXG | S_IRWXO))
        return cli_usage(run->cli, "others may use '%s': chmod 600 it, or delete it for a new secret", run->secret);
    return CLI_OK;
}

/* Derives the key and the id of the job's cluster from the user's secret. A kept cluster outlasts its job, so they
 * then depend on its first host and its directory. */
static void derive_key(struct run *run, const struct auth_key *secret)
{
    char kept[ADDRESS_HOST_MAX + sizeof(run->dir) + 1];
    uint8_t id[AUTH_PROOF_SIZE];
    snprintf(kept, sizeof(kept), "%s %s", run->launcher.first, run->dir);
    const struct buf *job = &run->launcher.job;
    const struct text name = run->keeps ? text_of(kept) : (struct text){(const char *)job->p, (uint32_t)job->n};
    run->job.key = *secret;
    auth_key_prove(secret, "cv run: key", name, run->job.key.secret);
    auth_key_prove(secret, "cv run: id", name, id);
    memcpy(&run->job.cluster, id, sizeof(run->job.cluster));
}

/* Names the directory after the job and the user, unless it is kept. A directory that a failed job has left works with
 * --keep, too. */
static int choose_dir(struct run *run, uint64_t job)
{
    const char *keep = cli_value(run->cli, "keep"), *cache = cli_value(run->cli, "cache"), *tmp = getenv("TMPDIR");
    char parent[PATH_MAX], path[PATH_MAX + 32];
    if (keep && cache)
        return cli_usage(run->cli, "--keep names the cache's directory, so leave out --cache");
    run->keeps = keep;
    if (keep)
        snprintf(parent, sizeof(parent), "%s", keep);
    else
        snprintf(parent, sizeof(parent), "%s/cv-%012llx",
                 cache
                     ?: tmp && *tmp ? tmp
                                    : "/var/tmp",
                 (unsigned long long)(job >> 16));
    snprintf(path, sizeof(path), "%s/cv", parent);
    const int r = config_local_dir(path, run->dir, sizeof(run->dir));
    if (r < 0)
        return cli_fail(run->cli, r,
                        "unix sockets live in it, whose names are short: choose a shorter --cache or --keep",
                        "use '%s'", parent);
    local_config(run->dir, 1, run->config, sizeof(run->config));
    snprintf(run->socket, sizeof(run->socket), "unix:%s/%016llx", run->dir, (unsigned long long)job);
    return CLI_OK;
}

static int prepare(struct run *run)
{
    static char master[ADDRESS_TEXT_MAX];
    struct auth_file secret cleanup(auth_file_wipe) = {};
    struct launcher *l = &run->launcher;
    int status = launcher_read(run->cli, l) ?: read_mounts(run);
    if (status != CLI_OK)
        return status;
    if (buf_printf(&l->job, "%s\n%u\n", l->first, l->tasks) < 0)
        return cli_fail(run->cli, -ENOMEM, NULL, "name the job");
    /* The port does not depend on the secret, so that a host with another secret gets a clear refusal. */
    const uint64_t job = hash_bytes(0, l->job.p, l->job.n);
    run->job.port = PORT_FIRST + (unsigned)(job % PORTS);
    run->job.master = address_join(l->first, (uint16_t)run->job.port, master);
    run->job.is_first = l->is_first;
    run->job.is_alone = l->tasks == 1;
    status = read_secret(run, &secret);
    if (status != CLI_OK)
        return status;
    uint8_t name[AUTH_PROOF_SIZE]; /* other users cannot guess the directory's name, and make it first */
    auth_key_prove(secret.keys, "cv run: directory", (struct text){(const char *)l->job.p, (uint32_t)l->job.n}, name);
    status = choose_dir(run, get_le64(name));
    if (status == CLI_OK)
        derive_key(run, secret.keys);
    return status;
}

int cmd_run(struct cli *cli, int argc, char **argv)
{
    static const char *const others[] = {"CURVINE_MASTERS", "CURVINE_KEY", "CURVINE_KEY_FILE", "CURVINE_LOCAL"};
    static struct run run; /* static, because cli->dir borrows from it */
    if (argc == 0)
        return cli_usage(cli, "run what? cv run --mount s3://BUCKET=DIR -- COMMAND");
    if (cli->dir || cli->masters || cli->config_path || cli->timeout_ms)
        return cli_usage(cli, "makes a cluster of its own, so it takes no --dir, --cluster, --config or --timeout");
    run = (struct run){.cli = cli, .start_by_ms = clock_ms() + cli_number(cli, "wait", WAIT_MS)};
    int status = prepare(&run);
    if (status == CLI_OK) {
        for (size_t i = 0; i < array_size(others); i++)
            unsetenv(others[i]);
        setenv("CURVINE_CONFIG", run.config, 1);
        status = run_task(&run, argv);
    }
    for (struct run_mount *m = run.mounts; m < run.mounts + run.mount_count; m++) {
        free(m->uri);
        free(m->point);
    }
    auth_key_wipe(&run.job.key);
    launcher_fini(&run.launcher);
    return status;
}
