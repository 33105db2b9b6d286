/* SPDX-License-Identifier: Apache-2.0 */
/* The constants of access control, which clients and daemons share: who is admitted, the roles of keys, and the rights
 * to files. The numbers are stored. The messages are in wire/messages_auth.def. */
#pragma once

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>

/* The clients that a cluster admits by TCP. The record ACCESS_KEY of the kind RECORD_ACCESS stores the mode as one
 * byte. */
enum access_mode {
    ACCESS_UNSET = 0, /* not decided: each daemon follows its cluster key file */
    ACCESS_OPEN = 1,
    ACCESS_CLOSED = 2, /* only clients with a key are admitted; connections to masters and journals have TLS */
    ACCESS_TLS = 3,    /* the same, and connections to workers have TLS too */
};
#define ACCESS_KEY "mode"

/* From this feature level on, a closed cluster refuses outsiders: local accounts without a key that are not in
 * cluster.local_group. */
#define ACCESS_LEVEL_OUTSIDERS 15

enum auth_role {
    AUTH_NOBODY = 0,
    AUTH_READ_ONLY = 1,
    AUTH_READ_WRITE = 2,
    AUTH_ADMIN = 3,
    AUTH_GATEWAY = 4, /* may fetch the secrets of read-only and read-write keys, but has no access to files itself */
    AUTH_DAEMON = 5,
};

/* Which users of a key are mapped to a single user, as NFS squashes them. SQUASH_UNMAPPED: the users that the key's id
 * map lacks (wire/id_map.h). */
enum auth_squash { SQUASH_NONE = 0, SQUASH_ROOT = 1, SQUASH_ALL = 2, SQUASH_UNMAPPED = 3 };

enum file_right { FILE_STAT = 1 /* may query whether the file is cached */, FILE_READ = 2, FILE_WRITE = 4 };

#define CAPABILITY_INODES_MAX 256u
/* One capability response can grant read access to this many consecutive inode ids, starting at a multiple of it. */
#define CAPABILITY_SPAN 65536u

/* A holder is the identity that owns sessions and jobs. A key keeps its holder when it is rotated. 0: no particular
 * owner. */
#define HOLDER_CLUSTER   1ull /* the cluster key; root and the daemons' user on a unix socket */
#define HOLDER_USER(uid) (1ull << 32 | (uid))
/* Marks an owner id that stands for a key; its low 48 bits are a hash of the key's name. */
#define HOLDER_KEY       (1ull << 48)
#define HOLDER_TEXT_SIZE 13

static inline bool holder_is_key(uint64_t holder)
{
    return holder & HOLDER_KEY;
}

/* Formats a holder's id as text. That text is part of the key's id, and is the key of its record. Returns out. */
static inline char *auth_holder_text(uint64_t holder, char out[HOLDER_TEXT_SIZE])
{
    snprintf(out, HOLDER_TEXT_SIZE, "%012" PRIX64, (uint64_t)(holder & (HOLDER_KEY - 1)));
    return out;
}
