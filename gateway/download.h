/* SPDX-License-Identifier: Apache-2.0 */
/* A download is a range of a file that is sent as the body of a response. In a read-only attachment, sendfile() sends
 * the bytes that lie in files of a local worker. Other pages could still change while they are in the socket. All other
 * bytes are therefore copied one buffer at a time, and a slow client holds one buffer. */
#pragma once

#include "client/cache/client_stamp.h"
#include "gateway/files.h"

enum download_way {
    DOWNLOAD_COPY,
    DOWNLOAD_ONE_FILE, /* sendfile() sends the whole range from one local file, which `piece` names */
    DOWNLOAD_PIECES,   /* the range is long, and is sent from several local files; `piece` names its first bytes */
};

/* The state of one download. A zeroed struct means that there is none. */
struct download {
    struct curvine_file *file;
    uint64_t offset, length;
    enum download_way way;
    void *pin; /* keeps the worker from reusing the file of `piece` for other content */
    struct curvine_piece piece;
    struct client_stamp stamp;
};

struct download_range {
    uint64_t offset, length;
    bool partial;
};

/* Parses the Range header, which may be NULL. A header that is not a single byte range requests the whole file, and
 * leaves *range unchanged. Errors: -ERANGE the range begins after the end. */
int download_parse_range(struct arena *arena, const char *header, uint64_t size, struct download_range *range);

/* Starts a download, and takes ownership of the file. Reads the first byte, so that most errors occur before the status
 * is sent. may_sendfile must be false with TLS. Blocks. */
int download_init(struct download *d, struct curvine_file *file, uint64_t offset, uint64_t length, bool may_sendfile);
/* Closes the download's file, if it has one. That blocks. */
void download_fini(struct download *d);

/* Sets `piece` to a range of a local worker's file that has the bytes from position `at` of the download, and `pin` to
 * a reference that protects them. The rest of the current piece is kept if it is still valid. Returns false if no local
 * file has those bytes now. Never blocks. */
bool download_find_piece(struct download *d, uint64_t at);
/* Consumes the first n bytes of the piece. */
void download_advance(struct download *d, uint32_t n);
/* Reads up to n bytes from position `at` of the range. Errors: -EAGAIN the read would block; -ENODATA the file has
 * become shorter. */
int64_t download_read(const struct download *d, uint64_t at, void *p, size_t n, bool may_wait);
