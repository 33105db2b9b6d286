/* SPDX-License-Identifier: Apache-2.0 */
/* Stores and reads the command lines with which the mounts of a local cluster are started again (launch.h). */
#include "cli/mount/launch.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "base/hash.h"
#include "cli/host/process.h"

#define FORMAT    "curvine mount 1" /* the first string of a stored command line */
#define BYTES_MAX (1u << 20)
#define SUFFIX    ".mount"

static const char *const variables[] = {"CURVINE_KEY", "CURVINE_KEY_FILE", "CURVINE_MASTERS", NULL};

static int add_word(struct buf *b, const char *word)
{
    return buf_append(b, word, strlen(word) + 1);
}

int launch_make(const char *const *argv, struct buf *ret)
{
    int r = add_word(ret, FORMAT);
    for (const char *const *name = variables; r == 0 && *name; name++)
        r = add_word(ret, getenv(*name) ?: "");
    for (; r == 0 && *argv; argv++)
        r = add_word(ret, *argv);
    return r;
}

const char *launch_arguments(const struct buf *launch, const char *argv[LAUNCH_ARGUMENTS_MAX])
{
    const char *p = (const char *)launch->p;
    unsigned n = 0;
    if (!launch->n || p[launch->n - 1] || strcmp(p, FORMAT) != 0)
        return NULL;
    for (size_t at = 0, word = 0; at < launch->n; at += strlen(p + at) + 1, word++) {
        if (n == LAUNCH_ARGUMENTS_MAX - 1)
            return NULL;
        if (word >= array_size(variables)) /* skip FORMAT and the variables; FORMAT takes the place of their NULL */
            argv[n++] = p + at;
    }
    argv[n] = NULL;
    return n > 2 && strcmp(argv[0], "cv-fuse") == 0 ? argv[n - 1] : NULL;
}

int launch_set_variables(const struct buf *launch)
{
    const char *value = (const char *)launch->p;
    for (const char *const *name = variables; *name; name++) {
        value += strlen(value) + 1;
        if ((*value ? setenv(*name, value, 1) : unsetenv(*name)) < 0)
            return -ENOMEM;
    }
    return 0;
}

bool launch_has_started(const struct buf *launch, pid_t pid)
{
    struct buf line cleanup(buf_fini) = {};
    const char *argv[LAUNCH_ARGUMENTS_MAX];
    char path[64];
    snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
    if (!launch_arguments(launch, argv) || file_read_whole(path, BYTES_MAX, &line) < 0 || !line.n)
        return false;
    const size_t name_n = strlen((const char *)line.p) + 1, n = launch->n - (size_t)(argv[1] - (const char *)launch->p);
    return line.n == name_n + n && memcmp(line.p + name_n, argv[1], n) == 0 && process_shares_variables(pid, variables);
}

/* Builds the name of the file that stores a mount point's command line. The name begins with the length of the path, so
 * that outer mount points sort before inner ones. */
static void name_of(const char *point, char out[NAME_MAX])
{
    snprintf(out, NAME_MAX, "%04zu-%016" PRIx64 SUFFIX, strlen(point), hash_bytes(0, point, strlen(point)));
}

int launch_remember(const char *dir, const char *point, const struct buf *launch)
{
    char folder[PATH_MAX], name[NAME_MAX];
    snprintf(folder, sizeof(folder), "%s/mounts", dir);
    name_of(point, name);
    if (mkdir(folder, 0700) < 0 && errno != EEXIST)
        return -errno;
    return file_replace_in(folder, name, &(struct file_content){.p = launch->p, .n = launch->n, .mode = 0600});
}

void launch_forget(const char *dir, const char *point)
{
    char path[2 * PATH_MAX], name[NAME_MAX];
    name_of(point, name);
    snprintf(path, sizeof(path), "%s/mounts/%s", dir, name);
    (void)unlink(path);
}

static int is_launch(const struct dirent *e)
{
    return strcmp(strrchr(e->d_name, '.') ?: "", SUFFIX) == 0;
}

int launch_each(const char *dir, void (*each)(const struct buf *launch, void *arg), void *arg)
{
    char path[PATH_MAX];
    struct dirent **names;
    snprintf(path, sizeof(path), "%s/mounts", dir);
    const int n = scandir(path, &names, is_launch, alphasort);
    if (n < 0)
        return errno == ENOENT ? 0 : -errno;
    int r = 0;
    for (int i = 0; i < n; i++) {
        struct buf launch cleanup(buf_fini) = {};
        snprintf(path, sizeof(path), "%s/mounts/%s", dir, names[i]->d_name);
        if ((r = r ?: file_read_whole(path, BYTES_MAX, &launch)) == 0)
            each(&launch, arg);
        free(names[i]);
    }
    free(names);
    return r;
}
