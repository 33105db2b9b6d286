/* SPDX-License-Identifier: Apache-2.0 */
/* Collects access times, and sends them to the master in batches: see cvfs_atime.h. */
#include "fuse/file/cvfs_atime.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/thread.h"
#include "client/rpc/client_query.h"
#include "wire/message.h"
#include "wire/meta_flags.h"

#define REPORT_AFTER_MS 3000
#define REPORT_TIME_MS  5000
#define REPORT_LAST_MS  1000 /* the timeout of the last report, which must not delay an unmount much */
#define DAY_NS          (24 * 3600 * (int64_t)NS_PER_S)

/* ---- which reads count ------------------------------------------------------------------------------------------ */

/* Applies the mount options about access times. The last option counts, as in mount(8). */
static void apply_mount_options(struct cvfs_atimes *a, const struct option_list *options, bool read_only)
{
    a->files = a->directories = true;
    for (uint32_t i = 0; i < options->n; i++) {
        const char *o = options->items[i];
        if (strcmp(o, "noatime") == 0)
            a->files = false;
        else if (strcmp(o, "atime") == 0 || strcmp(o, "relatime") == 0 || strcmp(o, "strictatime") == 0)
            a->files = true;
        else if (strcmp(o, "nodiratime") == 0 || strcmp(o, "diratime") == 0)
            a->directories = *o == 'd';
        if (strcmp(o, "relatime") == 0 || strcmp(o, "nostrictatime") == 0 || strcmp(o, "strictatime") == 0)
            a->strict = *o == 's';
        if (strcmp(o, "ro") == 0 || strcmp(o, "rw") == 0)
            read_only = o[1] == 'o';
    }
    a->files = a->files && !read_only;
    a->directories = a->directories && a->files;
}

bool cvfs_atime_moves(const struct cvfs_atimes *a, const struct curvine_attr *attr, uint64_t now_ns)
{
    if (attr->flags & CURVINE_READ_ONLY)
        return false;
    int64_t atime = (int64_t)attr->atime_ns, now = (int64_t)now_ns;
    return now > atime && now >= (int64_t)attr->ctime_ns &&
           (a->strict || atime <= (int64_t)attr->mtime_ns || atime <= (int64_t)attr->ctime_ns || now - atime >= DAY_NS);
}

/* ---- the table -------------------------------------------------------------------------------------------------- */

/* Under the lock. Returns the slot where the inode is, or would be. There is always a free slot. */
static struct cvfs_atime *place(const struct cvfs_atimes *a, uint64_t inode)
{
    uint64_t i = hash_u64(inode) % CVFS_ATIMES;
    while (a->table[i].inode && a->table[i].inode != inode)
        i = (i + 1) % CVFS_ATIMES;
    return &a->table[i];
}

/* Removes an entry, under the lock. It reinserts the following entries, which may have been put there because this slot
 * was taken. */
static void clear(struct cvfs_atimes *a, struct cvfs_atime *t)
{
    a->count--;
    t->inode = 0;
    for (uint64_t i = (uint64_t)(t - a->table + 1) % CVFS_ATIMES; a->table[i].inode; i = (i + 1) % CVFS_ATIMES) {
        struct cvfs_atime moved = a->table[i];
        a->table[i].inode = 0;
        *place(a, moved.inode) = moved;
    }
}

/* Returns whether so many access times are pending that the report should not wait any longer. */
static bool is_many(const struct cvfs_atimes *a)
{
    return a->count > bound(cvfs_atimes) / 3 * 2;
}

void cvfs_atime_note(struct cvfs_atimes *a, uint64_t inode)
{
    uint64_t now = clock_wall_ns();
    pthread_mutex_lock(&a->lock);
    struct cvfs_atime *t = a->table ? place(a, inode) : NULL;
    if (t && !t->inode && a->count < bound(cvfs_atimes)) {
        t->inode = inode;
        if (a->count++ == 0 || is_many(a))
            pthread_cond_signal(&a->changed);
    }
    if (t && t->inode)
        t->atime_ns = now;
    pthread_mutex_unlock(&a->lock);
}

void cvfs_atime_forget(struct cvfs_atimes *a, uint64_t inode)
{
    if (!atomic_load_explicit(&a->count, memory_order_relaxed))
        return;
    pthread_mutex_lock(&a->lock);
    struct cvfs_atime *t = place(a, inode);
    if (t->inode)
        clear(a, t);
    pthread_mutex_unlock(&a->lock);
}

uint64_t cvfs_atime_of(struct cvfs_atimes *a, const struct curvine_attr *attr)
{
    uint64_t read_ns = 0;
    if (atomic_load_explicit(&a->count, memory_order_relaxed)) {
        pthread_mutex_lock(&a->lock);
        const struct cvfs_atime *t = place(a, attr->inode);
        read_ns = t->inode ? t->atime_ns : 0;
        pthread_mutex_unlock(&a->lock);
    }
    return read_ns && cvfs_atime_moves(a, attr, read_ns) ? read_ns : attr->atime_ns;
}

/* ---- reporting ---- */

/* Sends one message, with the inodes from *position on. They stay in the table until the response. Call under the lock,
 * which it releases during the call. */
static int send_some(struct cvfs_atimes *a, uint32_t *position)
{
    struct cvfs_atime batch[ACCESSED_MAX];
    uint32_t n = 0;
    struct buf list cleanup(buf_fini) = {}, response cleanup(buf_fini) = {};
    int r = 0;
    for (; *position < CVFS_ATIMES && n < ACCESSED_MAX; ++*position)
        if (a->table[*position].inode)
            batch[n++] = a->table[*position];
    pthread_mutex_unlock(&a->lock);
    for (uint32_t i = 0; i < n && r == 0; i++)
        r = rec_access_time_append(&list, &(struct rec_access_time){batch[i].inode, batch[i].atime_ns});
    struct msg_accessed m = {.times = wire_list_of(&list, n), .strict = a->strict};
    if (r == 0 && n)
        r = client_query(a->client, MSG_accessed, msg_accessed_desc(), &m,
                         a->stopping ? REPORT_LAST_MS : REPORT_TIME_MS, &response);
    pthread_mutex_lock(&a->lock);
    for (uint32_t i = 0; i < n; i++) {
        struct cvfs_atime *t = place(a, batch[i].inode);
        if (t->inode && t->atime_ns == batch[i].atime_ns)
            clear(a, t);
    }
    return r;
}

static void *atimes_main(void *arg)
{
    struct cvfs_atimes *a = arg;
    pthread_mutex_lock(&a->lock);
    while (!a->stopping || a->count) {
        if (!a->count) {
            pthread_cond_wait(&a->changed, &a->lock);
            continue;
        }
        uint64_t until_ns = clock_ns() + REPORT_AFTER_MS * NS_PER_MS;
        while (!a->stopping && !is_many(a) && thread_cond_wait(&a->changed, &a->lock, until_ns))
            ;
        int r = 0;
        for (uint32_t position = 0; r == 0 && position < CVFS_ATIMES;)
            r = send_some(a, &position);
        if (r < 0)
            log_debug("access times could not be told: %s", cv_error_text(r));
        if (r < 0 && a->stopping)
            break;
    }
    pthread_mutex_unlock(&a->lock);
    return NULL;
}

int cvfs_atimes_start(struct cvfs_atimes *a, struct curvine *client, const struct option_list *mount_options,
                      bool read_only)
{
    a->client = client;
    apply_mount_options(a, mount_options, read_only);
    if (!a->files)
        return 0;
    a->table = calloc(CVFS_ATIMES, sizeof(*a->table));
    int r = a->table ? thread_spawn("atimes", 0, atimes_main, a, &a->thread) : -ENOMEM;
    a->started = r == 0;
    return r;
}

void cvfs_atimes_flush(struct cvfs_atimes *a)
{
    if (a->started) {
        pthread_mutex_lock(&a->lock);
        a->stopping = true;
        pthread_cond_signal(&a->changed);
        pthread_mutex_unlock(&a->lock);
        pthread_join(a->thread, NULL);
        a->started = false;
    }
}

void cvfs_atimes_stop(struct cvfs_atimes *a)
{
    cvfs_atimes_flush(a);
    free(a->table);
    a->table = NULL;
}
