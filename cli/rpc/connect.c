/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a command's session with the cluster, and resolves its arguments to paths of the namespace (connect.h). */
#include "cli/rpc/connect.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "auth/auth_rights.h"
#include "base/error.h"
#include "base/syntax/namespace_path.h"
#include "cli/host/mounts.h"
#include "cli/release.h"
#include "cli/rpc/cluster_view.h"
#include "client/client_options.h"
#include "client/rpc/client_query.h"
#include "client/rpc/cluster_map.h"
#include "client/urls/url_route.h"
#include "conf/common_options.h"
#include "wire/freeze.h"
#include "wire/meta_flags.h"

#define CONNECT_MS 10000

const char *cli_start_hint(struct cli *cli)
{
    char dir[PATH_MAX];
    if (cli->masters)
        return "is it running? systemctl status cv-master on its hosts";
    if (cli_is_local(cli, dir, sizeof(dir)))
        return "cv local up starts what is down";
    if (!cli_config_path(cli) && cli->command && strcmp(cli->command->name, "mount") == 0)
        return "there is no cluster on this host: add --up, or make one with cv local up; or name yours with --cluster "
               "HOST:PORT or --dir DIR";
    if (!cli_config_path(cli))
        return "there is no cluster on this host: cv local up makes one; or name yours with --cluster HOST:PORT or "
               "--dir DIR";
    return release_hint(cli, "master")
               ?: "is it running? systemctl status cv-master, or name it with --cluster HOST:PORT or --dir DIR";
}

const char *cli_leaderless_hint(struct cli *cli)
{
    char dir[PATH_MAX];
    return cli_is_local(cli, dir, sizeof(dir)) ? "cv local up starts what is down; who is missing: cv raft status"
                                               : "who is missing, and what to type: cv raft status";
}

/* Reports that no session could be opened, and whether any master responds at all. */
static int fail_connect(struct cli *cli, int r, const char *named, const struct cluster_view *m)
{
    if (r == -CV_NOT_ADMITTED && strchr(named, ','))
        return cli_fail(cli, r,
                        "with several masters, the group helps only while this host leads. A key always does: "
                        "sudo cv auth add NAME, and put it into ~/.config/curvine/client.key",
                        "connect to %s", named);
    if (rpc_hello_is_refusal(r))
        return cli_fail(cli, r, NULL, "connect to %s", named);
    if (m->responses && !m->leader && cluster_view_any_left(m))
        return cli_fail(cli, -CV_WRONG_INCARNATION, "name its present masters: --cluster HOST:PORT",
                        "the cluster continues without the masters at %s", named);
    if (m->responses && !m->leader)
        return cli_fail(cli, -CV_UNREACHABLE, cli_leaderless_hint(cli),
                        "there is no leader, though %u of %u masters answer", m->responses, m->count);
    if (m->leader) { /* a leader that cannot write its log still responds, but opens no session */
        cli_fail(cli, -CV_DEADLINE, "a full disk of a master does that: cv cluster status",
                 "the leader answers, but takes no clients now");
        return CLI_UNREACHABLE;
    }
    return cli_fail(cli, r, cli_start_hint(cli), "no master at %s", named);
}

/* Returns whether all masters are on unix sockets on which nobody listens, as in a stopped local cluster. That test
 * needs no waiting. */
static bool is_stopped(const struct option_list *masters)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < masters->n; i++) {
        struct sockaddr_un a = {.sun_family = AF_UNIX};
        int fd cleanup(closep) = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (strncmp(masters->items[i], "unix:", 5) != 0 ||
            snprintf(a.sun_path, sizeof(a.sun_path), "%s", masters->items[i] + 5) >= (int)sizeof(a.sun_path))
            return false;
        n += fd >= 0 && connect(fd, (const struct sockaddr *)&a, sizeof(a)) < 0 &&
             (errno == ECONNREFUSED || errno == ENOENT);
    }
    return n == masters->n;
}

/* Opens the session. Commands fail soon if no master listens. Only cv mount with --timeout waits that long, since at
 * boot the masters may still be starting. */
static int open_session(struct cli *cli, struct curvine_options *o, struct cluster_view *m, struct curvine **ret)
{
    bool patient = cli->timeout_ms && cli->command && strcmp(cli->command->name, "mount") == 0;
    uint32_t timeout_ms = o->timeout_ms;
    if (!patient)
        o->timeout_ms = min(timeout_ms, (uint32_t)MASTERS_ABSENT_MS);
    int r = curvine_open(o, ret);
    if ((r == -CV_UNREACHABLE || r == -CV_DEADLINE) && cluster_view_glance(cli, m) == CLI_OK &&
        !cluster_view_absent(m) && o->timeout_ms < timeout_ms) {
        o->timeout_ms = timeout_ms - o->timeout_ms;
        r = curvine_open(o, ret);
        cluster_view_fini(m);
        if (r < 0)
            (void)cluster_view_glance(cli, m);
    }
    if (r == 0)
        client_timeout_set(*ret, timeout_ms); /* the timeout of all later requests */
    return r;
}

int cli_connect(struct cli *cli, struct curvine **ret)
{
    const struct config *config;
    if (cli_config(cli, &config) < 0)
        return CLI_USAGE;
    const struct cluster_options *o = config_options(config, cluster);
    struct buf masters cleanup(buf_fini) = {};
    struct cluster_view m cleanup(cluster_view_fini) = {.count = 0};
    char dir[PATH_MAX];
    if (cli_is_local(cli, dir, sizeof(dir)) && is_stopped(&o->masters))
        return cli_fail(cli, -CV_UNREACHABLE, "start it: cv local up", "the cluster in '%s' is stopped", dir);
    int r = 0;
    for (uint32_t i = 0; r == 0 && i < o->masters.n; i++)
        r = buf_printf(&masters, "%s%s", i ? "," : "", o->masters.items[i]);
    r = r ? r : buf_append(&masters, "", 1);
    if (r == 0)
        r = open_session(cli,
                         &(struct curvine_options){.masters = (char *)masters.p,
                                                   .program = "cv",
                                                   .memory_bytes = client_tune(config),
                                                   .timeout_ms = cli_timeout_ms(cli, CONNECT_MS)},
                         &m, ret);
    return r < 0 ? fail_connect(cli, r, (char *)masters.p, &m) : CLI_OK;
}

int cli_path(struct cli *cli, const char *argument, const char **ret)
{
    const char *path = namespace_path(argument), *rest = namespace_url_rest(argument);
    if (path != argument) {
        *ret = path;
        return CLI_OK;
    }
    if (rest)
        return cli_usage(cli, "'%s' names a host, but cv://a/b is the path :/a/b; --cluster names other masters",
                         argument);
    if (argument[0] == '/')
        return cli_usage(cli, "'%s' is a local path; paths of the namespace begin with a colon: ':%s'", argument,
                         argument);
    return cli_usage(cli, "'%s' is not a namespace path: expected e.g. :/data/x", argument);
}

int cli_connect_paths(struct cli *cli, char **argv, char ***ret_paths, struct curvine **ret)
{
    static char everything[] = ":/";
    static char *root[] = {everything, NULL};
    const char *path;
    *ret_paths = argv[0] ? argv : root;
    for (char **p = *ret_paths; *p; p++) {
        int status = cli_path(cli, *p, &path);
        if (status != CLI_OK)
            return status;
    }
    return cli_connect(cli, ret);
}

static bool is_in_mount(const char *absolute, struct mounted_path *ret)
{
    struct mount_table t cleanup(mount_table_fini) = {};
    return mount_table_load(&t) == 0 && mount_table_find(&t, absolute, ret) > 0;
}

bool cli_begins_in_mount(const char *missing)
{
    char start[PATH_MAX], path[PATH_MAX];
    struct mounted_path mounted;
    int r = -ENOENT;
    snprintf(start, sizeof(start), "%s%s", missing[0] == '/' ? "" : "./", missing);
    for (char *slash; r == -ENOENT && (slash = strrchr(start, '/')) && slash != start;) {
        *slash = '\0';
        r = mounts_absolute(start, path, sizeof(path));
    }
    return r == 0 && is_in_mount(path, &mounted);
}

/* Translates a store's URL to a path of the namespace. The master is queried only once, even for a long list of
 * URLs. */
static int path_of_url(struct cli *cli, const char *url, char *out, size_t size)
{
    static struct buf body;
    static struct msg_attachment_list_response list;
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct curvine_place place;
    const int status = body.n ? CLI_OK : cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    const int r = cv ? cli_attachment_list(cv, &body, &list) : 0;
    if (r < 0)
        return cli_fail(cli, r, NULL, "list what is attached");
    const int route = url_route(&list.attachments, NULL, url, &place);
    if (route == -CV_WHICH_STORE)
        return cli_usage(cli, "'%s' may mean several stores: give its path, as cv mount lists it", url);
    if (route <= CURVINE_ROUTE_STORE)
        return cli_usage(cli, "no attachment has '%s' (cv mount lists them); attach it first: cv mount URL :/PATH",
                         url);
    return snprintf(out, size, "%s", place.path) < (int)size ? CLI_OK : cli_fail(cli, -ENAMETOOLONG, NULL, "%s", url);
}

int cli_start_of_path(struct cli *cli, const char *argument, const char *whole, char *out, size_t size)
{
    char path[PATH_MAX];
    const char *given;
    if (argument[0] == ':' || namespace_url_rest(argument)) {
        int status = cli_path(cli, argument, &given);
        if (status == CLI_OK && snprintf(out, size, "%s", given) >= (int)size)
            return cli_fail(cli, -ENAMETOOLONG, NULL, "%s", argument);
        return status;
    }
    if (strncmp(argument + strcspn(argument, ":/"), "://", strlen("://")) == 0)
        return path_of_url(cli, argument, out, size);
    int r = mounts_absolute(argument, path, sizeof(path));
    if (r < 0)
        return cli_fail(cli, r, r == -ENOENT && !cli_begins_in_mount(argument) ? CLI_COLON_HINT : NULL, "'%s'",
                        argument);
    struct mounted_path mounted;
    if (is_in_mount(path, &mounted) && snprintf(out, size, "%s", mounted.path) < (int)size)
        return CLI_OK;
    return cli_usage(cli,
                     "'%s' is not below a Curvine mount (cv mount lists them); paths of the namespace begin "
                     "with a colon: ':%s'",
                     whole, whole[0] == '/' ? whole : "/data");
}

int cli_any_path(struct cli *cli, const char *argument, char *out, size_t size)
{
    return cli_start_of_path(cli, argument, argument, out, size);
}

int cli_fail_path(struct cli *cli, int r, const char *what, const char *path)
{
    /* The user may expect a pattern, but shells cannot expand ":/" paths. */
    bool pattern = r == -ENOENT && strpbrk(path, "*?[");
    return cli_fail(
        cli, r, pattern ? "a pattern stands for itself here; names that match: cv fs find :/DIR -name PATTERN" : NULL,
        "%s :%s", what, path);
}

struct rec_op_head cli_head(void)
{
    return (struct rec_op_head){.uid = geteuid(), .gid = getegid(), .pid = (uint32_t)getpid()};
}

struct rec_op_head cli_patient_head(void)
{
    struct rec_op_head head = cli_head();
    head.flags |= OP_PATIENT;
    return head;
}

int cli_attachment_list(struct curvine *cv, struct buf *body, struct msg_attachment_list_response *ret)
{
    struct msg_attachment_list m = {.head = cli_head()};
    m.head.flags |= OP_KNOWS_FROZEN;
    int r = client_query(cv, MSG_attachment_list, msg_attachment_list_desc(), &m, 0, body);
    return r < 0 ? r : msg_attachment_list_response_decode(body->p, body->n, ret);
}

int cli_worker_space(struct cli *cli, struct curvine *cv, struct cluster_map *ret)
{
    int r = cluster_map_get(cv, ret);
    if (r < 0 || !cluster_awaited(ret))
        return r;
    fprintf(stderr, "waiting for %u of %u workers to register with the new leader\n", cluster_awaited(ret), ret->count);
    return cluster_map_settle(cv, ret);
}

int cli_query(struct curvine *cv, uint16_t type, const void *message, struct buf *body, void *ret_response)
{
    body->n = 0;
    int r = client_query(cv, type, message_desc(type), message, 0, body);
    return r < 0 || !ret_response ? r : wire_decode(message_desc(type | 0x8000), body->p, body->n, ret_response);
}

int cli_path_of(struct curvine *cv, uint64_t inode, char *out, size_t size)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_path_of_response a = {};
    int r = cli_query(cv, MSG_path_of, &(struct msg_path_of){cli_head(), inode}, &body, &a);
    if (r == 0)
        snprintf(out, size, ":" TEXT_FMT, TEXT_ARG(a.path));
    return r;
}
