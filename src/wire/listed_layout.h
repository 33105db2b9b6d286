/* SPDX-License-Identifier: Apache-2.0 */
/* The readdir flag that lets a listing carry the layouts of large files, so that a client needs no request for each. */
#pragma once

/* readdir.flags, with READDIR_ATTR and without READDIR_TAGS: the tag of a large file is its encoded layout, unless that
 * has very many extents or the page has no space for it. */
#define READDIR_LAYOUTS 0x200u

/* A file of this size counts as large; LocatedStatus.java repeats the number. */
#define LISTED_LAYOUT_FILE_BYTES (16u << 20)
