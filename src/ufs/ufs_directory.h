/* SPDX-License-Identifier: Apache-2.0 */
/* Tells from a directory's key, without a request, whether its entries can change and whether the store can list it.
 * Call it on the loop of the ufs. */
#pragma once

#include "ufs/ufs.h"

enum ufs_directory {
    UFS_CHANGING,
    /* The directory's entries never change. Its own entry has the ETag FINAL_ETAG (attachment/attachment_commit.h). */
    UFS_FINAL,
    UFS_UNLISTABLE, /* the store can look up single names in the directory, but cannot list it */
};

/* Returns the class that a directory with this key would have. */
enum ufs_directory ufs_directory_of(const struct ufs *u, struct text key);
