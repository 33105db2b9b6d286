/* SPDX-License-Identifier: Apache-2.0 */
/* Freezes an attachment, so that it keeps showing one state of its store (wire/freeze.h). These functions run the steps
 * of a freeze, and say what each state allows. */
#pragma once

#include "meta/meta_core.h"
#include "wire/freeze.h"

/* Has a freeze fixed the attachment's names, so that nothing more is imported? */
bool freeze_is_closed(const struct run *u, uint32_t attachment);

/* May an import or a sweep change this directory? Errors: -ECANCELED its rows are final and complete; -CV_BUSY wait
 * until the freeze lists again. */
int freeze_admits(const struct run *u, const struct meta_inode *dir, const struct meta_import *what);

/* The version of its object that a file is read from; empty: the current one. */
struct text freeze_version_of(const struct run *u, const struct meta_inode *i);

/* Does a file of a frozen attachment lack the id of its object's version, which the freeze should have recorded
 * (ATTR_LACKS_VERSION)? */
bool freeze_lacks_version(const struct run *u, const struct meta_inode *i);

/* Execute one step of a freeze: MSG attachment_update with `freezes`. The caller has checked the rights. */
int freeze_step(struct run *u, const struct meta_attachment_row *attachment);
