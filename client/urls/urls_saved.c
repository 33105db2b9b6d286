/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Saves the list of attachments in the user's cache directory, for processes that start during an outage. A process
 * that has the list from the cluster keeps the file up to date, and shows that by a shared lock. A failure here is no
 * error: later processes then know less.
 */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "base/hash.h"
#include "client/urls/urls.h"

#define LIST_MAX (16u << 20)

/* Returns the path of the saved list. Each pair of cluster and key has its own file. */
static char *path_for(const struct curvine_options *o)
{
    const char *cache = getenv("XDG_CACHE_HOME") ?: "", *home = getenv("HOME") ?: "";
    const char *key = o->key ?: getenv("CURVINE_KEY") ?: "";
    const char *const cluster[] = {o->masters ?: getenv("CURVINE_MASTERS"), o->config ?: getenv("CURVINE_CONFIG") ?: getenv("CURVINE_CONF_FILE"),
                                   getenv("CURVINE_LOCAL"), o->key_file ?: getenv("CURVINE_KEY_FILE")};
    uint64_t hash = hash_bytes(0, key, strcspn(key, ":"));
    char directory[PATH_MAX], *path;
    if (!*cache && !*home)
        return NULL;
    for (size_t i = 0; i < array_size(cluster); i++)
        hash = hash_bytes(hash, cluster[i] ?: "", strlen(cluster[i] ?: ""));
    snprintf(directory, sizeof(directory), "%s%s", *cache ? cache : home, *cache ? "" : "/.cache");
    (void)mkdir(directory, 0700);
    return asprintf(&path, "%s/curvine-attachments-%016" PRIx64, directory, hash) < 0 ? NULL : path;
}

/* Reads the saved list. Returns the file's descriptor, or -1. */
static int read_file(const struct urls_saved *s, struct buf *ret)
{
    struct stat status;
    const int fd = s->path ? open(s->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    if (fd < 0 || (fstat(fd, &status) == 0 && status.st_uid == geteuid() && file_read_fd(fd, LIST_MAX, ret) == 0))
        return fd;
    close(fd);
    return -1;
}

enum urls_knowledge urls_saved_init(struct urls_saved *s, const struct curvine_options *options, struct buf *ret)
{
    struct flock lock = {.l_type = F_WRLCK};
    *s = (struct urls_saved){path_for(options), -1};
    s->fd = read_file(s, ret);
    if (s->fd < 0)
        return URLS_NOTHING;
    return fcntl(s->fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK ? URLS_ALL : URLS_EARLIER;
}

/* Takes the shared lock that marks the saved list as current. Returns false if the file has other content. */
static bool lock_if_current(struct urls_saved *s, const struct buf *body)
{
    struct buf found cleanup(buf_fini) = {};
    const int old = s->fd;
    s->fd = read_file(s, &found);
    const bool same = s->fd >= 0 && found.n == body->n && (!body->n || memcmp(found.p, body->p, body->n) == 0);
    if (same)
        (void)fcntl(s->fd, F_OFD_SETLK, &(struct flock){.l_type = F_RDLCK});
    if (old >= 0)
        close(old);
    return same;
}

void urls_saved_update(struct urls_saved *s, const struct buf *body)
{
    if (!s->path || lock_if_current(s, body))
        return;
    if (file_replace(AT_FDCWD, s->path, &(struct file_content){body->p, body->n, 0600, .shared_dir = true}) < 0)
        (void)unlink(s->path);
    (void)lock_if_current(s, body);
}

void urls_saved_fini(struct urls_saved *s)
{
    if (s->fd >= 0)
        close(s->fd);
    free(s->path);
}
