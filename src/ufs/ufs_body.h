/* SPDX-License-Identifier: Apache-2.0 */
/* Buffers the body of one write request to a store, and computes its checksums. The buffer, or *window*, slides over a
 * range of a source. Most bodies fit into the window, so a retry does not read them again. But new memory costs four
 * times as much as the copy into it, so a body that *streams* reuses a small window. Owner: the loop. Only for
 * src/ufs. */
#pragma once

#include "ufs/ufs_source.h"

#define UFS_MD5_BYTES 16

/* The body of one request. The caller zeroes the struct and sets the input fields. */
struct ufs_body {
    struct loop *loop;
    struct ufs_source *source;
    uint64_t offset, size;
    bool wants_md5, wants_crc, wants_hash;
    /* The request may send its checksums after the bytes, so a small window is enough. */
    bool may_stream;
    /* Called whenever the last byte was loaded and the checksums are complete; may be NULL. */
    void (*summed)(struct ufs_body *b);

    uint8_t *window;
    uint64_t at; /* the window holds the body's bytes [at, at + n) */
    size_t n;
    bool loading;
    bool has_md5; /* `md5` is complete, because the last byte was loaded */
    uint8_t md5[UFS_MD5_BYTES];
    uint32_t crc;  /* the CRC32 of the body up to the end of the window */
    uint64_t hash; /* a hash up to the end of the window; comparable only within this process */
    int result;    /* the result of the last load; read.message may give the reason */
    struct ufs_read read;

    /* The fields below are private. */
    bool cancelled;
    uint32_t crc_before; /* `crc` and `hash` up to the start of the window */
    uint64_t hash_before;
    void *digest, *arg;
    void (*loaded)(void *arg, int result);
    struct io_op io;
    struct loop_job job;
};

/* Loads the window with the body's bytes from `at` on. `at` is 0, or the window's current end. `loaded` runs later, on
 * the loop. Errors: -ENOMEM; those of the source. */
void ufs_body_load(struct ufs_body *b, uint64_t at, void (*loaded)(void *arg, int result), void *arg);
bool ufs_body_is_at_end(const struct ufs_body *b); /* true if the window holds the body's last byte */
void ufs_body_cancel(struct ufs_body *b);
void ufs_body_fini(struct ufs_body *b);
