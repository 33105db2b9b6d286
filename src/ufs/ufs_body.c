/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the body of a write request from its source, one buffer (window) at a time, and computes its checksums
 * (ufs_body.h). */
#include "ufs/ufs_body.h"

#include <errno.h>
#include <isa-l/crc.h>
#include <openssl/evp.h>

#include "base/bound.h"
#include "base/hash.h"
#include "ufs/ufs_text.h"

#define STREAM_BYTES ((size_t)1 << 20)
/* Checksums advance in steps of this size, so the bytes are still in the CPU cache for the second one. */
#define SUM_BYTES ((size_t)64 << 10)
/* A larger buffer is freed on a file thread, because returning its pages to the kernel would stall the loop. */
#define FREE_ON_LOOP_MAX (1u << 20)
/* Hashing so few bytes on the loop is cheaper than a round trip to a file thread. */
#define HASH_ON_LOOP_MAX (32u << 10)

static bool streams(const struct ufs_body *b)
{
    return b->may_stream && b->source->is_near && b->size <= bound(ufs_window);
}

static uint64_t window_bytes(const struct ufs_body *b)
{
    return min(b->size, streams(b) ? (uint64_t)STREAM_BYTES : bound(ufs_window));
}

static int add_to_md5(struct ufs_body *b)
{
    bool last = b->at + b->read.n == b->size;
    if (!b->digest && !(b->digest = EVP_MD_CTX_new()))
        return -ENOMEM;
    bool ok = (b->at > 0 || EVP_DigestInit_ex(b->digest, ufs_md5(), NULL)) &&
              EVP_DigestUpdate(b->digest, b->window, b->read.n) &&
              (!last || EVP_DigestFinal_ex(b->digest, b->md5, NULL));
    return ok ? 0 : -EOPNOTSUPP;
}

static void sum_window(struct ufs_read *rd)
{
    struct ufs_body *b = container_of(rd, struct ufs_body, read);
    b->crc = b->crc_before;
    b->hash = b->hash_before;
    for (size_t at = 0; at < b->read.n; at += SUM_BYTES) { /* fixed steps give the same hash for any window size */
        const size_t n = min(b->read.n - at, SUM_BYTES);
        if (b->wants_crc)
            b->crc = crc32_gzip_refl(b->at + at ? b->crc : 0, b->window + at, n);
        if (b->wants_hash)
            b->hash = hash_bytes(b->at + at ? b->hash : 0, b->window + at, n);
    }
}

static int hash_window(void *arg)
{
    struct ufs_body *b = arg;
    sum_window(&b->read);
    return b->wants_md5 ? add_to_md5(b) : 0;
}

bool ufs_body_is_at_end(const struct ufs_body *b)
{
    return !b->loading && b->result == 0 && b->at + b->n == b->size;
}

static void load_end(struct ufs_body *b, int result)
{
    b->loading = false;
    b->result = result;
    b->n = result < 0 ? 0 : b->read.n;
    b->has_md5 |= b->wants_md5 && ufs_body_is_at_end(b);
    if (b->summed && ufs_body_is_at_end(b))
        b->summed(b);
    b->loaded(b->arg, result);
}

static void on_hashed(struct io_op *io, int result)
{
    load_end(container_of(io, struct ufs_body, io), result);
}

static void after_read(struct loop_job *job)
{
    struct ufs_body *b = container_of(job, struct ufs_body, job);
    if (b->result < 0 || b->read.is_summed || !(b->wants_md5 || b->wants_crc || b->wants_hash))
        load_end(b, b->result);
    else if (b->read.n <= HASH_ON_LOOP_MAX)
        load_end(b, hash_window(b));
    else
        io_work(b->loop, &b->io, hash_window, b, on_hashed);
}

static void on_read(struct ufs_read *rd, int result)
{
    struct ufs_body *b = container_of(rd, struct ufs_body, read);
    rd->cancel = NULL;
    b->result = min(result, 0);
    b->job.run = after_read;
    loop_post(b->loop, &b->job);
}

/* Reads the next bytes from the source. This is a separate loop job, because libcurl asks for them inside a callback,
 * where a source cannot start a request. */
static void read_source(struct loop_job *job)
{
    struct ufs_body *b = container_of(job, struct ufs_body, job);
    if (b->cancelled)
        on_read(&b->read, -ECANCELED);
    else if (b->window && b->read.n)
        b->source->read(b->source, &b->read);
    else
        on_read(&b->read, b->window ? 0 : -ENOMEM);
}

void ufs_body_load(struct ufs_body *b, uint64_t at, void (*loaded)(void *arg, int result), void *arg)
{
    assert(!b->loading && (at == 0 || at == b->at + b->n));
    if (!b->window)
        b->window = malloc(max(window_bytes(b), (uint64_t)1));
    b->loading = true;
    b->cancelled = false;
    b->loaded = loaded;
    b->arg = arg;
    b->at = at;
    b->n = 0;
    b->read = (struct ufs_read){
        .offset = b->offset + at, .n = min(window_bytes(b), b->size - at), .p = b->window, .done = on_read};
    b->crc_before = b->crc;
    b->hash_before = b->hash;
    b->read.sum = b->wants_md5 ? NULL : sum_window; /* an MD5 could not take the window a second time */
    if (streams(b)) {
        b->read.before = at;
        b->read.after = b->size - at - b->read.n;
    }
    b->job.run = read_source;
    loop_post(b->loop, &b->job);
}

void ufs_body_cancel(struct ufs_body *b)
{
    b->cancelled = true;
    if (b->read.cancel)
        b->read.cancel(&b->read);
}

struct release {
    struct io_op io;
    void *window;
};

static int release_work(void *arg)
{
    struct release *r = arg;
    free(take(r->window));
    return 0;
}

static void released(struct io_op *io, int result)
{
    struct release *r = container_of(io, struct release, io);
    free(r->window); /* still set if the loop stopped before release_work() ran */
    free(r);
}

void ufs_body_fini(struct ufs_body *b)
{
    assert(!b->loading);
    EVP_MD_CTX_free(take(b->digest));
    struct release *r = b->window && b->size > FREE_ON_LOOP_MAX ? malloc(sizeof(*r)) : NULL;
    if (!r)
        return free(take(b->window));
    *r = (struct release){.window = take(b->window)};
    io_work(b->loop, &r->io, release_work, r, released);
}
