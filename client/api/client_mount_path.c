/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements CURVINE_MOUNT_PATHS and curvine_mount_path(): a path below a mount of this host means that file.
 *
 * Such a path has two readings: the *literal* one in the namespace, and the *mounted* one. Usually the namespace has
 * nothing at the mount point's path, which one lookup shows. Otherwise both readings are shortened name by name until
 * one exists. The mounted one wins only if it exists deeper than the literal one, or if both are the same inode.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/os/mount_table.h"
#include "base/os/this_cluster.h"
#include "client/api/client_steps.h"
#include "client/rpc/client_query.h"

#define OWNERS_MAX 8

/* ---- the mounts of the process ---- */

/* Guarded by fork_lock(). */
static struct {
    struct mount_table table;
    int fd; /* of /proc/self/mountinfo, which signals changes */
    uint32_t generation;
    bool is_open, is_current;
    uint64_t loads;
    struct owner {
        uint64_t load; /* device numbers are reused, so an entry counts only for this load of the table */
        unsigned minor;
        struct uuid cluster;
    } owners[OWNERS_MAX];
} mounts;

/* Without /proc, no mount is known. */
static int refresh(void)
{
    if (!mounts.is_open || mounts.generation != fork_generation()) {
        int fd cleanup(closep) = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
        const int r = fd < 0 ? -errno : fork_mark(fd);
        if (r < 0)
            return r == -ENOENT || r == -EACCES ? 0 : r;
        mounts.fd = take_fd(fd);
        mounts.generation = fork_generation();
        mounts.is_open = true;
        mounts.is_current = false;
    }
    if (poll(&(struct pollfd){.fd = mounts.fd, .events = POLLPRI}, 1, 0) == 0 && mounts.is_current)
        return 0;
    const int r = mount_table_load(&mounts.table);
    mounts.loads++;
    mounts.is_current = r == 0;
    return r;
}

static int find_mounted(const char *local, struct mounted_path *ret)
{
    if (local[0] != '/')
        return 0;
    fork_lock();
    const int r = refresh() ?: mount_table_find(&mounts.table, local, ret);
    fork_unlock();
    return r;
}

int curvine_mount_path(const char *path, char *out, size_t size)
{
    struct mounted_path m;
    const int r = find_mounted(path, &m);
    return r > 0 && snprintf(out, size, "%s", m.path) >= (int)size ? -ENAMETOOLONG : r;
}

/* Asks a mount for its cluster, once. The id is none if the mount does not tell. */
static struct uuid cluster_of(const char *local, const struct mounted_path *m)
{
    struct owner *kept = &mounts.owners[m->minor % OWNERS_MAX];
    fork_lock();
    const struct owner known = *kept;
    struct owner now = {mounts.loads, m->minor};
    fork_unlock();
    if (known.load == now.load && known.minor == now.minor)
        return known.cluster;
    char *point cleanup(freep) = strndup(local, m->point_length);
    int fd cleanup(closep) = point ? open(point, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (fd >= 0)
        (void)ioctl(fd, CLUSTER_IOCTL, &now.cluster);
    fork_lock();
    *kept = now;
    fork_unlock();
    return now.cluster;
}

/* ---- which reading is meant ---- */

struct path_aliases {
    void (*start)(struct path_call *p);
    struct alias {
        const char *literal; /* NULL: the path is not below a mount */
        struct mounted_path mounted;
    } of[2];                /* path and path2 */
    unsigned at;            /* the one that is being checked */
    size_t shared;          /* so many bytes after the mount point are looked up */
    uint64_t literal_inode; /* 0: that reading does not exist */
    char probe[sizeof(((struct mounted_path *)0)->path) * 2];
};

static void check_next(struct path_call *p);
static void find_literal(struct path_call *p, path_then *then);
static void on_literal(struct path_call *p, int result);

/* Returns whether a lookup has failed without saying anything about the name. */
static bool is_trouble(int result)
{
    const int e = cv_error_errno(result);
    return result < 0 && e != ENOENT && e != ENOTDIR && e != EACCES && e != EPERM && e != ELOOP;
}

static void accept_mounted(struct path_call *p)
{
    p->aliases->at++;
    check_next(p);
}

static void on_mounted(struct path_call *p, int result)
{
    struct path_aliases *all = p->aliases;
    const struct alias *a = &all->of[all->at];
    if (is_trouble(result))
        return path_end(p, result);
    if (all->literal_inode && (result < 0 || p->attr.inode != all->literal_inode))
        return path_refuse(p, -CV_WHICH_FILE,
                           "the path may mean :%s, through the mount at %.*s, or :%s: write one of these",
                           a->mounted.path, (int)a->mounted.point_length, a->literal, a->literal);
    if (result == 0 || !all->shared)
        return accept_mounted(p);
    const char *rest = a->literal + a->mounted.point_length;
    all->shared = (size_t)((const char *)memrchr(rest, '/', all->shared) - rest);
    find_literal(p, on_literal);
}

static void on_literal(struct path_call *p, int result)
{
    struct path_aliases *all = p->aliases;
    const struct mounted_path *m = &all->of[all->at].mounted;
    if (is_trouble(result))
        return path_end(p, result);
    const int n = (int)(m->top_length + all->shared);
    all->literal_inode = result == 0 ? p->attr.inode : 0;
    snprintf(all->probe, sizeof(all->probe), "%.*s", max(n, 1), m->path);
    path_find(p, all->probe, CURVINE_FOLLOW, on_mounted);
}

static void find_literal(struct path_call *p, path_then *then)
{
    struct path_aliases *all = p->aliases;
    const struct alias *a = &all->of[all->at];
    snprintf(all->probe, sizeof(all->probe), "%.*s", (int)(a->mounted.point_length + all->shared), a->literal);
    path_find(p, all->probe, CURVINE_FOLLOW, then);
}

static void on_point(struct path_call *p, int result)
{
    struct path_aliases *all = p->aliases;
    const struct alias *a = &all->of[all->at];
    if (result < 0)
        return is_trouble(result) ? path_end(p, result) : accept_mounted(p);
    all->shared = strlen(a->literal + a->mounted.point_length);
    find_literal(p, on_literal);
}

static void check_next(struct path_call *p)
{
    struct path_aliases *all = p->aliases;
    while (all->at < array_size(all->of) && !all->of[all->at].literal)
        all->at++;
    if (all->at == array_size(all->of))
        return all->start(p);
    all->shared = 0;
    find_literal(p, on_point);
}

void path_leave_mounts(struct path_call *p, void (*start)(struct path_call *p))
{
    const char *const given[] = {p->request->path, p->request->path2};
    const char **const used[] = {&p->path, &p->path2};
    for (unsigned i = 0; i < array_size(given); i++) {
        struct mounted_path m;
        const int r = given[i] ? find_mounted(given[i], &m) : 0;
        if (r < 0)
            return path_end(p, r);
        if (r == 0)
            continue;
        const struct uuid cluster = cluster_of(given[i], &m);
        if (!uuid_is_none(cluster) && !uuid_equal(cluster, client_cluster(p->cv)))
            return path_refuse(
                p, -CV_WHICH_FILE,
                "%.*s is a mount of another cluster: connect to that one, or write :%s for this one's path",
                (int)m.point_length, given[i], given[i]);
        if (m.top_length == m.point_length && memcmp(m.path, given[i], m.top_length) == 0)
            continue;
        if (!p->aliases && !(p->aliases = calloc(1, sizeof(*p->aliases))))
            return path_end(p, -ENOMEM);
        p->aliases->start = start;
        p->aliases->of[i] = (struct alias){*used[i], m};
        *used[i] = p->aliases->of[i].mounted.path;
    }
    p->aliases ? check_next(p) : start(p);
}
