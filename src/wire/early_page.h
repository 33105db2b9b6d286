/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The flags that let readdir return the first page of a directory before the store's listing has ended. Such an *early
 * page* has only fresh names, but it may lack names that sort before its last one: stores may list in any order, and an
 * escaped name sorts elsewhere than its key. So the client continues with an ordinary listing from the start, and
 * leaves out the names of the early page.
 *
 * A page is early if it is not the last, and its directory has ATTR_INCOMPLETE.
 */
#pragma once

/* readdir.flags, with READDIR_ATTR, for a directory's first page: the leader may respond before the store's listing has
 * ended, so the page may lack some names. */
#define READDIR_EARLY 0x400u
/* The leader replaces READDIR_EARLY by this flag when it has imported the directory's first EARLY_PAGE_NAMES entries
 * from the store, and runs the request again. */
#define READDIR_EARLY_IMPORTED 0x800u

#define EARLY_PAGE_NAMES 1000u /* the names in an early page; GDAL reads this many at each open */
