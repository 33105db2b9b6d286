/* SPDX-License-Identifier: Apache-2.0 */
/* The benchmark's target for a directory of the namespace. It uses libcurvine, without the kernel or FUSE. */
#include <fcntl.h>
#include <sys/stat.h>

#include "cli/bench/bench.h"
#include "cli/rpc/fan.h"

static struct curvine_text name_of(const char *name)
{
    return (struct curvine_text){name, (uint32_t)strlen(name)};
}

/* Runs a request in the benchmark's directory, unless q names an inode. */
static int run(struct bench_target *t, struct curvine_request *q)
{
    const struct bench_library *l = container_of(t, struct bench_library, target);
    q->inode = q->inode ? q->inode : l->dir;
    q->inode2 = q->op == CURVINE_RENAME ? l->dir : 0;
    int r = curvine_run(l->cv, q);
    curvine_request_free(q);
    return min(r, 0);
}

static int library_open(struct bench_target *t, const char *name, int flags, union bench_file *ret)
{
    struct curvine_request q = {
        .op = CURVINE_CREATE, .name = name_of(name), .mode = S_IFREG | 0600, .flags = (uint32_t)flags};
    if (!(flags & O_CREAT)) {
        struct curvine_request lookup = {.op = CURVINE_LOOKUP, .name = q.name};
        int r = run(t, &lookup);
        if (r < 0)
            return r;
        q = (struct curvine_request){.op = CURVINE_OPEN, .inode = lookup.attr.inode, .flags = (uint32_t)flags};
    }
    int r = run(t, &q);
    ret->p = q.file;
    return r;
}

static int library_close(struct bench_target *t, union bench_file f)
{
    return curvine_file_close(f.p);
}

static int64_t library_read(struct bench_target *t, union bench_file f, void *p, size_t n, uint64_t offset)
{
    return curvine_pread(f.p, p, n, offset);
}

static int64_t library_write(struct bench_target *t, union bench_file f, const void *p, size_t n, uint64_t offset)
{
    return curvine_pwrite(f.p, p, n, offset);
}

static int library_sync(struct bench_target *t, union bench_file f)
{
    return curvine_fsync(f.p);
}

static int library_stat(struct bench_target *t, const char *name)
{
    return run(t, &(struct curvine_request){.op = CURVINE_LOOKUP, .name = name_of(name)});
}

static int library_rename(struct bench_target *t, const char *from, const char *to)
{
    return run(t, &(struct curvine_request){.op = CURVINE_RENAME, .name = name_of(from), .value = name_of(to)});
}

static int library_unlink(struct bench_target *t, const char *name)
{
    return run(t, &(struct curvine_request){.op = CURVINE_UNLINK, .name = name_of(name)});
}

struct clearing {
    struct fan fan;
    uint64_t dir;
};

static int clear_one(const struct curvine_dirent *entry, void *arg)
{
    struct clearing *c = arg;
    struct curvine_request *q = fan_next(&c->fan, entry->name);
    q->op = CURVINE_UNLINK;
    q->inode = c->dir;
    fan_start(&c->fan, q);
    bench_watch_did(0);
    return c->fan.first_error;
}

static int library_clear(struct bench_target *t)
{
    const struct bench_library *l = container_of(t, struct bench_library, target);
    struct clearing c = {.dir = l->dir};
    fan_init(&c.fan, l->cv);
    int listed = curvine_list(l->cv, l->dir, clear_one, &c), removed = fan_wait(&c.fan);
    fan_fini(&c.fan);
    return listed < 0 ? listed : removed;
}

void bench_library_init(struct bench_library *l, struct curvine *cv, uint64_t dir)
{
    l->target = (struct bench_target){library_open, library_close,  library_read,   library_stat, library_write,
                                      library_sync, library_rename, library_unlink, NULL,         library_clear};
    l->cv = cv;
    l->dir = dir;
}
