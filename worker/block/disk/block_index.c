/* SPDX-License-Identifier: Apache-2.0 */
/* The block store's index in RocksDB: batches, syncs, iterators, and reopening after the disk was full. */
#include "worker/block/disk/block_index.h"

#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <rocksdb/c.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/disk/disk_error.h"
#include "base/error.h"
#include "base/list.h"
#include "base/log.h"
#include "base/text.h"
#include "rocks/rocks_error.h"
#include "rocks/rocks_log.h"
#include "rocks/rocks_table.h"
#include "rocks/rocks_torn.h"
#include "worker/block/disk/block_io.h"

#define REOPEN_PAUSE_US 100000
#define TIGHT_BYTES     (64 << 20)  /* with less free space, a write of the index may soon fail */
#define PROBE_BYTES     (256 << 10) /* with less free space, no reopen of the database is tried */

struct block_index {
    char *path, *ballast_path;
    pthread_rwlock_t db_lock; /* each call of RocksDB holds this lock shared; reopen() takes it exclusively */
    rocksdb_t *db;            /* NULL: reopen() has failed with write_error */
    atomic_int stall;         /* the shortage (an error code) for which db refuses writes until reopened */
    atomic_bool waits_for_space;
    atomic_bool is_tight;      /* a write may find no space soon */
    uint64_t closed_sequence;  /* the database's last sequence number before it was closed */
    struct buf deferred;       /* rocksdb_writebatch_t *: written when the stall ends */
    pthread_mutex_t list_lock; /* guards iterators, while db_lock is shared */
    struct list iterators;
    rocksdb_options_t *options;
    rocksdb_cache_t *cache;
    rocksdb_readoptions_t *read, *read_memory;
    rocksdb_writeoptions_t *write;
    /* The first write error, kept for good: a RocksDB with assertions aborts when it syncs a log whose write has
     * failed. */
    atomic_int write_error;
    pthread_mutex_t sync_lock; /* held across a sync or a resume(); guards the fields below */
    uint64_t retry_ns;         /* resume() does nothing before this time */
    int sync_error;            /* the first sync error, kept because the kernel reports it only once */
    uint64_t synced;           /* changes up to this number are on disk */
};

struct block_iter {
    struct block_index *index;
    struct list link;
    rocksdb_iterator_t *it; /* NULL: reopen() has ended the iterator */
    rocksdb_readoptions_t *read;
    struct block_row_key prefix, key;
    struct block_row_key end; /* first key after the prefix; n 0: none. RocksDB points to it */
    bool started;
};

/* Converts an error text of RocksDB to a code, and frees the text. */
static int take_error(char *text, const char *what)
{
    int r = rocks_error(text);
    if (r == -EAGAIN)
        r = -CV_NOT_PREPARED;
    else if (r == -ENOSPC)
        r = -CV_NO_SPACE;
    else if (r == -CV_NOT_FORMATTED)
        r = -ENOENT;
    else if (r == -EINVAL || r == -ENOTSUP)
        r = -EIO;
    if (r != -CV_NOT_PREPARED)
        log_debug("block index: %s: %s", what, text);
    rocksdb_free(text);
    return r;
}

static void log_message(const char *line)
{
    log_debug("block index: %s", line);
}

/* Returns the options with a bloom filter for the memtable. Each new file looks up rows that do not exist. A bloom
 * filter saves those searches of the memtable. RocksDB's C API has no setter for it. */
static rocksdb_options_t *options_with_filter(void)
{
    rocksdb_options_t *base = rocksdb_options_create(), *o = rocksdb_options_create();
    char *error = NULL;
    rocksdb_get_options_from_string(base, "memtable_whole_key_filtering=true;memtable_prefix_bloom_size_ratio=0.02", o,
                                    &error);
    if (error)
        (void)take_error(error, "set a filter");
    rocksdb_options_destroy(base);
    return o;
}

static rocksdb_options_t *make_options(uint64_t cache_bytes, rocksdb_cache_t **ret_cache)
{
    rocksdb_options_t *o = options_with_filter();
    rocksdb_options_set_paranoid_checks(o, 1);
    /* Recover a prefix of the batches after a crash. index.mark shows whether that prefix has all synced batches. */
    rocksdb_options_set_wal_recovery_mode(o, 2);
    rocksdb_options_set_uint64add_merge_operator(o);
    /* The rows are mostly checksums, which do not compress. */
    rocksdb_options_set_compression(o, rocksdb_no_compression);
    rocksdb_options_set_write_buffer_size(o, bound(block_index_memtable_bytes));
    rocksdb_options_set_max_write_buffer_number(o, 3);
    rocksdb_options_set_max_total_wal_size(o, 64 << 20);
    /* Batches are tiny: one thread inserts those of all writers faster than they can spin for each other. */
    rocksdb_options_set_allow_concurrent_memtable_write(o, 0);
    rocksdb_options_set_enable_write_thread_adaptive_yield(o, 0);
    rocksdb_options_set_max_background_jobs(o, 2);
    /* Keep all tables open. A non-blocking get returns empty rows from a closed table (RocksDB issue 12443). */
    rocksdb_options_set_max_open_files(o, -1);
    rocksdb_options_set_skip_stats_update_on_db_open(o, 1);
    rocks_log_set(o, log_message);

    *ret_cache = rocks_cache_new(cache_bytes);
    rocks_table_set(o, *ret_cache);
    return o;
}

static int open_db(struct block_index *x, enum block_index_mode mode)
{
    char *error = NULL;
    if (mode == BLOCK_INDEX_READ_ONLY)
        x->db = rocksdb_open_for_read_only(x->options, x->path, 0, &error);
    else
        do
            x->db = rocksdb_open(x->options, x->path, &error);
        while (rocks_torn_remove(x->path, &error));
    return error ? take_error(error, "open") : 0;
}

static bool is_lack_of_space(int r)
{
    return r == -CV_NO_SPACE || r == -EDQUOT;
}

static bool is_lack(int r)
{
    return is_lack_of_space(r) || disk_error_is_shortage(r);
}

/* Open the database. RocksDB must write in order to open; if the disk refuses that, open it read-only. */
static int open_or_stall(struct block_index *x)
{
    int r = open_db(x, BLOCK_INDEX_OPEN);
    if (is_lack_of_space(r)) {
        (void)unlink(x->ballast_path);
        rocks_torn_trim_logs(x->path);
        r = open_db(x, BLOCK_INDEX_OPEN);
    }
    if (r < 0 && !(is_lack_of_space(r) && open_db(x, BLOCK_INDEX_READ_ONLY) == 0))
        return r;
    x->stall = r;
    return 0;
}

int block_index_open(const char *path, enum block_index_mode mode, uint64_t cache_bytes, struct block_index **ret)
{
    int r = mode == BLOCK_INDEX_OPEN ? rocks_torn_mark_gaps(path) : 0;
    if (r < 0)
        return r == -ENOSPC ? -CV_NO_SPACE : r;
    struct block_index *x cleanup(block_index_free_p) = block_io_alloc(sizeof(*x));
    if (!x)
        return -ENOMEM;
    x->options = make_options(cache_bytes, &x->cache);
    x->read = rocks_read_options_new(ROCKS_ALL);
    x->read_memory = rocks_read_options_new(ROCKS_MEMORY);
    x->write = rocksdb_writeoptions_create();
    pthread_mutex_init(&x->sync_lock, NULL);
    pthread_mutex_init(&x->list_lock, NULL);
    x->db_lock = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
    list_init(&x->iterators);
    x->path = strdup(path);
    if (asprintf(&x->ballast_path, "%s/ballast", path) < 0)
        x->ballast_path = NULL;
    if (!x->path || !x->ballast_path)
        return -ENOMEM;
    if (mode == BLOCK_INDEX_CREATE) {
        rocksdb_options_set_create_if_missing(x->options, 1);
        rocksdb_options_set_error_if_exists(x->options, 1);
        /* Formatting writes few rows, so keep the log small. With one column family, this option limits only what
         * RocksDB preallocates for its log. */
        rocksdb_options_set_max_total_wal_size(x->options, 1 << 20);
    }
    r = mode == BLOCK_INDEX_OPEN ? open_or_stall(x) : open_db(x, mode);
    if (x->stall)
        log_warn(x->stall, "write the index '%s', retrying", path);
    if (r == 0)
        *ret = take(x);
    return r;
}

static int allocate_ballast(struct block_index *x, uint64_t bytes)
{
    int fd cleanup(closep) = open(x->ballast_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    return fd < 0 || fallocate(fd, 0, 0, (off_t)bytes) < 0 ? -errno : 0;
}

static int write_deferred(struct block_index *x)
{
    rocksdb_writebatch_t **batches = (void *)x->deferred.p;
    for (size_t i = 0; i < x->deferred.n / sizeof(*batches); i++) {
        char *error = NULL;
        if (!batches[i])
            continue;
        rocksdb_write(x->db, x->write, batches[i], &error);
        if (error)
            return take_error(error, "write");
        rocksdb_writebatch_destroy(take(batches[i]));
    }
    return 0;
}

/* Close and reopen the database. The log has every batch that RocksDB has accepted, and no other. An unchanged sequence
 * number confirms that; otherwise the database stays closed. sync_lock held. */
static void reopen(struct block_index *x)
{
    pthread_rwlock_wrlock(&x->db_lock);
    const int stall = x->stall;
    list_for_each (e, &x->iterators) {
        struct block_iter *i = list_entry(e, struct block_iter, link);
        if (i->it)
            rocksdb_iter_destroy(take(i->it));
    }
    x->closed_sequence = rocksdb_get_latest_sequence_number(x->db);
    rocksdb_close(take(x->db));
    int r;
    while (disk_error_is_shortage(r = open_or_stall(x)))
        usleep(REOPEN_PAUSE_US);
    if (r == 0 && rocksdb_get_latest_sequence_number(x->db) != x->closed_sequence) {
        rocksdb_close(take(x->db));
        r = stall;
    }
    if (r == 0 && !x->stall && is_lack(r = write_deferred(x))) {
        x->stall = r;
        r = 0;
    }
    x->write_error = x->write_error ?: r;
    if (r < 0)
        x->stall = 0;
    pthread_rwlock_unlock(&x->db_lock);
}

/* Try once to reopen a database that refuses writes after a shortage. Readers wait during an open, so the attempts take
 * at most a fifth of the time. sync_lock held. */
static void resume(struct block_index *x)
{
    const uint64_t begin_ns = clock_ns();
    if (!x->stall || x->write_error || x->sync_error || begin_ns < x->retry_ns)
        return;
    x->is_tight = true;
    (void)unlink(x->ballast_path);
    const int r = allocate_ballast(x, PROBE_BYTES);
    (void)unlink(x->ballast_path);
    if (r != -ENOSPC && !is_lack(r))
        reopen(x);
    x->retry_ns = begin_ns + 5 * (clock_ns() - begin_ns);
    if (!x->stall)
        log_info("the index '%s' accepts writes again", x->path);
}

/* Wait until the database accepts writes again, because callers cannot undo the changes of a batch. A lack of space is
 * waited for only with waits_for_space. sync_lock held. */
static int await_writable(struct block_index *x)
{
    for (;; usleep(REOPEN_PAUSE_US)) {
        resume(x);
        const int stall = x->stall, r = x->write_error ?: x->sync_error;
        if (r < 0 || !stall || (is_lack_of_space(stall) && !x->waits_for_space))
            return r ?: stall;
    }
}

bool block_index_is_full(struct block_index *x)
{
    return is_lack_of_space(x->stall);
}

void block_index_wait_for_space(struct block_index *x, bool waits)
{
    x->waits_for_space = waits;
}

static bool has_size(const char *path, uint64_t bytes)
{
    struct stat st;
    return stat(path, &st) == 0 && (uint64_t)st.st_size >= bytes;
}

int block_index_keep_space(struct block_index *x, uint64_t ballast_bytes, uint64_t free_bytes)
{
    x->is_tight = free_bytes < TIGHT_BYTES || x->stall;
    /* If sync_lock is taken, a writer is already trying to reopen the database. */
    if (x->stall && pthread_mutex_trylock(&x->sync_lock) == 0) {
        resume(x);
        pthread_mutex_unlock(&x->sync_lock);
    }
    if (x->write_error || block_index_is_full(x))
        return x->write_error;
    if (!ballast_bytes || has_size(x->ballast_path, ballast_bytes))
        return 1;
    if (free_bytes < 2 * ballast_bytes)
        return 0;
    (void)allocate_ballast(x, ballast_bytes); /* some file systems cannot allocate space ahead */
    return 1;
}

static void unlock_p(pthread_rwlock_t **lock)
{
    pthread_rwlock_unlock(*lock);
}

/* These macros hold db_lock until the end of the scope. */
#define UNLOCK_DB_AT_END(x) __attribute__((unused)) pthread_rwlock_t *held cleanup(unlock_p) = &(x)->db_lock
#define SHARE_DB(x)                                                                                                    \
    pthread_rwlock_rdlock(&(x)->db_lock);                                                                              \
    UNLOCK_DB_AT_END(x)

int block_index_repair(const char *path)
{
    rocksdb_cache_t *cache;
    rocksdb_options_t *o = make_options(8 << 20, &cache);
    char *error = NULL;
    rocksdb_repair_db(o, path, &error);
    rocksdb_options_destroy(o);
    rocksdb_cache_destroy(cache);
    return error ? take_error(error, "repair") : 0;
}

struct block_index *block_index_free(struct block_index *x)
{
    if (!x)
        return NULL;
    if (x->db)
        rocksdb_close(x->db);
    rocksdb_readoptions_destroy(x->read);
    rocksdb_readoptions_destroy(x->read_memory);
    rocksdb_writeoptions_destroy(x->write);
    pthread_mutex_destroy(&x->sync_lock);
    pthread_mutex_destroy(&x->list_lock);
    pthread_rwlock_destroy(&x->db_lock);
    rocksdb_options_destroy(x->options);
    rocksdb_cache_destroy(x->cache);
    rocksdb_writebatch_t **batches = (void *)x->deferred.p;
    for (size_t i = 0; i < x->deferred.n / sizeof(*batches); i++)
        if (batches[i])
            rocksdb_writebatch_destroy(batches[i]);
    buf_fini(&x->deferred);
    free(x->path);
    free(x->ballast_path);
    free(x);
    return NULL;
}

static int read_sum(const struct block_row_key *key, const void *p, size_t size, void *sum, size_t n)
{
    if (size != n)
        return -CV_BAD_FORMAT;
    *(uint64_t *)sum = get_le64(p);
    return 0;
}

static int get(struct block_index *x, const struct block_row_key *key, bool must_not_block,
               typeof(block_row_read) *decode, void *out, size_t n)
{
    int r = must_not_block ? 0 : block_io_check(BLOCK_IO_INDEX_READ);
    if (r < 0)
        return r;
    if ((must_not_block ? pthread_rwlock_tryrdlock(&x->db_lock) : pthread_rwlock_rdlock(&x->db_lock)) != 0)
        return -CV_NOT_PREPARED;
    UNLOCK_DB_AT_END(x);
    if (!x->db)
        return -CV_STOPPING;
    char *error = NULL;
    rocksdb_pinnableslice_t *v =
        rocksdb_get_pinned(x->db, must_not_block ? x->read_memory : x->read, (const char *)key->p, key->n, &error);
    if (error)
        return take_error(error, "get");
    if (!v)
        return -ENOENT;
    size_t size;
    const char *p = rocksdb_pinnableslice_value(v, &size);
    r = decode(key, p, size, out, n);
    rocksdb_pinnableslice_destroy(v);
    return r;
}

int block_index_get(struct block_index *x, const struct block_row_key *key, bool must_not_block, void *row, size_t n)
{
    return get(x, key, must_not_block, block_row_read, row, n);
}

int block_index_get_sum(struct block_index *x, const struct block_row_key *key, uint64_t *ret)
{
    const int r = get(x, key, false, read_sum, ret, sizeof(*ret));
    if (r == -ENOENT)
        *ret = 0;
    return r == -ENOENT ? 0 : r;
}

static rocksdb_writebatch_t *rocks_batch(const struct block_batch *b)
{
    return (rocksdb_writebatch_t *)(uintptr_t)b;
}

struct block_batch *block_batch_new(void)
{
    if (block_io_check(BLOCK_IO_ALLOC))
        return NULL;
    return (struct block_batch *)rocksdb_writebatch_create();
}

struct block_batch *block_batch_free(struct block_batch *b)
{
    if (b)
        rocksdb_writebatch_destroy(rocks_batch(b));
    return NULL;
}

void block_batch_put(struct block_batch *b, const struct block_row_key *key, void *row, size_t n)
{
    block_row_finish(key, row, n);
    rocksdb_writebatch_put(rocks_batch(b), (const char *)key->p, key->n, row, n);
}

void block_batch_delete(struct block_batch *b, const struct block_row_key *key)
{
    rocksdb_writebatch_delete(rocks_batch(b), (const char *)key->p, key->n);
}

void block_batch_add(struct block_batch *b, const struct block_row_key *key, int64_t delta)
{
    if (delta == 0)
        return;
    char v[8];
    put_le64(v, (uint64_t)delta); /* the sum wraps, so adding a negative number subtracts */
    rocksdb_writebatch_merge(rocks_batch(b), (const char *)key->p, key->n, v, sizeof(v));
}

int block_batch_count(const struct block_batch *b)
{
    return rocksdb_writebatch_count(rocks_batch(b));
}

void block_batch_clear(struct block_batch *b)
{
    rocksdb_writebatch_clear(rocks_batch(b));
}

/* Sync the index's write-ahead log. One sync serves all threads that waited for it. Unlike a write with RocksDB's sync
 * option, it holds up no other write while the disk has space. */
static int sync_log(struct block_index *x)
{
    uint64_t wanted = block_index_sequence(x);
    char *error = NULL;
    pthread_mutex_lock(&x->sync_lock);
    while (x->synced < wanted && !x->sync_error) {
        x->sync_error = await_writable(x);
        const uint64_t sequence = block_index_sequence(x);
        if (x->is_tight) /* no write may fail between our check of write_error or stall and the sync */
            pthread_rwlock_wrlock(&x->db_lock);
        else
            pthread_rwlock_rdlock(&x->db_lock);
        UNLOCK_DB_AT_END(x);
        if (x->sync_error || x->write_error || x->stall)
            continue;
        rocksdb_flush_wal(x->db, 1, &error);
        x->sync_error = error ? take_error(error, "sync") : 0;
        x->synced = sequence;
    }
    int r = x->sync_error;
    pthread_mutex_unlock(&x->sync_lock);
    return r;
}

static int write_once(struct block_index *x, struct block_batch *b)
{
    SHARE_DB(x);
    char *error = NULL;
    int r = x->write_error ?: x->stall;
    if (r < 0)
        return r;
    rocksdb_write(x->db, x->write, rocks_batch(b), &error);
    r = error ? take_error(error, "write") : 0;
    if (is_lack(r) && atomic_exchange(&x->stall, r) == 0)
        log_warn(r, "write the index '%s', retrying", x->path);
    else if (r < 0 && !is_lack(r) && r != -CV_BAD_CHECKSUM) /* a damaged table leaves the log intact */
        x->write_error = r;
    return r;
}

int block_index_write(struct block_index *x, struct block_batch *b, bool sync)
{
    int r = block_io_check(BLOCK_IO_INDEX_WRITE);
    if (r < 0)
        return r;
    if (sync) {
        r = block_io_check(BLOCK_IO_INDEX_SYNC);
        if (r < 0)
            return r;
        sync = r != BLOCK_IO_SKIP;
    }
    while (is_lack(r = write_once(x, b))) {
        pthread_mutex_lock(&x->sync_lock);
        r = await_writable(x);
        pthread_mutex_unlock(&x->sync_lock);
        if (r < 0)
            break;
    }
    return r == 0 && sync ? sync_log(x) : r;
}

int block_index_defer(struct block_index *x, struct block_batch *b)
{
    assert(x->stall);
    size_t n;
    const char *rows = rocksdb_writebatch_data(rocks_batch(b), &n);
    rocksdb_writebatch_t *copy = rocksdb_writebatch_create_from(rows, n);
    const int r = buf_append(&x->deferred, &copy, sizeof(copy));
    if (r < 0)
        rocksdb_writebatch_destroy(copy);
    return r;
}

int block_index_sync(struct block_index *x)
{
    int r = block_io_check(BLOCK_IO_INDEX_SYNC);
    if (r)
        return r == BLOCK_IO_SKIP ? 0 : r;
    return sync_log(x);
}

uint64_t block_index_sequence(struct block_index *x)
{
    SHARE_DB(x);
    return x->db ? rocksdb_get_latest_sequence_number(x->db) : x->closed_sequence;
}

/* Returns the first key after all keys with this prefix. Without that bound, an iterator whose rows are all deleted
 * would scan every later tombstone and merge sums in vain. Each removal of a file would then be slower than the
 * last. */
static struct block_row_key prefix_end(const struct block_row_key *prefix)
{
    struct block_row_key end = *prefix;
    while (end.n && end.p[end.n - 1] == 0xff)
        end.n--;
    if (end.n)
        end.p[end.n - 1]++;
    return end;
}

int block_iter_new(struct block_index *x, const struct block_row_key *prefix, const struct block_row_key *from,
                   struct block_iter **ret)
{
    int r = block_io_check(BLOCK_IO_INDEX_READ);
    if (r < 0)
        return r;
    struct block_iter *i = block_io_alloc(sizeof(*i));
    if (!i)
        return -ENOMEM;
    i->prefix = *prefix;
    i->end = prefix_end(prefix);
    i->read = rocks_read_options_new(ROCKS_ALL);
    if (i->end.n)
        rocksdb_readoptions_set_iterate_upper_bound(i->read, (const char *)i->end.p, i->end.n);
    i->index = x;
    SHARE_DB(x);
    pthread_mutex_lock(&x->list_lock);
    list_push_back(&x->iterators, &i->link);
    pthread_mutex_unlock(&x->list_lock);
    const struct block_row_key *start = from ? from : prefix;
    i->it = x->db ? rocksdb_create_iterator(x->db, i->read) : NULL;
    if (i->it)
        rocksdb_iter_seek(i->it, (const char *)start->p, start->n);
    *ret = i;
    return 0;
}

struct block_iter *block_iter_free(struct block_iter *i)
{
    if (i) {
        SHARE_DB(i->index);
        pthread_mutex_lock(&i->index->list_lock);
        list_remove(&i->link);
        pthread_mutex_unlock(&i->index->list_lock);
        if (i->it)
            rocksdb_iter_destroy(i->it);
        rocksdb_readoptions_destroy(i->read);
        free(i);
    }
    return NULL;
}

int block_iter_next(struct block_iter *i, struct block_row_key *ret_key)
{
    SHARE_DB(i->index);
    if (!i->it)
        return i->index->db ? -CV_BUSY : -CV_STOPPING;
    if (i->started)
        rocksdb_iter_next(i->it);
    i->started = true;
    if (!rocksdb_iter_valid(i->it)) {
        char *error = NULL;
        rocksdb_iter_get_error(i->it, &error);
        return error ? take_error(error, "iterate") : 0;
    }
    size_t n;
    const char *p = rocksdb_iter_key(i->it, &n);
    if (n < i->prefix.n || memcmp(p, i->prefix.p, i->prefix.n) != 0)
        return 0;
    if (n > BLOCK_ROW_KEY_MAX)
        return -CV_BAD_FORMAT;
    i->key.n = (uint8_t)n;
    memcpy(i->key.p, p, n);
    *ret_key = i->key;
    return 1;
}

int block_iter_row(struct block_iter *i, void *row, size_t n)
{
    SHARE_DB(i->index);
    if (!i->it)
        return -CV_BUSY;
    size_t size;
    const char *p = rocksdb_iter_value(i->it, &size);
    return block_row_read(&i->key, p, size, row, n);
}
