/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The format of DIR/volumes, the *inventory*: a head, then an entry and its path for each volume, then the CRC32C of
 * all that. Little-endian. A worker that has had more than one directory writes it to each; the highest sequence
 * counts. So it knows at start which volumes are missing, and does not take an empty mount point for a new disk.
 */
#pragma once

#include <assert.h>
#include <stdint.h>

#define VOLUME_INVENTORY_MAGIC   0x53454d554c4f5643ull /* "CVOLUMES" */
#define VOLUME_INVENTORY_VERSION 1

struct volume_inventory_head {
    uint64_t magic;
    uint32_t version;
    uint32_t count;
    uint64_t sequence;
    uint64_t boot;       /* the boot id that writers get after the next start, if no volume's own boot id has changed */
    uint32_t next_id;    /* the id for the next new directory */
    uint32_t home;       /* id of the volume with the worker's own files */
    uint8_t all_allowed; /* 1: written data may lie in any volume. Only 0.6 and earlier read this */
    uint8_t had_disk;    /* the worker has had a disk, so memory takes no written data, even when only memory is left */
    uint8_t zero[6];
} __attribute__((packed));
static_assert(sizeof(struct volume_inventory_head) == 48, "disk format");

struct volume_inventory_entry {
    uint64_t boot; /* the boot id of the volume's store; 0: the volume was already out of service */
    uint32_t id;
    uint16_t path_bytes;
    uint8_t tier;
    uint8_t zero;
} __attribute__((packed));
static_assert(sizeof(struct volume_inventory_entry) == 16, "disk format");
