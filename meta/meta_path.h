/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the path of an inode for messages and reports, and inodes by path, from memory only. No row leads from an inode
 * to its name, so this searches the cached names of the parent. The names of inodes in use are cached.
 */
#pragma once

#include "meta/meta.h"

/* Write the path into the end of buffer, and return it. A directory's path ends with '/'. Each compared name takes one
 * from *budget. A name that is not found appears as "<inode 123>", and *ret_whole is then false. Empty: the inode is
 * not in memory, or deleted. [R] */
struct text meta_path(const struct meta *m, uint64_t inode, char *buffer, uint32_t size, uint32_t *budget,
                      bool *ret_whole);

/* The name in its parent of an inode from meta_path_inode(). Empty: it was not found. [R] */
struct text meta_path_name(const struct meta *m, const struct meta_inode *i, uint32_t *budget);

/* Returns the subdirectory of this name, if it is in memory and none of its names were imported yet. Otherwise returns
 * 0. [R] */
uint64_t meta_path_unlisted(const struct meta *m, uint64_t parent, struct text name);

/* The functions below also read only the inodes and names that are cached in memory. Their strings are valid until the
 * next change. [R] */
bool meta_path_inode(const struct meta *m, uint64_t id, struct meta_inode *ret);
/* Finds the inode at a path below the root of an attachment. With --rw, that path must also be the inode's key in the
 * store. */
bool meta_path_find(const struct meta *m, uint32_t attachment, struct text path, struct meta_inode *ret);
/* The name of any file below *dir, which becomes that file's directory. Empty: none was found. */
struct text meta_path_any_file(const struct meta *m, struct meta_inode *dir);
/* If *dir has only subdirectories, and only one of them has names, descends into that. Returns whether it has done
 * so. */
bool meta_path_only_directory(const struct meta *m, struct meta_inode *dir);
/* Has this directory subdirectories, is its whole tree listed, and has that tree fewer than `names` names? */
bool meta_path_is_small_tree(const struct meta *m, uint64_t directory, uint32_t names);
