/* SPDX-License-Identifier: Apache-2.0 */
/* The body of one write request: a window that slides over a range of a source, and the checksums of that range. Most
 * bodies fit into the window, so a retry does not read them again. But new memory costs four times as much as the copy
 * into it, so a body that *streams* has a small window. Owner: the loop. Only for src/ufs. */
#pragma once

#include "ufs/ufs_source.h"

#define UFS_MD5_BYTES 16

/* The caller zeroes the struct and fills the input. */
struct ufs_body {
    struct loop *loop;
    struct ufs_source *source;
    uint64_t offset, size;
    bool wants_md5, wants_crc, wants_hash;
    bool may_stream;                    /* the checksums need not precede the bytes */
    void (*summed)(struct ufs_body *b); /* called each time that the window gets the last byte; may be NULL */

    uint8_t *window;
    uint64_t at; /* the window holds n bytes from here, counted from offset */
    size_t n;
    bool loading;
    bool has_md5; /* the window has reached the last byte */
    uint8_t md5[UFS_MD5_BYTES];
    uint32_t crc;  /* the CRC32 of the body up to the end of the window */
    uint64_t hash; /* a hash up to the end of the window; comparable only within this process */
    int result;    /* the result of the last load; read.message may give the reason */
    struct ufs_read read;

    /* The fields below are private. */
    bool cancelled;
    void *digest, *arg;
    void (*loaded)(void *arg, int result);
    struct io_op io;
    struct loop_job job;
};

/* Moves the window to 0, or to its current end. `loaded` runs later, on the loop. Errors: -ENOMEM; those of the source. */
void ufs_body_load(struct ufs_body *b, uint64_t at, void (*loaded)(void *arg, int result), void *arg);
bool ufs_body_is_at_end(const struct ufs_body *b); /* the window has the last byte */
void ufs_body_cancel(struct ufs_body *b);
void ufs_body_fini(struct ufs_body *b);
