/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a restriction of an attachment's file from turning into a permission. An import gives each inode the owner and
 * mode that the store or the attachment's parameters say. So rights that only the namespace knows would end with the
 * object's next version, with forgetting, and with the attachment.
 */
#pragma once

#include "meta/meta_core.h"

/* Checks a change of owner, mode or ACL. A read-only attachment cannot store it, so it must take no right away that a
 * new attachment would give back. The top directory is exempt, since it outlives the attachment if it is restricted.
 * Errors: -CV_READ_ONLY_MOUNT. */
int restriction_check(const struct run *u, const struct meta_inode *old, const struct meta_inode *changed);

/* Gives a new version of a file the rights of the old one, if those are narrower. *i then borrows the old ACL. */
void restriction_inherit(const struct meta_inode *old, struct meta_inode *i);

/* Does the top directory of an attachment keep somebody out whom a new attachment with its parameters would let in? */
bool restriction_is_on_top(const struct run *u, const struct meta_inode *top);
