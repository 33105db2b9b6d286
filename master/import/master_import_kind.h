/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether a store's directory can change, and can be listed. Internal to the import. */
#pragma once

#include "master/import/master_import_internal.h"
#include "ufs/ufs_directory.h"

/* Returns the directory's kind. The directory's place must be known. */
static inline enum ufs_directory import_kind_of(const struct import_directory *d)
{
    struct ufs *u;
    return master_ufs_of(d->import->ufs, d->attachment, &u) < 0 ? UFS_CHANGING
                                                                : ufs_directory_of(u, import_prefix_of(d));
}
