/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The catalog lets a client look up and open the unchanged objects of attachments without the leader
 * (docs/internals/catalog.md). The messages are in messages_lease.def.
 */
#pragma once

#include <stdint.h>

/* A page has the inodes whose ids give the same quotient. A listing gives its names consecutive ids. */
#define CATALOG_PAGE_INODES 1024u
#define CATALOG_RENEW_MAX   1024u /* directories in one catalog_renew */

#define CATALOG_ATIME_SIZE 16u /* a pair of NOTICE_CATALOG_ATIMES */

/* A change recalls a group of inodes, so that the removal of a tree does not wait for each file. */
#define CATALOG_GROUP_INODES 64u

/* In catalog_page_answer.recalled. */
static inline uint32_t catalog_group_bit(uint64_t inode)
{
    return 1u << inode % CATALOG_PAGE_INODES / CATALOG_GROUP_INODES;
}

/* A client tells the leader of a file that stays open for so long. */
#define CATALOG_REGISTER_MS 1000u
/* op_head.flags of that open: the file is open already, so it may have lost its name. */
#define OP_WAS_OPEN (1u << 13)
