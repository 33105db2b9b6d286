/* SPDX-License-Identifier: Apache-2.0 */
/* The two benchmark targets that only cv bench ufs uses: the bucket itself, and the network to the workers. Each reads
 * one object, whatever the requested name, and discards the bytes. */
#pragma once

#include "cli/bench/bench.h"
#include "cli/mount/attachment_params.h"
#include "ufs/ufs.h"

/* --- bench_store.c: the bucket itself, from this host. stat is a HEAD, read a GET of a range. */
struct bench_store {
    struct bench_target target;
    struct loop *loop;
    struct ufs *ufs;
    const char *key;
    uint32_t timeout_ms;   /* the timeout of each request */
    _Atomic uint64_t size; /* the object's size, after a stat */
    bool written;          /* the store may have the object of the last upload, even if that failed */
    char message[400];     /* why the first request failed */
};

/* Opens the store. Set key and timeout_ms first. Call bench_store_close() even after a failure. */
int bench_store_open(struct bench_store *s, const char *uri, const struct attachment_params *params);
void bench_store_close(struct bench_store *s);
int bench_store_upload(struct bench_store *s, uint64_t bytes, uint32_t parallel);
int bench_store_delete(struct bench_store *s);

/* --- bench_network.c: a target that reads a cached file from its workers over TCP, even from those on this host. Its
 * stat operation is a ping. */
struct bench_network {
    struct bench_target target;
    struct query_client *query_client; /* sends the pings that measure the network */
    struct buf blocks;
    uint32_t timeout_ms;
};

/* Prepares to read the blocks of this inode from the workers. Call bench_network_fini() even after a failure. */
int bench_network_init(struct bench_network *n, struct curvine *cv, uint64_t inode, uint32_t timeout_ms);
void bench_network_fini(struct bench_network *n);
