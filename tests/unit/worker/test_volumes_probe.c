/* SPDX-License-Identifier: Apache-2.0 */
/* An idle disk answers reads, but its writes hang or fail. RocksDB inside, so not for the thread sanitizer. */
#include "tests/unit/worker/volumes_test.h"

#include <limits.h>
#include <sys/syscall.h>

#define TWO   "[SSD:64MiB]s [HDD:64MiB]h"
#define HANGS (-1)

static _Atomic int trouble; /* of writes in the directory s: 0, an errno, or HANGS */
static _Atomic unsigned troubled;
static char troubled_dir[300];

static bool is_troubled(int fd)
{
    char name[32], path[PATH_MAX] = "";
    snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
    return readlink(name, path, sizeof(path) - 1) > 0 && strncmp(path, troubled_dir, strlen(troubled_dir)) == 0;
}

/* In place of the C library's. */
ssize_t pwrite(int fd, const void *p, size_t n, off_t offset)
{
    int error = trouble && is_troubled(fd) ? trouble : 0;
    troubled += error != 0;
    while (error == HANGS && trouble == HANGS)
        usleep(1000);
    errno = error;
    return error > 0 ? -1 : syscall(SYS_pwrite64, fd, p, n, offset);
}

/* Nothing but the probes writes from here on. */
static struct volume *begin(void)
{
    start(TWO);
    char *real cleanup(freep) = realpath(path_of("s"), NULL);
    snprintf(troubled_dir, sizeof(troubled_dir), "%s/", real);
    t.v->probe_ms = 10;
    UNTIL(volume_named("s")->probe_steps > 2 && volume_named("h")->probe_steps > 2);
    return volume_named("s");
}

static void check_returns(struct volume *s)
{
    trouble = 0;
    t.v->probe_ms = VOLUME_PROBE_MS;
    UNTIL((atomic_store(&s->retry_ns, 0), s->state == VOLUME_SERVING));
    fetch(2, MIB);
    ck_assert(is_in(2, "s"));
    close_volumes();
}

static void check_leaves(int error)
{
    struct volume *s = begin();
    trouble = error;
    t.options.disk_timeout_ms = error == HANGS ? 20000 : NO_DISK_TIMEOUT;
    UNTIL(s->state == VOLUME_FAILED);
    ck_assert_str_eq(s->reason, cv_error_text(error == HANGS ? -ETIMEDOUT : -error));
    ck_assert_int_eq(state_of("h"), VOLUME_SERVING);
    fetch(1, MIB);
    ck_assert(is_in(1, "h"));
    check_returns(s);
}

TEST(a_disk_whose_writes_hang_leaves_service_and_returns)
{
    check_leaves(HANGS);
}

TEST(a_disk_whose_writes_fail_leaves_service_and_returns)
{
    check_leaves(EIO);
}

TEST(a_disk_that_has_become_read_only_leaves_service_and_returns)
{
    check_leaves(EROFS);
}

TEST(a_full_disk_stays_in_service)
{
    struct volume *s = begin();
    trouble = ENOSPC;
    UNTIL(troubled > 30);
    ck_assert_int_eq(s->state, VOLUME_SERVING);
    trouble = 0;
    close_volumes();
}

/* The service thread would stay in the opening of the store. */
TEST(a_failed_disk_whose_writes_hang_is_not_opened)
{
    struct volume *s = begin();
    trouble = EIO;
    UNTIL(s->state == VOLUME_FAILED && is_closed(s));
    trouble = HANGS;
    const unsigned before = troubled;
    UNTIL((atomic_store(&s->retry_ns, 0), troubled > before && volume_hangs(s)));
    ck_assert_ptr_null(s->store);
    ck_ok(worker_volumes_set_dirs(t.v, name_dirs(TWO " [MEM:64MiB]m"), NULL));
    UNTIL(state_of("m") == VOLUME_SERVING);
    check_returns(s);
}
