/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv mount attaches a store, mounts the namespace, or both. The forms of its arguments decide which.
 *
 *      cv mount s3://b :/data        attach: the bucket's names appear in the namespace, for all hosts
 *      cv mount :/data /mnt/d        mount: the namespace appears on this host
 *      cv mount s3://b /mnt/d        both, under a name taken from the bucket
 *      cv mount --ack-mode M :/data  change what is attached
 *      cv mount                      list both kinds
 */
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "attachment/store_name.h"
#include "attachment/tier.h"
#include "base/error.h"
#include "base/list.h"
#include "base/syntax/namespace_path.h"
#include "base/printable.h"
#include "base/thread.h"
#include "attachment/attachment_staleness.h"
#include "cli/host/mounts.h"
#include "cli/mount/first_cluster.h"
#include "cli/mount/left_out.h"
#include "cli/mount/mount.h"
#include "cli/mount/mount_state.h"
#include "cli/mount/store_keys.h"
#include "cli/rpc/connect.h"
#include "wire/attachment_mode.h"
#include "wire/freeze.h"
#include "wire/meta_flags.h"

/* ---- list ------------------------------------------------------------------------------------------------------- */

/* Adds the cell with the cache parameters, such as "tier=MEM,SSD ttl=1d". */
static void add_caching(struct out *o, const struct wire_list *params)
{
    struct buf words cleanup(buf_fini) = {};
    rec_for_each (attachment_param, p, params)
        if (attachment_is_cache_param(p.name) && p.value.n)
            (void)buf_printf(&words, "%s" TEXT_FMT "=" TEXT_FMT, words.n ? " " : "", TEXT_ARG(p.name),
                             TEXT_ARG(p.value));
    out_text(o, words.n ? (const char *)words.p : NULL);
}

static void add_staleness(struct out *o, const struct wire_list *params)
{
    rec_for_each (attachment_param, p, params)
        if (text_equal(p.name, TEXT(ATTACHMENT_STALENESS)) && p.value.n)
            return out_text_of(o, p.value);
    out_text(o, NULL);
}

/* JSON and YAML have one name for read-only and rw, on which scripts rely. */
static const char *released_mode_name(uint8_t mode)
{
    return mode == ATTACHMENT_CACHE ? "cache" : attachment_mode_name(mode, 0);
}

static int list_attached(struct cli *cli, struct out *o)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    int status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = cli_attachment_list(cv, &body, &list);
    if (r < 0)
        return cli_fail(cli, r, NULL, "list what is attached");
    rec_for_each (attachment, m, &list.attachments) {
        char path[4096], mode[32];
        snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(m.path));
        const bool for_scripts = cli->form >= OUT_AS_JSON;
        snprintf(mode, sizeof(mode), "%s%s%s%s",
                 for_scripts ? released_mode_name(m.mode) : attachment_mode_name(m.mode, m.flags),
                 m.freeze.state ? ", " : "", m.freeze.state ? freeze_state_name(m.freeze.state) : "",
                 for_scripts && m.mode == ATTACHMENT_CACHE && !(m.flags & ATTACHMENT_WRITABLE) ? ", read-only" : "");
        out_text(o, "attached");
        out_text(o, path);
        out_text_of(o, m.uri.n ? m.uri : TEXT("-"));
        out_text(o, mode);
        out_text(o, attachment_ack_name(m.ack_mode));
        if (m.failed.n)
            out_text_of(o, m.failed);
        else
            out_text(o, m.mode == ATTACHMENT_FS && !(m.flags & ATTACHMENT_WRITEBACK) && !for_scripts
                            ? "ok, no write-back"
                            : "ok");
        out_colour(o, m.failed.n ? OUT_BAD : OUT_GOOD);
        out_text(o, NULL);
        out_number(o, left_out_count(&m, "/"));
        add_caching(o, &m.params);
        add_staleness(o, &m.params);
    }
    left_out_say(cli, &list.attachments, "/");
    return CLI_OK;
}

/* One mount of this host in the list. A mount may hang, so each is tested on a separate thread while cv queries the
 * master. --timeout covers all these tests together. */
struct mounted {
    struct list link;
    struct host_mount mount;
    char path[4096];
    pid_t pid;
    uint32_t wait_ms;
    struct thread probe;
    const char *trouble;
};

struct listing {
    struct cli *cli;
    struct list mounted;
};

static void *probe_mounted(void *arg)
{
    struct mounted *m = arg;
    m->trouble = (m->pid ? mount_trouble : mount_trouble_without_daemon)(m->mount.point, m->wait_ms);
    return NULL;
}

static int find_mounted(const struct host_mount *mount, void *arg)
{
    struct listing *l = arg;
    struct mounted *m;
    char config[sizeof(m->path)];
    if (!mount->ours)
        return 0;
    if (!(m = calloc(1, sizeof(*m))))
        return -ENOMEM;
    list_push_back(&l->mounted, &m->link);
    m->mount = *mount;
    m->wait_ms = mount_patience_ms(l->cli);
    m->pid = mounts_server(mount->point, m->path, config, sizeof(config));
    if ((!m->pid || mount_shares_config(l->cli, config)) && thread_start(&m->probe, "probe", probe_mounted, m) < 0)
        probe_mounted(m);
    return 0;
}

static void add_mounted(struct out *o, const struct mounted *m)
{
    const char *colon = strchr(m->mount.source, ':');
    out_text(o, "mounted");
    out_text(o, m->path[0] ? m->path : colon ? colon : "?");
    out_text(o, m->mount.point);
    out_text(o, m->mount.options);
    out_text(o, NULL);
    out_text(o, m->trouble ?: "ok");
    out_colour(o, m->trouble ? OUT_BAD : OUT_GOOD);
    if (m->pid)
        out_number(o, (uint64_t)m->pid);
    else
        out_text(o, NULL);
    out_text(o, NULL);
    out_text(o, NULL);
    out_text(o, NULL);
}

static int list_attachments(struct cli *cli)
{
    static const struct out_column columns[] = {
        {"kind", OUT_TEXT},
        {"path", OUT_TEXT},
        {"where", OUT_TEXT},
        {"mode", OUT_TEXT},
        {"ack_mode", OUT_TEXT},
        {"state", OUT_TEXT},
        {"pid", OUT_NUMBER, .wide = true},
        {"left_out", OUT_NUMBER, .wide = true},
        {"caching", OUT_TEXT, .wide = true},
        {"max_staleness", OUT_TEXT, .wide = true},
    };
    struct out *o = out_table(columns, array_size(columns));
    struct listing l = {cli, LIST_INIT(l.mounted)};
    const int r = mounts_each(find_mounted, &l);
    int attached = list_attached(cli, o); /* without a master, this host's mounts are still shown */
    for (struct list *e; (e = list_pop_front(&l.mounted));) {
        struct mounted *m cleanup(freep) = list_entry(e, struct mounted, link);
        thread_join(&m->probe);
        add_mounted(o, m);
    }
    if (attached == CLI_USAGE || r == -ENOMEM) {
        out_free(o);
        return attached == CLI_USAGE ? attached : cli_fail(cli, r, NULL, "list what is mounted");
    }
    int status = cli_print(cli, o);
    return status != CLI_OK ? status : attached;
}

/* ---- attach, mount ---------------------------------------------------------------------------------------------- */

struct wish {
    const char *uri, *path, *point; /* the store, its path in the namespace, and the mount point; NULL: not given */
    struct mount_options options;
    bool rw, check, up, mode_given, ack_given, params_given;
    uint8_t mode, ack;
};

static int parse_mode(const char *name, struct wish *w)
{
    for (uint8_t mode = ATTACHMENT_CACHE; mode <= (uint8_t)ATTACHMENT_SCRATCH; mode++) {
        const bool is_plain = strcmp(name, attachment_mode_name(mode, 0)) == 0;
        const bool is_rw = !is_plain && strcmp(name, attachment_mode_name(mode, ATTACHMENT_WRITABLE)) == 0;
        if (is_plain && mode == ATTACHMENT_CACHE && w->rw)
            return -EEXIST;
        if (is_plain || is_rw || strcmp(name, released_mode_name(mode)) == 0) {
            w->mode = mode;
            w->rw = w->rw || is_rw;
            return 0;
        }
    }
    return -EINVAL;
}

/* Returns NAME if the argument is NAME=VALUE of a secret parameter, and no file has that name. */
static const char *secret_name_of(const char *argument)
{
    const struct text name = {argument, (uint32_t)strcspn(argument, "=")};
    struct stat st;
    for (const struct parameter_row *row = parameter_rows; row->name && argument[name.n]; row++)
        if (row->secret && text_equal(name, text_of(row->name)) && lstat(argument, &st) < 0)
            return row->name;
    return NULL;
}

static int parse_arguments(struct cli *cli, int n, char **arguments, struct wish *w)
{
    if (n > 2)
        return cli_usage(cli, "takes what to mount and where: two arguments");
    for (int i = 0; i < n; i++) {
        const char *secret = secret_name_of(arguments[i]); /* refuse it now, since later messages would quote it */
        if (secret)
            return cli_usage(cli, "%s is a parameter: give it with --param or --param-file", secret);
    }
    for (int i = 0; i < n; i++) {
        const char *a = arguments[i], **to = &w->point;
        if (namespace_url_rest(a)) /* cli_translate() has not rewritten this URL, because it has a host */
            return cli_path(cli, a, &w->path);
        if (strstr(a, "://") && a[0] != ':' && a[0] != '/')
            to = &w->uri;
        else if (a[0] == ':' && a[1] == '/')
            to = &w->path;
        else if (a[0] == ':')
            return cli_usage(cli, "'%s' is not a namespace path: expected e.g. :/data", a);
        if (*to || (to == &w->uri && i > 0))
            return cli_usage(cli, "'%s %s': expected URI :/PATH, :/PATH DIR or URI DIR", arguments[0], arguments[1]);
        *to = a;
    }
    if (n == 2 && w->point == arguments[0])
        return cli_usage(cli, "'%s' is a local directory; to attach it: cv mount file://%s %s", w->point,
                         w->point[0] == '/' ? SHELL(w->point) : "/…", w->path ? SHELL(w->path) : ":/NAME");
    if (n == 1 && w->path && w->mode != ATTACHMENT_SCRATCH && !w->ack_given)
        return cli_usage(
            cli,
            "where should :%s be mounted? cv mount %s DIR; or make scratch space there: cv mount --mode scratch %s",
            w->path + 1, SHELL(w->path), SHELL(w->path));
    if (n == 1 && w->point && (strcmp(w->point, "list") == 0 || strcmp(w->point, "ls") == 0))
        return cli_usage(cli, "cv mount without arguments lists the attachments and mounts");
    if (n == 1 && w->path == NULL)
        return cli_usage(cli, "'%s' where? :/PATH attaches, DIR attaches and mounts", arguments[0]);
    return CLI_OK;
}

static int read_flags(struct cli *cli, struct wish *w)
{
    struct buf list cleanup(buf_fini) = {};
    char why[256];
    for_each_flag (f, cli, "mode") {
        int r = parse_mode(f->value, w);
        if (r < 0)
            return r == -EEXIST ? cli_usage(cli, "give the mode read-only or rw, not both")
                                : cli_expected(cli, f, "read-only, rw, fs or scratch");
    }
    for_each_flag (f, cli, "ack-mode")
        if (attachment_ack_parse(f->value, &w->ack) < 0)
            return cli_expected(cli, f, "quorum, local, applied or cluster");
    for_each_flag (f, cli, "options names")
        if (buf_printf(&list, "%s%s,", flag_is(f, "names") ? "names=" : "", f->value) < 0)
            return cli_fail(cli, -ENOMEM, NULL, "options");
    if (list.n && mount_options_parse(&w->options, cli, (char *)list.p, why, sizeof(why)) < 0)
        return cli_usage(cli, "%s", why);
    w->options.over = w->options.over || cli_flag(cli, "over");
    w->options.allow_other = w->options.allow_other || cli_flag(cli, "allow-other");
    return CLI_OK;
}

/* Reports an invalid URI. If its scheme is Hadoop's or fsspec's name for one of ours, suggests our name. */
static int refuse_uri(struct cli *cli, const char *uri, const char *why)
{
    struct store_name s;
    char given[16], usual[16];
    if (!store_name_parse(text_of(uri), &s))
        return cli_usage(cli, "%s", why);
    snprintf(given, sizeof(given), TEXT_FMT, TEXT_ARG(s.scheme));
    snprintf(usual, sizeof(usual), TEXT_FMT, TEXT_ARG(s.family));
    return !*attachment_store_of(given) && *attachment_store_of(usual)
               ? cli_usage(cli, "unknown scheme '%s://': write %s:// instead", given, usual)
               : cli_usage(cli, "%s", why);
}

/* Fills in those fields of the attachment that come from the command line, and need no request to the cluster. */
static int fill_attachment(struct cli *cli, struct wish *w, struct attachment *a)
{
    char scheme[16] = "", why[512];
    a->uri = w->uri ? w->uri : "";
    a->path = w->path ? w->path + 1 : NULL;
    a->mode = w->mode;
    a->ack_mode = w->ack;
    a->mode_given = w->mode_given;
    a->ack_given = w->ack_given;
    a->flags = w->check ? ATTACHMENT_CHECK : 0;
    a->only_given = cli_flag(cli, "no-daemon-identity");
    if (w->mode == ATTACHMENT_SCRATCH) {
        if (w->uri)
            return cli_usage(cli, "--mode scratch has no bucket: leave out %s", w->uri);
        if (attachment_params_of_flags(&a->params, cli, NULL, "param", why, sizeof(why)) < 0)
            return cli_usage(cli, "%s", why);
        return cli_flag(cli, "param-file") ? cli_usage(cli, "--mode scratch takes no --param-file") : CLI_OK;
    }
    a->flags |= w->mode == ATTACHMENT_FS ? ATTACHMENT_WRITEBACK
                : w->rw                  ? ATTACHMENT_WRITEBACK | ATTACHMENT_WRITABLE
                                         : 0;
    if (attachment_uri_check(w->uri, scheme, sizeof(scheme), why, sizeof(why)) < 0)
        return refuse_uri(cli, w->uri, why);
    if (attachment_params_of_flags(&a->params, cli, scheme, "param param-file", why, sizeof(why)) < 0)
        return cli_usage(cli, "%s", why);
    if (store_keys_find(&a->params, scheme, w->uri, why, sizeof(why)) < 0)
        return cli_usage(cli, "%s", why);
    return CLI_OK;
}

/* Removes doubled and final slashes from a path of the namespace, so that it matches the paths in the list of
 * attachments. */
static void tidy_path(char *p)
{
    char *to = p;
    for (const char *from = p; *from; from++)
        if (*from != '/' || to == p || to[-1] != '/')
            *to++ = *from;
    while (to > p + 1 && to[-1] == '/')
        to--;
    *to = '\0';
}

/* Builds a longer path, such as "/s3-bucket-images", for a URI whose last name is already in use. */
static void long_path_of(const char *uri, char out[NAME_MAX + 1])
{
    size_t n = 0;
    out[n++] = '/';
    for (const char *p = uri; *p && n < NAME_MAX; p++)
        if (isalnum((unsigned char)*p) || !isascii(*p) || strchr("._@", *p))
            out[n++] = *p;
        else if (out[n - 1] != '-')
            out[n++] = '-';
    out[n - (out[n - 1] == '-')] = '\0';
}

static bool is_mounted_at(const char *path, const char *directory)
{
    char point[4096], served[4096];
    return mounts_absolute(directory, point, sizeof(point)) == 0 &&
           mounts_server(point, served, NULL, sizeof(served)) && *served && strcmp(served + 1, path) == 0;
}

static int check_directory(struct cli *cli, struct curvine *cv, const char *path)
{
    struct curvine_attr attr;
    int r = curvine_stat(cv, path, CURVINE_FOLLOW, &attr);
    if (r == 0 && (attr.mode & 0170000) != 0040000)
        r = -ENOTDIR;
    return r < 0 ? cli_fail(cli, r, "what is there: cv fs ls :/; attach something: cv mount s3://BUCKET :/NAME",
                            "mount :%s", path)
                 : CLI_OK;
}

static int print_result(struct cli *cli, const struct wish *w, const char *path, const char *point)
{
    static const struct out_column columns[] = {
        {"path", OUT_TEXT}, {"uri", OUT_TEXT}, {"mode", OUT_TEXT}, {"mount_point", OUT_TEXT}};
    char shown[4096 + 1]; /* one more byte for the colon */
    if (cli->form == OUT_TABLE)
        return CLI_OK; /* each step has already printed its result */
    snprintf(shown, sizeof(shown), ":%s", path);
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, shown);
    out_text(o, w->uri);
    out_text(o, w->uri || w->mode == ATTACHMENT_SCRATCH ? released_mode_name(w->mode) : NULL);
    out_text(o, *point ? point : NULL);
    return cli_print(cli, o);
}

static int change_ack(struct cli *cli, const struct wish *w)
{
    char path[4096];
    struct curvine *cv cleanup(curvine_closep) = NULL;
    snprintf(path, sizeof(path), "%s", w->path + 1);
    tidy_path(path);
    int status = cli_connect(cli, &cv);
    return status == CLI_OK ? attachment_set_ack(cli, cv, path, w->ack) : status;
}

static int carry_out(struct cli *cli, struct wish *w, struct attachment *a)
{
    char path[4096], long_path[NAME_MAX + 1] = "", point[4096] = "";
    if (w->up && w->check)
        return cli_usage(cli, "--check changes nothing, so it starts no cluster: leave out --up");
    if (!w->up && cli_flag(cli, "capacity"))
        return cli_usage(cli, "--capacity is for the cluster that --up starts; to limit one attachment: --cache-share");
    bool attach = w->uri || (w->mode == ATTACHMENT_SCRATCH && w->mode_given);
    if (attach) {
        int status = fill_attachment(cli, w, a);
        if (status != CLI_OK)
            return status;
    } else if (w->ack_given && w->path && !w->point && !w->mode_given && !w->params_given && !w->check) {
        return change_ack(cli, w);
    } else if (w->ack_given || w->mode_given || w->params_given || w->check) {
        return cli_usage(cli, "--rw, --mode, --ack-mode, --param and --check belong to attaching: cv mount URI :/PATH");
    }
    if (w->path) {
        snprintf(path, sizeof(path), "%s", w->path + 1);
    } else {
        path[0] = '/';
        if (attachment_uri_name(w->uri, path + 1, sizeof(path) - 1) < 0)
            return cli_usage(cli, "'%s' has no name to attach under: give one: cv mount %s :/NAME", w->uri,
                             SHELL(w->uri));
        a->may_be_there = true;
        long_path_of(w->uri, long_path);
        if (is_mounted_at(long_path, w->point))
            memcpy(path, long_path, sizeof(long_path));
    }
    tidy_path(path);
    a->path = path;
    struct host_mounting here = {.path = path, .point = w->point, .options = &w->options, .lasts = true};
    if (w->options.remount)
        return w->point ? mount_change(cli, &here) : cli_usage(cli, "remount which directory?");
    struct curvine *cv cleanup(curvine_closep) = NULL;
    const bool starts = !w->check && (attach || w->up) && first_cluster_is_wanted(cli, w->up);
    const bool made = (starts || w->up) && w->point && mkdir(w->point, ACCESSPERMS) == 0;
    int status = w->point ? mount_point_check(cli, &here, point, sizeof(point)) : CLI_OK;
    if (status == CLI_OK && w->up)
        status = first_cluster_check(cli);
    if (status == CLI_OK && starts)
        status = first_cluster_start(cli);
    if (status == CLI_OK)
        status = w->options.waits && w->point && !w->check ? mount_await_cluster(cli, &here, point, &cv)
                                                           : cli_connect(cli, &cv);
    if (status == CLI_OK && *long_path && !here.server && strcmp(path, long_path) != 0 &&
        attachment_needs_other_path(cv, w->uri, path, long_path)) {
        cli_say(cli, "another attachment has the name :%s, or had it, so this one is :%s\n", path, long_path);
        memcpy(path, long_path, sizeof(long_path));
    }
    if (status == CLI_OK)
        status = attach ? attachment_add(cli, cv, a) : check_directory(cli, cv, path);
    w->mode = attach ? a->mode : w->mode;
    if (status == CLI_OK && w->point && !w->check)
        status = mount_here(cli, &here, point);
    if (status != CLI_OK && made)
        rmdir(w->point);
    return status != CLI_OK ? status : print_result(cli, w, path, w->check ? "" : point);
}

int cmd_mount(struct cli *cli, int argc, char **argv)
{
    struct wish w = {.mode = ATTACHMENT_CACHE,
                     .rw = cli_flag(cli, "rw"),
                     .check = cli_flag(cli, "check"),
                     .up = cli_flag(cli, "up"),
                     .mode_given = cli_flag(cli, "mode rw"),
                     .ack_given = cli_flag(cli, "ack-mode"),
                     .params_given = cli_flag(cli, "param param-file")};
    struct attachment a = {};
    int status = read_flags(cli, &w);
    if (status == CLI_OK && argc == 0)
        status = cli_flag(cli, "mode rw ack-mode param check") ? cli_usage(cli, "mount what?") : list_attachments(cli);
    else if (status == CLI_OK && (status = parse_arguments(cli, argc, argv, &w)) == CLI_OK)
        status = carry_out(cli, &w, &a);
    attachment_params_fini(&a.params);
    mount_options_fini(&w.options);
    return status;
}
