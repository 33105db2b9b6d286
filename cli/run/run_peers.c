/* SPDX-License-Identifier: Apache-2.0 */
/* The signs by which the agents of a job wait for each other (run.h). */
#include <errno.h>
#include <fcntl.h>

#include "base/error.h"
#include "cli/run/run.h"

#define SIGNS_FILE "/.cv-run"
#define JOIN_MS    2000
#define CALL_MS    30000

/* Returns an error, or for a test the kind of the lock that is in the way. */
static int lock(struct run_peers *p, uint32_t sign, uint32_t kind, uint32_t flags)
{
    struct curvine_request q = {.op = CURVINE_LOCK,
                                .file = p->file,
                                .inode2 = 1,
                                .mode = kind,
                                .offset = sign,
                                .size = 1,
                                .flags = flags,
                                .timeout_ms = p->has_joined ? CALL_MS : JOIN_MS};
    const int r = curvine_run(p->cv, &q);
    curvine_request_free(&q);
    return r < 0 ? r : flags & CURVINE_LOCK_TEST ? (int)q.mode : 0;
}

int run_peers_set(struct run_peers *p, uint32_t sign)
{
    return lock(p, sign, F_RDLCK, 0);
}

int run_peers_clear(struct run_peers *p, uint32_t sign)
{
    return lock(p, sign, F_UNLCK, 0);
}

int run_peers_test(struct run_peers *p, uint32_t sign)
{
    const int r = lock(p, sign, F_WRLCK, CURVINE_LOCK_TEST);
    return r < 0 ? r : r != F_UNLCK;
}

int run_peers_have_ended(struct run_peers *p, bool is_first)
{
    const int r = is_first ? lock(p, SIGN_BUSY, F_WRLCK, 0) : lock(p, SIGN_BUSY, F_RDLCK, CURVINE_LOCK_TEST);
    return r == -EAGAIN ? 0 : r < 0 ? r : is_first || r == F_WRLCK;
}

/* The first agent makes the file when its cluster is ready. */
static int open_signs(struct run_peers *p, bool is_first)
{
    const int r = curvine_file_open(p->cv, SIGNS_FILE, is_first ? O_RDWR | O_CREAT : O_RDWR, 0666, &p->file);
    return r == -ENOENT ? -EAGAIN : r;
}

int run_peers_join(const struct run *run, struct run_peers *ret)
{
    const bool is_first = run->launcher.is_first;
    const struct curvine_options options = {.config = run->config, .program = "cv run", .timeout_ms = JOIN_MS};
    struct run_peers p = {};
    int r = curvine_open(&options, &p.cv);
    r = r ?: open_signs(&p, is_first);
    r = r ?: run_peers_set(&p, SIGN_PRESENT);
    r = r ?: run_peers_set(&p, SIGN_BUSY);
    p.has_joined = r == 0;
    if (r < 0)
        run_peers_leave(&p);
    *ret = p;
    return r;
}

void run_peers_leave(struct run_peers *p)
{
    (void)curvine_file_close(take(p->file));
    curvine_close(take(p->cv));
}
