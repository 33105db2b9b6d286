/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv bench ufs reads one object through each layer between a bucket and a program, so that the slow one shows.
 *
 *      store     this host and the bucket, without Curvine
 *      cache     libcurvine and the workers: cold, then warm
 *      network   this host and the workers
 *      mount     the kernel and cv-fuse, on top of the warm cache
 *
 * The bucket is attached and mounted under a unique name for the run. So the first read is cold, and other users'
 * cached copies of the object stay.
 */
#include <fcntl.h>
#include <sys/stat.h>

#include "base/error.h"
#include "cli/bench/bench_layers.h"
#include "cli/host/mounts.h"
#include "cli/mount/mount.h"
#include "cli/mount/store_keys.h"
#include "client/rpc/client_query.h"
#include "wire/meta_flags.h"

#define REQUEST_MS     60000
#define RANGE_BYTES    (8ull << 20) /* the default of worker.fill_range_bytes */
#define STORE_REQUESTS 100          /* requests in a test of latency: few, because requests cost money */
#define PINGS          1000

enum layer { STORE = 1, CACHE = 2, NETWORK = 4, MOUNT = 8, OF_CLUSTER = CACHE | NETWORK | MOUNT };
static const char *const layer_names[] = {"store", "cache", "network", "mount", NULL};

struct layers {
    struct bench b;
    struct attachment attachment;
    struct bench_store store;
    struct curvine *cv;
    bool ours;   /* the benchmark writes and deletes the object */
    bool failed; /* a step outside the tests has failed, and was reported */
    char path[BENCH_NAME_SIZE + 1], point[PATH_MAX];
};

static void layers_fini(struct layers *l)
{
    bench_store_close(&l->store);
    attachment_params_fini(&l->attachment.params);
    curvine_close(l->cv);
}

static void check_cleanup(struct layers *l, int r, const char *what, const char *name)
{
    if (r < 0)
        cli_fail(l->b.cli, r, NULL, "%s%s, which stays", what, name);
    l->failed |= r < 0;
}

/* ---- tests ------------------------------------------------------------------------------------------------------ */

static int read_all(struct layers *l, const char *test, struct bench_target *t, const char *name, uint64_t block)
{
    return bench_run(&l->b, &(struct bench_test){test, &bench_read, t, l->b.o.threads, l->b.o.big_bytes / block, block,
                                                 .shared = name});
}

static int read_pages(struct layers *l, const char *test, struct bench_target *t, const char *name, uint64_t most)
{
    uint64_t pages = min(l->b.o.big_bytes / BENCH_PAGE, most);
    return bench_run(&l->b, &(struct bench_test){test, &bench_random_read, t, l->b.o.threads, pages, BENCH_PAGE,
                                                 BENCH_RANDOM_MS, name});
}

static int repeat_request(struct layers *l, const char *test, struct bench_target *t, uint64_t times)
{
    return bench_run(&l->b, &(struct bench_test){test, &bench_stat, t, 1, times, .limit_ms = BENCH_RANDOM_MS});
}

static int upload(struct bench_thread *t, uint64_t i)
{
    struct layers *l = container_of(t->test->target, struct layers, store.target);
    return bench_store_upload(&l->store, l->b.o.big_bytes, (uint32_t)l->b.o.threads);
}

static int write_object(struct layers *l)
{
    static const struct bench_steps steps = {.step = upload, .no_buffer = true};
    return bench_run(&l->b, &(struct bench_test){l->b.o.groups & STORE ? "store write" : NULL, &steps, &l->store.target,
                                                 1, 1, l->b.o.big_bytes});
}

static int measure_store(struct layers *l)
{
    struct bench_target *t = &l->store.target;
    int r = repeat_request(l, "store stat", t, STORE_REQUESTS);
    r = r < 0 ? r : read_all(l, "store read", t, l->store.key, min(RANGE_BYTES, l->b.o.big_bytes));
    return r < 0 ? r : read_pages(l, "store random", t, l->store.key, STORE_REQUESTS);
}

static int measure_cache(struct layers *l, const char *path)
{
    struct bench_library library;
    struct curvine_text name; /* the last component of l->path */
    uint64_t dir;
    bool wanted = l->b.o.groups & CACHE;
    int r = curvine_resolve_parent(l->cv, path, &dir, &name);
    if (r < 0)
        return r;
    bench_library_init(&library, l->cv, dir);
    r = read_all(l, wanted ? "cache cold read" : NULL, &library.target, name.p, l->b.o.block_bytes);
    if (r < 0 || !wanted)
        return r;
    r = read_all(l, "cache read", &library.target, name.p, l->b.o.block_bytes);
    return r < 0 ? r : read_pages(l, "cache random", &library.target, name.p, UINT64_MAX);
}

static int measure_network(struct layers *l, const char *path)
{
    struct bench_network n cleanup(bench_network_fini) = {};
    uint64_t inode;
    int r = curvine_resolve(l->cv, path, 0, &inode, NULL);
    r = r < 0 ? r : bench_network_init(&n, l->cv, inode, l->store.timeout_ms);
    r = r < 0 ? r : repeat_request(l, "network ping", &n.target, PINGS);
    return r < 0 ? r : read_all(l, "network read", &n.target, path, l->b.o.block_bytes);
}

static int measure_mounted(struct layers *l)
{
    struct bench_local local;
    const char *key = l->store.key;
    int fd cleanup(closep) = open(l->point, O_PATH | O_CLOEXEC);
    bench_local_init(&local, fd);
    int r = fd < 0 ? -errno : read_all(l, "mount read", &local.target, key, l->b.o.block_bytes);
    r = r < 0 ? r : bench_run(&l->b, &(struct bench_test){NULL, &bench_forget, &local.target, 1, 1, .shared = key});
    return r < 0 ? r : read_pages(l, "mount random", &local.target, key, UINT64_MAX);
}

/* ---- setting up and taking down --------------------------------------------------------------------------------- */

/* Measures the layer of the mount. A host that cannot mount still gets the other layers. */
static int measure_mount(struct layers *l)
{
    struct host_mounting m = {l->path, l->point, &(struct mount_options){}};
    char point[PATH_MAX];
    int r = mkdir(l->point, 0700) < 0 ? -errno : 0;
    if (r < 0)
        return r;
    if (mount_point_check(l->b.cli, &m, point, sizeof(point)) == CLI_OK && mount_here(l->b.cli, &m, point) == CLI_OK) {
        r = measure_mounted(l);
        check_cleanup(l, mounts_unmount(point, true), "unmount ", point);
    } else if (l->b.o.groups == UINT32_MAX) {
        cli_say(l->b.cli, "The mount is left out.\n");
    } else {
        l->b.failed = "mount";
        r = -ENOTSUP;
    }
    (void)rmdir(l->point);
    return r;
}

static int detach(struct layers *l)
{
    struct buf body cleanup(buf_fini) = {}, none cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    int r = cli_attachment_list(l->cv, &body, &list);
    if (r < 0)
        return r;
    rec_for_each (attachment, m, &list.attachments)
        if (text_equal(m.path, text_of(l->path)))
            r = client_query(l->cv, MSG_attachment_remove, msg_attachment_remove_desc(),
                             &(struct msg_attachment_remove){cli_head(), m.attachment}, 0, &none);
    return r;
}

static int measure_cluster(struct layers *l)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", l->path, l->store.key);
    if (attachment_add(l->b.cli, l->cv, &l->attachment) != CLI_OK) {
        cli_say(l->b.cli, "Only the store is measured.\n");
        l->b.o.groups &= STORE;
        l->failed = true;
        return 0;
    }
    int r = measure_cache(l, path);
    if (r == 0 && l->b.o.groups & NETWORK)
        r = measure_network(l, path);
    if (r == 0 && l->b.o.groups & MOUNT)
        r = measure_mount(l);
    check_cleanup(l, detach(l), "detach :", l->path);
    return r;
}

static int measure_once(struct layers *l)
{
    int r = l->ours ? write_object(l) : 0;
    if (r == 0 && l->b.o.groups & STORE)
        r = measure_store(l);
    if (r == 0 && l->b.o.groups & OF_CLUSTER)
        r = measure_cluster(l);
    if (l->store.written)
        check_cleanup(l, bench_store_delete(&l->store), "delete the object ", l->store.key);
    return r;
}

static int measure(struct layers *l)
{
    struct bench *b = &l->b;
    int r = bench_store_open(&l->store, b->target, &l->attachment.params);
    if (r == 0 && !l->ours && (r = l->store.target.stat(&l->store.target, NULL)) == 0)
        b->o.big_bytes = min(b->o.big_bytes, (uint64_t)l->store.size);
    b->o.big_bytes -= b->o.big_bytes % b->o.block_bytes;
    if (r == 0 && !b->o.big_bytes) {
        snprintf(l->store.message, sizeof(l->store.message), "the object needs 1MiB or more");
        r = -EINVAL;
    }
    enum out_form form = b->cli->form;
    b->cli->form = OUT_AS_JSON; /* in this format, attaching and mounting print nothing */
    for (uint64_t run = 0; r == 0 && run < b->o.runs; run++)
        r = measure_once(l);
    b->cli->form = form;
    int status = bench_report(b, r, l->store.message);
    return status == CLI_OK && l->failed ? CLI_FAILED : status;
}

/* ---- the command ------------------------------------------------------------------------------------------------ */

static int read_params(struct layers *l)
{
    static char scheme[16];
    struct attachment_params *p = &l->attachment.params;
    char why[512];
    int r = attachment_uri_check(l->b.target, scheme, sizeof(scheme), why, sizeof(why));
    r = r ?: attachment_params_of_flags(p, l->b.cli, scheme, "param param-file", why, sizeof(why));
    if (r == 0)
        r = store_keys_find(p, scheme, l->b.target, why, sizeof(why));
    l->b.through = scheme;
    return r < 0 ? cli_usage(l->b.cli, "%s", why) : CLI_OK;
}

static void choose_names(struct layers *l)
{
    const char *tmp = getenv("TMPDIR");
    char leftovers[256];
    l->ours = !l->store.key;
    l->store.key = l->ours ? l->b.scratch : l->store.key;
    l->store.timeout_ms = cli_timeout_ms(l->b.cli, REQUEST_MS);
    snprintf(l->path, sizeof(l->path), "/%s", l->b.scratch);
    snprintf(l->point, sizeof(l->point), "%s/%s", tmp && *tmp ? tmp : "/tmp", l->b.scratch);
    l->attachment.uri = l->b.target;
    l->attachment.path = l->path;
    snprintf(leftovers, sizeof(leftovers), "the object %s, and the attachment and mount of that name (cv mount)",
             l->b.scratch);
    bench_watch_start(l->b.cli, leftovers);
}

int cmd_bench_ufs(struct cli *cli, int argc, char **argv)
{
    struct layers l cleanup(layers_fini) = {.attachment.mode = ATTACHMENT_CACHE};
    const char *key = cli_value(cli, "object");
    int status = bench_init(&l.b, cli, layer_names);
    l.b.o.files = l.b.o.small_bytes = 0;
    l.store.key = key ? key + strspn(key, "/") : NULL;
    l.b.target = argv[0];
    if (status == CLI_OK)
        status = argc == 1 ? read_params(&l) : cli_usage(cli, "expected one URI");
    if (status == CLI_OK && l.b.o.groups & OF_CLUSTER && (status = cli_connect(cli, &l.cv)) != CLI_OK)
        cli_say(cli, "  --only store needs no cluster\n");
    if (status != CLI_OK)
        return status;
    choose_names(&l);
    return measure(&l);
}
