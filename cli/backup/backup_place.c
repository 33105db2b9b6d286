/* SPDX-License-Identifier: Apache-2.0 */
/* Lists, uploads, downloads and removes backups in a local directory or a store (backup_place.h). */
#include "cli/backup/backup_place.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/auth_key.h"
#include "base/error.h"
#include "cli/mount/store_keys.h"
#include "ufs/clouds/host_settings.h"
#include "cli/rpc/backup_plan.h"

void backup_place_fini(struct backup_place *p)
{
    job_ends_close(&p->store);
    auth_buf_wipe(&p->texts);
    backup_scratch_fini(&p->scratch);
}

/* ---- the command line ---- */

bool backup_place_is_store(const struct backup_place *p)
{
    return *p->where != '/' && strstr(p->where, "://");
}

static int read_params(struct cli *cli, struct backup_place *p)
{
    struct attachment_params all cleanup(attachment_params_fini) = {};
    char scheme[16], why[600] = "out of memory";
    int r = attachment_uri_check(p->where, scheme, sizeof(scheme), why, sizeof(why));
    r = r ?: attachment_params_of_flags(&all, cli, scheme, "param param-file", why, sizeof(why));
    r = r ?: store_keys_find(&all, scheme, p->where, why, sizeof(why));
    for (uint32_t i = 0; r == 0 && i < all.n; i++)
        r = rec_attachment_param_append(&p->texts,
                                        &(struct rec_attachment_param){text_of(all.name[i]), text_of(all.value[i])});
    p->params = wire_list_of(&p->texts, all.n);
    if (r == 0 && cli->form == OUT_TABLE)
        attachment_params_print_sources(&all);
    return r < 0 ? cli_usage(cli, "%s", why) : CLI_OK;
}

int backup_place_read(struct cli *cli, struct backup_place *p, const char *argument)
{
    argument += strncmp(argument, "file:///", strlen("file:///")) == 0 ? strlen("file://") : 0;
    int n = snprintf(p->where, sizeof(p->where), "%s", argument);
    if (!n || n >= (int)sizeof(p->where) || *argument == ':')
        return cli_usage(cli, "name the local directory for the backup, or a URI");
    while (n > 1 && p->where[n - 1] == '/')
        p->where[--n] = '\0';
    if (backup_place_is_store(p))
        return read_params(cli, p);
    return cli_flag(cli, "param param-file") ? cli_usage(cli, "parameters belong to a URI") : CLI_OK;
}

int backup_place_of_schedule(struct cli *cli, struct curvine *cv, struct backup_place *p, uint64_t *ret_revision)
{
    struct rec_backup_plan plan = {};
    if (cli_flag(cli, "param param-file"))
        return cli_usage(cli, "parameters belong to a URI");
    int r = backup_plan_get(cv, &p->texts, &plan, ret_revision);
    if (r < 0)
        return cli_fail(cli, r, r == -ENOENT ? "cv backup --every 1h DEST" : NULL, "read the schedule");
    snprintf(p->where, sizeof(p->where), TEXT_FMT, TEXT_ARG(plan.place));
    p->params = plan.params;
    p->keep = max(plan.keep, 1u);
    p->every_ms = plan.every_ms;
    return CLI_OK;
}

int backup_place_fail(struct cli *cli, const struct backup_place *p, int r, const char *verb)
{
    return cli_fail(cli, r, r == -ENOTEMPTY ? "choose a directory that is empty or not there yet" : NULL, "%s '%s'%s%s",
                    verb, p->where, *p->why ? ": " : "", p->why);
}

/* ---- listing and removing ---- */

static char *join(const char *first, const char *second, char out[BACKUP_PATH_SIZE])
{
    snprintf(out, BACKUP_PATH_SIZE, "%.*s%s%.255s", PATH_MAX, first, *first && *second ? "/" : "", second);
    return out;
}

char *backup_place_path(const struct backup_place *p, const char *name, char out[BACKUP_PATH_SIZE])
{
    return join(p->where, name, out);
}

/* Adds this host's settings to the store's parameters. A backup schedule does not store where the credentials come
 * from, so the process that makes the backup supplies its own source. */
static int add_host_settings(const struct backup_place *p, struct buf *texts, struct wire_list *ret)
{
    struct attachment_params given cleanup(attachment_params_fini) = {};
    struct ufs_param params[ATTACHMENT_PARAMS_MAX];
    struct host_settings host;
    char name[64], value[512]; /* host_settings_find() tolerates truncated values */
    int r = buf_append(texts, p->params.p, p->params.bytes);
    rec_for_each (attachment_param, e, &p->params) {
        snprintf(name, sizeof(name), TEXT_FMT, TEXT_ARG(e.name));
        snprintf(value, sizeof(value), TEXT_FMT, TEXT_ARG(e.value));
        r = r ?: attachment_params_offer(&given, name, value, "");
    }
    explicit_bzero(value, sizeof(value));
    for (uint32_t i = 0; i < given.n; i++)
        params[i] = (struct ufs_param){given.name[i], given.value[i]};
    host_settings_find(p->where, params, given.n, &host);
    for (unsigned i = 0; r == 0 && i < host.count; i++)
        r = rec_attachment_param_append(
            texts, &(struct rec_attachment_param){text_of(host.params[i].name), text_of(host.params[i].value)});
    *ret = wire_list_of(texts, p->params.count + host.count);
    return r;
}

static int open_store(struct backup_place *p)
{
    struct buf texts cleanup(auth_buf_wipe) = {};
    struct rec_job_end end = {text_of(p->where)};
    if (p->store.to.ufs)
        return 0;
    job_ends_close(&p->store);
    return add_host_settings(p, &texts, &end.params) ?: job_ends_open_store(&p->store, &end, p->why);
}

static int list_store(struct backup_place *p, const char *prefix, int (*each)(const struct ufs_entry *e, void *arg),
                      void *arg)
{
    int r = open_store(p) ?: job_end_list(&p->store.to, prefix, "", NULL, 0, each, arg, p->why);
    return r == -ENOENT && p->store.to.ufs ? 0 : min(r, 0);
}

static int refuse_entry(const struct ufs_entry *e, void *arg)
{
    return -ENOTEMPTY;
}

int backup_place_check_empty(struct backup_place *p)
{
    if (backup_place_is_store(p))
        return list_store(p, "", refuse_entry, NULL);
    DIR *d = opendir(p->where);
    if (!d)
        return errno == ENOENT ? 0 : -errno;
    int r = 0;
    for (struct dirent *e; r == 0 && (e = readdir(d));)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 && strcmp(e->d_name, "lost+found") != 0)
            r = -ENOTEMPTY;
    closedir(d);
    return r;
}

struct visit {
    int (*each)(void *arg, struct text name, bool whole);
    void *arg;
};

static int visit_object(const struct ufs_entry *e, void *arg)
{
    const struct visit *v = arg;
    const char *slash = memchr(e->key.p, '/', e->key.n);
    const uint32_t n = slash ? (uint32_t)(slash - e->key.p) : 0, rest = slash ? n + 1 : 0;
    return v->each(v->arg, (struct text){e->key.p, n},
                   text_equal((struct text){e->key.p + rest, e->key.n - rest}, TEXT(MANIFEST_FILE)));
}

int backup_place_each(struct backup_place *p, int (*each)(void *arg, struct text name, bool whole), void *arg)
{
    char manifest[BACKUP_PATH_SIZE];
    if (backup_place_is_store(p))
        return list_store(p, "", visit_object, &(struct visit){each, arg});
    DIR *d = opendir(p->where);
    if (!d)
        return errno == ENOENT || errno == ENOTDIR ? 0 : -errno;
    int r = 0;
    for (struct dirent *e; r == 0 && (e = readdir(d));) {
        const char *name = strcmp(e->d_name, ".") == 0 ? "" : e->d_name;
        if (strcmp(name, "..") != 0 && strcmp(name, "lost+found") != 0)
            r = each(arg, text_of(name),
                     faccessat(dirfd(d), join(name, MANIFEST_FILE, manifest), F_OK, 0) == 0 || errno != ENOENT);
    }
    closedir(d);
    return r;
}

static int add_to_series(void *series, struct text name, bool whole)
{
    return backup_series_add(series, name, whole);
}

int backup_place_list(struct backup_place *p, struct backup_series *ret)
{
    const int r = backup_place_each(p, add_to_series, ret);
    if (r < 0)
        return r;
    for (uint32_t i = 0; i < ret->count; i++) {
        struct manifest m cleanup(manifest_fini) = {};
        struct backup_entry *e = &ret->all[i];
        if (e->whole && backup_place_manifest(p, e->name, &m) == 0) {
            e->incarnation = max(m.incarnation, 1u);
            e->index = m.index;
        }
    }
    *p->why = '\0';
    backup_series_order(ret);
    return 0;
}

static int add_key(const struct ufs_entry *e, void *keys)
{
    return buf_append(keys, e->key.p, e->key.n) ?: buf_append(keys, "", 1);
}

static int delete_object(struct backup_place *p, const char *key)
{
    return job_end_write(&p->store.to, &(struct ufs_write){.kind = UFS_WRITE_DELETE, .key = text_of(key)}, p->why);
}

/* The manifest is removed first, so that the leftovers of a crash do not look complete. */
int backup_place_remove(struct backup_place *p, const char *name)
{
    struct buf keys cleanup(buf_fini) = {};
    char dir[BACKUP_PATH_SIZE], manifest[BACKUP_PATH_SIZE];
    assert(backup_is_name(text_of(name)));
    if (!backup_place_is_store(p)) {
        (void)remove(join(backup_place_path(p, name, dir), MANIFEST_FILE, manifest));
        return manifest_remove_dir(dir);
    }
    snprintf(dir, sizeof(dir), "%s/", name);
    int r = open_store(p) ?: delete_object(p, join(name, MANIFEST_FILE, manifest));
    r = r ?: list_store(p, dir, add_key, &keys);
    for (size_t at = 0; r == 0 && at < keys.n; at += strlen((char *)keys.p + at) + 1)
        r = delete_object(p, (char *)keys.p + at);
    return r ?: delete_object(p, dir);
}

/* ---- copying ---- */

static int upload(struct backup_place *p, const char *name, const char *from, const char *file)
{
    char path[BACKUP_PATH_SIZE];
    struct stat st;
    int fd cleanup(closep) = open(join(from, file, path), O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &st) < 0)
        return -errno;
    return job_end_upload(&p->store.to, join(name, file, path), fd, (uint64_t)st.st_size, p->why);
}

int backup_place_upload(struct backup_place *p, const char *name, const char *from, const struct manifest *m,
                        int (*copied)(void *arg, uint64_t bytes), void *arg)
{
    int r = open_store(p);
    for (uint32_t i = 0; r == 0 && i < m->file_count; i++)
        r = upload(p, name, from, m->files[i].name) ?: copied(arg, m->files[i].size);
    r = r ?: manifest_verify(from, m, NULL);
    return r ?: upload(p, name, from, MANIFEST_FILE);
}

static int download(struct backup_place *p, const char *name, const char *to, const char *file)
{
    char path[BACKUP_PATH_SIZE];
    int fd cleanup(closep) = open(join(to, file, path), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return fd < 0 ? -errno : job_end_download(&p->store.to, join(name, file, path), fd, p->why);
}

int backup_place_manifest(struct backup_place *p, const char *name, struct manifest *ret)
{
    char path[BACKUP_PATH_SIZE];
    if (!backup_place_is_store(p))
        return manifest_read(backup_place_path(p, name, path), ret);
    int r = open_store(p) ?: backup_scratch_init(&p->scratch);
    if (r < 0)
        return r;
    r = download(p, name, p->scratch.path, MANIFEST_FILE) ?: manifest_read(p->scratch.path, ret);
    (void)unlink(join(p->scratch.path, MANIFEST_FILE, path));
    return r;
}

int backup_place_fetch(struct backup_place *p, const char *name, char out[BACKUP_PATH_SIZE])
{
    struct manifest m cleanup(manifest_fini) = {};
    backup_place_path(p, name, out);
    if (!backup_place_is_store(p))
        return 0;
    int r = open_store(p) ?: backup_scratch_init(&p->scratch);
    if (r == 0 && mkdir(join(p->scratch.path, *name ? name : "backup", out), 0700) < 0)
        r = -errno;
    r = r ?: download(p, name, out, MANIFEST_FILE);
    r = r ?: manifest_read(out, &m);
    for (uint32_t i = 0; r == 0 && i < m.file_count; i++)
        r = download(p, name, out, m.files[i].name);
    return r;
}
