/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the data directories of a host and their clusters (data_dirs.h). */
#include "conf/data_dirs.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/file.h"
#include "conf/program.h"

enum { WHOSE_NOBODYS = 4 }; /* exit status of "whose": nothing is formatted there */

const char *data_dir_path(const char *dir)
{
    const char *end = dir[0] == '[' ? strchr(dir, ']') : NULL;
    return end ? end + 1 + strspn(end + 1, " ") : dir;
}

const char *data_dir_first(const struct option_list *dirs)
{
    for (uint32_t i = 0; i < dirs->n; i++)
        if (strncasecmp(dirs->items[i], "[MEM", strlen("[MEM")) != 0)
            return dirs->items[i];
    return dirs->items[0];
}

static int find_data_dir(const struct config *c, const char *key, struct data_dir *d)
{
    struct option_ref ref;
    char why[OPTION_MESSAGE_MAX];
    int r = config_find(config_sections(c), text_of(d->section), text_of(key), &ref, why);
    if (r < 0)
        return r;
    const char *value = (const char *)config_values(c, ref.section) + ref.option->offset;
    const char *dir =
        ref.option->type == OPTION_LIST ? data_dir_first((const void *)value) : *(char *const *)(const void *)value;
    const char *origin = config_origin(c, ref), *installed = config_installed_path();
    size_t folder = (size_t)(strrchr(installed, '/') + 1 - installed); /* host.yaml lies in the same folder */
    d->host = strcmp(origin, "default") == 0 || strncmp(origin, installed, folder) == 0;
    return snprintf(d->path, sizeof(d->path), "%s", data_dir_path(dir)) < (int)sizeof(d->path) ? 0 : -ENAMETOOLONG;
}

int data_dirs_find(const struct config *c, struct data_dir ret[DATA_DIRS])
{
    static const struct {
        const char *section, *program, *key;
    } known[DATA_DIRS] = {
        {"journal", "cv-journal", "dir"}, {"master", "cv-master", "dir"}, {"worker", "cv-worker", "dirs"}};
    int r = 0;
    for (size_t i = 0; r == 0 && i < DATA_DIRS; i++) {
        ret[i] = (struct data_dir){.section = known[i].section, .program = known[i].program};
        r = find_data_dir(c, known[i].key, &ret[i]);
    }
    return r;
}

int data_dir_is_empty(const char *path)
{
    static const char *const nothing[] = {".", "..", "lock", "lost+found"};
    DIR *d = opendir(path);
    if (!d)
        return errno == ENOENT ? true : -errno;
    bool empty = true;
    for (struct dirent *e; empty && (e = readdir(d));) {
        empty = false;
        for (size_t i = 0; i < array_size(nothing); i++)
            empty |= strcmp(e->d_name, nothing[i]) == 0;
    }
    closedir(d);
    return empty;
}

int data_dir_set_first_access(const char *path, bool open)
{
    const char *line = open || secure_getenv("CV_TEST_OPEN") ? "open\n" : "closed\n";
    const struct file_content content = {
        .p = line, .n = strlen(line), .mode = 0644, .ignore_umask = true, .shared_dir = true};
    return file_replace_in(path, DATA_DIR_FIRST_ACCESS, &content);
}

int data_dir_cluster(const struct data_dir *d, struct uuid *ret)
{
    char id[UUID_STRING + 1];
    const char *const argv[] = {d->program, "whose", "--dir", d->path, NULL};
    int empty = data_dir_is_empty(d->path);
    if (empty)
        return empty < 0 ? empty : -CV_NOT_FORMATTED;
    int r = program_capture(argv, d->path, id, sizeof(id));
    if (r < 0)
        return r;
    id[strcspn(id, "\n")] = '\0';
    return r == WHOSE_NOBODYS ? -CV_NOT_FORMATTED : r == 0 && uuid_parse(id, ret) == 0 ? 0 : -CV_BAD_FORMAT;
}

int data_dir_whose(int r, struct uuid cluster)
{
    char id[UUID_STRING];
    if (r == 0)
        printf("%s\n", uuid_format(cluster, id));
    else
        fprintf(stderr, "%s (%s)\n", cv_error_text(r), cv_error_name(r));
    return r == 0 ? 0 : r == -CV_NOT_FORMATTED ? WHOSE_NOBODYS : 1;
}

int data_dirs_check(const struct config *c, const char *dir, struct uuid cluster, struct buf *why)
{
    struct data_dir dirs[DATA_DIRS];
    const struct data_dir *own = NULL;
    char id[UUID_STRING];
    int r = data_dirs_find(c, dirs);
    for (size_t i = 0; r == 0 && i < DATA_DIRS; i++)
        if (strcmp(dirs[i].path, dir) == 0)
            own = &dirs[i];
    for (const struct data_dir *d = dirs; own && d < dirs + DATA_DIRS; d++) {
        struct uuid theirs;
        /* When formatting for a user's private cluster, skip the system-wide directories. Both clusters may run on one
         * host, and the private configuration need not name all directories. */
        if (d == own || (d->host && !own->host))
            continue;
        int e = data_dir_cluster(d, &theirs);
        if (e == -CV_NOT_FORMATTED || e == -ENOENT || (e == 0 && uuid_equal(theirs, cluster)))
            continue;
        if (e == 0)
            (void)buf_printf(why, "%s%s has data of cluster %s in %s", r < 0 ? ", " : "", d->program,
                             uuid_format(theirs, id), d->path);
        else
            (void)buf_printf(why, "%s%s cannot tell whose the data in %s is", r < 0 ? ", " : "", d->program, d->path);
        r = -CV_WRONG_CLUSTER;
    }
    return r;
}
