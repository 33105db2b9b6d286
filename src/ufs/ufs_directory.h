/* SPDX-License-Identifier: Apache-2.0 */
/* What a store knows of its directories without a request. On the loop of the ufs. */
#pragma once

#include "ufs/ufs.h"

enum ufs_directory {
    UFS_CHANGING,
    UFS_FINAL, /* its entries never change. Its own entry has the ETag FINAL_ETAG (attachment/attachment_commit.h) */
    UFS_UNLISTABLE, /* the store answers only for single names in it */
};

/* What a directory would be that has this key. */
enum ufs_directory ufs_directory_of(const struct ufs *u, struct text key);
