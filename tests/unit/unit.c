/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static struct {
    const TTest *test;
    const char *name;
    int timeout_seconds;
} tests[1024];
static int test_count;

void unit_register(const TTest *test, const char *name, int timeout_seconds)
{
    if (test_count == 1024)
        abort();
    tests[test_count].test = test;
    tests[test_count].name = name;
    tests[test_count++].timeout_seconds = timeout_seconds;
}

static char base[64];    /* of this program: holds the directories of its tests, also of those that were killed */
static char tempdir[96]; /* of the test that runs in this process */
static pid_t tempdir_pid;

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    return remove(path);
}

static void remove_tempdir(void)
{
    if (tempdir_pid == getpid())
        nftw(tempdir, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}

/* Tests of allocated space need a disk, and Debian 13 keeps /tmp in memory. */
static void make_base(void)
{
    const char *tmp = getenv("TMPDIR");
    snprintf(base, sizeof(base), "%s/cv-unit-XXXXXX", tmp && strlen(tmp) < 32 ? tmp : "/var/tmp");
    if (!mkdtemp(base) || chmod(base, 0711) < 0) { /* tests may let others into their own */
        perror(base);
        exit(1);
    }
}

/* Tests kill processes, not machines: what the kernel has it keeps, synced or not, and a test that waits for the disk
 * only takes long beside others. So nothing here waits for it, RocksDB included (these stand before libc's); losing
 * power is shown by tests/stress/power. UNIT_FSYNC=1: as ever. */
static int sync_call(long number, int fd)
{
    static _Atomic int real = -1;
    if (real < 0)
        real = getenv("UNIT_FSYNC") != NULL;
    return real || fcntl(fd, F_GETFD) < 0 ? (int)syscall(number, fd) : 0;
}

int fsync(int fd)
{
    return sync_call(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    return sync_call(SYS_fdatasync, fd);
}

int syncfs(int fd)
{
    return sync_call(SYS_syncfs, fd);
}

/* Check writes the place of each assertion that holds to a file, to say after a crash how far the test got. Long tests
 * spent most of their time on that. So after the first ones only a sample is written. The linker sends the calls
 * here. */
void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line)
{
    enum { ALL_UP_TO = 10000, THEN_EVERY = 100 };
    static _Atomic unsigned count;
    unsigned n = count++;
    if (n < ALL_UP_TO || n % THEN_EVERY == 0)
        __real__mark_point(file, line);
}

const char *unit_tempdir(void)
{
    if (tempdir_pid != getpid()) {
        snprintf(tempdir, sizeof(tempdir), "%s/%d", base, (int)getpid());
        if (mkdir(tempdir, 0700) < 0)
            ck_abort_msg("mkdir %s: %s", tempdir, strerror(errno));
        tempdir_pid = getpid();
        atexit(remove_tempdir);
    }
    return tempdir;
}

/* ---- children that are killed ---- */

static off_t said; /* so much there was of messages before the child */

int unit_messages(void)
{
    for (int fd = 3; fd < 16; fd++) { /* open before any test runs, and unlinked */
        struct stat st;
        if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_nlink == 0 &&
            (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDWR)
            return fd;
    }
    return -1;
}

pid_t unit_fork(void)
{
    said = lseek(unit_messages(), 0, SEEK_CUR);
    return fork();
}

int unit_wait(pid_t child)
{
    int status, messages = unit_messages();
    bool ended = waitpid(child, &status, 0) == child;
    if (ended && WIFSIGNALED(status) && messages >= 0 && said >= 0)
        ended = ftruncate(messages, said) == 0 && lseek(messages, said, SEEK_SET) == said;
    ck_assert_msg(ended, "waiting for a child: %s", strerror(errno));
    return status;
}

#ifdef __SANITIZE_THREAD__
/* RocksDB's threads outlive its databases. A child would reuse their stacks, and so their ids, which ends the thread
 * sanitizer ("dup thread with used id"). So a child asks for larger stacks. */
static void enlarge_stacks(void)
{
    pthread_attr_t attr;
    size_t bytes;
    if (pthread_getattr_default_np(&attr) || pthread_attr_getstacksize(&attr, &bytes) ||
        pthread_attr_setstacksize(&attr, bytes + (1 << 20)) || pthread_setattr_default_np(&attr))
        abort();
    pthread_attr_destroy(&attr);
}

static void __attribute__((constructor)) watch_forks(void)
{
    pthread_atfork(NULL, NULL, enlarge_stacks);
}
#endif

static uint64_t patience(void)
{
    return strtoull(getenv("CV_PATIENCE") ?: "", NULL, 10) ?: 1;
}

uint64_t unit_deadline_ns(uint64_t seconds)
{
    return clock_ns() + seconds * patience() * NS_PER_S;
}

/* A client would find the key of the user's own cluster, and then refuse the open servers of a test. */
static void hide_own_cluster(void)
{
    unsetenv("CURVINE_CONFIG");
    unsetenv("CURVINE_MASTERS");
    unsetenv("CURVINE_KEY");
    unsetenv("CURVINE_KEY_FILE");
    setenv("CURVINE_LOCAL", "/nonexistent", 1);
    setenv("XDG_CONFIG_HOME", "/nonexistent", 1);
}

/* A search for mutants tests the simulation, not the product. A brief run (amount.h) leaves it to the ordinary
 * build. */
static bool is_left_out(const char *name)
{
    return getenv("UNIT_BRIEF") && (strstr(name, "_mutant_is_caught") || strstr(name, "_deliberate_bug_is_caught"));
}

int main(int argc, char **argv)
{
    const char *program = strrchr(argv[0], '/') ? strrchr(argv[0], '/') + 1 : argv[0];
    Suite *suite = suite_create(program);
    for (int i = 0; i < test_count; i++) {
        if (is_left_out(tests[i].name))
            continue;
        TCase *c = tcase_create(tests[i].name);
        tcase_set_timeout(c, tests[i].timeout_seconds * 5 * (double)patience()); /* sanitizers and a busy machine */
        tcase_add_test(c, tests[i].test);
        suite_add_tcase(suite, c);
    }
    SRunner *runner = srunner_create(suite);
    make_base();
    hide_own_cluster();
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    if (!failed)
        nftw(base, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
    srunner_free(runner);
    return failed ? 1 : 0;
}
