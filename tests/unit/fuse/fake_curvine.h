/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A libcurvine that does what the test says, for tests of cv-fuse: the program defines the library's functions itself,
 * so that the linker takes none of the real ones. Requests wait until the test answers them, or are answered by
 * fake.answer.
 */
#pragma once

#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <time.h>

#include "base/error.h"
#include "client/api/client_delegation.h"
#include "client/cache/client_listen.h"
#include "client/cache/client_stamp.h"
#include "client/client_open_file.h"
#include "client/curvine.h"
#include "client/rpc/client_query.h"
#include "client/session/client_closes.h"
#include "client/session/client_provisional.h"
#include "client/session/client_report.h"
#include "client/session/client_resume.h"
#include "wire/meta_flags.h"

#define FAKE_WAITING_MAX 64

static struct fake_curvine {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct curvine_request *waiting[FAKE_WAITING_MAX];
    _Atomic unsigned count, submitted, cancelled, pins; /* written under the lock, or alone; read by tests without it */
    /* Fill the results and return true to answer at once. */
    bool (*response)(struct curvine_request *q);
    bool (*cached)(struct curvine_request *q); /* plays the cache of lookups; NULL: it is empty */
    int64_t (*pieces)(uint64_t offset, uint32_t length, struct curvine_piece *pieces, unsigned *ret_count);
    _Atomic uint32_t generation; /* pieces are stamped with 0 */
    _Atomic bool misses_cancel;  /* the next cancellation comes between two steps */
    uint64_t file_size;
    _Atomic unsigned uncommitted;
    _Atomic uint64_t accessed_count, accessed_sum; /* of the inodes that MSG_accessed named */
} fake = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

void curvine_submit(struct curvine *cv, struct curvine_request *q)
{
    if (fake.response && fake.response(q)) {
        q->done(q);
        return;
    }
    pthread_mutex_lock(&fake.lock);
    fake.waiting[fake.count++] = q;
    fake.submitted++;
    pthread_cond_broadcast(&fake.changed);
    pthread_mutex_unlock(&fake.lock);
}

void client_submit_once(struct curvine *cv, struct curvine_request *q, struct resume_change *record)
{
    curvine_submit(cv, q);
}

void client_submit_parent(struct curvine *cv, struct curvine_request *q)
{
    curvine_submit(cv, q);
}

void client_file_track(struct curvine_file *file, struct resume_file *row, uint64_t number)
{
}

/* Restarts need a kernel: tests/system/mount/restart.bats. */
int client_restore_file(struct curvine *cv, struct resume_file *row, struct curvine_file **ret)
{
    return -ENOSYS;
}

int client_restore_locks(struct curvine *cv, struct curvine_file *(*file_of)(void *arg, uint64_t number), void *arg)
{
    return -ENOSYS;
}

void client_restore_change(struct curvine *cv, struct resume_change *record, bool opens)
{
}

void client_resume(struct curvine *cv, uint32_t shown_ms)
{
}

unsigned client_commit_all(struct curvine *cv)
{
    return fake.uncommitted;
}

static bool fake_take(struct curvine_request *q)
{
    bool found = false;
    pthread_mutex_lock(&fake.lock);
    for (unsigned i = 0; i < fake.count && !found; i++)
        if (fake.waiting[i] == q) {
            fake.waiting[i] = fake.waiting[--fake.count];
            found = true;
        }
    pthread_mutex_unlock(&fake.lock);
    return found;
}

void curvine_cancel(struct curvine *cv, struct curvine_request *q)
{
    if (atomic_exchange(&fake.misses_cancel, false) || !fake_take(q))
        return;
    fake.cancelled++;
    q->result = -CV_CANCELLED;
    q->done(q);
}

struct uuid client_cluster(const struct curvine *cv)
{
    return (struct uuid){};
}

void client_closes_set(struct curvine *cv, struct client_closes *c)
{
}

bool client_may_hold_lock(const struct curvine *cv, uint64_t inode)
{
    return true;
}

bool client_file_had_locks(const struct curvine_file *file)
{
    return false;
}

int curvine_run(struct curvine *cv, struct curvine_request *q)
{
    q->result = 0;
    if (fake.response)
        fake.response(q);
    return q->result;
}

int client_query(struct curvine *cv, uint16_t type, const struct wire_desc *desc, const void *record,
                 uint32_t timeout_ms, struct buf *answer)
{
    const struct msg_accessed *m = record;
    ck_assert(type == MSG_accessed && m->times.count <= ACCESSED_MAX);
    rec_for_each (access_time, t, &m->times) {
        fake.accessed_count++;
        fake.accessed_sum += t.inode;
    }
    return 0;
}

void curvine_request_free(struct curvine_request *q)
{
}

int client_delegation_start(struct curvine *cv, struct change_log *log, bool claims)
{
    return 0;
}

int client_provisional_start(struct curvine *cv, struct change_log *log, enum provisional_use use)
{
    return 0;
}

void client_provisional_settle(struct curvine *cv, uint32_t timeout_ms)
{
}

void client_delegation_stop(struct curvine *cv, uint32_t timeout_ms)
{
}

enum delegation_verdict client_delegation_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns)
{
    return DELEGATION_PASS;
}

bool client_cached_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns)
{
    return fake.cached && fake.cached(q);
}

bool client_key_changes_users(const struct curvine *cv)
{
    return false;
}

bool client_is_known_searchable(struct curvine *cv, const struct curvine_caller *caller, uint64_t directory,
                                uint64_t now_ns)
{
    return false;
}

struct delegation_state client_delegation_state(struct curvine *cv)
{
    return (struct delegation_state){};
}

void client_listen(struct curvine *cv, struct client_listener *l)
{
}

bool client_submit_anywhere(struct curvine *cv, struct curvine_request *q)
{
    return false;
}

uint64_t client_waited_for(struct curvine *cv, uint64_t inode, uint64_t since_ns, bool *ret_asked_store)
{
    return 0;
}

struct client_light_counts client_light_counts(const struct curvine *cv)
{
    return (struct client_light_counts){};
}

bool client_may_cite_kernel(const struct curvine *cv)
{
    return false;
}

void client_report_read(struct curvine *cv, uint64_t inode, uint64_t bytes)
{
}

bool client_file_was_loaded(const struct curvine_file *file)
{
    return false;
}

int client_file_whole(const struct curvine_file *file)
{
    return -1;
}

bool client_file_needs_store(const struct curvine_file *file)
{
    return false;
}

bool client_file_only_grew(const struct curvine_file *file)
{
    return true;
}

int64_t client_read_pieces(struct curvine_file *file, uint64_t offset, uint32_t length, struct curvine_piece *pieces,
                           struct client_stamp *stamps, unsigned limit, unsigned *ret_count, void **ret_pin)
{
    int64_t r = fake.pieces ? fake.pieces(offset, length, pieces, ret_count) : -EAGAIN;
    if (r >= 0) {
        for (unsigned i = 0; i < *ret_count; i++)
            stamps[i] = (struct client_stamp){.word = &fake.generation};
        fake.pins++;
        *ret_pin = &fake;
    }
    return r;
}

void client_read_deliver(struct curvine *cv, struct curvine_request *q,
                         void (*use)(struct curvine_request *q, const struct iovec *v, unsigned count))
{
    if (q->result >= 0)
        use(q, &(struct iovec){q->buffer, (size_t)q->result}, 1);
}

void client_piece_touched(struct curvine *cv, void *pin, const struct curvine_piece *piece)
{
}

void curvine_pieces_done(struct curvine_file *file, void *pin)
{
    fake.pins--;
}

uint64_t curvine_file_size(const struct curvine_file *file)
{
    return fake.file_size;
}

/* Wait for one more request that nobody answers. */
static inline struct curvine_request *fake_next(void)
{
    pthread_mutex_lock(&fake.lock);
    while (fake.count == 0)
        pthread_cond_wait(&fake.changed, &fake.lock);
    struct curvine_request *q = fake.waiting[0];
    pthread_mutex_unlock(&fake.lock);
    return q;
}

static inline void fake_end(struct curvine_request *q, int result)
{
    if (!fake_take(q))
        return;
    q->result = result;
    q->done(q);
}
