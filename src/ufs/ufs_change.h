/* SPDX-License-Identifier: Apache-2.0 */
/* Validates and copies a write, and passes it to the store's driver. Only for src/ufs. */
#pragma once

#include "ufs/ufs_impl.h"

/* ufs_write() for all kinds but the probe. blind: see struct ufs_change. */
void ufs_change_start(struct ufs *u, struct ufs_op *op, const struct ufs_write *w, bool blind,
                      void (*done)(struct ufs_op *));
