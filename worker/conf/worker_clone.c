/* SPDX-License-Identifier: Apache-2.0 */
/* Detects that a worker's disks were copied or moved to another host, and lets the operator adopt or empty them. */
#include "worker/conf/worker_clone.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/os/boot_id.h"
#include "base/error.h"
#include "base/file.h"
#include "conf/data_dirs.h"
#include "conf/dir_lock.h"

#define LOOPBACK "localhost"

static const char *path_in(const char *dir, const char *name, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%.*s/%s", WORKER_PATH_MAX, dir, name);
    return out;
}

/* A worker that listens on 127.0.0.1 records "localhost", unless worker.host is set. It serves a cluster of one
 * machine, such as a laptop, whose name may change with the network. */
void worker_host_describe(const struct worker_options *o, const char *home, char out[WORKER_HOST_SIZE])
{
    char name[HOST_NAME_MAX + 1] = LOOPBACK, boot[UUID_STRING];
    struct stat st = {};
    if (strcmp(o->listen, "127.0.0.1") != 0)
        gethostname(name, sizeof(name) - 1);
    boot_id_text(boot);
    (void)stat(home, &st);
    snprintf(out, WORKER_HOST_SIZE, "%.255s\n%s %llu %llu\n", *o->host ? o->host : name, boot,
             (unsigned long long)st.st_dev, (unsigned long long)st.st_ino);
}

/* The host counts as the same if its name or the directory's identity matches: a new container has another name, but
 * the same directory. Without worker.host, "localhost" matches any name. */
enum worker_host worker_host_compare(const struct worker_options *o, const char *home)
{
    struct buf file cleanup(buf_fini) = {};
    char now[WORKER_HOST_SIZE], path[PATH_MAX];
    if (file_read_whole(path_in(home, WORKER_HOST_FILE, path), WORKER_HOST_SIZE, &file) < 0 || !file.n)
        return WORKER_HOST_UNKNOWN;
    worker_host_describe(o, home, now);
    const char *then = (const char *)file.p;
    if (!*o->host &&
        (strncmp(then, LOOPBACK "\n", sizeof(LOOPBACK)) == 0 || strncmp(now, LOOPBACK "\n", sizeof(LOOPBACK)) == 0))
        return WORKER_HOST_SAME; /* only worker.listen may have changed */
    const size_t name_n = strcspn(now, "\n");
    return strncmp(then, now, name_n + 1) == 0 || strcmp(strchrnul(then, '\n'), now + name_n) == 0
               ? WORKER_HOST_SAME
               : WORKER_HOST_FOREIGN;
}

bool worker_is_clone(const char *home)
{
    char path[PATH_MAX];
    return access(path_in(home, WORKER_CLONE_FILE, path), F_OK) == 0;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    return at->level == 0 || strstr(path, "/lost+found") ? 0 : remove(path);
}

/* Empty a data directory, but only if it belongs to the worker with this id. */
static int empty_dir(const char *path, uint64_t worker)
{
    struct block_identity_options id;
    int lock_fd cleanup(closep) = -1;
    pid_t holder;
    char *real cleanup(freep) = realpath(path, NULL);
    if (!real || block_store_identity(real, &id) < 0 || id.worker_id != worker)
        return 0;
    int r = dir_lock(real, &lock_fd, &holder);
    return r == 0 && nftw(real, remove_entry, 16, FTW_DEPTH | FTW_PHYS) < 0 ? -errno : r;
}

int worker_clone_rejoin(const struct worker_options *o, bool force, uint64_t *ret_worker)
{
    struct block_identity_options id;
    struct worker_dir first;
    struct uuid cluster;
    const char *home = NULL;
    for (uint32_t i = 0; i < o->dirs.n; i++)
        if (worker_is_clone(data_dir_path(o->dirs.items[i])))
            home = data_dir_path(o->dirs.items[i]);
    int r = home ? block_store_identity(home, &id) : -EPERM;
    if (r < 0)
        return r;
    if (!force && worker_host_compare(o, home) == WORKER_HOST_SAME)
        return -CV_CONFLICT;
    memcpy(cluster.b, id.cluster, UUID_SIZE);
    for (uint32_t i = 0; r == 0 && i < o->dirs.n; i++)
        if (data_dir_path(o->dirs.items[i]) != home)
            r = empty_dir(data_dir_path(o->dirs.items[i]), id.worker_id);
    r = r ?: empty_dir(home, id.worker_id);
    r = r ?: worker_dir_choose(o, NULL, &first);
    return r ?: worker_dir_format(&first, cluster, ret_worker);
}

static int forget_host(const char *dir)
{
    static const char *const names[] = {WORKER_CLONE_FILE, WORKER_HOST_FILE};
    int lock_fd cleanup(closep) = -1;
    char path[PATH_MAX];
    pid_t holder;
    int r = dir_lock(dir, &lock_fd, &holder);
    for (size_t i = 0; r == 0 && i < array_size(names); i++)
        r = unlink(path_in(dir, names[i], path)) < 0 && errno != ENOENT ? -errno : 0;
    return r ?: file_sync_dir(dir);
}

int worker_clone_adopt(const struct worker_options *o, uint64_t *ret_worker)
{
    struct block_identity_options id = {}, other;
    struct worker_dir first;
    int r = worker_dir_choose(o, NULL, &first) ?: block_store_identity(first.path, &id);
    for (uint32_t i = 0; r == 0 && i < o->dirs.n; i++)
        if (block_store_identity(data_dir_path(o->dirs.items[i]), &other) == 0 && other.worker_id == id.worker_id)
            r = forget_host(data_dir_path(o->dirs.items[i]));
    if (r == 0)
        *ret_worker = id.worker_id;
    return r;
}
