/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Support for a *peer*: another cluster that has attached this gateway as its store. A peer keeps modes, owners and
 * times in the metadata of objects, and a symlink as an object that holds its target (ufs/bucket/bucket_meta.h). The
 * gateway maps them to the attributes of the files.
 *
 * If the access key may not give a file these rights, they stay in the record, and the file gets narrower ones. The
 * record then applies until somebody changes the file's mode. For other clients, these functions change nothing.
 */
#pragma once

#include "gateway/s3/s3_call.h"

/* Returns whether an inode of this type is an object with content. */
bool peer_is_file(const struct call *c, uint32_t mode);
/* Returns whether the directory is shown as an object even if keys lie below it. Another cluster needs that object to
 * learn the directory's permissions. */
bool peer_shows_directory(const struct call *c, const struct curvine_attr *attr, const char *tag);

/* For another cluster, sets the response headers for mode, owner and time. Here and below, `fields` are those of an
 * object's record. */
void peer_reply(struct call *c, const struct curvine_attr *attr, const struct fields *fields);
/* Returns the st_mode that the fields request, or 0. */
uint32_t peer_mode(const struct call *c, const struct fields *fields);
/* Returns whether the fields request other rights than a new file of root has. */
bool peer_needs_rights(const struct call *c, const struct fields *fields);
/* Applies the requested mode and owners to the inode that is or will be at c->at: a directory, a file, or an unnamed
 * file. Removes from `fields` the metadata that the inode's attributes now hold. */
int peer_give_rights(struct call *c, uint64_t inode, struct fields *fields);
/* Applies the mtime. Call this after peer_give_rights(), once the inode has its name. */
void peer_give_time(struct call *c, const struct curvine_attr *attr);

/* Appends the target of a symlink. */
int peer_read_link(struct call *c, uint64_t inode, struct buf *out);
