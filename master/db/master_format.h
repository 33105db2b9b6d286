/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines the files in a master's data directory:
 *
 *      ident    the directory's identity (below); written once, by format
 *      lock     empty; flock()ed by the process that uses the directory
 *      rows/    the metadata RocksDB: families and keys are meta/meta.h's, except for those declared here
 *      journal  the id of the journal that this state is bound to, 16 hex digits with a final newline. Written when
 *               the master first attaches to a journal, because another journal may have another history
 *      current  the name of the directory that is used instead of rows/, with a final newline. That is a state
 *               installed from another master, meta-<index>-<id>. Replaced atomically. Without it, rows/ is used
 *      <state>.diverged   the state in that directory differs from the cluster's, and why: it is not used any more
 *
 * All integers are little-endian.
 */
#pragma once

#include <assert.h>
#include <stdint.h>

#include "base/uuid.h"

#define MASTER_IDENT_MAGIC   0x5453414d56430a0dull /* "\r\nCVMAST" */
#define MASTER_IDENT_VERSION 1

#define MASTER_FILE_IDENT   "ident"
#define MASTER_FILE_AUDIT   "audit" /* the folder of the audit log */
#define MASTER_FILE_LOCK    "lock"
#define MASTER_FILE_ROWS    "rows"
#define MASTER_FILE_JOURNAL "journal"
#define MASTER_FILE_STATE   "current"
#define MASTER_DIVERGED     ".diverged"
#define MASTER_STATE_MAX    63 /* the most bytes in the name of a database's directory */

struct master_ident {
    uint64_t magic;
    uint32_t version;
    uint32_t reserved; /* always 0 */
    struct uuid cluster;
    uint64_t master;     /* a random id that distinguishes this directory from all others */
    uint64_t created_ns; /* when the directory was created, by the wall clock; only for display */
    uint8_t unused[12];  /* always 0 */
    uint32_t crc;        /* CRC32C of the preceding bytes */
} __attribute__((packed));
static_assert(sizeof(struct master_ident) == 64, "on disk");

/* The master's rows in the family "default", which every RocksDB has. Their keys begin with a zero byte, unlike all
 * keys of the core. The comments describe the values. */
#define MASTER_ROW_CLUSTER "\0cluster" /* the cluster's uuid, 16 bytes, because snapshots travel without ident */
#define MASTER_ROW_FORMAT  "\0format"  /* u32: the format of the database as a whole */
#define MASTER_ROWS_FORMAT 1
