/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The catalog lets a client look up and open the files of read-only attachments without the leader
 * (docs/internals/catalog.md). The messages are in messages_lease.def.
 */
#pragma once

/* A page has the inodes whose ids give the same quotient. A listing gives its names consecutive ids. */
#define CATALOG_PAGE_INODES 1024u
#define CATALOG_RENEW_MAX   1024u /* directories in one catalog_renew */

/* A client tells the leader of a file that stays open for so long. */
#define CATALOG_REGISTER_MS 1000u
/* op_head.flags of that open: the file is open already, so it may have lost its name. */
#define OP_WAS_OPEN (1u << 13)
