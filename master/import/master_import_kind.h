/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the import whether a store's directory can change, and whether it can be listed. */
#pragma once

#include "master/import/master_import_internal.h"
#include "ufs/ufs_directory.h"

/* Returns the directory's kind. Its attachment and key prefix must be known. */
static inline enum ufs_directory import_kind_of(const struct import_directory *d)
{
    struct ufs *u;
    return master_ufs_of(d->import->ufs, d->attachment, &u) < 0 ? UFS_CHANGING
                                                                : ufs_directory_of(u, import_prefix_of(d));
}
