/* SPDX-License-Identifier: Apache-2.0 */
/*
 * POSIX access control lists, as acl(5) describes them. An inode's row holds them in the form of Linux's attributes
 * system.posix_acl_access and system.posix_acl_default, so a check needs no other row.
 *
 * The mode alone says what the owner, the mask and the others may do. These three entries of a stored access ACL mean
 * nothing. So chmod changes no ACL, and a new file takes its directory's default ACL as it is.
 */
#pragma once

#include "meta/meta_core.h"

enum acl_kind { ACL_NONE, ACL_ACCESS, ACL_DEFAULT };
enum acl_kind acl_kind_of(struct text xattr_name);

/* Does the inode's ACL give a caller who is not its owner all rights in mask? */
bool acl_allows(const struct meta_caller *c, const struct meta_inode *i, uint32_t mask);

/* Returns the widest mode that gives nobody a right which the inode's ACL denies. Stores get this mode, but no ACL. */
uint32_t acl_narrowed_mode(const struct meta_inode *i);

/* Apply the directory's default ACL to a new inode. That replaces the umask, so the bits in `masked` come back. */
void acl_inherit(const struct meta_inode *parent, uint32_t masked, struct meta_inode *i);

/* Append an ACL's attribute value, or the attribute names of the inode's ACLs. Errors: -ENODATA; -ENOMEM. */
int acl_get(const struct meta_inode *i, enum acl_kind kind, struct buf *to);
int acl_list(const struct meta_inode *i, struct buf *to);

/* Get the user or group of an entry of the access ACL. Returns 1; 0 if the entry names none; -ENOENT past the end. */
int acl_named(const struct meta_inode *i, uint32_t index, enum id_kind *ret_kind, uint32_t *ret);

/* Translate the ids in a value, for a key with an id map. A value that is no ACL passes. Errors: -EINVAL the map lacks
 * an id, or it is ID_UNKNOWN: the client may have read that in place of another. */
int acl_to_cluster(const struct meta_rights *rights, struct buf *value);
void acl_to_client(const struct meta_rights *rights, struct buf *value);

/* Set an ACL of *i, which then borrows the value. An empty value removes it. Errors: -EINVAL; -E2BIG; -EOPNOTSUPP;
 * -EACCES; -EPERM. */
int acl_set(const struct meta_caller *c, struct meta_inode *i, enum acl_kind kind, struct text value);
