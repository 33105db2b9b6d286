/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recognizes objects that only grow, which are Azure's append blobs. Such an object has a version that begins with
 * GROWING_MARK, and keeps it until it is replaced. So if two objects of one key have that same version, the longer one
 * begins with the shorter.
 *
 * In a read-only attachment, a growing object keeps its inode, and gets a new base_version for each length. Workers
 * keep the cached chunks. The inode never shows ATTR_READ_ONLY, because mounts assume that a file with that flag does
 * not change.
 */
#pragma once

#include <string.h>

#include "base/text.h"

#define GROWING_MARK "/grows "

static inline bool object_grows(struct text version)
{
    return version.n > strlen(GROWING_MARK) && memcmp(version.p, GROWING_MARK, strlen(GROWING_MARK)) == 0;
}
