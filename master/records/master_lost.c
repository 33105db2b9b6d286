/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that keeps the records of the files that have lost data (health code DATA_LOST). */
#include "master/records/master_lost.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "master/core/master_path.h"
#include "master/records/master_records.h"
#include "meta/format/meta_evicts.h"
#include "wire/check.h"
#include "wire/freeze.h"

/* The time in each second for re-checking the records; the search for one name may take longer. */
#define REVIEW_NS (50 * NS_PER_MS)
#define ADVICE    "write it again from a copy, or delete it, unless its disk can come back"
#define ADVICE_FROZEN                                                                                                  \
    "its object has changed since the freeze: put it back, or cv thaw; cv freeze --check names all such files"

#define ALL_WORKERS UINT64_MAX

/* A queued event: a worker's report of a lost block, a report that ALL_WORKERS have lost it, or a truncation if worker
 * is 0. */
struct lost_event {
    uint64_t worker, size;
    struct rec_lost_block block;
};

struct master_lost {
    struct master_core *core;
    struct master_records records;
    struct meta_request request;
    uint64_t reviewed; /* the last inode whose record was re-checked */
    struct thread thread;

    pthread_mutex_t lock; /* guards inbox */
    struct buf inbox;     /* the queued events */
};

/* A copy of a lost file's record. */
struct file {
    uint64_t inode, revision;
    uint32_t block;
    bool removed, is_frozen;
    char path[MASTER_PATH_SIZE];
};

/* ---- records ---------------------------------------------------------------------------------------------------- */

static struct text key_for(uint64_t inode, uint8_t key[sizeof(uint64_t)])
{
    put_be64(key, inode);
    return (struct text){(const char *)key, sizeof(uint64_t)};
}

/* Finds the first record after this inode. [R] */
static bool file_after(const struct meta *m, uint64_t inode, struct file *ret)
{
    uint8_t key[sizeof(uint64_t)];
    struct rec_lost_file value;
    for (struct rec_record r = {.key = key_for(inode, key)}; meta_record_next(m, RECORD_LOST, r.key, &r);)
        if (r.key.n == sizeof(key) && rec_lost_file_decode(r.value.p, r.value.n, &value) == 0) {
            *ret = (struct file){get_be64(r.key.p), r.revision, value.block, value.removed};
            snprintf(ret->path, sizeof(ret->path), TEXT_FMT, TEXT_ARG(value.path));
            return true;
        }
    return false;
}

static bool next_file(struct master_lost *l, uint64_t after, struct file *ret)
{
    master_core_read_lock(l->core);
    bool found = file_after(l->core->meta, after, ret);
    master_core_unlock(l->core);
    return found;
}

static bool find_file(struct master_lost *l, uint64_t inode, struct file *ret)
{
    return next_file(l, inode - 1, ret) && ret->inode == inode;
}

/* Stores the file's record. A failed write is retried at the next report or review. */
static void store(struct master_lost *l, const struct file *f)
{
    uint8_t key[sizeof(uint64_t)];
    struct buf value cleanup(buf_fini) = {};
    if (rec_lost_file_encode(&(struct rec_lost_file){f->block, text_of(f->path), f->removed}, &value) < 0)
        return;
    const struct msg_record_put put = {.kind = RECORD_LOST,
                                       .key = key_for(f->inode, key),
                                       .value = {(const char *)value.p, (uint32_t)value.n},
                                       .if_revision = f->revision};
    (void)master_records_put(&l->records, &put, NULL, NULL);
}

static void forget(struct master_lost *l, const struct file *f)
{
    uint8_t key[sizeof(uint64_t)];
    const struct msg_record_delete m = {.kind = RECORD_LOST, .key = key_for(f->inode, key), .if_revision = f->revision};
    (void)master_records_delete(&l->records, &m, NULL, NULL);
}

/* ---- queries of the namespace; each response is valid until the next query -------------------------------------- */

static int query_core(struct master_lost *l, uint16_t type, const void *message)
{
    return l->thread.stopping ? -CV_STOPPING : master_core_read(l->core, &l->request, type, message);
}

/* Reads the block's extent row. Errors: -ENODATA if no worker needs to have this block, because it was truncated or
 * uploaded. */
static int read_extent(struct master_lost *l, uint64_t inode, uint32_t block, struct rec_extent *ret)
{
    const struct rec_layout *layout = &l->request.response.layout.layout;
    int r = query_core(l, MSG_layout, &(struct msg_layout){.inode = inode, .first_block = block, .count = 1});
    if (r < 0)
        return r;
    rec_for_each (extent, e, &layout->extents)
        if (e.block == block && e.valid_length && e.version >= layout->base_version) {
            *ret = e;
            return 0;
        }
    return -ENODATA;
}

static bool is_frozen(struct master_lost *l, uint64_t inode)
{
    struct meta_attachment_row row;
    if (query_core(l, MSG_origin, &(struct msg_origin){inode}) < 0)
        return false;
    master_core_read_lock(l->core);
    const bool frozen = meta_attachment_find(l->core->meta, l->request.response.origin.attachment, &row) &&
                        row.freeze_state == FREEZE_FROZEN;
    master_core_unlock(l->core);
    return frozen;
}

static bool is_path_current(struct master_lost *l, const struct file *f)
{
    return f->path[0] &&
           query_core(l, MSG_walk, &(struct msg_walk){.start = META_ROOT, .path = text_of(f->path)}) == 0 &&
           l->request.response.walk.attr.inode == f->inode;
}

/* ---- the thread ------------------------------------------------------------------------------------------------- */

/* Updates or deletes a record. `reported` means that *was already differs from the stored record. */
static void recheck_record(struct master_lost *l, const struct file *was, bool reported)
{
    struct file f = *was;
    struct rec_fsck_inode i;
    struct rec_extent e;
    if (master_path_inode(l->core, &l->request, f.inode, &i) < 0)
        return;
    f.removed = !i.nlink;
    if (!i.mode || i.flags & FSCK_SAVED ||
        (!f.removed && read_extent(l, f.inode, f.block, &e) == -ENODATA && !is_frozen(l, f.inode)))
        return forget(l, &f);
    if (!f.removed && !is_path_current(l, &f) &&
        master_path_find(l->core, &l->request, f.inode, &l->thread.stopping, f.path) == -ENOENT)
        f.path[0] = '\0';
    if (f.path[0] && !was->path[0])
        log_error(-CV_DATA_DAMAGED, "block %" PRIu32 " of ':%s'", f.block, f.path);
    if (reported || f.removed != was->removed || strcmp(f.path, was->path) != 0)
        store(l, &f);
}

/* Returns whether a report of a lost block is about a block that the file has now, since a reader with an old layout
 * may miss blocks that are not lost. A worker reports a block of a frozen attachment only after it has tried the store
 * and all other workers. */
static bool is_report_current(struct master_lost *l, const struct lost_event *n)
{
    struct rec_extent e;
    const int r = read_extent(l, n->block.inode, n->block.index, &e);
    if (r < 0)
        return r == -ENODATA && !n->block.version && is_frozen(l, n->block.inode);
    return n->worker == ALL_WORKERS ||
           (n->block.version >= e.version && e.replicas.n == sizeof(uint64_t) && get_le64(e.replicas.p) == n->worker);
}

static void take_report(struct master_lost *l, const struct lost_event *n)
{
    struct file f;
    if (!find_file(l, n->block.inode, &f))
        f = (struct file){.inode = n->block.inode, .revision = RECORD_ABSENT, .block = UINT32_MAX};
    if (f.block <= n->block.index || !is_report_current(l, n))
        return;
    f.block = n->block.index;
    recheck_record(l, &f, true);
}

static void take_truncation(struct master_lost *l, const struct lost_event *n)
{
    struct file f;
    if (find_file(l, n->block.inode, &f) &&
        query_core(l, MSG_layout, &(struct msg_layout){.inode = f.inode, .count = 1}) == 0 &&
        n->size <= (uint64_t)f.block << l->request.response.layout.layout.block_shift)
        forget(l, &f);
}

static void tick(struct master_lost *l, const struct buf *inbox)
{
    struct file f;
    for (size_t at = 0; at < inbox->n; at += sizeof(struct lost_event)) {
        const struct lost_event *n = (const void *)(inbox->p + at);
        (n->worker ? take_report : take_truncation)(l, n);
    }
    for (uint64_t until_ns = clock_ns() + REVIEW_NS; clock_ns() < until_ns; l->reviewed = f.inode) {
        if (!next_file(l, l->reviewed, &f)) {
            l->reviewed = 0;
            return;
        }
        recheck_record(l, &f, false);
    }
}

static void *watch(void *arg)
{
    struct master_lost *l = arg;
    while (thread_sleep(&l->thread, clock_ns() + NS_PER_S)) {
        pthread_mutex_lock(&l->lock);
        struct buf inbox = l->inbox;
        l->inbox = (struct buf){};
        pthread_mutex_unlock(&l->lock);
        if (master_core_leads(l->core))
            tick(l, &inbox);
        buf_fini(&inbox);
    }
    return NULL;
}

static void post(struct master_lost *l, const struct lost_event *n)
{
    pthread_mutex_lock(&l->lock);
    if (l->inbox.n / sizeof(*n) < bound(master_lost_news))
        (void)buf_append(&l->inbox, n, sizeof(*n));
    pthread_mutex_unlock(&l->lock);
}

void master_lost_receive(struct master_lost *l, const struct msg_worker_heartbeat *m)
{
    rec_for_each (lost_block, b, &m->lost)
        post(l, &(struct lost_event){.worker = m->worker, .block = b});
}

void master_lost_found(struct master_lost *l, uint64_t inode, uint32_t block)
{
    post(l, &(struct lost_event){.worker = ALL_WORKERS, .block = {inode, block}});
}

void master_lost_on_truncate(void *lost, uint64_t inode, uint64_t size)
{
    post(lost, &(struct lost_event){.size = size, .block.inode = inode});
}

/* ---- reporting -------------------------------------------------------------------------------------------------- */

static uint32_t add_problem(struct buf *list, const char *subject, const char *action)
{
    const struct rec_node_info node = {
        .role = TEXT("problem"), .state = TEXT("DATA_LOST"), .address = text_of(subject), .detail = text_of(action)};
    return rec_node_info_append(list, &node) == 0;
}

static bool is_below(const struct file *f, const struct meta_attachment_row *row)
{
    return strncmp(f->path, row->path.p, row->path.n) == 0 && f->path[row->path.n] == '/';
}

static bool visit_attachment(void *arg, const struct meta_attachment_row *row)
{
    struct file *f = arg;
    if (!is_below(f, row))
        return true;
    /* Count the file as removed if its attachment evicts, since a worker is about to delete it. */
    f->removed = eviction_limit_of(row);
    f->is_frozen = row->freeze_state;
    return false;
}

/* Returns the number of lost files. The first `most` of them go into the list, and *listed counts these. */
static uint32_t list_files(struct master_core *core, uint32_t most, struct buf *list, uint32_t *listed)
{
    char subject[MASTER_PATH_SIZE + 1];
    uint32_t count = 0;
    master_core_read_lock(core);
    for (struct file f = {}; master_core_leads(core) && file_after(core->meta, f.inode, &f);) {
        if (!f.removed)
            meta_attachments(core->meta, visit_attachment, &f);
        if (f.removed || count++ >= most)
            continue;
        if (f.path[0])
            snprintf(subject, sizeof(subject), ":%s", f.path);
        else
            snprintf(subject, sizeof(subject), "inode %" PRIu64, f.inode);
        *listed += add_problem(list, subject,
                               f.is_frozen ? ADVICE_FROZEN
                               : f.path[0] ? ADVICE
                                           : "find its path: cv fsck; then " ADVICE);
    }
    master_core_unlock(core);
    return count;
}

uint32_t master_lost_count(struct master_core *core)
{
    return list_files(core, 0, NULL, NULL);
}

uint32_t master_lost_problems(struct master_core *core, bool paths, struct buf *list)
{
    char subject[64];
    uint32_t listed = 0, count = list_files(core, paths ? (uint32_t)bound(master_lost_named) : 0, list, &listed);
    if (count == listed)
        return listed;
    snprintf(subject, sizeof(subject), "files%s: %" PRIu32, listed ? " not named here" : "", count - listed);
    return listed +
           add_problem(list, subject, paths ? "for all their paths: cv fsck" : "for their paths, as root: cv health");
}

/* ---- lifetime --------------------------------------------------------------------------------------------------- */

int master_lost_new(struct master_core *core, struct master_lost **ret)
{
    struct master_lost *l = calloc(1, sizeof(*l));
    if (!l)
        return -ENOMEM;
    l->core = core;
    meta_request_init(&l->request);
    pthread_mutex_init(&l->lock, NULL);
    *ret = l;
    return 0;
}

int master_lost_start(struct master_lost *l, struct master_applier *applier, struct loop *loop)
{
    int r = master_records_init(&l->records, applier, loop);
    if (r == 0)
        r = thread_start(&l->thread, "lost", watch, l);
    return r;
}

void master_lost_stop(struct master_lost *l)
{
    if (l)
        thread_join(&l->thread);
}

struct master_lost *master_lost_free(struct master_lost *l)
{
    if (!l)
        return NULL;
    master_lost_stop(l);
    meta_request_fini(&l->request);
    buf_fini(&l->inbox);
    pthread_mutex_destroy(&l->lock);
    free(l);
    return NULL;
}
