/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps our own writes from hiding that somebody else has cut a backing file.
 *
 * While a file has open chunks it is *padded*: it ends in a hole that reaches further than any write may. So no write
 * restores its size. A cut shows to whoever asks for the size, however late: the store, its next process, or a client
 * that has the descriptor. The store changes the size only while each chunk has its CRCs, or is torn.
 *
 * What does I/O is BLOCKING, with the lock not held. More: docs/internals/block-store.md.
 */
#pragma once

#include "worker/block/state/block_state.h"

/* Before chunks of the file are opened. It is in use. It stays padded while it, or one of its blocks, is claimed, and
 * while one of its blocks is written or filled. Before block_store_allow_padding(), this only looks at the size.
 * Errors: -EAGAIN sync the file first; -CV_NO_SPACE; those of block_hold(). */
int block_pad(struct block_store *s, struct block_file *f);

/* The same in three steps for a claimed file that was made just now, so that it needs no batch of its own: a crash
 * before its first one deletes it. The first returns the padding; 0: call block_pad(). The last needs the lock. */
uint64_t block_pad_new(struct block_store *s, const struct block_file *f);
void block_pad_put_rows(struct block_store *s, struct block_batch *batch, const struct block_file *f, uint64_t padding);
void block_pad_install(struct block_file *f, uint64_t padding);

/* Has block_pad() nothing to change? Lock held. */
static inline bool block_pad_is_ready(const struct block_store *s, const struct block_file *f)
{
    return f->padding ? f->knows_size && !f->is_cut && !f->pad_busy : !s->pads;
}

/* May a change of the file end here? */
static inline bool block_pad_covers(const struct block_file *f, uint64_t end)
{
    return !f->padding || end < f->padding;
}

/* A write after block_pad(). The store has heard of an error of the disk.
 * Errors: those above, and those of block_io_write(). */
int block_pad_write(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at);

/* Bytes that get their CRCs at once, in any backing file. Errors: -CV_BUSY until the next mark; -CV_NO_SPACE. */
int block_pad_fill(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at);

/* Give files whose chunks are all sealed their true size. It goes on where the last call stopped. One thread. */
int block_pad_trim(struct block_store *s, uint64_t until_ns);

/* At the start, before any backing file is loaded. */
int block_pad_recover(struct block_store *s);
