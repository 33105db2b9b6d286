/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects changes to a file in a directory store by the file's ctime, its *change stamp*. The file's ETag is its inode
 * number and its mtime, and a program can preserve both while it changes the bytes. It cannot preserve the ctime. So
 * the store returns the ctime as the file's version, after CHANGE_STAMP_MARK.
 *
 * Only a frozen attachment (a data set that is fixed at one version) records the ctime, because a chmod or a new link
 * changes it too. A fetch then fails if the ctime differs.
 */
#pragma once

#include <string.h>

#include "base/text.h"

#define CHANGE_STAMP_MARK "/changed "

static inline bool is_change_stamp(struct text version)
{
    return version.n > strlen(CHANGE_STAMP_MARK) &&
           memcmp(version.p, CHANGE_STAMP_MARK, strlen(CHANGE_STAMP_MARK)) == 0;
}
