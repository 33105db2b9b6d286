/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decodes a body in aws-chunked encoding, in pieces of any size. Lines end with CR LF:
 *
 *      SIZE[;chunk-signature=HEX]      SIZE in hex, then so many bytes and an empty line; again until SIZE is 0
 *      x-amz-checksum-NAME:BASE64      if there is a trailer
 *      x-amz-trailer-signature:HEX     if it is signed
 *      (an empty line)
 *
 * Content is passed on before its signature is checked, so the caller must not publish it before chunks_end().
 */
#pragma once

#include "gateway/s3/s3_checksum.h"
#include "gateway/s3/s3_signature.h"

#define CHUNKS_LINE_MAX 256u

/* The state of the decoder. Set the first fields and zero the rest. */
struct chunks {
    struct signature *signature; /* the request's signature; NULL: the chunks are not signed */
    enum checksum_kind trailer;  /* the kind of checksum that x-amz-trailer announces */
    struct s3_fault *fault;
    int (*content)(void *arg, const uint8_t *p, size_t n);
    void *arg;

    enum { CHUNKS_SIZE, CHUNKS_CONTENT, CHUNKS_CONTENT_END, CHUNKS_TRAILER } state;
    uint64_t left;
    uint32_t line_n, trailer_lines;
    bool trailer_signed, ended;
    struct checksum sum;
    char line[CHUNKS_LINE_MAX + 1], given[CHUNKS_LINE_MAX + 1];
    char checksum[CHUNKS_LINE_MAX + 1]; /* the checksum in the trailer */
};

int chunks_take(struct chunks *c, const uint8_t *p, size_t n);
int chunks_end(struct chunks *c);
void chunks_fini(struct chunks *c);
