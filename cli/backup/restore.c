/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and verifies a backup, and creates the data directories of a first node from it (restore.h). */
#include "cli/backup/restore.h"

#include <errno.h>
#include <ftw.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/auth_ring.h"
#include "base/printable.h"
#include "cli/daemons/host.h"
#include "cli/host/process.h"
#include "conf/program.h"

#define SETS_MAX 32 /* the most --set options that are passed on to cv-journal format */

void restore_fini(struct restore *x)
{
    backup_place_fini(&x->place);
    manifest_fini(&x->manifest);
    backup_facts_fini(&x->facts);
    backup_facts_fini(&x->later);
    buf_fini(&x->valid);
    buf_fini(&x->ended);
}

static struct stat new_owner; /* static, because nftw() passes no argument */

static int chown_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    return lchown(path, new_owner.st_uid, new_owner.st_gid) < 0 ? -errno : 0;
}

/* Passes the restored files to the directory's owner, or to the services' user. The daemons are not root, and must be
 * able to open them. */
static int chown_tree(const char *dir)
{
    const struct passwd *services = host_user();
    if (stat(dir, &new_owner) < 0)
        return -errno;
    if (new_owner.st_uid == 0 && services)
        new_owner = (struct stat){.st_uid = services->pw_uid, .st_gid = services->pw_gid};
    return geteuid() == 0 && new_owner.st_uid != 0 ? nftw(dir, chown_entry, 16, FTW_PHYS) : 0;
}

int restore_found_node(const struct restore *x)
{
    struct cli *cli = x->cli;
    const struct node_dirs *d = &x->dirs;
    const struct identity *id = &x->id;
    char master[4100], journal[4100], behind[24], incarnation[16], cluster[UUID_STRING];
    uuid_format(id->cluster, cluster);
    program_path("cv-master", master, sizeof(master));
    program_path("cv-journal", journal, sizeof(journal));
    snprintf(behind, sizeof(behind), "%" PRIu64, x->manifest.index);
    snprintf(incarnation, sizeof(incarnation), "%u", id->incarnation);
    const char *config = x->drill ? NULL : cli_config_path(cli);
    const char *restore[] = {master,
                             "--set",
                             "log.level=warn",
                             "restore",
                             "--cluster",
                             cluster,
                             "--from",
                             x->from,
                             "--dir",
                             d->master,
                             "--revoke",
                             words_of(&x->ended) ?: "",
                             "--access",
                             x->access > x->facts.access ? access_mode_name(x->access) : "",
                             NULL};
    const char *format[SETS_MAX * 2 + 17] = {journal, "format", "--cluster", cluster,         "--single", "--behind",
                                             behind,  "--dir",  d->journal,  "--incarnation", incarnation};
    uint32_t n = 11;
    if (x->access <= ACCESS_OPEN)
        format[n++] = "--open";
    if (config) {
        format[n++] = "--config";
        format[n++] = config;
    }
    if (x->self) {
        format[n++] = "--self";
        format[n++] = x->self;
    }
    for (uint32_t i = 0; !x->drill && i < min(cli->n_sets, (uint32_t)SETS_MAX); i++) {
        format[n++] = "--set";
        format[n++] = cli->sets[i];
    }
    int r = process_run(restore);
    if (x->drill)
        return r ?: process_run(format);
    r = r < 0 ? r : chown_tree(d->master); /* formatting comes next, and checks this directory as its new owner */
    r = r < 0 ? r : process_run(format);
    return r < 0 ? r : chown_tree(d->journal);
}

static int refuse_mixed(const struct restore *x, const struct backup_series *series)
{
    char path[BACKUP_PATH_SIZE];
    const char *newest;
    for (const struct backup_entry *e = series->all; e < series->all + series->count; e++)
        if (backup_series_newest(series, e->name, &newest) == 0 && strcmp(newest, e->name) == 0)
            cli_say(x->cli, "the newest of its cluster: %s\n", backup_place_path(&x->place, newest, path));
    return cli_usage(x->cli, "'%s' has backups of several clusters: name one of them", x->place.where);
}

/* x->place names a single backup, one backup of a scheduled series, or a whole series. For a whole series, this selects
 * the newest backup. */
int restore_find(struct restore *x)
{
    struct backup_series series cleanup(backup_series_fini) = {};
    char *slash = strrchr(x->place.where, '/'), *last = slash ? slash + 1 : x->place.where;
    const char *newest = "";
    if (backup_is_name(text_of(last))) {
        memcpy(x->name, last, sizeof(x->name));
        if (slash && slash != x->place.where)
            *slash = '\0';
        else
            memcpy(last, ".", sizeof("."));
    }
    int r = backup_place_list(&x->place, &series);
    if (r == 0 && backup_series_newest(&series, *x->name ? x->name : x->like, &newest) == -ENOTUNIQ)
        return refuse_mixed(x, &series);
    snprintf(x->newest, sizeof(x->newest), "%s", newest);
    if (!*x->name)
        memcpy(x->name, x->newest, sizeof(x->name));
    for (uint32_t i = 0; i < series.count; i++)
        if (backup_same_cluster(series.all[i].name, x->name))
            x->series_incarnation = max(x->series_incarnation, series.all[i].incarnation);
    if (r == 0 && x->like && !*x->name)
        r = -ENOENT;
    return r < 0 ? backup_place_fail(x->cli, &x->place, r, "read the backup in") : CLI_OK;
}

int restore_read(struct restore *x)
{
    char path[BACKUP_PATH_SIZE];
    const char *bad = MANIFEST_FILE;
    int r = backup_place_fetch(&x->place, x->name, x->from);
    if (r < 0)
        return backup_place_fail(x->cli, &x->place, r, "read the backup in");
    backup_place_path(&x->place, x->name, path);
    r = manifest_read(x->from, &x->manifest) ?: manifest_verify(x->from, &x->manifest, &bad);
    if (r < 0)
        return cli_fail(x->cli, r, "take another backup; nothing was changed", "read the backup: %s/%s", path, bad);
    r = backup_facts_read(x->from, &x->facts);
    return r < 0 ? cli_fail(x->cli, r, NULL, "run cv-master describe %s", SHELL(path)) : CLI_OK;
}

int restore_check_cluster_keys(const struct restore *x, const struct config *config)
{
    struct buf why cleanup(buf_fini) = {};
    char file[PATH_MAX];
    if (auth_cluster_key_path(config, cli_config_path(x->cli), file, sizeof(file)) < 0 ||
        !backup_facts_lack_keys(&x->facts, file, &why))
        return CLI_OK;
    cli_say(x->cli, "cv restore: '%s' lacks what this backup needs:\n", file);
    for (char *rest = (char *)why.p; rest && *rest;)
        cli_say(x->cli, "%s\n", strsep(&rest, "\n"));
    if (!x->without_keys)
        cli_say(x->cli, "  try: add the line of that key to the file; --without-keys restores all the same\n");
    return x->without_keys ? CLI_OK : CLI_FAILED;
}
