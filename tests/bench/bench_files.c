/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A worker's block store with millions of small cached files, in a new directory below /var/tmp.
 *
 *      bench_files [MILLIONS]        10
 *
 * After a tenth of the files, and after all: files stored a second, the time to open the store, memory and disk. Then
 * random reads of files that nobody has read yet, first from the disk and then with all of the store in the kernel's
 * cache. At last the time to evict a tenth. Rates are medians of 5 rounds of one thread.
 */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "worker/block/block_store.h"
#include "tests/bench/median.h"

enum { ROUNDS = 5, FILE_BYTES = 400, READS = 20000, DISK_READS = 2000, SYNC_EVERY = 20000 };
#define SHUFFLE 2654435761ull /* a prime above all counts */

static const struct block_identity_options identity = {.cluster = "bench of  files", .worker_id = 1, .kind = BLOCK_SSD};
static char dir[] = "/var/tmp/bench-files-XXXXXX";
static struct block_store *store;
static uint64_t stored, files_read, disk_bytes, index_bytes;

static void must(int r, const char *what)
{
    if (r < 0)
        log_fatal(r, "%s", what);
}

static double seconds_since(uint64_t began_ns)
{
    return (double)(clock_ns() - began_ns) / 1e9;
}

static void open_store(void)
{
    struct block_store_options o = {.dirs = {{dir, 1ull << 40}}, .dir_count = 1, .worker_id = 1};
    memcpy(o.cluster, identity.cluster, sizeof(o.cluster));
    must(block_store_open(&o, &store), "open");
}

/* Returns files a second. */
static double store_until(uint64_t count)
{
    const struct block_shape shape = {
        .block_bytes = BLOCK_BYTES_MAX, .length = FILE_BYTES, .file_bytes = FILE_BYTES, .attachment = 1};
    const uint64_t before = stored, began_ns = clock_ns();
    while (stored < count) {
        const uint64_t content[FILE_BYTES / 8] = {++stored};
        struct block_fill *f;
        uint64_t mine;
        must(block_fill_begin(store, &(struct block_key){.inode = stored, .version = 1}, &shape, 0, 1, 0, &f, &mine),
             "fill");
        must(block_fill_write(f, 0, content, FILE_BYTES), "write");
        must(block_fill_checksum(f, 0, NULL), "seal");
        block_fill_end(f);
        if (stored % SYNC_EVERY == 0)
            must(block_store_maintain(store), "maintain");
    }
    return (double)(stored - before) / seconds_since(began_ns);
}

static double read_some(unsigned count)
{
    const uint64_t began_ns = clock_ns();
    for (unsigned i = 0; i < count; i++) {
        const struct block_key key = {.inode = 1 + files_read++ * SHUFFLE % stored, .version = 1};
        uint64_t content[FILE_BYTES / 8];
        must(block_read(store, &key, 0, content, FILE_BYTES), "read");
        if (content[0] != key.inode)
            log_fatal(-EIO, "another file's content");
    }
    return count / seconds_since(began_ns);
}

/* A compaction may delete a file meanwhile, here and below. */
static int uncache(const char *path, const struct stat *st, int type, struct FTW *where)
{
    int fd = type == FTW_F ? open(path, O_RDONLY) : -1;
    if (fd >= 0) {
        must(fdatasync(fd) < 0 ? -errno : -posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), path);
        close(fd);
    }
    return 0;
}

static int lock_in_memory(const char *path, const struct stat *st, int type, struct FTW *where)
{
    int fd = type == FTW_F ? open(path, O_RDONLY) : -1;
    if (fd >= 0) {
        void *p = mmap(NULL, (size_t)st->st_size, PROT_READ, MAP_SHARED | MAP_POPULATE, fd, 0);
        if (p != MAP_FAILED)
            (void)mlock(p, (size_t)st->st_size); /* only root may lock this much; the count of bytes tells */
        close(fd);
    }
    return 0;
}

/* Some machines reclaim pages after a few idle seconds. A process of its own holds them, so that they do not count as
 * our memory. */
static pid_t keep_cached(void)
{
    const pid_t pid = fork();
    must(pid < 0 ? -errno : 0, "fork");
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        nftw(dir, lock_in_memory, 16, FTW_PHYS);
        raise(SIGSTOP);
        _exit(0);
    }
    waitpid(pid, NULL, WUNTRACED);
    return pid;
}

static uint64_t bytes_from_disk(void)
{
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    return (uint64_t)usage.ru_inblock * 512;
}

static void measure_reads(const char *from, unsigned count)
{
    double reads[ROUNDS];
    const uint64_t before = bytes_from_disk();
    for (int i = 0; i < ROUNDS; i++)
        reads[i] = read_some(count);
    printf("%15s %6.0f reads/s from %s; the disk gave %llu bytes for each\n", "", median(reads, ROUNDS), from,
           (bytes_from_disk() - before) / ROUNDS / count + 0ull);
}

static int add_size(const char *path, const struct stat *st, int type, struct FTW *where)
{
    disk_bytes += (uint64_t)st->st_blocks * 512;
    index_bytes += strstr(path, "/index/") ? (uint64_t)st->st_size : 0;
    return 0;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *where)
{
    return remove(path);
}

static void measure(uint64_t count, uint64_t round_files)
{
    double stores[ROUNDS];
    struct rusage usage;
    (void)store_until(count - ROUNDS * round_files);
    for (int i = 0; i < ROUNDS; i++)
        stores[i] = store_until(stored + round_files);
    block_store_free(store);
    const uint64_t began_ns = clock_ns();
    open_store();
    const double open_ms = seconds_since(began_ns) * 1000;
    disk_bytes = index_bytes = 0;
    nftw(dir, add_size, 16, FTW_PHYS);
    printf("%9llu files: %6.0f stored/s, open %3.0f ms, disk %llu bytes a file (index %llu)\n", stored + 0ull,
           median(stores, ROUNDS), open_ms, disk_bytes / stored + 0ull, index_bytes / stored + 0ull);
    nftw(dir, uncache, 16, FTW_PHYS);
    measure_reads("the disk", DISK_READS);
    const pid_t keeper = keep_cached();
    measure_reads("the kernel's cache", READS);
    kill(keeper, SIGKILL);
    waitpid(keeper, NULL, 0);
    getrusage(RUSAGE_SELF, &usage);
    printf("%15s most RSS %ld MiB\n", "", usage.ru_maxrss >> 10);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    const uint64_t count = (argc > 1 ? strtoull(argv[1], NULL, 10) : 10) * 1000000;
    uint64_t freed;
    must(!count ? -EINVAL : mkdtemp(dir) ? 0 : -errno, "begin");
    must(block_store_format(dir, &identity), "format");
    open_store();
    measure(count / 10, count / 100);
    measure(count, count / 100);
    const uint64_t began_ns = clock_ns();
    must(block_store_evict(store, (disk_bytes - index_bytes) / 10, &freed), "evict");
    printf("evicting %llu MiB: %.1f s\n", (freed >> 20) + 0ull, seconds_since(began_ns));
    block_store_free(store);
    return nftw(dir, remove_entry, 16, FTW_DEPTH | FTW_PHYS) != 0;
}
