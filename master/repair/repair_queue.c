/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's queue of files that need repair, and of their blocks that wait for a worker. */
#include "master/repair/repair_queue.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/data/backoff.h"
#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "wire/replica.h"

#define BATCH_BYTES (64u << 20)
#define PAUSE_NS    (100 * NS_PER_MS)
/* The longest pause before an open file is checked again. Polling is needed because no event reports a closed file or
 * freed space. */
#define OPEN_MAX_NS   (3 * NS_PER_S)
#define FAILED_MAX_NS (60 * NS_PER_S)

struct file {
    struct link link; /* key: the inode */
    struct list of_all;
    uint64_t due_ns;
    uint32_t tasks, tries; /* tries: checks since one of the file's blocks was last repaired */
    struct repair_count count;
    uint32_t index; /* the index of the block whose repair is blocked */
    int error;      /* why the repair is blocked; 0: it is not */
    char *why;
    bool failed; /* a task has failed since the last check */
};

struct task {
    struct list link;
    struct file *file;
    uint32_t index, length;
    bool open;
};

struct runner {
    struct link link; /* key: the worker */
    struct list waiting, taken;
};

int repair_queue_init(struct repair_queue *q)
{
    *q = (struct repair_queue){};
    list_init(&q->all);
    return link_table_init(&q->files) < 0 || link_table_init(&q->runners) < 0 ? -ENOMEM : 0;
}

/* ---- files ------------------------------------------------------------------------------------------------------ */

static struct file *file_find(const struct repair_queue *q, uint64_t inode)
{
    struct link *l = link_table_find(&q->files, inode);
    return l ? container_of(l, struct file, link) : NULL;
}

static void file_count(struct repair_queue *q, struct file *f, struct repair_count now)
{
    q->count.blocks += now.blocks - f->count.blocks;
    q->count.bytes += now.bytes - f->count.bytes;
    q->count.short_blocks += now.short_blocks - f->count.short_blocks;
    f->count = now;
}

static void file_free(struct repair_queue *q, struct file *f)
{
    assert(!f->tasks);
    file_count(q, f, (struct repair_count){});
    link_table_remove(&q->files, &f->link);
    list_remove(&f->of_all);
    free(f->why);
    free(f);
}

static void file_held_up(struct file *f, uint32_t index, int error, const char *prefix, struct text why)
{
    char text[REPAIR_WHY_SIZE];
    snprintf(text, sizeof(text), "%s" TEXT_FMT, prefix, TEXT_ARG(why));
    free(f->why);
    f->why = strdup(text);
    f->index = index;
    f->error = error;
}

static uint64_t pause_ns(const struct file *f)
{
    const bool is_open_or_full = f->error == -ETXTBSY || f->error == -ENOSPC || f->error == -CV_NO_SPACE;
    return backoff_pause(PAUSE_NS, f->tries, is_open_or_full ? OPEN_MAX_NS : FAILED_MAX_NS);
}

bool repair_queue_add(struct repair_queue *q, uint64_t inode, uint64_t due_ns)
{
    struct file *f = file_find(q, inode);
    if (f) {
        f->due_ns = min(f->due_ns, due_ns);
        return true;
    }
    if (q->files.count >= bound(master_repair_files) || !(f = calloc(1, sizeof(*f))))
        return false;
    f->due_ns = due_ns;
    link_table_add(&q->files, &f->link, inode);
    list_init(&f->of_all);
    list_push_back(&q->all, &f->of_all);
    return true;
}

uint32_t repair_queue_due(struct repair_queue *q, uint64_t now_ns, uint64_t *inodes, uint32_t max)
{
    struct list passed = LIST_INIT(passed);
    uint32_t n = 0;
    for (struct list *e; n < max && q->tasks < bound(master_repair_tasks) && (e = list_pop_front(&q->all));) {
        struct file *f = list_entry(e, struct file, of_all);
        list_push_back(&passed, e);
        if (f->tasks || f->due_ns > now_ns)
            continue;
        f->due_ns = UINT64_MAX; /* not due during its check, unless repair_queue_add() schedules the file again */
        inodes[n++] = f->link.key;
    }
    list_append_all(&q->all, &passed);
    return n;
}

/* ---- tasks ------------------------------------------------------------------------------------------------------ */

static struct runner *runner_find(const struct repair_queue *q, uint64_t worker)
{
    struct link *l = link_table_find(&q->runners, worker);
    return l ? container_of(l, struct runner, link) : NULL;
}

/* Queues a block's repair for its worker. Blocks with only one replica left go first. */
static void task_add(struct repair_queue *q, struct file *f, const struct rec_repair_row *row)
{
    struct runner *r = runner_find(q, row->runner);
    if (!r && (r = malloc(sizeof(*r)))) {
        list_init(&r->waiting);
        list_init(&r->taken);
        link_table_add(&q->runners, &r->link, row->runner);
    }
    struct task *t = r && (!f->tasks || q->tasks < bound(master_repair_tasks)) ? malloc(sizeof(*t)) : NULL;
    if (!t)
        return;
    *t = (struct task){.file = f, .index = row->index, .length = row->length, .open = row->flags & REPAIR_OPEN};
    list_init(&t->link);
    if (row->flags & REPAIR_SHORT && row->flags & REPAIR_LONE)
        list_push_front(&r->waiting, &t->link);
    else
        list_push_back(&r->waiting, &t->link);
    f->tasks++;
    q->tasks++;
}

/* Schedules the file's next check when its tasks have ended. The first check after a file's tasks comes at once,
 * because it usually finds the file repaired. */
static void tasks_end(struct repair_queue *q, struct list *tasks, uint64_t now_ns)
{
    for (struct list *e; (e = list_pop_front(tasks));) {
        struct task *t = list_entry(e, struct task, link);
        struct file *f = t->file;
        q->tasks--;
        if (--f->tasks == 0)
            f->due_ns = now_ns + (f->failed || f->tries > 1 ? pause_ns(f) : 0);
        free(t);
    }
}

void repair_count_add(struct repair_count *c, const struct rec_repair_row *row)
{
    if (row->state == REPAIR_UNREACHABLE) /* no repair is possible for an unreachable block */
        return;
    c->blocks++;
    c->bytes += row->length;
    c->short_blocks += !!(row->flags & REPAIR_SHORT);
}

static void take_row(struct repair_queue *q, struct file *f, const struct rec_repair_row *row)
{
    if (row->state == REPAIR_DUE && row->runner)
        task_add(q, f, row);
    else if (row->state == REPAIR_DUE)
        file_held_up(f, row->index, -ENOTSUP, "none of its workers takes repairs", TEXT(""));
    else if (row->state == REPAIR_WRITER)
        file_held_up(f, row->index, -ETXTBSY, "open for writing by ", row->writer);
    else if (row->state == REPAIR_WORKER)
        file_held_up(f, row->index, -CV_NO_WORKER, "another of its workers is down", TEXT(""));
    else if (row->state == REPAIR_NO_SPACE)
        file_held_up(f, row->index, -ENOSPC, "no other worker has room", TEXT(""));
}

void repair_queue_checked(struct repair_queue *q, uint64_t inode, const struct wire_list *rows, uint64_t now_ns)
{
    struct file *f = file_find(q, inode);
    struct repair_count count = {};
    if (!f)
        return;
    if (rows) {
        f->error = f->failed ? f->error : 0;
        f->failed = false;
        rec_for_each (repair_row, row, rows) {
            repair_count_add(&count, &row);
            take_row(q, f, &row);
        }
        f->tries = count.blocks < f->count.blocks ? 0 : f->tries;
        file_count(q, f, count);
    }
    f->tries++;
    if (rows && !count.blocks && f->due_ns == UINT64_MAX)
        return file_free(q, f);
    f->due_ns = min(f->due_ns, now_ns + pause_ns(f));
}

void repair_queue_not_short(struct repair_queue *q, uint64_t inode)
{
    struct file *f = file_find(q, inode);
    if (f)
        file_count(q, f, (struct repair_count){f->count.blocks, f->count.bytes, 0});
}

static void each_runner(struct repair_queue *q, bool (*stays)(void *arg, uint64_t worker), void *arg)
{
    for (uint32_t i = 0; q->runners.buckets && i <= q->runners.mask; i++)
        for (struct link *l = q->runners.buckets[i], *next; l; l = next) {
            struct runner *r = container_of(l, struct runner, link);
            next = l->next;
            if (stays && stays(arg, l->key))
                continue;
            tasks_end(q, &r->waiting, 0);
            tasks_end(q, &r->taken, 0);
            link_table_remove(&q->runners, l);
            free(r);
        }
}

void repair_queue_retry(struct repair_queue *q, bool (*is_up)(void *arg, uint64_t worker), void *arg, uint64_t now_ns)
{
    each_runner(q, is_up, arg);
    list_for_each (e, &q->all) {
        struct file *f = list_entry(e, struct file, of_all);
        f->due_ns = now_ns;
        f->tries = 0;
        f->error = 0;
    }
}

uint64_t repair_queue_space_wanted(const struct repair_queue *q)
{
    uint64_t bytes = 0;
    list_for_each (e, &q->all) {
        const struct file *f = list_entry(e, struct file, of_all);
        if (f->count.short_blocks && (f->error == -ENOSPC || f->error == -CV_NO_SPACE))
            bytes += f->count.bytes;
    }
    return bytes;
}

void repair_queue_evict(struct repair_queue *q, struct repair_count *left)
{
    list_for_each_safe (e, &q->all) {
        struct file *f = list_entry(e, struct file, of_all);
        if (f->tasks || !f->error || f->tries < 3)
            continue;
        left->blocks += f->count.blocks;
        left->bytes += f->count.bytes;
        left->short_blocks += f->count.short_blocks;
        file_free(q, f);
    }
}

void repair_queue_clear(struct repair_queue *q)
{
    each_runner(q, NULL, NULL);
    list_for_each_safe (e, &q->all)
        file_free(q, list_entry(e, struct file, of_all));
}

void repair_queue_fini(struct repair_queue *q)
{
    repair_queue_clear(q);
    link_table_fini(&q->files);
    link_table_fini(&q->runners);
}

/* ---- workers ---------------------------------------------------------------------------------------------------- */

/* Returns whether the worker has repair tasks. Tasks that it has already taken count too, because a restarted worker
 * has forgotten them. */
bool repair_queue_has_work(const struct repair_queue *q, uint64_t worker)
{
    const struct runner *r = runner_find(q, worker);
    return r && (!list_empty(&r->waiting) || !list_empty(&r->taken));
}

/* Returns whether the task may join the batch. The writers of an open file wait for the whole batch, so an open file
 * shares its batch with no other file. */
static bool may_join_batch(const struct task *t, const struct task *first, uint64_t bytes)
{
    return bytes + t->length <= BATCH_BYTES && (t->file == first->file || (!t->open && !first->open));
}

int repair_queue_take(struct repair_queue *q, const struct msg_repair_take *m, uint64_t now_ns, struct buf *texts,
                      struct wire_list *ret)
{
    struct runner *r = runner_find(q, m->worker);
    const struct task *first = NULL;
    uint64_t bytes = 0;
    uint32_t n = 0;
    rec_for_each (repair_failure, failure, &m->failed) {
        struct file *f = file_find(q, failure.inode);
        if (!f)
            continue;
        f->failed = true;
        file_held_up(f, failure.index, -(int)failure.error, "", failure.why);
    }
    if (r)
        tasks_end(q, &r->taken, now_ns);
    for (; r && !list_empty(&r->waiting) && n < bound(master_repair_batch); n++) {
        struct task *t = list_entry(r->waiting.next, struct task, link);
        if (first && !may_join_batch(t, first, bytes))
            break;
        if (rec_block_id_append(texts, &(struct rec_block_id){t->file->link.key, t->index}) < 0)
            return -ENOMEM;
        first = first ? first : t;
        bytes += t->length;
        list_remove(&t->link);
        list_push_back(&r->taken, &t->link);
    }
    *ret = wire_list_of(texts, n);
    return 0;
}

/* Reports a failure only after three checks, because a worker may just have been restarting. */
bool repair_queue_failure(const struct repair_queue *q, uint64_t inode, struct rec_repair_failure *ret)
{
    const struct file *f = file_find(q, inode);
    if (!f || !f->error || f->tries < 3)
        return false;
    *ret = (struct rec_repair_failure){inode, f->index, (uint32_t)-f->error, text_of(f->why ? f->why : "")};
    return true;
}
