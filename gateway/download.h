/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A range of a file as the body of a response. In a read-only attachment, the kernel sends what lies in files of a local worker. Other
 * pages could still change in the socket. So the rest is copied a buffer at a time, and a slow client holds one buffer.
 */
#pragma once

#include "client/cache/client_stamp.h"
#include "gateway/files.h"

enum download_way {
    DOWNLOAD_COPY,
    DOWNLOAD_ONE_FILE, /* `piece` is all of it */
    DOWNLOAD_PIECES,   /* it is long, and `piece` is its beginning */
};

/* All zero: there is none. */
struct download {
    struct curvine_file *file;
    uint64_t offset, length;
    enum download_way way;
    void *pin; /* keeps the worker from using the file of `piece` for other content */
    struct curvine_piece piece;
    struct client_stamp stamp;
};

struct download_range {
    uint64_t offset, length;
    bool partial;
};

/* The header Range, or NULL. One that is not one range of bytes asks for everything: then *range stays.
 * Errors: -ERANGE it begins after the end. */
int download_parse_range(struct arena *arena, const char *header, uint64_t size, struct download_range *range);

/* Takes the file. It reads the first bytes, so that most errors come before the status. may_sendfile: not with TLS. Waits. */
int download_init(struct download *d, struct curvine_file *file, uint64_t offset, uint64_t length, bool may_sendfile);
/* Waits if it has a file. */
void download_fini(struct download *d);

/* Keep the rest of the piece, or set piece and pin to some bytes from position `at` of the range on. False: no local file has them now.
 * Never waits. */
bool download_find_piece(struct download *d, uint64_t at);
/* The first n bytes of the piece have been read. */
void download_advance(struct download *d, uint32_t n);
/* Up to n bytes from position `at` of the range. Errors: -EAGAIN only with waiting; -ENODATA the file has become shorter. */
int64_t download_read(const struct download *d, uint64_t at, void *p, size_t n, bool may_wait);
