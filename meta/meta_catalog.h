/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader's side of wire/catalog.h. It remembers which inodes it has given out, and which holders have pages of
 * which attachments. It does not remember who has which page. So a lease takes one bit, and lasts while its session
 * renews. Inodes share bits, and so do attachments. That costs only a needless notice.
 *
 * The leader may not know that such a file is open. So the file outlives its name for as long as a silent session
 * lasts.
 */
#pragma once

#include "meta/meta_core.h"

bool catalog_covers(const struct run *u, uint32_t attachment); /* it is attached, and read-only */

/* An answer shows these. Returns the session's number as a holder; 0: it gets no lease. attachment 0: no new one. */
uint64_t catalog_grant(const struct run *u, uint32_t attachment, const struct wire_list *entries, uint64_t *ret_stamp);

/* With the table of leases locked. */
void catalog_inode_changed(const struct run *u, struct leases *t, const struct lease_change *cause,
                           const struct meta_inode *i);

/* May a client have this file open without a handle? */
bool catalog_may_be_open(const struct run *u, const struct meta_inode *i);
/* Is it too early to purge this orphan? Then meta_catalog_tick() comes back to it. */
bool catalog_keeps_orphan(struct run *u, const struct meta_inode *i);
