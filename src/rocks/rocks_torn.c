/* SPDX-License-Identifier: Apache-2.0 */
#include "rocks/rocks_torn.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/log.h"
#include "rocks/rocks_c.h"
#include "rocks/rocks_error.h"

/* RocksDB's "Write Ahead Log File Format": a record has a fragment in each block that it touches. A fragment's header has a masked
 * CRC32C of type and payload (le32), the payload's length (le16) and the type. */
enum { BLOCK = 32768, HEADER = 7, LENGTH_AT = 4, TYPE_AT = 6, SECTOR = 512 };
enum fragment_type { FRAGMENT_FULL = 1, FRAGMENT_FIRST, FRAGMENT_MIDDLE, FRAGMENT_LAST };
enum finding { FOUND_WHOLE, FOUND_TORN, FOUND_OTHER };

static size_t block_end(const struct buf *file, size_t at)
{
    return min((size_t)file->n, at - at % BLOCK + BLOCK);
}

static size_t fragment_end(const struct buf *file, size_t at)
{
    return at + HEADER + get_le16(file->p + at + LENGTH_AT);
}

static bool is_valid(const struct buf *file, size_t at)
{
    const size_t end = fragment_end(file, at);
    if (end > block_end(file, at))
        return false;
    const uint32_t crc = crc32c(0, file->p + at + TYPE_AT, end - at - TYPE_AT);
    return get_le32(file->p + at) == (crc >> 15 | crc << 17) + 0xa282ead8;
}

/* The sector in which the fragment begins keeps its older bytes. */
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

/* A later record shows that this one had been synced. The bad fragment's length may be wrong, so every offset is tried. */
static bool record_follows(const struct buf *file, size_t at)
{
    for (; at + HEADER <= file->n; at++) {
        const uint8_t type = file->p[at + TYPE_AT];
        if ((type == FRAGMENT_FULL || type == FRAGMENT_FIRST) && is_valid(file, at))
            return true;
    }
    return false;
}

/* *ret_whole: where the whole records end. */
static enum finding examine(const char *path, size_t *ret_whole)
{
    struct buf file cleanup(buf_fini) = {0};
    *ret_whole = 0;
    if (file_read_whole(path, INT_MAX, &file) < 0)
        return FOUND_OTHER;
    for (size_t at = 0; at + HEADER <= file.n;) {
        if (!is_valid(&file, at))
            return touches_zero_sector(&file, at) && !record_follows(&file, at) ? FOUND_TORN : FOUND_OTHER;
        const uint8_t type = file.p[at + TYPE_AT];
        at = fragment_end(&file, at);
        if (BLOCK - at % BLOCK < HEADER)
            at = block_end(&file, at); /* padding */
        if (type == FRAGMENT_FULL || type == FRAGMENT_LAST)
            *ret_whole = at;
    }
    return *ret_whole == file.n ? FOUND_WHOLE : FOUND_OTHER;
}

static int is_log(const struct dirent *e)
{
    return fnmatch("[0-9]*.log", e->d_name, 0) == 0;
}

static int by_number(const struct dirent **a, const struct dirent **b)
{
    const uint64_t x = strtoull((*a)->d_name, NULL, 10), y = strtoull((*b)->d_name, NULL, 10);
    return (x > y) - (x < y);
}

/* ret_older_whole may be NULL. */
static bool find_newest_log(const char *dir, char path[PATH_MAX], bool *ret_older_whole)
{
    struct dirent **names = NULL;
    const int n = scandir(dir, &names, is_log, by_number);
    bool older_whole = true;
    for (int i = 0; i < n; i++) {
        size_t whole;
        snprintf(path, PATH_MAX, "%s/%s", dir, names[i]->d_name);
        if (ret_older_whole && i < n - 1)
            older_whole &= examine(path, &whole) == FOUND_WHOLE;
        free(names[i]);
    }
    free(names);
    if (ret_older_whole)
        *ret_older_whole = older_whole;
    return n > 0;
}

static bool find_manifest(const char *dir, char path[PATH_MAX])
{
    struct buf current cleanup(buf_fini) = {0};
    snprintf(path, PATH_MAX, "%s/CURRENT", dir);
    if (file_read_whole(path, NAME_MAX, &current) < 0 ||
        fnmatch("MANIFEST-*\n", (const char *)current.p, FNM_PATHNAME) != 0)
        return false;
    snprintf(path, PATH_MAX, "%s/%.*s", dir, (int)current.n - 1, (const char *)current.p);
    return true;
}

static bool remove_from(const char *path)
{
    size_t whole;
    if (examine(path, &whole) != FOUND_TORN)
        return false;
    int fd cleanup(closep) = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0 || ftruncate(fd, (off_t)whole) < 0 || fsync(fd) < 0) {
        log_error(-errno, "remove the unfinished write at the end of '%s'", path);
        return false;
    }
    log_warn(0, "'%s' ended with an unfinished write, as after a power cut; it now ends at byte %zu", path, whole);
    return true;
}

bool rocks_torn_remove(const char *dir, char **error)
{
    char path[PATH_MAX];
    if (!*error || rocks_error(*error) != -CV_BAD_CHECKSUM)
        return false;
    const bool removed =
        (find_manifest(dir, path) && remove_from(path)) || (find_newest_log(dir, path, NULL) && remove_from(path));
    if (removed)
        rocksdb_free(take(*error));
    return removed;
}

bool rocks_torn_is_only_fault(const char *dir)
{
    char path[PATH_MAX];
    size_t whole;
    bool older_whole;
    return find_newest_log(dir, path, &older_whole) && older_whole && examine(path, &whole) == FOUND_TORN;
}
