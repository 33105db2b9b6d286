/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the gateway does for a *peer*: another cluster that has attached it. A peer keeps modes, owners and times in the metadata of
 * objects, and a symlink as an object that holds its target (ufs/bucket/bucket_meta.h). Here these are the files' own.
 *
 * A key that may not give a file these rights leaves them in the record, and the file gets narrower ones. The record then counts until
 * somebody changes the file's mode. For other clients, these functions change nothing.
 */
#pragma once

#include "gateway/s3/s3_call.h"

/* Is an inode of this type an object with content? */
bool peer_is_file(const struct call *c, uint32_t mode);
/* Is this directory an object, though keys lie below it? Else the peer would not learn its rights. */
bool peer_shows_directory(const struct call *c, const struct curvine_attr *attr, const char *tag);

/* The fields below are those of a record. */
void peer_reply(struct call *c, const struct curvine_attr *attr, const struct fields *fields);
/* The st_mode that they ask for; 0: none. */
uint32_t peer_mode(const struct call *c, const struct fields *fields);
/* Do they ask for other rights than a new file of root has? */
bool peer_needs_rights(const struct call *c, const struct fields *fields);
/* Give them to the directory, file or draft that is or will be at c->at, and remove those fields that the inode now tells. */
int peer_give_rights(struct call *c, uint64_t inode, struct fields *fields);
/* After that, once it has its name. */
void peer_give_time(struct call *c, const struct curvine_attr *attr);

/* Append the target of a symlink. */
int peer_read_link(struct call *c, uint64_t inode, struct buf *out);
