/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the id of this process's cluster, and recognizes its mounts (this_cluster.h). */
#include "base/os/this_cluster.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/vfs.h>

#include "base/cleanup.h"

#define FUSE_MAGIC 0x65735546

static _Atomic uint64_t halves[2];

void this_cluster_set(struct uuid id)
{
    uint64_t words[2];
    memcpy(words, id.b, sizeof(words));
    halves[0] = words[0];
    halves[1] = words[1];
}

struct uuid this_cluster(void)
{
    const uint64_t words[] = {halves[0], halves[1]};
    return uuid_from_bytes((struct text){(const char *)words, sizeof(words)});
}

static bool is_in_own_mount(const char *directory)
{
    struct statfs fs;
    struct uuid id = {};
    if (statfs(directory, &fs) < 0 || fs.f_type != FUSE_MAGIC)
        return false;
    int fd cleanup(closep) = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd >= 0 && ioctl(fd, CLUSTER_IOCTL, &id) == 0 && uuid_equal(id, this_cluster());
}

/* Checks the path's components from the top down, and stops at our mount. A lookup inside that mount might wait for the
 * calling thread, and so deadlock. */
bool this_cluster_has_path(const char *path)
{
    char start[PATH_MAX];
    if (uuid_is_none(this_cluster()))
        return false;
    if (*path != '/' && !strstr(path, "../") && is_in_own_mount("."))
        return true;
    for (size_t n = 0; path[n];) {
        n += 1 + strcspn(path + n + 1, "/");
        snprintf(start, sizeof(start), "%.*s", (int)n, path);
        if (!strstr(path + n, "/../") && is_in_own_mount(start))
            return true;
    }
    return false;
}
