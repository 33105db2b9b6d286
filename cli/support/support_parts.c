/* SPDX-License-Identifier: Apache-2.0 */
/* Defines and collects the files in the archive of cv support. The archive gets the configuration's values, but not the
 * file itself, whose comments may hold secrets. */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <openssl/ssl.h>
#include <sys/stat.h>

#include "auth/auth_tls.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "cli/daemons/local.h"
#include "cli/release.h"
#include "cli/rpc/connect.h"
#include "cli/support/support.h"
#include "conf/common_options.h"
#include "io/net.h"
#include "base/syntax/address.h"

#define WORDS_MAX 32

/* ---- in the part's process -------------------------------------------------------------------------------------- */

static int complain(const char *what, int error)
{
    fprintf(stderr, "%s: %s\n", what, cv_error_text(error));
    return CLI_FAILED;
}

static int run_words(const char *program, const char **argv, size_t n, char *words)
{
    for (const char *word; (word = strsep(&words, " "));)
        argv[n++] = word;
    descriptors_restore_limit();
    execvp(program ? program : argv[0], (char *const *)(uintptr_t)argv);
    return complain(argv[0], -errno);
}

static int from_program(struct cli *cli, char *words)
{
    return run_words(NULL, (const char *[WORDS_MAX]){}, 0, words);
}

static int from_cv(struct cli *cli, char *words)
{
    char timeout[32];
    const char *const options[][2] = {
        {"--config", cli->config_path}, {"--dir", cli->dir}, {"--cluster", cli->masters}, {"--timeout", timeout}};
    const char **argv cleanup(freep) = calloc(WORDS_MAX + 2ul * cli->n_sets, sizeof(*argv));
    size_t n = 0;
    if (!argv)
        return complain("cv", -ENOMEM);
    snprintf(timeout, sizeof(timeout), "%" PRIu64 "ms", cli->timeout_ms);
    argv[n++] = "cv";
    for (size_t i = 0; i < array_size(options); i++)
        if (options[i][1]) {
            argv[n++] = options[i][0];
            argv[n++] = options[i][1];
        }
    for (uint32_t i = 0; i < cli->n_sets; i++) {
        argv[n++] = "--set";
        argv[n++] = cli->sets[i];
    }
    return run_words("/proc/self/exe", argv, n, words);
}

static int copy_out(int fd, const char *what)
{
    char piece[65536];
    ssize_t n = 0;
    for (size_t sum = 0; sum < 2ul * SUPPORT_PART_BYTES && (n = read(fd, piece, sizeof(piece))) > 0;)
        sum += fwrite(piece, 1, (size_t)n, stdout);
    return n < 0 ? complain(what, -errno) : CLI_OK;
}

/* Copies a log file. The daemons' user can write to the log directory, so root must not follow a link there. */
static int from_file(struct cli *cli, char *path)
{
    struct stat st;
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0 || fstat(fd, &st) < 0)
        return complain(path, -errno);
    if (st.st_size > SUPPORT_PART_BYTES) /* one extra byte shows that the file is truncated */
        lseek(fd, -SUPPORT_PART_BYTES - 1, SEEK_END);
    return S_ISREG(st.st_mode) ? copy_out(fd, path) : complain(path, -EINVAL);
}

#define GET_METRICS "GET /metrics HTTP/1.0\r\n\r\n"

/* Fetches a daemon's metrics over TLS. The request goes to a daemon of this host and carries no secret, so the
 * certificate is not checked. */
static int get_by_tls(int fd, const char *address)
{
    struct auth_tls tls cleanup(auth_tls_fini) = {};
    char piece[16384];
    SSL *s = auth_tls_session(&tls, "");
    bool sent = s && SSL_set_fd(s, fd) == 1 && SSL_write(s, GET_METRICS, (int)strlen(GET_METRICS)) > 0;
    int n;
    for (size_t sum = 0; sent && sum < 2ul * SUPPORT_PART_BYTES && (n = SSL_read(s, piece, sizeof(piece))) > 0;)
        sum += fwrite(piece, 1, (size_t)n, stdout);
    SSL_free(s);
    return sent ? CLI_OK : complain(address, -CV_TLS_FAILED);
}

static int from_metrics(struct cli *cli, char *section)
{
    char host[OPTION_WRITTEN_MAX], port[OPTION_WRITTEN_MAX], address[ADDRESS_TEXT_MAX];
    const struct config *config;
    struct net_address a;
    if (cli->masters || cli_config(cli, &config) < 0 ||
        config_text(config, section, "http_listen", host, sizeof(host)) < 0 ||
        config_text(config, section, "http_port", port, sizeof(port)) < 0 || strcmp(port, "0") == 0)
        return CLI_OK;
    address_join(address_is_wildcard(host) ? "127.0.0.1" : host, (uint32_t)strtoul(port, NULL, 10), address);
    int r = net_resolve(address, 0, &a, 1);
    int fd cleanup(closep) = r < 0 ? -1 : socket(a.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, &a.any, a.n) < 0)
        return complain(address, r < 0 ? r : -errno);
    if (config_options(config, cluster)->http_tls)
        return get_by_tls(fd, address);
    return dprintf(fd, GET_METRICS) < 0 ? complain(address, -errno) : copy_out(fd, address);
}

/* Lists the attachments. It does not run cv mount for that, which would also access this host's mounts, and might
 * hang. */
static int from_buckets(struct cli *cli, char *unused)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    int status = cli_connect(cli, &cv), r = status == CLI_OK ? cli_attachment_list(cv, &body, &list) : 0;
    if (status != CLI_OK || r < 0)
        return r < 0 ? complain("list the attachments", r) : status;
    rec_for_each (attachment, m, &list.attachments) {
        printf(":" TEXT_FMT " " TEXT_FMT " mode %u flags %u " TEXT_FMT "\n", TEXT_ARG(m.path), TEXT_ARG(m.uri), m.mode,
               m.flags, TEXT_ARG(m.failed));
        rec_for_each (attachment_param, p, &m.params)
            printf("    " TEXT_FMT "=" TEXT_FMT "\n", TEXT_ARG(p.name), TEXT_ARG(p.value));
    }
    return CLI_OK;
}

/* ---- the list --------------------------------------------------------------------------------------------------- */

enum { ANYWHERE, ON_HOSTS, WITH_SERVICES, IN_PODS };

static const struct {
    const char *name;
    int (*gather)(struct cli *cli, char *source);
    const char *source;
    int where;
} fixed[] = {
    {"version.json", from_cv, "version --json"},
    {"status.json", from_cv, "cluster status --json"},
    {"raft.json", from_cv, "raft status --json"},
    {"upgrade.json", from_cv, "upgrade status --json"},
    {"doctor.json", from_cv, "doctor --json"},
    {"config.json", from_cv, "config show --json"},
    {"buckets.txt", from_buckets, ""},
    {"metrics/journal.txt", from_metrics, "journal", ON_HOSTS},
    {"metrics/master.txt", from_metrics, "master", ON_HOSTS},
    {"metrics/worker.txt", from_metrics, "worker", ON_HOSTS},
    {"host/kernel.txt", from_file, "/proc/version"},
    {"host/system.txt", from_file, "/usr/lib/os-release"},
    {"host/load.txt", from_file, "/proc/loadavg"},
    {"host/memory.txt", from_file, "/proc/meminfo"},
    {"host/disks.txt", from_file, "/proc/diskstats"},
    {"host/network.txt", from_file, "/proc/net/dev"},
    {"host/mounts.txt", from_file, "/proc/self/mountinfo"},
    {"host/threads.txt", from_program,
     "ps -L -C cv-journal,cv-master,cv-worker,cv-fuse,cv-mountd -o pid,tid,stat,pcpu,rss,etime,wchan:32,comm",
     ON_HOSTS},
    {"host/dmesg.txt", from_program, "dmesg --ctime --level=emerg,alert,crit,err,warn", ON_HOSTS},
    {"host/units.txt", from_program, "systemctl list-units --all --no-pager cv-*", WITH_SERVICES},
    {"logs/services.log", from_program, "journalctl --no-pager --output=short-iso-precise --lines=20000 --unit=cv-*",
     WITH_SERVICES},
    {"logs/master.log", from_program, "cv-kube logs master", IN_PODS},
    {"logs/worker.log", from_program, "cv-kube logs worker", IN_PODS},
    {"logs/mount.log", from_program, "cv-kube logs mount", IN_PODS},
    {"logs/supervisor.log", from_program, "cv-kube logs supervisor", IN_PODS},
    {"logs/driver.log", from_program, "cv-kube logs driver", IN_PODS},
    {"logs/controller.log", from_program, "cv-kube logs controller", IN_PODS},
    {"logs/gateway.log", from_program, "cv-kube logs gateway", IN_PODS},
    {"metrics/master.txt", from_program, "cv-kube metrics master", IN_PODS},
    {"metrics/worker.txt", from_program, "cv-kube metrics worker", IN_PODS},
    {"metrics/mount.txt", from_program, "cv-kube metrics mount", IN_PODS},
};

unsigned support_parts(struct cli *cli, struct support_part ret[SUPPORT_PARTS_MAX])
{
    char dir[LOCAL_DIR_MAX + 1], logs[LOCAL_DIR_MAX + 16] = "/var/log/curvine/*.log";
    bool local = cli_is_local(cli, dir, sizeof(dir));
    const bool in_pod = release_find(cli, NULL);
    const bool wanted[] = {
        [ANYWHERE] = true, [ON_HOSTS] = !in_pod, [WITH_SERVICES] = !in_pod && !local, [IN_PODS] = in_pod};
    glob_t files = {};
    unsigned n = 0;
    for (size_t i = 0; i < array_size(fixed); i++) {
        if (!wanted[fixed[i].where])
            continue;
        snprintf(ret[n].name, sizeof(ret->name), "%s", fixed[i].name);
        snprintf(ret[n].source, sizeof(ret->source), "%s", fixed[i].source);
        ret[n++].gather = fixed[i].gather;
    }
    if (local)
        snprintf(logs, sizeof(logs), "%s/log/*.log", dir);
    glob(logs, 0, NULL, &files);
    for (size_t i = 0; i < files.gl_pathc && n < SUPPORT_PARTS_MAX; i++) {
        const char *name = strrchr(files.gl_pathv[i], '/') + 1;
        size_t length = strlen(name), length_max = sizeof(ret->name) - sizeof("logs/");
        snprintf(ret[n].name, sizeof(ret->name), "logs/%s", name + length - min(length, length_max));
        snprintf(ret[n].source, sizeof(ret->source), "%s", files.gl_pathv[i]);
        ret[n++].gather = from_file;
    }
    globfree(&files);
    return n;
}
