/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sets up the directory of a local cluster: first the configuration, then the data directories, and last the file that
 * marks it as complete.
 */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "auth/auth_file.h"
#include "base/error.h"
#include "base/file.h"
#include "base/random.h"
#include "base/uuid.h"
#include "cli/daemons/local.h"
#include "cli/host/process.h"
#include "conf/config.h"
#include "conf/data_dirs.h"

#define CAPACITY_MIN (256ull << 20)
#define CAPACITY_MAX (16ull << 30)
#define PORT_FIRST   15000u /* below the kernel's range of ephemeral ports */
#define PORT_END     32000u
#define PORT_TRIES   200
#define PATH_SIZE    (LOCAL_DIR_MAX + 32)

static bool is_free(unsigned port)
{
    int fd cleanup(closep) = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const struct sockaddr_in a = {
        .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK), .sin_port = htons((uint16_t)port)};
    return fd >= 0 && bind(fd, (const struct sockaddr *)&a, sizeof(a)) == 0;
}

/* Opens and locks the file that stores the last port assigned to this user's local clusters. Returns -1 if it cannot;
 * the caller then does without the file. */
static int open_last_port(void)
{
    const char *dir = getenv("XDG_RUNTIME_DIR");
    char path[PATH_SIZE];
    struct stat st;
    snprintf(path, sizeof(path), "%s/cv-local-port.%u", dir && *dir ? dir : "/tmp", (unsigned)geteuid());
    int fd cleanup(closep) = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0 || fstat(fd, &st) < 0 || st.st_uid != geteuid() || !S_ISREG(st.st_mode) || flock(fd, LOCK_EX) < 0)
        return -1;
    return take_fd(fd);
}

/* Returns a free port, or 0. Ports are assigned in sequence, so that concurrent set-ups get different ones, and a
 * stopped cluster finds its ports free again. */
static unsigned free_port(void)
{
    static unsigned last;
    char text[16] = "";
    int fd cleanup(closep) = open_last_port();
    if (fd >= 0 && pread(fd, text, sizeof(text) - 1, 0) > 0)
        last = (unsigned)strtoul(text, NULL, 10);
    if (last < PORT_FIRST || last >= PORT_END)
        last = PORT_FIRST + (unsigned)(random_u64() % (PORT_END - PORT_FIRST));
    for (int i = 0; i < PORT_TRIES; i++) {
        last = last + 1 < PORT_END ? last + 1 : PORT_FIRST;
        if (!is_free(last))
            continue;
        snprintf(text, sizeof(text), "%5u\n", last);
        ssize_t n = fd < 0 ? 0 : pwrite(fd, text, strlen(text), 0);
        (void)n; /* after a failed write, the next search starts at random */
        return last;
    }
    return 0;
}

/* A file's text, which is collected in memory until end_file() writes it. */
struct file_text {
    char *p;
    size_t n;
};

static int end_file(FILE *f, struct file_text *d, const char *path)
{
    bool failed = ferror(f);
    int r = fclose(f) != 0 || failed ? -ENOMEM : file_replace(AT_FDCWD, path, &(struct file_content){d->p, d->n, 0666});
    free(d->p);
    return r;
}

/* Returns the default capacity of a worker. The workers use a tenth of the free space, up to a limit that a
 * developer's machine can spare. */
static uint64_t default_capacity(const char *dir, unsigned workers)
{
    struct statvfs s;
    uint64_t available = statvfs(dir, &s) == 0 ? (uint64_t)s.f_bavail * s.f_frsize : 0;
    return max(min(available / 10, CAPACITY_MAX) / workers, CAPACITY_MIN) >> 20 << 20;
}

/* Formats the name of a node's folder: "run" for the first node, "run-2" for the second. */
static const char *of_node(const char *folder, unsigned node, char out[24])
{
    snprintf(out, 24, node > 1 ? "%s-%u" : "%s", folder, node);
    return out;
}

/* Writes a quoted YAML string, because paths may contain any character. */
static __attribute__((format(printf, 2, 3))) void put_quoted(FILE *f, const char *format, ...)
{
    char text[PATH_SIZE + 32];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    fputc('"', f);
    for (const char *c = text; *c; c++)
        if ((unsigned char)*c < 0x20 || *c == 0x7f)
            fprintf(f, "\\x%02x", *c);
        else
            fprintf(f, *c == '"' || *c == '\\' ? "\\%c" : "%c", *c);
    fputc('"', f);
}

static void write_cluster(FILE *f, const char *dir, unsigned node, unsigned masters)
{
    char name[24];
    fprintf(f, "cluster:\n  masters: [");
    for (unsigned i = 1; i <= masters; i++) {
        fputs(i > 1 ? ", " : "", f);
        put_quoted(f, "unix:%s/%s/master.sock", dir, of_node("run", i, name));
    }
    fprintf(f, "]\n  run_dir: ");
    put_quoted(f, "%s/%s", dir, of_node("run", node, name));
}

/* Writes the sections of a journal and a master, and the section for their clients. */
static void write_node(FILE *f, const char *dir, unsigned node, unsigned masters)
{
    static const char *const daemons[] = {"journal", "master"};
    char name[24];
    write_cluster(f, dir, node, masters);
    for (size_t i = 0; i < array_size(daemons); i++) {
        fprintf(f, "\n%s:\n  dir: ", daemons[i]); /* raw: this goes to a file, not a terminal */
        put_quoted(f, "%s/%s", dir, of_node(daemons[i], node, name));
        fprintf(f,
                "\n"
                "  listen: 127.0.0.1\n"
                "  port: %u\n"
                "  http_port: %u",
                masters > 1 ? free_port() : 0, free_port());
    }
    fprintf(f, "\n");
}

static void write_worker(FILE *f, const char *dir, unsigned worker, struct local_size size)
{
    char name[24];
    fprintf(f, "worker:\n  dirs: [");
    put_quoted(f, "[SSD:%lluMiB]%s/%s", (unsigned long long)(size.capacity >> 20), dir,
               of_node("worker", worker, name));
    fprintf(f,
            "]\n"
            "  listen: 127.0.0.1\n"
            "  advertise: 127.0.0.1\n"
            "  port: 0\n"
            "  http_port: %u\n"
            "  reserve_bytes: 256MiB\n",
            free_port());
    if (size.workers > 1)
        fprintf(f, "  host: local-%u\n", worker);
    if (worker > 1) {
        fprintf(f, "  socket: ");
        put_quoted(f, "%s/run/%s.sock", dir, name);
        fputc('\n', f);
    }
}

static int write_worker_config(const char *dir, unsigned worker, struct local_size size)
{
    char path[PATH_SIZE];
    local_worker_config(dir, worker, path, sizeof(path));
    struct file_text d = {};
    FILE *f = open_memstream(&d.p, &d.n);
    if (!f)
        return -errno;
    fprintf(f, "# Worker %u of the cluster in this directory: see curvine.yaml.\n", worker);
    write_cluster(f, dir, 1, size.masters);
    fputc('\n', f);
    write_worker(f, dir, worker, size);
    return end_file(f, &d, path);
}

int local_add_gateway(struct cli *cli, const char *dir)
{
    char path[PATH_SIZE];
    local_gateway_config(dir, path, sizeof(path));
    if (access(path, F_OK) == 0)
        return CLI_OK;
    struct file_text d = {};
    FILE *f = open_memstream(&d.p, &d.n);
    if (!f)
        return cli_fail(cli, -errno, NULL, "write '%s'", path);
    fprintf(f, "# The gateway of the cluster in this directory. Without this file, the cluster has none.\n");
    write_cluster(f, dir, 1, local_masters(dir));
    fprintf(f, "\ngateway:\n  listen: 127.0.0.1:%u\n", free_port());
    fprintf(f, "  http_port: %u\n", free_port());
    int r = end_file(f, &d, path);
    return r < 0 ? cli_fail(cli, r, NULL, "write '%s'", path) : CLI_OK;
}

static int write_config(const char *dir, unsigned node, struct local_size size)
{
    unsigned masters = size.masters;
    char path[PATH_SIZE];
    local_config(dir, node, path, sizeof(path));
    struct file_text d = {};
    FILE *f = open_memstream(&d.p, &d.n);
    if (!f)
        return -errno;
    if (node > 1) {
        fprintf(f, "# Journal and master %u of the cluster in this directory: see curvine.yaml.\n", node);
        write_node(f, dir, node, masters);
        return end_file(f, &d, path);
    }
    fprintf(
        f,
        "# A cluster on one machine, made by \"cv local up\". Yours to edit: \"cv config explain\" lists all options,\n"
        "# \"cv config check FILE\" checks them, \"cv local down\" and \"up\" apply them.\n");
    if (masters > 1)
        fprintf(f,
                "# This file is for clients, the worker, and the first journal and master; curvine-2.yaml and on are\n"
                "# for the others. What they should agree on, change in all.\n");
    write_node(f, dir, node, masters);
    write_worker(f, dir, 1, size);
    return end_file(f, &d, path);
}

int local_configure_job(const char *dir, struct local_size size)
{
    const struct local_job *job = size.job;
    const char *listen = job->is_alone ? "  listen: 127.0.0.1\n" : "";
    char path[PATH_SIZE];
    struct file_text d = {};
    int r = job->is_first ? 0 : file_replace_in(dir, LOCAL_NO_MASTER, &(struct file_content){.mode = 0666});
    FILE *f = r == 0 ? open_memstream(&d.p, &d.n) : NULL;
    if (!f)
        return r ?: -errno;
    fprintf(
        f, "# This host's part of a job's cluster. cv run writes this file anew for each job.\ncluster:\n  masters: [");
    job->is_first ? put_quoted(f, "unix:%s/run/master.sock", dir) : put_quoted(f, "%s", job->master);
    fprintf(f, "]\n  run_dir: ");
    put_quoted(f, "%s/run", dir);
    fprintf(f, "\njournal:\n  listen: 127.0.0.1\n  port: 0\n  http_port: 0\n  dir: ");
    put_quoted(f, "%s/journal", dir);
    fprintf(f, "\nmaster:\n");
    fputs(listen, f); /* raw: this goes to a file, not a terminal */
    fprintf(f, "  port: %u\n  http_port: 0\n  dir: ", job->is_alone ? 0 : job->port);
    put_quoted(f, "%s/master", dir);
    fprintf(f, "\nworker:\n%s  port: 0\n  http_port: 0\n  advertise: ", listen); /* raw: likewise */
    put_quoted(f, strchr(job->self, ':') ? "[%s]" : "%s", job->self);
    fprintf(f, "\n  host: "); /* rented hosts may all have one name */
    put_quoted(f, "%s", job->self);
    fprintf(f, "\n  dirs: [");
    put_quoted(f, "[SSD:%lluMiB]%s/worker", (unsigned long long)(size.capacity >> 20), dir);
    fprintf(f, "]\n");
    local_config(dir, 1, path, sizeof(path));
    return end_file(f, &d, path);
}

/* Writes all configuration files, curvine.yaml last. If that file exists, all of them do. They are then left alone,
 * since the user may have edited them. */
static int write_configs(const char *dir, struct local_size size)
{
    char path[PATH_SIZE];
    local_config(dir, 1, path, sizeof(path));
    if (access(path, F_OK) == 0)
        return 0;
    int r = 0;
    size.capacity = size.capacity ? size.capacity : default_capacity(dir, size.workers);
    for (unsigned worker = size.workers; r == 0 && worker > 1; worker--)
        r = write_worker_config(dir, worker, size);
    for (unsigned node = size.masters; r == 0 && node > 0; node--)
        r = write_config(dir, node, size);
    return r;
}

static int make_dir(const char *path)
{
    return mkdir(path, 0700) < 0 && errno != EEXIST ? -errno : 0;
}

/* Chooses the new cluster's id, and stores it before anything is formatted. If an earlier attempt has stored an id,
 * that one is reused, and *ret_again is set. */
static int cluster_id(const char *dir, const struct local_job *job, char id[UUID_STRING], bool *ret_again)
{
    char path[LOCAL_DIR_MAX + 32];
    snprintf(path, sizeof(path), "%s/cluster-id.new", dir);
    FILE *f = fopen(path, "re");
    struct uuid u;
    *ret_again = f && fscanf(f, "%36s", id) == 1 && uuid_parse(id, &u) == 0;
    if (f)
        fclose(f);
    if (*ret_again)
        return 0;
    uuid_format(job ? job->cluster : uuid_new(), id);
    char line[UUID_STRING + 1];
    snprintf(line, sizeof(line), "%s\n", id);
    return file_replace(AT_FDCWD, path, &(struct file_content){line, strlen(line), 0666});
}

/* Removes a folder that an interrupted attempt has formatted. No daemon has ever run there. */
static void remove_folder(const char *dir, const char *folder)
{
    char path[LOCAL_DIR_MAX + 32];
    snprintf(path, sizeof(path), "%s/%.23s", dir, folder);
    file_remove_tree(path);
}

struct set_up {
    struct cli *cli;
    const char *dir, *id;
    unsigned masters;
    struct buf peers; /* "127.0.0.1:journal/master,...", zero-terminated; empty with a single master */
};

static int write_peer(struct set_up *s, unsigned node)
{
    struct config *c cleanup(config_free_p) = NULL;
    char path[PATH_SIZE];
    local_config(s->dir, node, path, sizeof(path));
    int r = config_new(s->cli->sections, &c);
    if (r == 0)
        r = config_load(c, path);
    if (r < 0) {
        fprintf(stderr, "%s", c ? config_errors(c) : "");
        return r;
    }
    char journal[OPTION_WRITTEN_MAX], master[OPTION_WRITTEN_MAX];
    r = config_text(c, "journal", "port", journal, sizeof(journal));
    if (r == 0)
        r = config_text(c, "master", "port", master, sizeof(master));
    return r < 0 ? r : buf_printf(&s->peers, "%s127.0.0.1:%s/%s", node > 1 ? "," : "", journal, master);
}

static int find_peers(struct set_up *s)
{
    int r = 0;
    for (unsigned node = 1; r == 0 && s->masters > 1 && node <= s->masters; node++)
        r = write_peer(s, node);
    return r ? r : buf_append(&s->peers, "", 1);
}

/* Formats the journal address of the node with this number, counting from 1. */
static void peer(const struct set_up *s, unsigned node, char *out, size_t size)
{
    const char *p = (const char *)s->peers.p;
    while (--node && strchr(p, ','))
        p = strchr(p, ',') + 1;
    snprintf(out, size, "%.*s", (int)strcspn(p, "/,"), p);
}

static int format_node(const struct set_up *s, unsigned node)
{
    char config[PATH_SIZE], self[64];
    local_config(s->dir, node, config, sizeof(config));
    peer(s, node, self, sizeof(self));
    const char *const single[] = {"cv-journal", "format", "--cluster", s->id, "--single", "--config", config, NULL};
    const char *const several[] = {"cv-journal", "format", "--cluster", s->id,  "--peers", (const char *)s->peers.p,
                                   "--self",     self,     "--config",  config, NULL};
    const char *const master[] = {"cv-master", "--config", config, "format", "--cluster", s->id, NULL};
    int r = process_run(s->masters > 1 ? several : single);
    return r < 0 ? r : process_run(master);
}

static int format_worker(const struct set_up *s, unsigned number)
{
    char config[PATH_SIZE], data[PATH_SIZE], name[24];
    local_worker_config(s->dir, number, config, sizeof(config));
    snprintf(data, sizeof(data), "%s/%s", s->dir, of_node("worker", number, name));
    const char *const worker[] = {"cv-worker", "--config", config, "format", "--cluster", s->id, "--dir", data, NULL};
    return process_run(worker);
}

static int format_all(const struct set_up *s)
{
    int r = 0;
    for (unsigned node = 1; r == 0 && node <= s->masters; node++)
        r = format_node(s, node);
    for (unsigned worker = 1; r == 0 && worker <= local_workers(s->dir); worker++)
        r = format_worker(s, worker);
    return r < 0 ? r : file_sync_dir(s->dir);
}

static int make_dirs(const char *dir, unsigned masters)
{
    char path[PATH_SIZE], name[24];
    int r = make_dir(dir);
    for (unsigned node = 1; r == 0 && node <= max(masters, 1u); node++) {
        snprintf(path, sizeof(path), "%s/%s", dir, of_node("run", node, name));
        r = make_dir(path);
    }
    snprintf(path, sizeof(path), "%s/log", dir);
    return r < 0 ? r : make_dir(path);
}

/* Refuses the set-up if a data directory contains files that do not come from an earlier attempt of ours. */
static int refuse_foreign_data(struct cli *cli, const char *dir, struct local_size size)
{
    static const char *const programs[] = {"cv-journal", "cv-master", "cv-worker"};
    char name[24], id[UUID_STRING];
    struct uuid cluster;
    for (size_t i = 0; i < array_size(programs); i++)
        for (unsigned node = 1; node <= (i < 2 ? size.masters : size.workers); node++) {
            struct data_dir d = {.program = programs[i]};
            snprintf(d.path, sizeof(d.path), "%s/%s", dir, of_node(programs[i] + strlen("cv-"), node, name));
            if (data_dir_is_empty(d.path) == 1)
                continue;
            int r = data_dir_cluster(&d, &cluster);
            return cli_fail(cli, -CV_ALREADY_FORMATTED, "choose another directory: cv local up --dir DIR",
                            "set up a cluster in '%s': '%s' holds %s%s", dir, d.path,
                            r == 0 ? "data of cluster " : "other files", r == 0 ? uuid_format(cluster, id) : "");
        }
    return CLI_OK;
}

/* Creates the cluster key, unless an earlier attempt or the user has left one. */
static int make_key(const char *dir, const struct local_job *job)
{
    struct auth_file f cleanup(auth_file_wipe) = {.count = 1, .mode = ACCESS_CLOSED};
    char path[PATH_SIZE];
    snprintf(path, sizeof(path), "%s/" AUTH_CLUSTER_FILE, dir);
    if (job)
        f.keys[0] = job->key;
    else
        auth_key_new_cluster(f.keys);
    int r = auth_file_write(path, &f, (gid_t)-1, false);
    return r == -EEXIST ? 0 : r;
}

int local_set_up(struct cli *cli, const char *dir, struct local_size size)
{
    unsigned masters = size.masters;
    char path[PATH_SIZE], done[PATH_SIZE], id[UUID_STRING];
    struct local_daemon daemons[LOCAL_DAEMONS_MAX];
    bool again = false;
    snprintf(path, sizeof(path), "%s/cluster-id.new", dir);
    int status = access(path, F_OK) == 0 ? CLI_OK : refuse_foreign_data(cli, dir, size);
    if (status != CLI_OK)
        return status;
    int r = make_dirs(dir, masters);
    if (r == 0)
        r = write_configs(dir, size);
    if (r == 0)
        r = make_key(dir, size.job);
    if (r == 0)
        r = cluster_id(dir, size.job, id, &again);
    if (r < 0)
        return cli_fail(cli, r, "choose another directory: cv local up --dir DIR", "set up '%s'", dir);
    if (local_masters(dir) != masters)
        return cli_usage(cli, "'%s' was begun with --masters %u: repeat that, or choose another --dir", dir,
                         local_masters(dir));
    if (local_workers(dir) != size.workers)
        return cli_usage(cli, "'%s' was begun with --workers %u: repeat that, or choose another --dir", dir,
                         local_workers(dir));
    unsigned n = local_daemons(dir, daemons);
    for (unsigned i = 0; again && i < n; i++)
        remove_folder(dir, daemons[i].name);
    struct set_up s = {.cli = cli, .dir = dir, .id = id, .masters = masters};
    r = find_peers(&s);
    if (r == 0)
        r = format_all(&s);
    buf_fini(&s.peers);
    if (r < 0)
        return cli_fail(cli, r, NULL, "format the data directories in '%s'", dir);
    snprintf(path, sizeof(path), "%s/cluster-id.new", dir);
    snprintf(done, sizeof(done), "%s/cluster-id", dir);
    /* Sync the rename before a daemon runs. If a crash undid it, the next attempt would delete the data directories
     * (remove_folder()). */
    r = rename(path, done) < 0 ? -errno : file_sync_dir(dir);
    return r < 0 ? cli_fail(cli, r, NULL, "write '%s'", done) : CLI_OK;
}
