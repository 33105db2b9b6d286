/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Confines a request to what its access key allows (struct meta_rights): the key's own sessions, and the key's subtree.
 *
 * An inode is in the subtree if its parents lead there. A path may pass the directories above. They show their
 * attributes, and the one name that leads to the subtree. A file with several names has only one parent, which may be
 * elsewhere or gone. So the leader remembers which such files were reached by a name in the subtree. When it has
 * forgotten, it returns -ESTALE, and the client looks the name up again.
 *
 * Errors of all functions: those of read_inode().
 */
#pragma once

#include "meta/meta_core.h"

/* Checks that the caller may use the sessions that the request names. Errors: -CV_SESSION_ENDED one belongs to another
 * holder of an access key. */
int subtree_check_sessions(const struct run *u);

/* Checks the inodes and the attachment that q->message names. `type` is the message's type. Errors:
 * -CV_OUTSIDE_SUBTREE; -ESTALE; -EEXIST a mkdir names a directory on the path to the subtree. */
int subtree_check_message(struct run *u, uint16_t type);

/* Checks that the inode lies in the caller's subtree. An inode that does not exist passes. Errors: -ESTALE. */
int subtree_check_inode(struct run *u, uint64_t inode);

/* Check that a walk may look this name up. Errors: -CV_OUTSIDE_SUBTREE. */
int subtree_check_step(struct run *u, uint64_t directory, struct text name);

/* Do the parents of this directory lead to the subtree? 1 or 0. */
int subtree_holds(struct run *u, uint64_t directory);
/* Does the directory lie in the subtree, or above it? 1 or 0. */
int subtree_meets(struct run *u, uint64_t directory);

/* Returns how many entries of a shared table of `most` entries the caller may fill. Access keys that are confined to a
 * subtree leave the last quarter to others. */
static inline uint64_t subtree_share(const struct run *u, uint64_t most)
{
    return u->q->rights.subtree ? most - most / 4 : most;
}

/* Remember that the request has found this inode under a name in the directory. */
void subtree_reached(const struct run *u, uint64_t directory, const struct meta_inode *i);

/* May a request with these rights use the session? A session that belongs to no key yet is assigned to the request's
 * key. */
bool session_is_of(struct session *s, const struct meta_rights *rights);

/* Is any key confined to this directory? */
bool subtree_begins_at(const struct meta *m, uint64_t directory);
