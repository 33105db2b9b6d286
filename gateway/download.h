/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A range of a file as the body of an answer. If one file of a local worker has all of it, the kernel sends it from there. Otherwise it
 * is copied a piece at a time, so a slow client holds one piece.
 */
#pragma once

#include "gateway/files.h"

/* All zero: there is none. */
struct download {
    struct curvine_file *file;
    uint64_t offset, length;
    void *pin; /* keeps the worker from using the file of `piece` for other content */
    struct curvine_piece piece;
};

/* Takes the file. It reads the first bytes, so that most errors come before the status. may_sendfile: not with TLS. Waits. */
int download_init(struct download *d, struct curvine_file *file, uint64_t offset, uint64_t length, bool may_sendfile);
/* Waits if it has a file. */
void download_fini(struct download *d);

/* Up to n bytes from position `at` of the range. Errors: -EAGAIN only with waiting; -ENODATA the file has become shorter. */
int64_t download_read(const struct download *d, uint64_t at, void *p, size_t n, bool may_wait);
