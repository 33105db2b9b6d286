/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB: not for the thread sanitizer. */
/* What a process says when it aborts inside RocksDB, and elsewhere. */
#include "rocks/rocks_abort.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "rocks/rocks_c.h"
#include "tests/unit/unit.h"

/* Runs end() in a child, which must die of SIGABRT. Returns what it wrote. */
static const char *last_words(void (*end)(void))
{
    static char said[1024];
    int fds[2], status;
    ck_ok(pipe(fds));
    pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){});
        dup2(fds[1], STDERR_FILENO);
        rocks_abort_explain("the log", "/its/dir", "start again");
        end();
        _exit(0);
    }
    close(fds[1]);
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    ssize_t n = read(fds[0], said, sizeof(said) - 1);
    said[n > 0 ? n : 0] = '\0';
    close(fds[0]);
    return said;
}

static void abort_at_row(void *arg, const char *key, size_t n)
{
    abort();
}

static void abort_inside_rocksdb(void)
{
    rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
    rocksdb_writebatch_delete(batch, "k", 1);
    rocksdb_writebatch_iterate(batch, NULL, NULL, abort_at_row);
}

static void send_signal(void)
{
    kill(getpid(), SIGABRT);
}

TEST(an_abort_inside_rocksdb_is_explained_on_our_threads_too)
{
    ck_assert_ptr_nonnull(strstr(last_words(abort_inside_rocksdb), "the log in /its/dir: most likely its disk fails"));
}

TEST(an_abort_elsewhere_is_not_blamed_on_rocksdb)
{
    ck_assert_str_eq(last_words(abort), "");
}

TEST(the_signal_of_a_watchdog_still_ends_the_process)
{
    ck_assert_str_eq(last_words(send_signal), "");
}
