/* SPDX-License-Identifier: Apache-2.0 */
/* Functions that the files of op/ offer one another: object records, single catalog entries, and publishing. */
#pragma once

#include "meta/meta_handlers.h"
#include "wire/catalog.h"

/* Read the tag of the inode's OBJECT_XATTR (wire/objects.h) into `tag`. *ret stays as it is if there is none. */
int read_object_tag(struct run *u, const struct meta_inode *i, char tag[META_ETAG_MAX], struct text *ret);

/* Appends the inode's record, as clients get it, to `out` (meta_op_object.c). Errors: -ENODATA. */
int object_record_show(struct run *u, const struct meta_inode *i, struct buf *out);
/* Put the record's row. The caller puts the inode. had: the row exists already. Reserve: PUT_RECORD_BYTES(record). */
void object_record_put(struct run *u, struct meta_inode *i, struct text record, bool had);
/* Checks that the inode may get a new object record, which replaces all headers of its object. Errors: -CV_DIRTY the
 * caller cannot have known those headers. */
int object_record_check(struct run *u, const struct meta_inode *i, struct text record);
/* Builds the object record that the inode needs after a change of an xattr. `out` stays empty if the inode needs no new
 * record. */
int object_record_outdate(struct run *u, const struct meta_inode *i, struct buf *out);
#define OBJECT_RECORD_MAX        (META_XATTR_MAX - sizeof(uint64_t))
#define PUT_RECORD_BYTES(record) (PUT_NAME_BYTES + 16ull + (record).n)

/* If the caller may open this file without a handle, this leases its catalog entry (meta_op_catalog.c). *ret then gets
 * a list of that one catalog_single. The list overwrites the request's buffer `data`, so no other field of the response
 * may point into that. Errors: -CV_NOT_PREPARED. */
int catalog_append_single(struct run *u, const struct meta_inode *i, enum catalog_single_use use,
                          struct wire_list *ret);

/* Gives a complete file its name (meta_op_publish.c). */
int publish(struct run *u, const struct msg_publish *msg, struct rec_attr *ret, struct rec_attr *ret_parent);
