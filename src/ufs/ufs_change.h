/* SPDX-License-Identifier: Apache-2.0 */
/* Validates and copies a write, and passes it to the store's driver. Only for src/ufs. */
#pragma once

#include "ufs/ufs_impl.h"

/* Starts a write of any kind but the probe. With `blind`, the condition is left to the store. */
void ufs_change_start(struct ufs *u, struct ufs_op *op, const struct ufs_write *w, bool blind,
                      void (*done)(struct ufs_op *));
