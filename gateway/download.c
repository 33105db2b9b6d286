/* SPDX-License-Identifier: Apache-2.0 */
#include "gateway/download.h"

#include <errno.h>

#define SENDFILE_MIN (128u << 10) /* below it a copy is cheaper than the descriptor and the pin */

int64_t download_read(const struct download *d, uint64_t at, void *p, size_t n, bool may_wait)
{
    n = (size_t)min((uint64_t)n, d->length - at);
    int64_t got = (may_wait ? curvine_pread : curvine_pread_nowait)(d->file, p, n, d->offset + at);
    return got ? got : -ENODATA;
}

static void find_piece(struct download *d)
{
    unsigned count;
    void *pin;
    int64_t got = curvine_read_pieces(d->file, d->offset, (uint32_t)d->length, &d->piece, 1, &count, &pin);
    if (got == (int64_t)d->length && d->piece.fd >= 0)
        d->pin = pin;
    else if (got >= 0)
        curvine_pieces_done(d->file, pin);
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
    if (may_sendfile && length >= SENDFILE_MIN && length <= UINT32_MAX)
        find_piece(d);
    return 0;
}

void download_fini(struct download *d)
{
    curvine_pieces_done(d->file, d->pin);
    files_close_p(&d->file);
    *d = (struct download){0};
}
