/* SPDX-License-Identifier: Apache-2.0 */
/* One rig (client_rig.h) and a file on it: what the tests of libcurvine's data path share. */
#pragma once

#include <semaphore.h>

#include "tests/unit/client/client_rig.h"

static struct rig rig;

/* n: they are equal. */
static inline size_t first_difference(const uint8_t *a, const uint8_t *b, size_t n)
{
    size_t k = memcmp(a, b, n) ? 0 : n;
    while (k < n && a[k] == b[k])
        k++;
    return k;
}

static inline void expect_base(struct curvine_file *f, unsigned i, uint64_t offset, size_t n, size_t expected)
{
    uint8_t *p = malloc(n), *base = malloc(n);
    ck_assert_int_eq(curvine_pread(f, p, n, offset), expected);
    rig_base_fill(base, RIG_FIRST_INODE + i, offset, expected);
    size_t k = first_difference(p, base, expected);
    ck_assert_msg(k == expected, "byte %zu", (size_t)offset + k);
    free(base);
    free(p);
}

static inline void with_base(uint64_t bytes)
{
    rig.files[0].size = rig.files[0].base_bytes = bytes;
    rig.files[0].base_version = 7;
}

static inline void end_file(struct curvine *cv, struct curvine_file *f)
{
    ck_assert_int_eq(curvine_file_close(f), 0);
    curvine_close(cv);
    rig_stop(&rig);
}

/* ---- flushes and commits that take their time ---- */

static inline void wait_held_by(struct rpc_request *_Atomic *held)
{
    uint64_t until = unit_deadline_ns(20);
    while (!atomic_load(held)) {
        ck_assert_uint_lt(clock_ns(), until);
        usleep(1000);
    }
}

static inline void wait_held(void)
{
    wait_held_by(&rig.held_commit);
}

struct flush {
    struct curvine_request q;
    sem_t done;
};

static inline void on_flushed(struct curvine_request *q)
{
    sem_post(&container_of(q, struct flush, q)->done);
}

/* Begun when this returns: what follows on the handle's loop comes behind it. */
static inline void flush_begin(struct flush *f, struct curvine *cv, struct curvine_file *file)
{
    *f = (struct flush){.q = {.op = CURVINE_FLUSH, .file = file, .done = on_flushed}};
    sem_init(&f->done, 0, 0);
    curvine_submit(cv, &f->q);
    struct curvine_request next = {.op = CURVINE_GETATTR, .inode = curvine_file_inode(file)};
    ck_assert_int_eq(curvine_run(cv, &next), 0);
}

static inline int flush_end(struct flush *f)
{
    while (sem_wait(&f->done) < 0)
        ;
    sem_destroy(&f->done);
    return f->q.result;
}
