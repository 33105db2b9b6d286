/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks how long verified chunks stay trusted. block_trust.c has the rules. */
#pragma once

#include "worker/block/state/block_state.h"

int block_trust_init(struct block_store *s);
void block_trust_fini(struct block_store *s);
bool block_trust_watches(const struct block_store *s); /* does trust end when a page leaves the page cache? */
uint32_t block_trust_slot(const struct block *b);
uint32_t block_trust_generation(const struct block_store *s, const struct block *b);

/* Lock held. announce: local clients must request b's state again. withdraw: these chunks must be verified again. */
void block_trust_announce(struct block_store *s, const struct block *b);
void block_trust_withdraw(struct block_store *s, struct block *b, uint64_t chunks);
void block_trust_withdraw_file(struct block_store *s, struct block_file *f);
/* Also stops trusting chunks that are being read or verified. */
void block_trust_doubt_file(struct block_store *s, struct block_file *f);

/* Withdraw the trust in chunks that have left the page cache. The first checks these chunks; the second checks these
 * bytes and what the kernel may read ahead. b is held and its file in use. Lock held, but released during the system
 * calls. */
void block_trust_check_chunks(struct block_store *s, struct block *b, uint64_t chunks);
void block_trust_before_read(struct block_store *s, struct block *b, uint32_t offset, uint32_t n);
