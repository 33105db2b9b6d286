/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the earlier frames of cv top in memory, and reads and writes recordings (top_history.h). */
#include "cli/top/top_history.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <zstd.h>

#include "base/array.h"
#include "base/bound.h"
#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/data/search.h"

#define FAMILY          "curvine top "
#define MAGIC           FAMILY "1\n"
#define HEAD_BYTES      12
#define FRAME_BYTES_MAX (32u << 20)

void top_history_fini(struct top_history *h)
{
    for (uint32_t i = 0; i < h->count; i++)
        free(h->entries[i].p);
    free(h->entries);
    closep(&h->fd);
    ZSTD_freeCCtx(h->packer);
    *h = TOP_HISTORY_NONE;
}

static int append(struct top_history *h, struct top_entry e)
{
    if (array_reserve(&h->entries, &h->capacity, h->count + 1, 64) < 0)
        return -ENOMEM;
    h->entries[h->count++] = e;
    return 0;
}

static void forget(struct top_history *h, uint32_t index)
{
    h->bytes -= h->entries[index].bytes;
    free(h->entries[index].p);
    memmove(&h->entries[index], &h->entries[index + 1], (--h->count - index) * sizeof(*h->entries));
}

/* Chooses the frame to drop when the history exceeds its size limit: the one whose removal leaves the smallest gap in
 * time. So the history of a large cluster still covers ten minutes, at longer intervals. */
static uint32_t frame_to_drop(const struct top_history *h)
{
    const struct top_entry *e = h->entries;
    uint32_t best = 1;
    for (uint32_t i = 2; i + 1 < h->count; i++)
        if (e[i + 1].at_ms - e[i - 1].at_ms < e[best + 1].at_ms - e[best - 1].at_ms)
            best = i;
    return best;
}

int top_history_add(struct top_history *h, uint64_t at_ms, struct text frame)
{
    size_t capacity = ZSTD_compressBound(frame.n);
    uint8_t *packed cleanup(freep) = malloc(capacity);
    if (!packed || (!h->packer && !(h->packer = ZSTD_createCCtx())))
        return -ENOMEM;
    ZSTD_CCtx_setParameter(h->packer, ZSTD_c_compressionLevel, 1);
    ZSTD_CCtx_setParameter(h->packer, ZSTD_c_checksumFlag, 1);
    size_t n = ZSTD_compress2(h->packer, packed, capacity, frame.p, frame.n);
    uint8_t *p = ZSTD_isError(n) ? NULL : malloc(n);
    if (!p || append(h, (struct top_entry){.at_ms = at_ms, .bytes = (uint32_t)n, .p = memcpy(p, packed, n)}) < 0) {
        free(p);
        return -ENOMEM;
    }
    h->bytes += n;
    while (h->count > 1 && at_ms - h->entries[1].at_ms >= TOP_HISTORY_MS)
        forget(h, 0);
    while (h->count > 2 && h->bytes > bound(dash_history_bytes))
        forget(h, frame_to_drop(h));
    return 0;
}

uint32_t top_history_find(const struct top_history *h, uint64_t at_ms)
{
    uint32_t later = search_first(i, h->count, h->entries[i].at_ms > at_ms);
    return later ? later - 1 : 0;
}

int top_history_load(const struct top_history *h, uint32_t index, struct buf *frame)
{
    const struct top_entry *e = &h->entries[index];
    uint8_t *from_file cleanup(freep) = e->p ? NULL : malloc(e->bytes);
    const uint8_t *packed = e->p ? e->p : from_file;
    if (!packed)
        return -ENOMEM;
    if (from_file && pread(h->fd, from_file, e->bytes, (off_t)e->offset) != (ssize_t)e->bytes)
        return -CV_BAD_CHECKSUM;
    unsigned long long n = ZSTD_getFrameContentSize(packed, e->bytes);
    if (n > FRAME_BYTES_MAX)
        return -CV_BAD_CHECKSUM;
    uint8_t *p cleanup(freep) = malloc(n + 1);
    if (!p)
        return -ENOMEM;
    if (ZSTD_decompress(p, n, packed, e->bytes) != n)
        return -CV_BAD_CHECKSUM;
    buf_fini(frame);
    *frame = (struct buf){take(p), n, n + 1};
    return 0;
}

/* ---- recordings ------------------------------------------------------------------------------------------------- */

static int find_entries(struct top_history *h, uint64_t size)
{
    uint8_t head[HEAD_BYTES];
    for (uint64_t at = strlen(MAGIC); pread(h->fd, head, sizeof(head), (off_t)at) == sizeof(head);) {
        const struct top_entry e = {.at_ms = get_le64(head), .offset = at + HEAD_BYTES, .bytes = get_le32(head + 8)};
        at = e.offset + e.bytes;
        if (at > size || !e.bytes || e.bytes > FRAME_BYTES_MAX ||
            (h->count && e.at_ms <= h->entries[h->count - 1].at_ms))
            break;
        if (append(h, e) < 0)
            return -ENOMEM;
    }
    return h->count ? 0 : -ENODATA;
}

int top_history_open(struct top_history *h, const char *path)
{
    char magic[sizeof(MAGIC)] = "";
    struct stat st;
    h->fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (h->fd < 0 || fstat(h->fd, &st) < 0 || pread(h->fd, magic, strlen(MAGIC), 0) < 0)
        return -errno;
    if (strcmp(magic, MAGIC) == 0)
        return find_entries(h, (uint64_t)st.st_size);
    return strncmp(magic, FAMILY, strlen(FAMILY)) == 0 && magic[strlen(FAMILY)] > '1' ? -CV_FORMAT_TOO_NEW : -EILSEQ;
}

static int write_all(int fd, const void *bytes, size_t n)
{
    for (size_t done = 0; done < n;) {
        ssize_t written = write(fd, (const char *)bytes + done, n - done);
        if (written < 0 && errno != EINTR)
            return -errno;
        done += (size_t)max(written, (ssize_t)0);
    }
    return 0;
}

int top_history_write(const struct top_history *h, uint32_t index, int fd)
{
    const struct top_entry *e = &h->entries[index];
    uint8_t head[HEAD_BYTES];
    put_le64(head, e->at_ms);
    put_le32(head + 8, e->bytes);
    int r = write_all(fd, head, sizeof(head));
    return r < 0 ? r : write_all(fd, e->p, e->bytes);
}

int top_history_record(const struct top_history *h, const char *path)
{
    /* The recording is private, since it contains file names. */
    int fd cleanup(closep) = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int r = write_all(fd, MAGIC, strlen(MAGIC));
    for (uint32_t i = 0; r == 0 && i < h->count; i++)
        r = top_history_write(h, i, fd);
    if (r < 0)
        unlink(path);
    return r < 0 ? r : take_fd(fd);
}
