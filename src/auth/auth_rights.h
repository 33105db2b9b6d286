/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the authenticated peer of a connection (its principal), and decides by auth_rights.def which messages it
 * may send. Does no I/O. */
#pragma once

#include "auth/auth_key.h"
#include "wire/message.h"

enum auth_proof {
    AUTH_BY_NOTHING, /* the peer came by TCP in an open cluster, and may do everything */
    AUTH_BY_KERNEL,  /* the peer came on a unix socket, without a key */
    AUTH_BY_CLUSTER_KEY,
    AUTH_BY_CLIENT_KEY,
};

struct auth_principal {
    enum auth_proof proof;
    enum auth_role role;
    uint64_t holder; /* a hash of the name under which the peer's key was issued (wire/access.h) */
    char key[AUTH_ID_SIZE + 1], name[AUTH_NAME_MAX + 1];
    uint64_t subtree; /* the inode of the directory to which the key is confined; 0: the whole namespace */
    enum auth_squash squash;
    uint32_t uid, gid; /* with AUTH_BY_KERNEL the peer's ids, otherwise the ids to which squashing maps its users */
    bool outsider;     /* the peer is a plain user who is not in cluster.local_group */
    bool encrypted;
    bool knows_keys; /* the peer's program is new enough to support authentication by keys */
    bool loopback;   /* the peer has connected by TCP from this host */
};

/* Returns whether the peer is a user of this host who is neither root nor the daemon's user. Such a peer acts only as
 * itself. */
static inline bool auth_is_plain_user(const struct auth_principal *p)
{
    return p->proof == AUTH_BY_KERNEL && p->role != AUTH_DAEMON;
}

/* Copies the role and the limits from the record of the principal's key. wall_ns: now. Errors: -CV_KEY_REVOKED;
 * -CV_KEY_EXPIRED. */
int auth_principal_settle(struct auth_principal *p, const struct rec_key *record, uint64_t wall_ns);

/* Convert between a role and its name: "read-only", "read-write", "admin", "gateway". An unknown name gives
 * AUTH_NOBODY. */
const char *auth_role_name(enum auth_role role);
enum auth_role auth_role_of(const char *name);

/* Checks that the principal may send this message. Errors: -CV_KEY_READ_ONLY; -CV_KEY_TOO_WEAK; -CV_OUTSIDE_SUBTREE;
 * -EPERM a plain user; -CV_KEY_NEEDED;
 * -CV_UNKNOWN_MESSAGE. */
int auth_permits(const struct auth_principal *p, uint16_t type);

/* The right on the addressed file or job that a client needs for a request to a worker, in addition to its role. */
enum auth_need {
    NEED_NOTHING = 0,
    NEED_STAT = FILE_STAT,
    NEED_READ = FILE_READ,
    NEED_WRITE = FILE_WRITE,
    NEED_JOB = 8
};
enum auth_need auth_need_of(uint16_t type);

bool auth_has_row(uint16_t type);
bool auth_has_admin_row(uint16_t type);
/* Returns whether this error is a refusal because of keys or rights. */
bool auth_is_refusal(int error);
