/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The least that a cache must do with the objects of the bucket "bucket": signed requests, a checksum, and a copy in
 * the file floor.cache. There is no metadata, no eviction and no retry. Each thread has one connection, and any error
 * ends the process.
 */
#pragma once

#include <netinet/in.h>
#include <stdint.h>

/* The keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. */
void floor_bucket_init(const struct sockaddr_in *server, uint64_t files, uint64_t file_bytes);

/* Waits for a range of the object set/d0000/fNUMBER. The first call begins to fetch all objects, in ranges of 4 MiB. */
void *floor_bucket_read(uint64_t number, uint64_t offset, uint64_t n);

/* Lists the bucket, and fetches the objects of each page while it lists the next. */
void floor_bucket_load(void);

/* The threads send the requests of the file floor.requests in turn. Each of its lines is "KEY OFFSET BYTES". */
void floor_bucket_replay(unsigned threads);

/* Waits for the small object in line NUMBER of floor.requests. A read from its start sends two requests: its own if
 * nobody has sent it, and the next unsent ones in the order of the keys. A cache may send no more if it at most doubles
 * the requests of a reader that can stop at any time. */
void *floor_bucket_read_small(uint64_t number, uint64_t offset, uint64_t n);

/* The object f0 is written once, in order. Each part leaves with its CRC32 as soon as it is written. */
void floor_bucket_write(uint64_t offset, const void *p, uint32_t n);
void floor_bucket_sync(void);
void floor_bucket_complete(void);
