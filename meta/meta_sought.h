/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Says which requests to a bucket the master needs to look up one name. A HEAD finds an object. Only a LIST, which
 * costs as much as 12 HEADs, finds a directory. If both exist, the directory gets the name (ufs/ufs_escape.h).
 *
 * A file that only a HEAD has found is INODE_UNCHECKED. It serves requests with OP_WANTS_FILE. All other requests wait
 * for the LIST, because their path may continue through the name. A kernel does not reveal that, and would return
 * ENOTDIR.
 */
#pragma once

/* The kinds of lookup, most thorough first. The result of each kind also serves the kinds after it. */
enum meta_sought {
    SOUGHT_ANY, /* the name may be a file or a directory: the lookup sends a HEAD and a LIST */
    /* A file is expected: a LIST follows the HEAD only if the object is missing or empty, since some tools mark a
     * directory with an empty object. */
    SOUGHT_FILE,
    SOUGHT_KNOWN_FILE, /* the name is a file in the cache: a LIST only if its object is gone */
    SOUGHT_OBJECT,     /* only an object is wanted: the lookup sends a HEAD and no LIST */
};
