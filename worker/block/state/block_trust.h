/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks which verified chunks may be read without checking their CRCs again (they are "trusted"). block_trust.c has
 * the rules.
 */
#pragma once

#include "worker/block/state/block_state.h"

int block_trust_init(struct block_store *s);
void block_trust_fini(struct block_store *s);
/* Must a chunk be verified again after a page of it leaves the page cache? */
bool block_trust_watches(const struct block_store *s);
uint32_t block_trust_slot(const struct block *b);
uint32_t block_trust_generation(const struct block_store *s, const struct block *b);

/* block_trust_announce() makes local clients request b's state again. The two others make these chunks, or all chunks
 * of the file, need a new verification. Lock held. */
void block_trust_announce(struct block_store *s, const struct block *b);
void block_trust_withdraw(struct block_store *s, struct block *b, uint64_t chunks);
void block_trust_withdraw_file(struct block_store *s, struct block_file *f);
/* block_trust_withdraw_file(), which also invalidates the reads and verifications that are in progress. */
void block_trust_doubt_file(struct block_store *s, struct block_file *f);

/* Require a new verification of chunks that have left the page cache. The first function checks these chunks; the
 * second checks these bytes and what the kernel may read ahead. The caller has a reference to b, and has its file open.
 * Lock held, but released during the system calls. */
void block_trust_check_chunks(struct block_store *s, struct block *b, uint64_t chunks);
void block_trust_before_read(struct block_store *s, struct block *b, uint32_t offset, uint32_t n);
