/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv bench measures the throughput and latency of file operations. These are its internal interfaces. A "target" is
 * what a test runs against: a local directory, the namespace, a store or the network. Each file calls those below it:
 *
 *      cmd_bench.c       options, and the tests of a directory     cmd_bench_ufs.c   the layers between a bucket and a
 *                        program
 *      bench_options.c   shared options                            cmd_bench_compare.c
 *      bench_report.c    the table, and the file of --save
 *      bench_tests.c     one operation of each test
 *      bench_local.c, bench_library.c, bench_store.c, bench_network.c      targets
 *      bench_run.c       threads, times, percentiles
 *      bench_limit.c     the busiest resource of this host
 *      bench_watch.c     progress, Ctrl-C, the deadline, a target that hangs
 */
#pragma once

#include <limits.h>

#include "base/random.h"
#include "cli/rpc/connect.h"

#define BENCH_TESTS_MAX 16
#define BENCH_RANDOM_MS 3000 /* a random test ends after this time */
#define BENCH_NAME_SIZE 64

/* ---- targets: the file operations that tests call, on any thread. Relative names; results as in libcurvine ------ */

union bench_file {
    int fd;
    void *p;
};

struct bench_target {
    int (*open)(struct bench_target *t, const char *name, int flags, union bench_file *ret);
    int (*close)(struct bench_target *t, union bench_file f);
    int64_t (*read)(struct bench_target *t, union bench_file f, void *p, size_t n, uint64_t offset);
    int (*stat)(struct bench_target *t, const char *name);
    /* Writes to a file. NULL in targets that are only read. */
    int64_t (*write)(struct bench_target *t, union bench_file f, const void *p, size_t n, uint64_t offset);
    int (*sync)(struct bench_target *t, union bench_file f);
    int (*rename)(struct bench_target *t, const char *from, const char *to);
    int (*unlink)(struct bench_target *t, const char *name);
    /* Drops the file from this host's page cache. It is NULL if the target does not use that cache. */
    int (*forget)(struct bench_target *t, union bench_file f);
    /* Removes all files, after any interrupted test. */
    int (*clear)(struct bench_target *t);
    int open_flags; /* extra flags for opening data files: O_DIRECT */
};

struct bench_local {
    struct bench_target target;
    int dir_fd;
};
void bench_local_init(struct bench_local *l, int dir_fd);

struct bench_library {
    struct bench_target target;
    struct curvine *cv;
    uint64_t dir;
};
void bench_library_init(struct bench_library *l, struct curvine *cv, uint64_t dir);

/* ---- a benchmark ------------------------------------------------------------------------------------------------ */

struct bench_options {
    uint64_t threads, files, runs, big_bytes, small_bytes, block_bytes;
    uint32_t groups; /* the groups of tests that run, a bit each; --only selects them */
    bool direct;
    const char *save;
};

struct bench_limit {
    char what[48]; /* the busiest resource of this host; "": none is known */
    uint32_t percent;
};

struct bench_result {
    uint64_t ops, bytes, ns;
    uint64_t p50_ns, p90_ns, p99_ns, max_ns;
    struct bench_limit limit;
};

struct bench {
    struct cli *cli;
    struct bench_options o;
    const char *target, *through;  /* for the report: the measured path, and "library" or the type of its file system */
    char scratch[BENCH_NAME_SIZE]; /* a name that no other run has */
    struct bench_row {
        const char *test;
        struct bench_result runs[BENCH_RUNS_MAX];
        uint32_t run_count;
    } rows[BENCH_TESTS_MAX];
    uint32_t row_count;
    const char *failed; /* the name of the failed test */
};

struct bench_thread {
    const struct bench_test *test;
    uint32_t number;
    uint64_t first, count; /* this thread's share of the operations */
    uint8_t *buffer;       /* test->bytes of incompressible data, aligned for O_DIRECT */
    union bench_file file;
    struct prng prng;
};

/* The steps of a test's threads. begin and end count towards its time, but are not operations. */
struct bench_steps {
    int (*begin)(struct bench_thread *t); /* prepares a thread for the test; may be NULL */
    int (*step)(struct bench_thread *t, uint64_t i);
    int (*end)(struct bench_thread *t); /* runs after a successful begin(); may be NULL */
    bool no_buffer;                     /* the step needs no buffer from the thread */
};

struct bench_test {
    const char *name; /* NULL: an unreported step that prepares or cleans up */
    const struct bench_steps *steps;
    struct bench_target *target;
    uint64_t threads, ops;
    uint64_t bytes;     /* the size of one operation */
    uint64_t limit_ms;  /* the test ends early after this time; 0: never */
    const char *shared; /* all threads read this one file, whose content is not checked; NULL: each has its own */
};

/* --- bench_options.c */
/* Initializes b from the flags. groups has the four names for --only, and a final NULL. Returns an exit status. */
int bench_init(struct bench *b, struct cli *cli, const char *const *groups);

/* --- bench_report.c: prints the results, and the error r, if any, with its reason `why`, which may be NULL. Returns
 * the exit status. */
int bench_report(struct bench *b, int r, const char *why);
/* Adds a duration to an OUT_JSON column: "1.25 ms" for people, nanoseconds for scripts. */
void bench_out_ns(struct out *o, uint64_t ns);

/* --- bench_tests.c. The tests of many files, with one file for each operation: */
extern const struct bench_steps bench_create, bench_stat, bench_open, bench_rename, bench_delete, bench_forget,
    bench_remove;
/* The tests of one big file for each thread, with one block for each operation: */
extern const struct bench_steps bench_write, bench_read, bench_random_write, bench_random_read;

/* --- bench_run.c: runs one test. Errors: the first error of any step; -ECANCELED, see bench_stopped(). */
int bench_run(struct bench *b, const struct bench_test *test);
/* Fills p with incompressible bytes. n is a multiple of 8. */
void bench_fill(struct prng *prng, void *p, size_t n);

/* --- bench_limit.c. Appends each resource's busy time on this host. root is "", or a test's parent of /proc and
 * /sys. */
void bench_usage_read(const char *root, struct buf *ret);
struct bench_limit bench_limit_find(const struct buf *before, const struct buf *after, uint64_t span_ns);

/* --- bench_watch.c: the process's one watchdog thread, which shows progress and ends a benchmark that hangs */
/* Starts the watchdog. leftovers names the files that stay if the process has to exit without cleaning up. */
void bench_watch_start(struct cli *cli, const char *leftovers);
void bench_watch_end(void);
void bench_watch_test(const char *name, uint64_t ops);
void bench_watch_did(uint64_t ops); /* reports progress from any thread; 0 only resets the watchdog */
bool bench_stopped(void);           /* returns whether Ctrl-C or --timeout has stopped the benchmark */
