/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv cluster init formats the data directories of the daemons that are installed on this host, for one cluster. The
 * formats run as the user of the services. The cluster's id is written to /var/lib/curvine/cluster-id before anything
 * is formatted. So the command can be repeated after a failure, and for a daemon that was installed later.
 */
#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/auth_file.h"
#include "base/error.h"
#include "base/file.h"
#include "base/printable.h"
#include "base/uuid.h"
#include "cli/auth/cluster_key.h"
#include "cli/daemons/host.h"
#include "cli/host/process.h"
#include "conf/data_dirs.h"
#include "conf/program.h"

#define ID_FILE "/var/lib/curvine/cluster-id"

struct plan {
    const char *peers, *self, *cluster;
    const char *listen; /* NULL: loopback for a new single-host cluster, otherwise as configured */
    bool single, open;
    char id[UUID_STRING];
    const struct passwd *user; /* NULL: we are not root, or the user is missing; formats then run as us */
};

static int read_id(char id[UUID_STRING])
{
    struct uuid u;
    FILE *f = fopen(ID_FILE, "re");
    if (!f)
        return -errno;
    int r = fscanf(f, "%36s", id) == 1 && uuid_parse(id, &u) == 0 ? 0 : -EINVAL;
    fclose(f);
    return r;
}

static int write_id(struct cli *cli, const struct plan *p)
{
    char line[UUID_STRING + 1];
    if (read_id(line) == 0 && strcmp(line, p->id) == 0)
        return CLI_OK;
    snprintf(line, sizeof(line), "%s\n", p->id);
    const int r = file_replace(AT_FDCWD, ID_FILE, &(struct file_content){line, strlen(line), 0666});
    return r < 0 ? cli_fail(cli, r, "be root: sudo cv cluster init", "write '" ID_FILE "'") : CLI_OK;
}

/* The cluster that an existing data directory belongs to. */
struct found {
    struct uuid cluster;
    int error; /* 0: the cluster is known; -CV_NOT_FORMATTED: the directory is empty; otherwise unknown */
};

/* Finds which cluster each data directory belongs to. A directory whose formatting was interrupted is marked as
 * unformatted, so that it is formatted again. */
static void check_data(struct host_daemon daemons[HOST_DAEMONS], struct found found[HOST_DAEMONS])
{
    for (size_t i = 0; i < HOST_DAEMONS; i++) {
        found[i].error = host_cluster(&daemons[i], &found[i].cluster);
        if (found[i].error == -CV_NOT_FORMATTED && daemons[i].state == HOST_STOPPED)
            daemons[i].state = HOST_UNFORMATTED;
    }
}

static int refuse(struct cli *cli, const struct host_daemon daemons[HOST_DAEMONS],
                  const struct found found[HOST_DAEMONS], struct uuid wanted)
{
    char id[UUID_STRING];
    bool foreign = false;
    fprintf(stderr, "cv cluster init: a host serves one cluster, this would make it %s; nothing was changed\n",
            uuid_format(wanted, id));
    for (size_t i = 0; i < HOST_DAEMONS; i++) {
        if (found[i].error == -CV_NOT_FORMATTED)
            continue;
        foreign |= found[i].error < 0;
        print_text(stderr, "    %-10s  %s: %s%s\n", daemons[i].program, daemons[i].dir,
                   found[i].error < 0 ? "files that it did not make, or cannot read" : "data of cluster ",
                   found[i].error < 0 ? "" : uuid_format(found[i].cluster, id));
    }
    cli_say(
        cli, "  try: %s\n",
        foreign
            ? "name an empty directory in curvine.yaml, or move the files away"
            : "cv cluster init without --cluster-id continues with the cluster on this host; for another one move its "
              "directories away");
    return CLI_FAILED;
}

/* Chooses the cluster's id: the given one, that of the existing data, that of an earlier attempt, or a new one. */
static int choose_id(struct cli *cli, struct plan *p, const struct host_daemon daemons[HOST_DAEMONS],
                     const struct found found[HOST_DAEMONS])
{
    char known[UUID_STRING];
    struct uuid wanted, begun;
    const struct found *first = NULL;
    int r = read_id(known);
    if (p->cluster && uuid_parse(p->cluster, &wanted) < 0)
        return cli_usage(cli, "--cluster-id %s: expected an id such as cv cluster init prints", p->cluster);
    if (r < 0 && r != -ENOENT)
        return cli_fail(cli, r, NULL, "read '" ID_FILE "'");
    bool was_begun = r == 0 && uuid_parse(known, &begun) == 0;
    for (size_t i = 0; i < HOST_DAEMONS && !first; i++)
        first = found[i].error == 0 ? &found[i] : NULL;
    if (!p->cluster)
        wanted = first ? first->cluster : was_begun ? begun : uuid_new();
    for (size_t i = 0; i < HOST_DAEMONS; i++)
        if (found[i].error == 0 ? !uuid_equal(found[i].cluster, wanted) : found[i].error != -CV_NOT_FORMATTED)
            return refuse(cli, daemons, found, wanted);
    if (was_begun && !first && !uuid_equal(begun, wanted))
        return cli_usage(cli, "this host belongs to cluster %s already (" ID_FILE ")", known);
    uuid_format(wanted, p->id);
    return CLI_OK;
}

/* Creates a missing directory for the services' user, with its parents. */
static int make_dir(const struct plan *p, const char *dir)
{
    char part[4096];
    struct stat st;
    if (stat(dir, &st) == 0 && !(p->user && st.st_uid == 0))
        return 0; /* the directory needs no new owner; formatting checks the access */
    for (const char *c = dir + 1;; c++)
        if (*c == '/' || !*c) {
            snprintf(part, sizeof(part), "%.*s", (int)(c - dir), dir);
            if (mkdir(part, *c ? 0755 : 0700) < 0 && errno != EEXIST)
                return -errno;
            if (!*c)
                break;
        }
    return p->user && chown(dir, p->user->pw_uid, p->user->pw_gid) < 0 ? -errno : 0;
}

static int format(struct cli *cli, const struct plan *p, const struct host_daemon *d)
{
    const char *argv[24], *config = cli_config_path(cli);
    char path[4096];
    unsigned n = 0;
    bool journal = strcmp(d->name, "journal") == 0;
    int r = make_dir(p, d->dir);
    if (r < 0)
        return cli_fail(cli, r, "be root: sudo cv cluster init", "make '%s'", d->dir);
    program_path(d->program, path, sizeof(path));
    if (p->user) {
        const char *const as[] = {"runuser", "-u", HOST_USER, "--", path};
        for (size_t i = 0; i < array_size(as); i++)
            argv[n++] = as[i];
    } else {
        argv[n++] = path;
    }
    if (journal)
        argv[n++] = "format";
    if (config) {
        argv[n++] = "--config";
        argv[n++] = config;
    }
    if (!journal)
        argv[n++] = "format";
    argv[n++] = "--cluster";
    argv[n++] = p->id;
    if (journal && p->peers) {
        argv[n++] = "--peers";
        argv[n++] = p->peers;
    }
    if (journal && p->self) {
        argv[n++] = "--self";
        argv[n++] = p->self;
    }
    if (journal && p->single)
        argv[n++] = "--single";
    if (p->open)
        argv[n++] = "--open";
    argv[n] = NULL;
    r = process_run(argv);
    if (r == -ECHILD) { /* the tool has printed its reason */
        print_text(stderr, "cv cluster init: %s did not format '%s'; mend that, and type this again\n", d->program,
                   d->dir);
        return CLI_FAILED;
    }
    if (r < 0)
        return cli_fail(cli, r, NULL, "format '%s' for %s", d->dir, d->program);
    print_text(stderr, "%-10s  %s: formatted\n", d->program, d->dir);
    return CLI_OK;
}

/* Prints the commands that start the stopped daemons, and restart those that must listen elsewhere. */
static void say_next(const struct host_daemon daemons[HOST_DAEMONS], bool restart)
{
    static const struct {
        const char *command;
        unsigned states; /* bits of enum host_state */
    } steps[] = {
        {"systemctl enable --now curvine.target", 1u << HOST_UNFORMATTED | 1u << HOST_STOPPED},
        {"systemctl restart", 1u << HOST_RUNNING},
    };
    for (size_t s = 0; s < (restart ? 2 : 1); s++) {
        bool any = false;
        for (size_t i = 0; i < HOST_DAEMONS; i++)
            if (steps[s].states & 1u << daemons[i].state) {
                print_text(stderr, "%s%s %s", any ? "" : "next: ", any ? "" : steps[s].command, daemons[i].program);
                any = true;
            }
        if (any)
            fprintf(stderr, "\n");
    }
}

static bool has_data(const struct found found[HOST_DAEMONS])
{
    for (size_t i = 0; i < HOST_DAEMONS; i++)
        if (found[i].error != -CV_NOT_FORMATTED)
            return true;
    return false;
}

static bool formats_any(const struct host_daemon daemons[HOST_DAEMONS])
{
    for (size_t i = 0; i < HOST_DAEMONS; i++)
        if (daemons[i].state == HOST_UNFORMATTED)
            return true;
    return false;
}

/* Refuses a host that would join a cluster without its key, and --open beside a key that closes the cluster. */
static int check_key(struct cli *cli, const struct plan *p, const char *path, bool joins)
{
    struct auth_file f cleanup(auth_file_wipe) = {.count = 0};
    const int r = auth_file_read(path, &f);
    if (p->open && r == 0 && f.mode > ACCESS_OPEN)
        return cli_usage(cli, "--open, but '%s' closes the cluster: remove that file, or start and type cv auth open",
                         path);
    if (p->open || !joins || r != -ENOENT)
        return CLI_OK;
    cli_say(cli,
            "cv cluster init: this host lacks the cluster key; nothing was changed\n"
            "  try: copy %s from the first host. If the cluster is open, add --open\n",
            path);
    return CLI_FAILED;
}

/* Creates the cluster key on the first host. An existing key file is kept, and made readable for the services. */
static int ensure_key(struct cli *cli, const char *path, bool creates)
{
    if (access(path, F_OK) == 0)
        return cluster_key_share(cli, path);
    return creates ? cluster_key_make(cli, path, ACCESS_CLOSED, false) : CLI_OK;
}

/* With --open, a daemon that was formatted without that flag no longer waits for a key. */
static int keep(struct cli *cli, const struct plan *p, const struct host_daemon *d)
{
    const int r = p->open ? data_dir_set_first_access(d->dir, true) : 0;
    if (r < 0)
        return cli_fail(cli, r, "be root: sudo cv cluster init", "note --open in '%s'", d->dir);
    print_text(stderr, "%-10s  %s: %s, left alone\n", d->program, d->dir, host_state_name(d->state));
    return CLI_OK;
}

static int init(struct cli *cli, struct plan *p)
{
    struct host_daemon daemons[HOST_DAEMONS];
    struct found found[HOST_DAEMONS];
    char key[PATH_MAX];
    int status = host_inspect(cli, daemons);
    if (status != CLI_OK)
        return status;
    if (!host_is_one(cli, daemons)) {
        cli_say(cli,
                "cv cluster init: no daemon is installed on this host\n"
                "  try: apt install curvine-journal curvine-master curvine-worker; without packages: cv local up\n");
        return CLI_FAILED;
    }
    check_data(daemons, found);
    if (daemons[0].state == HOST_UNFORMATTED && p->single == (p->peers != NULL))
        return cli_usage(cli, "a journal begins with --single (this host alone) or --peers A:8996,B:8996,C:8996 (the "
                              "same list on each host, and after the first also --cluster-id ID)");
    p->user = host_user();
    const bool alone = daemons[0].state == HOST_UNFORMATTED && p->single;
    const bool is_first = daemons[0].state == HOST_UNFORMATTED && !has_data(found) && (p->single || !p->cluster);
    status = choose_id(cli, p, daemons, found) ?: cluster_key_path(cli, key);
    status = status ?: check_key(cli, p, key, !is_first && formats_any(daemons));
    status = status ?: write_id(cli, p) ?: ensure_key(cli, key, is_first && !p->open);
    if (status == CLI_OK && (p->listen || alone))
        status = host_listen(cli, p->listen ? p->listen : "127.0.0.1", p->listen);
    for (size_t i = 0; status == CLI_OK && i < HOST_DAEMONS; i++) {
        if (daemons[i].state == HOST_UNFORMATTED)
            status = format(cli, p, &daemons[i]);
        else if (daemons[i].state != HOST_ABSENT)
            status = keep(cli, p, &daemons[i]);
    }
    if (status != CLI_OK)
        return status;
    print_text(stdout, "cluster %s\n", p->id);
    if (p->peers && !p->open)
        cli_say(cli, "copy %s to the same place on each host with a daemon\n", key);
    if (p->peers)
        cli_say(cli, "on the other hosts: cv cluster init --cluster-id %s --peers %s%s\n", SHELL(p->id),
                SHELL(p->peers), p->open ? " --open" : "");
    say_next(daemons, p->listen);
    return CLI_OK;
}

int cmd_cluster_init(struct cli *cli, int argc, char **argv)
{
    struct plan p = {.single = cli_flag(cli, "single"),
                     .open = cli_flag(cli, "open"),
                     .peers = cli_value(cli, "peers"),
                     .self = cli_value(cli, "self"),
                     .cluster = cli_value(cli, "cluster-id"),
                     .listen = cli_value(cli, "listen")};
    return init(cli, &p);
}
