/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Objects that only grow: Azure's append blobs. Such an object has a version that begins with GROWING_MARK, and keeps it
 * until it is replaced. So if two objects of one key have that same version, the longer one begins with the shorter.
 *
 * In a read-only attachment its inode stays, and gets a new base_version for each length. Workers carry the cached chunks
 * over. The inode never shows ATTR_READ_ONLY, because mounts believe that such a file does not change.
 */
#pragma once

#include <string.h>

#include "base/text.h"

#define GROWING_MARK "/grows "

static inline bool object_grows(struct text version)
{
    return version.n > strlen(GROWING_MARK) && memcmp(version.p, GROWING_MARK, strlen(GROWING_MARK)) == 0;
}
