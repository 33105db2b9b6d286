/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a ustar archive (POSIX, pax(1)) of plain files. Each file is a separate gzip member, and readers take the
 * members as one stream (RFC 1952). */
#include <assert.h>
#include <errno.h>
#include <isa-l/igzip_lib.h>
#include <time.h>

#include "cli/support/support.h"

#define RECORD 512
#define FOLDER "curvine-support/"

struct header {
    char name[100], mode[8], uid[8], gid[8], size[12], mtime[12], checksum[8], type, link[100], magic[6], version[2],
        rest[247];
};
static_assert(sizeof(struct header) == RECORD, "a header is one record");
static_assert(sizeof(FOLDER) + SUPPORT_NAME_MAX <= 100, "names fit");

static const uint8_t zeros[2 * RECORD];

static int compress(struct buf *archive, const uint8_t *p, size_t n)
{
    struct isal_zstream *z cleanup(freep) = malloc(sizeof(*z));
    uint8_t *work cleanup(freep) = malloc(ISAL_DEF_LVL2_DEFAULT);
    size_t capacity = 2 * n + RECORD;
    if (!z || !work || buf_reserve(archive, capacity) < 0)
        return -ENOMEM;
    isal_deflate_stateless_init(z);
    z->gzip_flag = IGZIP_GZIP;
    z->end_of_stream = 1;
    z->level = 2;
    z->level_buf = work;
    z->level_buf_size = ISAL_DEF_LVL2_DEFAULT;
    z->next_in = (uint8_t *)(uintptr_t)p;
    z->avail_in = (uint32_t)n;
    z->next_out = archive->p + archive->n;
    z->avail_out = (uint32_t)capacity;
    if (isal_deflate_stateless(z) != COMP_OK)
        return -ENOMEM;
    archive->n += z->total_out;
    return 0;
}

int support_tar_add(struct buf *archive, const char *name, struct text content)
{
    struct header h = {
        .mode = "0000600", .uid = "0000000", .gid = "0000000", .type = '0', .magic = "ustar", .version = {'0', '0'}};
    struct buf file cleanup(buf_fini) = {};
    unsigned sum = 0;
    snprintf(h.name, sizeof(h.name), FOLDER "%s", name);
    snprintf(h.size, sizeof(h.size), "%011o", content.n);
    snprintf(h.mtime, sizeof(h.mtime), "%011o", (unsigned)time(NULL));
    memset(h.checksum, ' ', sizeof(h.checksum));
    for (size_t i = 0; i < sizeof(h); i++)
        sum += ((const uint8_t *)&h)[i];
    snprintf(h.checksum, sizeof(h.checksum), "%06o", sum & 0777777);
    if (buf_append(&file, &h, sizeof(h)) < 0 || buf_append(&file, content.p, content.n) < 0 ||
        buf_append(&file, zeros, -content.n % RECORD) < 0)
        return -ENOMEM;
    return compress(archive, file.p, file.n);
}

int support_tar_end(struct buf *archive)
{
    return compress(archive, zeros, sizeof(zeros));
}
