/* SPDX-License-Identifier: Apache-2.0 */
/* Validates and copies a write, and passes it to the store's driver. Only for src/ufs. */
#pragma once

#include "ufs/ufs_impl.h"

/* Starts a write of any kind but UFS_WRITE_PROBE. With `blind`, we send the condition without checking the key
 * ourselves, which tests whether the store enforces it. */
void ufs_change_start(struct ufs *u, struct ufs_op *op, const struct ufs_write *w, bool blind,
                      void (*done)(struct ufs_op *));
