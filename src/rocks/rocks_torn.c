/* SPDX-License-Identifier: Apache-2.0 */
/* Scans RocksDB's log files for what a power cut or damage leaves: partly written (torn) records, damaged headers and
 * gaps (rocks_torn.h). */
#include "rocks/rocks_torn.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/log.h"
#include "rocks/rocks_c.h"
#include "rocks/rocks_error.h"

/* RocksDB's "Write Ahead Log File Format": a record has a fragment in each block that it touches. A fragment's header
 * has a masked CRC32C of type and payload (le32), the payload's length (le16) and the type. */
enum { BLOCK = 32768, HEADER = 7, LENGTH_AT = 4, TYPE_AT = 6, SECTOR = 512 };
enum fragment_type { FRAGMENT_FULL = 1, FRAGMENT_FIRST, FRAGMENT_MIDDLE, FRAGMENT_LAST };
enum { RECORD_HEAD = 12, TAG_LOG_NUMBER = 2 };

/* The result of scanning a file up to its first fault. All zero if the file cannot be read, which RocksDB then
 * reports. */
struct scan {
    size_t records_end, tail_bytes;
    bool whole, torn, zero_header; /* what follows the last record: nothing, a torn record, a header of zeros */
    size_t damaged_header_end; /* where a header ends whose wrong length or type is the first fault; 0: no such fault */
    uint64_t first_sequence, next_sequence; /* the sequence numbers of a write-ahead log; 0 without a record */
    uint64_t log_number;                    /* in a MANIFEST, the oldest write-ahead log that has not been flushed */
};

static size_t block_end(const struct buf *file, size_t at)
{
    return min((size_t)file->n, at - at % BLOCK + BLOCK);
}

static size_t fragment_end(const struct buf *file, size_t at)
{
    return at + HEADER + get_le16(file->p + at + LENGTH_AT);
}

static bool has_crc(const struct buf *file, size_t at, uint32_t crc)
{
    return get_le32(file->p + at) == (crc >> 15 | crc << 17) + 0xa282ead8;
}

static bool is_valid(const struct buf *file, size_t at)
{
    const size_t end = fragment_end(file, at);
    return end <= block_end(file, at) && has_crc(file, at, crc32c(0, file->p + at + TYPE_AT, end - at - TYPE_AT));
}

static bool fits_another_type(const struct buf *file, size_t at)
{
    const size_t end = fragment_end(file, at);
    for (uint8_t type = FRAGMENT_FULL; type <= FRAGMENT_LAST && end <= block_end(file, at); type++)
        if (has_crc(file, at, crc32c(crc32c(0, &type, 1), file->p + at + HEADER, end - at - HEADER)))
            return true;
    return false;
}

/* Returns whether a log fragment's checksum matches with another length than its header says, so the length field is
 * damaged. One of the many lengths may match by chance. So the block must also end at that length, or continue with a
 * valid fragment. */
static bool fits_another_length(const struct buf *file, size_t at)
{
    const size_t limit = block_end(file, at);
    uint32_t crc = 0;
    for (size_t end = at + HEADER; end <= limit; end++) {
        crc = crc32c(crc, file->p + end - 1, 1);
        if (has_crc(file, at, crc) && (end + HEADER > limit || is_valid(file, end)))
            return true;
    }
    return false;
}

/* Returns whether a fragment touches a sector that reads as zeros, and so was never written. In the sector where the
 * fragment begins, only the bytes from there on count, since older records come before them. */
static bool touches_zero_sector(const struct buf *file, size_t at)
{
    static const uint8_t zeros[SECTOR];
    const size_t end = min(fragment_end(file, at), block_end(file, at));
    while (at < end) {
        const size_t n = min(SECTOR - at % SECTOR, file->n - at);
        if (memcmp(file->p + at, zeros, n) == 0)
            return true;
        at += n;
    }
    return false;
}

/* Returns whether a valid record begins after the bad fragment at this offset. If so, the fragment had been synced, and
 * is damaged rather than torn. Its length may be wrong, so every offset is tried. */
static bool record_follows(const struct buf *file, size_t at)
{
    for (; at + HEADER <= file->n; at++) {
        const uint8_t type = file->p[at + TYPE_AT];
        if ((type == FRAGMENT_FULL || type == FRAGMENT_FIRST) && is_valid(file, at))
            return true;
    }
    return false;
}

/* Reads the numbers at the start of a record. A record of a write-ahead log begins with a sequence number (le64) and
 * a count (le32). A record of a MANIFEST that describes a flush begins with a tag and the log's number (varint). */
static void note_record(struct scan *s, const uint8_t head[RECORD_HEAD])
{
    if (!s->first_sequence)
        s->first_sequence = get_le64(head);
    s->next_sequence = get_le64(head) + get_le32(head + 8);
    if (head[0] != TAG_LOG_NUMBER)
        return;
    s->log_number = 0;
    for (int i = 0; i < 9 && (i == 0 || head[i] & 0x80); i++)
        s->log_number |= (uint64_t)(head[i + 1] & 0x7f) << 7 * i;
}

static struct scan scan_file(const char *path)
{
    struct buf file cleanup(buf_fini) = {};
    struct scan s = {};
    uint8_t head[RECORD_HEAD] = {};
    size_t at = 0, have = 0;
    if (file_read_whole(path, INT_MAX, &file) < 0)
        return s;
    while (at + HEADER <= file.n && is_valid(&file, at)) {
        const uint8_t type = file.p[at + TYPE_AT];
        const size_t end = fragment_end(&file, at), n = min(RECORD_HEAD - have, end - at - HEADER);
        memcpy(head + have, file.p + at + HEADER, n);
        have += n;
        const size_t rest = BLOCK - end % BLOCK;
        at = rest < HEADER ? end + rest : end; /* skip the padding at the end of a block */
        if (type == FRAGMENT_FULL || type == FRAGMENT_LAST) {
            note_record(&s, head);
            s.records_end = at;
            have = 0;
        }
    }
    s.whole = s.records_end >= file.n;
    s.tail_bytes = s.whole ? 0 : file.n - s.records_end;
    if (at + HEADER <= file.n) {
        s.torn = touches_zero_sector(&file, at) && !record_follows(&file, at);
        s.zero_header = at == s.records_end && file.p[at + TYPE_AT] == 0 && fragment_end(&file, at) == at + HEADER;
        if (fits_another_type(&file, at) || fits_another_length(&file, at))
            s.damaged_header_end = at + HEADER;
    }
    return s;
}

/* ---- the files of a database ---- */

struct logs {
    struct dirent **names; /* the log files, oldest first */
    int count;
};

static void logs_fini(struct logs *l)
{
    for (int i = 0; i < l->count; i++)
        free(l->names[i]);
    free(l->names);
}

static int is_log(const struct dirent *e)
{
    return fnmatch("[0-9]*.log", e->d_name, 0) == 0;
}

static uint64_t number_of(const struct dirent *e)
{
    return strtoull(e->d_name, NULL, 10);
}

static int by_number(const struct dirent **a, const struct dirent **b)
{
    const uint64_t x = number_of(*a), y = number_of(*b);
    return (x > y) - (x < y);
}

static struct logs list_logs(const char *dir)
{
    struct logs l = {};
    l.count = max(scandir(dir, &l.names, is_log, by_number), 0);
    return l;
}

static const char *log_path(const char *dir, const struct logs *l, int i, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s", dir, l->names[i]->d_name);
    return path;
}

static bool find_manifest(const char *dir, char path[PATH_MAX])
{
    struct buf current cleanup(buf_fini) = {};
    snprintf(path, PATH_MAX, "%s/CURRENT", dir);
    if (file_read_whole(path, NAME_MAX, &current) < 0 ||
        fnmatch("MANIFEST-*\n", (const char *)current.p, FNM_PATHNAME) != 0)
        return false;
    snprintf(path, PATH_MAX, "%s/%.*s", dir, (int)current.n - 1, (const char *)current.p);
    return true;
}

/* ---- a torn record ---- */

static bool remove_from(const char *path)
{
    const struct scan s = scan_file(path);
    if (!s.torn)
        return false;
    int fd cleanup(closep) = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0 || ftruncate(fd, (off_t)s.records_end) < 0 || fsync(fd) < 0) {
        log_error(-errno, "remove the unfinished write at the end of '%s'", path);
        return false;
    }
    log_warn(0, "'%s' ended with an unfinished write, as after a power cut; it now ends at byte %zu", path,
             s.records_end);
    return true;
}

bool rocks_torn_remove(const char *dir, char **error)
{
    char path[PATH_MAX];
    if (!*error || rocks_error(*error) != -CV_BAD_CHECKSUM)
        return false;
    struct logs l cleanup(logs_fini) = list_logs(dir);
    const bool removed = (find_manifest(dir, path) && remove_from(path)) ||
                         (l.count > 0 && remove_from(log_path(dir, &l, l.count - 1, path)));
    if (removed)
        rocksdb_free(take(*error));
    return removed;
}

bool rocks_torn_is_only_fault(const char *dir)
{
    char path[PATH_MAX];
    struct logs l cleanup(logs_fini) = list_logs(dir);
    for (int i = 0; i < l.count - 1; i++)
        if (!scan_file(log_path(dir, &l, i, path)).whole)
            return false;
    return l.count > 0 && scan_file(log_path(dir, &l, l.count - 1, path)).torn;
}

size_t rocks_torn_tail_bytes(const char *dir)
{
    char path[PATH_MAX];
    struct logs l cleanup(logs_fini) = list_logs(dir);
    return l.count > 0 ? scan_file(log_path(dir, &l, l.count - 1, path)).tail_bytes : 0;
}

bool rocks_torn_find_damaged_header(const char *dir, struct buf *why)
{
    char path[PATH_MAX];
    struct logs l cleanup(logs_fini) = list_logs(dir);
    for (int i = 0; i < l.count; i++) {
        const size_t end = scan_file(log_path(dir, &l, i, path)).damaged_header_end;
        if (end) {
            (void)buf_printf(why, "the record at byte %zu of '%s' has a damaged header", end - HEADER, path);
            return true;
        }
    }
    return false;
}

void rocks_torn_trim_logs(const char *dir)
{
    char path[PATH_MAX];
    struct stat st;
    struct logs l cleanup(logs_fini) = list_logs(dir);
    for (int i = 0; i < l.count; i++)
        if (stat(log_path(dir, &l, i, path), &st) == 0 && truncate(path, st.st_size) < 0)
            log_warn(-errno, "free the unused space of '%s'", path);
}

/* ---- gaps ---- */

static int write_bad_header(const char *path, size_t at)
{
    static const uint8_t header[HEADER] = {[TYPE_AT] = FRAGMENT_FULL};
    int fd cleanup(closep) = open(path, O_WRONLY | O_CLOEXEC);
    const ssize_t n = fd < 0 ? -1 : pwrite(fd, header, HEADER, (off_t)at);
    return n == HEADER ? 0 : log_error(n < 0 ? -errno : -ENOSPC, "mark the lost records in '%s'", path);
}

int rocks_torn_mark_gaps(const char *dir)
{
    char path[PATH_MAX];
    struct logs l cleanup(logs_fini) = list_logs(dir);
    /* Skip log files that were flushed and not yet deleted. RocksDB 6 reads those too, and would stop at a bad header
     * that we wrote there. */
    const uint64_t oldest = l.count > 1 && find_manifest(dir, path) ? scan_file(path).log_number : 0;
    uint64_t later = 0; /* the first sequence number of the newer files */
    int r = 0;
    for (int i = l.count - 1; i >= 0 && r == 0 && number_of(l.names[i]) >= oldest; i--) {
        const struct scan s = scan_file(log_path(dir, &l, i, path));
        if (s.zero_header || (s.whole && s.next_sequence < later))
            r = write_bad_header(path, s.records_end);
        if (s.first_sequence)
            later = s.first_sequence;
    }
    return r;
}
