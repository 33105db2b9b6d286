/* SPDX-License-Identifier: Apache-2.0 */
/* A worker's volumes in directories of the test, and what its request handlers do with them. */
#pragma once

#include "tests/unit/block/block_test.h"

#include "base/clock.h"
#include "worker/volume/volume.h"

#define BUCKET  3 /* attachments */
#define SCRATCH 4

/* The timeout counts probes. Where those are quick, a usual one would fail a sound disk on a busy machine. */
#define NO_DISK_TIMEOUT 3600000

static struct {
    struct worker_options options;
    char texts[8][300], *items[8];
    struct worker_volumes *v;
    struct volume_policy policies[2];
} t;

static inline const char *top_dir(void)
{
    static char path[200];
    if (!path[0]) /* the same in children */
        snprintf(path, sizeof(path), "%s", unit_tempdir());
    return path;
}

static inline const char *path_of(const char *name)
{
    static char paths[4][280];
    static unsigned next;
    char *path = paths[next++ % 4];
    snprintf(path, sizeof(paths[0]), "%s/%s", top_dir(), name);
    return path;
}

/* "[SSD:64MiB]a [HDD:64MiB]b" */
static inline const struct option_list *name_dirs(const char *words)
{
    uint32_t n = 0;
    for (const char *at = words; *at; at += strspn(at, " "), n++) {
        int kind = (int)strcspn(at, "]") + 1, all = (int)strcspn(at, " ");
        snprintf(t.texts[n], sizeof(t.texts[n]), "%.*s%s/%.*s", kind, at, top_dir(), all - kind, at + kind);
        t.items[n] = t.texts[n];
        at += all;
    }
    t.options.dirs = (struct option_list){t.items, n};
    return &t.options.dirs;
}

static inline int try_open(const char *words)
{
    name_dirs(words);
    int r = worker_volumes_open(&(struct worker_volumes_options){.options = &t.options}, &t.v);
    return r ?: worker_volumes_set_policies(t.v, t.policies, array_size(t.policies));
}

static inline void close_volumes(void)
{
    t.v = worker_volumes_free(t.v);
}

static inline void format_first(const char *words)
{
    struct worker_dir first;
    uint64_t worker;
    log_set_level(LOG_LEVEL_ERROR);
    t.options.index_cache_bytes = 8 * MIB;
    t.options.disk_timeout_ms = NO_DISK_TIMEOUT;
    t.policies[0].attachment = BUCKET;
    t.policies[1] = (struct volume_policy){SCRATCH, true, {.tiers = 1 << TIER_MEM | 1 << TIER_SSD}};
    name_dirs(words);
    ck_ok(worker_dir_choose(&t.options, NULL, &first));
    ck_ok(worker_dir_format(&first, uuid_new(), &worker));
}

static inline void restart(const char *words)
{
    close_volumes();
    ck_ok(try_open(words));
    ck_ok(worker_volumes_start(t.v));
}

static inline void start(const char *words)
{
    format_first(words);
    restart(words);
}

/* Have the service thread take its next turn now. */
static inline void nudge(void)
{
    pthread_mutex_lock(&t.v->lock);
    t.v->woken = true;
    pthread_cond_signal(&t.v->wake);
    pthread_mutex_unlock(&t.v->lock);
    usleep(5000);
}

#define UNTIL(condition)                                                                                               \
    for (uint64_t until_ns = unit_deadline_ns(30); !(condition); nudge())                                              \
    ck_assert_msg(clock_ns() < until_ns, "not in time: %s", #condition)

static inline struct volume *volume_named(const char *name)
{
    struct volume *found = NULL;
    pthread_mutex_lock(&t.v->lock);
    volume_for_each (vol, t.v)
        if (vol->state != VOLUME_UNUSED && strcmp(vol->path, path_of(name)) == 0)
            found = vol;
    pthread_mutex_unlock(&t.v->lock);
    return found;
}

static inline enum volume_state state_of(const char *name)
{
    const struct volume *vol = volume_named(name);
    return vol ? vol->state : VOLUME_UNUSED;
}

static inline bool is_closed(struct volume *vol)
{
    pthread_mutex_lock(&t.v->lock);
    const bool closed = !vol->store && !vol->users;
    pthread_mutex_unlock(&t.v->lock);
    return closed;
}

/* The name of the directory that has block 0 of the inode. */
static inline const char *where(uint64_t inode)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    ck_ok(worker_route_wait(t.v, &(struct rec_block){.inode = inode}, ROUTE_LOOKUP, 0, &route));
    return block_prepare(worker_route_store(route), inode, 0) == 0 ? strrchr(route->route->volume->path, '/') + 1 : "";
}

static inline bool is_in(uint64_t inode, const char *name)
{
    return strcmp(where(inode), name) == 0;
}

static inline struct rec_block clean_block(uint64_t inode, uint32_t length)
{
    return (struct rec_block){.inode = inode,
                              .version = 1,
                              .base_version = 1,
                              .base_length = length,
                              .block_bytes = BLOCK_BYTES_MAX,
                              .file_bytes = length,
                              .attachment = BUCKET};
}

static inline struct rec_block written_block(uint64_t inode, uint32_t attachment)
{
    return (struct rec_block){
        .inode = inode, .version = 2, .epoch = 1, .block_bytes = BLOCK_BYTES_MAX, .attachment = attachment};
}

static inline int fetch_into(const struct rec_block *b, unsigned tiers)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    const struct block_shape shape = {b->block_bytes, b->base_length, b->file_bytes, b->attachment};
    int r = worker_route_wait(t.v, b, ROUTE_READ, tiers, &route);
    r = r ?: worker_route_admit(route, b->attachment, b->base_length);
    return r ?: fill(worker_route_store(route), key_of(b->inode, b->index, b->version), shape);
}

static inline int read_block(const struct rec_block *b)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    return worker_route_wait(t.v, b, ROUTE_READ, 0, &route)
               ?: check(worker_route_store(route), key_of(b->inode, b->index, b->version),
                        b->epoch ? b->valid_length : b->base_length);
}

static inline void fetch(uint64_t inode, uint32_t length)
{
    const struct rec_block b = clean_block(inode, length);
    ck_ok(fetch_into(&b, 0));
}

static inline int read_clean(uint64_t inode, uint32_t length)
{
    const struct rec_block b = clean_block(inode, length);
    return read_block(&b);
}

static inline int write_once(struct rec_block *b, uint32_t offset, const void *p, uint32_t n, uint64_t *ret_boot)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    const struct block_grant g = {key_of(b->inode, b->index, b->version),
                                  b->epoch,
                                  {b->block_bytes, b->valid_length, b->file_bytes, b->attachment},
                                  b->base_version,
                                  b->base_length};
    int r = worker_route_take(t.v, b, ROUTE_WRITE, true, &route);
    r = r ?: block_write_begin(worker_route_store(route), &g) ?: block_write(worker_route_store(route), &g.key, g.epoch, offset, p, n);
    if (r == 0)
        *ret_boot = worker_route_wrote(route, n);
    if (r != -CV_NO_SPACE)
        return r;
    worker_route_full(route);
    route = worker_route_release(route);
    return worker_volumes_spill(t.v, b, n) ?: -CV_BUSY;
}

/* As worker_write.c. ret_boot may be NULL. */
static inline int write_at(struct rec_block *b, uint32_t offset, const void *p, uint32_t n, uint64_t *ret_boot)
{
    uint64_t boot;
    int r;
    for (int tries = 0; (r = write_once(b, offset, p, n, ret_boot ?: &boot)) == -CV_BUSY && tries < 1000; tries++)
        usleep(2000);
    b->valid_length = r < 0 ? b->valid_length : max(b->valid_length, offset + n);
    return r;
}

static inline int append(struct rec_block *b, uint32_t n, uint64_t *ret_boot)
{
    const struct block_key key = key_of(b->inode, b->index, b->version);
    void *p cleanup(freep) = malloc(n);
    pattern(&key, b->valid_length, p, n);
    return write_at(b, b->valid_length, p, n, ret_boot);
}

static inline int move_to(const struct rec_block *b, const char *from_name, const char *to_name)
{
    struct volume *from = volume_named(from_name), *to = volume_named(to_name);
    struct volume_move move = {b->inode, b->index, to, .urgent = true};
    ck_assert(volume_hold(from) && volume_hold(to));
    volume_move(from, &move, 1);
    volume_unhold(from);
    volume_unhold(to);
    return move.result;
}

static inline uint64_t used_of(const char *name)
{
    return status_of(volume_named(name)->store).used_bytes;
}
