/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resolves ".", ".." and symlinks in a path. It keeps a canonical path that holds none of them, so ".." removes the
 * last name. Its user looks that path up, and reports what it found. No I/O.
 *
 *      begin -> next -> (look `done` up) -> found -> 1: next ...
 */
#pragma once

#include <stdbool.h>

#include "base/text.h"
#include "client/curvine.h"

/* The state of resolving one path. The path is `done` + "/" + `rest`, and `done` is canonical ("" or "a/b"). All
 * zero is a valid start. */
struct client_walk {
    struct buf done, rest;
    uint64_t flags; /* enum curvine_path_flag */
    uint32_t given; /* this many components at the end are the caller's, not a symlink target's */
    int symlinks;
    bool wants_directory;
};

/* Starts a walk. Errors of all these functions: -EINVAL the path is not absolute; -ENAMETOOLONG; -ELOOP; -ENOENT;
 * -ENOTDIR; -ENOMEM. */
int client_walk_begin(struct client_walk *w, struct text path, uint64_t flags);
int client_walk_next(struct client_walk *w);
void client_walk_fini(struct client_walk *w);

/* Returns whether to follow a symlink that has `unwalked` bytes of `done` after it. */
bool client_walk_follows(const struct client_walk *w, uint32_t unwalked);

/* Reports that the lookup of `done` has ended at the inode `attr`, with the part `unwalked` left. target: the
 * target, if attr is a symlink. Returns 1: continue; 0: attr is the result. */
int client_walk_found(struct client_walk *w, const struct curvine_attr *attr, struct curvine_text unwalked,
                      struct curvine_text target);

/* Returns whether the first component of `unwalked`, which is the end of `done`, comes from the caller's path and
 * not from a symlink. */
bool client_walk_is_given(const struct client_walk *w, struct text unwalked);

/* The first component, after slashes; empty at the end. */
struct text client_first_component(struct text path);

/* Splits a path into its directory and its last name. Further errors: -EBUSY the path is "/"; -EINVAL it ends in "." or
 * "..". */
int client_path_split(const char *path, struct text *ret_directory, struct curvine_text *ret_name);
