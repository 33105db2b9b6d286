/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers which files stand for one file with several names. A bucket has no hard links, so in an attachment that
 * writes back, a link makes a copy. A change in place would reach only one of these files. So it is refused for as long
 * as another of them has a name.
 *
 * Each such file has a hidden row among its extended attributes, with the inode numbers of the others. Removing a file
 * changes no other row: a check looks whether the listed inodes still have names.
 */
#pragma once

#include "meta/meta_core.h"

#define LINK_COPIES_MAX 16u /* the most inodes in a row; it keeps the latest */

/* The rows and bytes that link_copies_put() writes. */
#define LINK_COPIES_ROWS  (LINK_COPIES_MAX + 2)
#define LINK_COPIES_BYTES (LINK_COPIES_ROWS * (PUT_NAME_BYTES + LINK_COPIES_MAX * sizeof(uint64_t)) + PUT_INODE_BYTES)

/* The other files that stand for the same file and have a name, latest first. */
struct link_copies {
    uint64_t inodes[LINK_COPIES_MAX];
    uint32_t count;
    bool has_row;
};

/* Errors: those of read_inode(). */
int link_copies_read(struct run *u, const struct meta_inode *i, struct link_copies *ret);

/* Checks that the file's content may change. Errors: -EMLINK it has another name; those of read_inode(). */
int link_copies_check_change(struct run *u, const struct meta_inode *i);

/* Checks that a copy can stand for a link to `source`, under this name in `dir`. Errors: -ETXTBSY the source is being
 * written, or its writer has only just closed it; -EMLINK it is a log; those of read_inode(). */
int link_copies_check_source(struct run *u, const struct meta_inode *source, const struct meta_inode *dir,
                             struct text name);

/* Records that a link has made `copy` of `source`, whose other files are `others`. The caller puts `copy`. */
void link_copies_put(struct run *u, struct meta_inode *source, const struct link_copies *others,
                     struct meta_inode *copy);
