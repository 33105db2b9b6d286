/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the data directories and processes of this host's daemons, for cv doctor (doctor_host.h). */
#include "cli/doctor/doctor_host.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/release.h"
#include "conf/data_dirs.h"
#include "conf/dir_lock.h"
#include "conf/program.h"

struct below {
    const char *path;
    struct host_mount *best;
    size_t length;
};

static int check_mount(const struct host_mount *m, void *arg)
{
    struct below *b = arg;
    size_t n = strcmp(m->point, "/") ? strlen(m->point) : 0;
    if (n >= b->length && strncmp(m->point, b->path, n) == 0 && (b->path[n] == '/' || b->path[n] == '\0')) {
        *b->best = *m;
        b->length = n;
    }
    return 0;
}

static void find_mount(const char *path, struct host_mount *ret)
{
    struct below b = {.path = path, .best = ret};
    (void)mounts_each(check_mount, &b);
}

static void inspect_dir(struct doctor_dir *dir)
{
    char real[4096];
    find_mount(dir->path, &dir->mount);
    if (dir->mount.ours)
        return;
    int fd cleanup(closep) = open(dir->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    dir->error = fd < 0 ? -errno : 0;
    if (fd < 0)
        return;
    if (mounts_absolute(dir->path, real, sizeof(real)) == 0)
        find_mount(real, &dir->mount);
    (void)dir_lock_holder(dir->path, &dir->pid);
}

const void *doctor_option(const struct config *c, const char *section, const char *key)
{
    struct option_ref ref;
    char why[OPTION_MESSAGE_MAX];
    int r = config_find(config_sections(c), text_of(section), text_of(key), &ref, why);
    return r < 0 ? NULL : (const char *)config_values(c, ref.section) + ref.option->offset;
}

static bool is_chosen(const struct config *c, const char *section, const char *key)
{
    struct option_ref ref;
    char why[OPTION_MESSAGE_MAX];
    return config_find(config_sections(c), text_of(section), text_of(key), &ref, why) == 0 &&
           strcmp(config_origin(c, ref), "default") != 0;
}

void doctor_host_dirs(struct doctor *d, const struct config *c,
                      void (*each)(struct doctor *d, const struct doctor_dir *dir))
{
    static const char *const daemons[][3] = {
        {"journal", "cv-journal", "dir"}, {"master", "cv-master", "dir"}, {"worker", "cv-worker", "dirs"}};
    const bool in_pod = release_find(d->cli, NULL);
    for (size_t i = 0; i < array_size(daemons); i++) {
        const char *section = daemons[i][0], *program = daemons[i][1], *key = daemons[i][2];
        char path[4096];
        program_path(program, path, sizeof(path));
        const void *value = doctor_option(c, section, key);
        if (path[0] != '/' || !value)
            continue;
        bool several = strcmp(key, "dirs") == 0;
        const struct option_list *list = value;
        char *const *items = several ? list->items : value;
        for (uint32_t k = 0; k < (several ? list->n : 1); k++) {
            struct doctor_dir dir = {.section = section,
                                     .program = program,
                                     .first = !several || items[k] == data_dir_first(list),
                                     .chosen = is_chosen(c, section, key)};
            snprintf(dir.path, sizeof(dir.path), "%s", data_dir_path(items[k]));
            inspect_dir(&dir);
            if (dir.error != -ENOENT || !in_pod) /* a pod has only its own daemons' directories */
                each(d, &dir);
        }
    }
}
