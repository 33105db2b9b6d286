/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a file for the body of a response, and finds the local files that sendfile() can use (download.h). */
#include "gateway/download.h"

#include <errno.h>

#define SENDFILE_MIN (128u << 10) /* below this size, a copy is cheaper than the descriptor and the pin */
/* The shortest range that is sent from several local files. Sending that way closes the connection, which clients reuse
 * for their ranges of 8 or 16 MiB. */
#define PIECES_MIN  (17u << 20)
#define PIECE_BYTES (1u << 20) /* the most bytes of one piece; no block is smaller */

int download_parse_range(struct arena *arena, const char *header, uint64_t size, struct download_range *range)
{
    uint64_t first = 0, last = INT64_MAX;
    if (!header || !begins(header, "bytes="))
        return 0;
    char *to = arena_copy(arena, text_of(header + strlen("bytes=")));
    const char *from = strsep(&to, "-");
    if (!to || (!*from && !*to) || (*from && !parse_number(from, &first)) || (*to && !parse_number(to, &last)) ||
        first > last)
        return 0;
    if (!*from && last && !size)
        return 0;
    if (!*from) {
        first = size - min(last, size);
        last = INT64_MAX;
    }
    if (first >= size)
        return -ERANGE;
    *range = (struct download_range){first, min(last + 1, size) - first, true};
    return 0;
}

int64_t download_read(const struct download *d, uint64_t at, void *p, size_t n, bool may_wait)
{
    n = (size_t)min((uint64_t)n, d->length - at);
    int64_t got = (may_wait ? curvine_pread : curvine_pread_nowait)(d->file, p, n, d->offset + at);
    return got ? got : -ENODATA;
}

static bool find_piece(struct download *d, uint64_t at, uint32_t n)
{
    struct curvine_piece piece;
    struct client_stamp stamp;
    unsigned count;
    void *pin;
    int64_t got = client_read_pieces(d->file, d->offset + at, n, &piece, &stamp, 1, &count, &pin);
    if (got != (int64_t)n || piece.fd < 0 || stamp.may_be_punched) {
        curvine_pieces_done(d->file, got < 0 ? NULL : pin);
        return false;
    }
    curvine_pieces_done(d->file, d->pin);
    d->piece = piece;
    d->stamp = stamp;
    d->pin = pin;
    return true;
}

/* Finds the download's next bytes in a local worker's file. The library counts all bytes that find_piece() finds as
 * read, so we first look up a single byte, to check whether the block is on this host. */
bool download_find_piece(struct download *d, uint64_t at)
{
    const uint64_t n = min(PIECE_BYTES - (d->offset + at) % PIECE_BYTES, d->length - at);
    if (d->piece.n && client_stamp_holds(d->stamp))
        return true;
    if (find_piece(d, at, 1) && find_piece(d, at, (uint32_t)n))
        return true;
    curvine_pieces_done(d->file, take(d->pin));
    d->piece.n = 0;
    return false;
}

void download_advance(struct download *d, uint32_t n)
{
    d->piece.fd_offset += n;
    d->piece.n -= n;
}

int download_init(struct download *d, struct curvine_file *file, uint64_t offset, uint64_t length, bool may_sendfile)
{
    char first;
    *d = (struct download){.file = file, .offset = offset, .length = length};
    int64_t got = length ? download_read(d, 0, &first, 1, true) : 0;
    if (got < 0) {
        download_fini(d);
        return got == -ENODATA ? -ESTALE : (int)got;
    }
    if (!may_sendfile || length < SENDFILE_MIN || !find_piece(d, 0, 1))
        return 0;
    if (length >= PIECES_MIN)
        d->way = DOWNLOAD_PIECES;
    else if (find_piece(d, 0, (uint32_t)length))
        d->way = DOWNLOAD_ONE_FILE;
    return 0;
}

void download_fini(struct download *d)
{
    curvine_pieces_done(d->file, d->pin);
    files_close_p(&d->file);
    *d = (struct download){};
}
