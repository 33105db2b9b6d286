/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/support/tools/floor_bucket.h"

#include <err.h>
#include <fcntl.h>
#include <isa-l/crc.h>
#include <netinet/tcp.h>
#include <openssl/evp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/sendfile.h>

#include "base/cleanup.h"
#include "base/hash.h"
#include "base/thread.h"
#include "base/thread_pool.h"
#include "ufs/s3/s3_sign.h"

#define MIB         (UINT64_C(1) << 20)
#define PIECE_BYTES (MIB / 4)
#define RANGE_BYTES (4 * MIB)
#define PART_BYTES  (16 * MIB) /* as ours, so the price is the same */
#define LINE_BYTES  256

enum { RANGE_THREADS = 48, LOAD_THREADS = 256, PART_THREADS = 32 };

/* A range, a small object or a part. */
struct transfer {
    struct thread_task task;
    char path[LINE_BYTES], header[LINE_BYTES], etag[LINE_BYTES];
    uint64_t at, n; /* in the cache file */
    uint32_t crc;
    _Atomic bool is_sent;
    sem_t done;
};

static struct sockaddr_in address;
static uint64_t object_count, object_bytes;
static struct transfer *transfers;
static struct thread_pool pool;
static int cache_fd;
static char *mapped, upload_id[LINE_BYTES];
static _Thread_local FILE *connection;

void floor_bucket_init(const struct sockaddr_in *server, uint64_t files, uint64_t file_bytes)
{
    address = *server;
    object_count = files;
    object_bytes = file_bytes;
    transfers = calloc(files * (file_bytes / RANGE_BYTES + 1), sizeof(*transfers));
    cache_fd = open("floor.cache", O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    mapped = mmap(NULL, files * file_bytes, PROT_READ, MAP_SHARED, cache_fd, 0);
    if (!transfers || mapped == MAP_FAILED)
        err(1, "floor.cache");
}

static void start_pool(unsigned threads)
{
    if (thread_pool_init(&pool, "floor", threads, 0) < 0)
        errx(1, "cannot start a thread");
}

/* ---- HTTP ---- */

/* Returns the socket, for the body. */
static int send_head(const char *method, const char *path, const char *query, const char *header, uint64_t body_bytes)
{
    const struct s3_credentials keys = {getenv("AWS_ACCESS_KEY_ID") ?: "", getenv("AWS_SECRET_ACCESS_KEY") ?: "", "",
                                        "us-east-1"};
    const struct s3_to_sign q = {method,  "localhost",  path,      query, "UNSIGNED-PAYLOAD",
                                 &header, *header != 0, time(NULL)};
    char authorization[S3_AUTHORIZATION_MAX], date[17];
    const int fd = connection ? fileno(connection) : socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (!connection &&
        (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0 ||
         connect(fd, (const struct sockaddr *)&address, sizeof(address)) < 0 || !(connection = fdopen(fd, "r"))))
        err(1, "connect");
    s3_sign(&keys, &q, authorization, date);
    dprintf(fd,
            "%s %s%s%s HTTP/1.1\r\nHost: %s\r\nAuthorization: %s\r\nx-amz-date: %s\r\nx-amz-content-sha256: %s\r\n"
            "Content-Length: %llu\r\n%s%s\r\n",
            method, path, *query ? "?" : "", query, q.host, authorization, date, q.payload_hash,
            (unsigned long long)body_bytes, header, *header ? "\r\n" : "");
    return fd;
}

/* Returns the length of the body. */
static uint64_t receive_head(char etag[LINE_BYTES])
{
    char line[LINE_BYTES] = "";
    uint64_t length = 0;
    if (!fgets(line, sizeof(line), connection) || strncmp(line, "HTTP/1.1 20", 11) != 0)
        errx(1, "the bucket responds with '%s'", line);
    while (fgets(line, sizeof(line), connection) && *line != '\r')
        if (strncasecmp(line, "content-length:", 15) == 0)
            length = strtoull(line + 15, NULL, 10);
        else if (strncasecmp(line, "etag:", 5) == 0)
            sscanf(line + 5, "%255s", etag);
    return length;
}

static char *receive_text(void)
{
    char etag[LINE_BYTES];
    const uint64_t n = receive_head(etag);
    char *text = calloc(1, n + 1);
    if (!text || fread(text, 1, n, connection) != n)
        errx(1, "a response ends early");
    return text;
}

/* ---- fetching ---- */

static void fetch(struct thread_task *task)
{
    struct transfer *t = container_of(task, struct transfer, task);
    char piece[PIECE_BYTES];
    send_head("GET", t->path, "", t->header, 0);
    if (receive_head(t->etag) != t->n)
        errx(1, "%s has another size", t->path);
    for (uint64_t at = 0, n; (n = min(t->n - at, PIECE_BYTES)); at += n) {
        if (fread(piece, 1, n, connection) != n || pwrite(cache_fd, piece, n, (off_t)(t->at + at)) != (ssize_t)n)
            err(1, "fetch %s", t->path);
        t->crc = crc32c(t->crc, piece, n);
    }
    sem_post(&t->done);
}

static void start_transfer(struct transfer *t, uint64_t at, uint64_t n, void (*run)(struct thread_task *))
{
    t->at = at;
    t->n = n;
    sem_init(&t->done, 0, 0);
    thread_pool_post(&pool, &t->task, run);
}

static void await(struct transfer *t)
{
    thread_sem_wait(&t->done, UINT64_MAX);
    sem_post(&t->done);
}

static void fetch_all_ranges(void)
{
    struct transfer *t = transfers;
    start_pool(RANGE_THREADS);
    for (unsigned long long at = 0, n; (n = min(object_bytes - at, RANGE_BYTES)); at += n)
        for (unsigned number = 0; number < object_count; number++, t++) {
            snprintf(t->path, sizeof(t->path), "/bucket/set/d0000/f%06u", number);
            snprintf(t->header, sizeof(t->header), "range: bytes=%llu-%llu", at, at + n - 1);
            start_transfer(t, number * object_bytes + at, n, fetch);
        }
}

void *floor_bucket_read(uint64_t number, uint64_t offset, uint64_t n)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, fetch_all_ranges);
    for (uint64_t range = offset / RANGE_BYTES; range * RANGE_BYTES < offset + n; range++)
        await(&transfers[range * object_count + number]);
    return mapped + number * object_bytes + offset;
}

void floor_bucket_load(void)
{
    char key[LINE_BYTES / 2] = "";
    start_pool(LOAD_THREADS);
    for (uint64_t count = 0; count < object_count;) {
        struct buf query cleanup(buf_fini) = {};
        if (buf_printf(&query, "list-type=2&start-after=") < 0 || url_encode(text_of(key), false, &query) < 0)
            errx(1, "no memory");
        send_head("GET", "/bucket", (char *)query.p, "", 0);
        char *page cleanup(freep) = receive_text();
        const char *p = strstr(page, "<Key>");
        if (!p)
            errx(1, "the bucket has too few objects");
        for (; p && count < object_count; p = strstr(p + 1, "<Key>"), count++) {
            snprintf(key, sizeof(key), "%.*s", (int)strcspn(p + 5, "<"), p + 5);
            snprintf(transfers[count].path, LINE_BYTES, "/bucket/%s", key);
            start_transfer(&transfers[count], count * object_bytes, object_bytes, fetch);
        }
    }
    thread_pool_fini(&pool);
}

/* ---- a reader's own requests ---- */

static struct {
    struct transfer **by_key;
    _Atomic uint64_t next_read, next_prefetch;
} replay;

static void read_requests(void)
{
    FILE *lines = fopen("floor.requests", "re");
    char key[LINE_BYTES / 2];
    for (unsigned long long i = 0, offset, n; i < object_count; i++) {
        struct transfer *t = &transfers[i];
        if (!lines || fscanf(lines, "%127s %llu %llu", key, &offset, &n) != 3 || n > object_bytes)
            errx(1, "floor.requests lacks request %llu", i + 1);
        snprintf(t->path, sizeof(t->path), "/bucket/%s", key);
        snprintf(t->header, sizeof(t->header), "range: bytes=%llu-%llu", offset, offset + n - 1);
        t->at = i * object_bytes;
        t->n = n;
        sem_init(&t->done, 0, 0);
    }
    fclose(lines);
}

static int compare_keys(const void *a, const void *b)
{
    return strcmp((*(struct transfer *const *)a)->path, (*(struct transfer *const *)b)->path);
}

static void prepare_prefetches(void)
{
    read_requests();
    start_pool(LOAD_THREADS);
    if (!(replay.by_key = calloc(object_count, sizeof(struct transfer *))))
        errx(1, "no memory");
    for (uint64_t i = 0; i < object_count; i++)
        replay.by_key[i] = &transfers[i];
    qsort(replay.by_key, object_count, sizeof(struct transfer *), compare_keys);
}

static void prefetch_one(void)
{
    for (uint64_t i; (i = replay.next_prefetch++) < object_count;)
        if (!atomic_exchange(&replay.by_key[i]->is_sent, true))
            return thread_pool_post(&pool, &replay.by_key[i]->task, fetch);
}

void *floor_bucket_read_small(uint64_t number, uint64_t offset, uint64_t n)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, prepare_prefetches);
    struct transfer *t = &transfers[number];
    if (offset == 0) {
        const bool was_sent = atomic_exchange(&t->is_sent, true);
        prefetch_one();
        if (was_sent)
            prefetch_one();
        else
            fetch(&t->task);
    }
    await(t);
    return mapped + t->at + offset;
}

static void *fetch_in_turn(void *arg)
{
    for (uint64_t i; (i = replay.next_read++) < object_count;)
        fetch(&transfers[i].task);
    return NULL;
}

void floor_bucket_replay(unsigned threads)
{
    read_requests();
    thread_run_parallel("reader", threads, fetch_in_turn, NULL);
}

/* ---- saving ---- */

static void begin_upload(void)
{
    send_head("POST", "/bucket/f0", "uploads=", "", 0);
    char *text cleanup(freep) = receive_text();
    if (sscanf(strstr(text, "<UploadId>") ?: "", "<UploadId>%255[^<]", upload_id) != 1)
        errx(1, "no upload id in '%s'", text);
}

static void send_part(struct thread_task *task)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct transfer *t = container_of(task, struct transfer, task);
    const uint32_t crc = htonl(t->crc);
    char query[2 * LINE_BYTES];
    pthread_once(&once, begin_upload);
    snprintf(query, sizeof(query), "partNumber=%td&uploadId=%s", t - transfers + 1, upload_id);
    EVP_EncodeBlock((uint8_t *)stpcpy(t->header, "x-amz-checksum-crc32: "), (const uint8_t *)&crc, sizeof(crc));
    const int fd = send_head("PUT", "/bucket/f0", query, t->header, t->n);
    for (off_t at = (off_t)t->at, end = at + (off_t)t->n; at < end;)
        if (sendfile(fd, cache_fd, &at, (size_t)(end - at)) <= 0)
            err(1, "send a part");
    receive_head(t->etag);
}

static void complete_upload(unsigned parts)
{
    struct buf body cleanup(buf_fini) = {};
    char query[2 * LINE_BYTES];
    buf_printf(&body, "<CompleteMultipartUpload>");
    for (unsigned i = 0; i < parts; i++)
        buf_printf(&body, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>", i + 1, transfers[i].etag);
    buf_printf(&body, "</CompleteMultipartUpload>");
    snprintf(query, sizeof(query), "uploadId=%s", upload_id);
    dprintf(send_head("POST", "/bucket/f0", query, "", body.n), "%.*s", (int)body.n, (char *)body.p);
    free(receive_text());
}

void floor_bucket_write(uint64_t offset, const void *p, uint32_t n)
{
    if (offset == 0)
        start_pool(PART_THREADS);
    if (offset + n > object_bytes || pwrite(cache_fd, p, n, (off_t)offset) != (ssize_t)n)
        err(1, "write");
    for (uint64_t at = offset, step; (step = min(offset + n - at, PART_BYTES - at % PART_BYTES)); at += step) {
        struct transfer *t = &transfers[at / PART_BYTES];
        t->crc = crc32_gzip_refl(t->crc, (const uint8_t *)p + (at - offset), step);
        t->n += step;
        if (t->n < PART_BYTES && at + step < object_bytes)
            continue;
        start_transfer(t, at - at % PART_BYTES, t->n, send_part);
        (void)sync_file_range(cache_fd, (off_t)t->at, (off_t)t->n, SYNC_FILE_RANGE_WRITE);
    }
}

void floor_bucket_sync(void)
{
    if (fdatasync(cache_fd) < 0)
        err(1, "fdatasync");
}

void floor_bucket_complete(void)
{
    thread_pool_fini(&pool);
    complete_upload((unsigned)((object_bytes + PART_BYTES - 1) / PART_BYTES));
}
