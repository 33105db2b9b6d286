/* SPDX-License-Identifier: Apache-2.0 */
/* What the operations share. */
#pragma once

#include "meta/meta_handlers.h"
#include "wire/catalog.h"

/* The tag of its OBJECT_XATTR (wire/objects.h), copied to `tag`. *ret stays as it is if there is none. */
int read_object_tag(struct run *u, const struct meta_inode *i, char tag[META_ETAG_MAX], struct text *ret);

/* meta_op_object.c. The record as clients see it, appended to out. Errors: -ENODATA. */
int object_record_show(struct run *u, const struct meta_inode *i, struct buf *out);
/* Puts the row; the inode is the caller's. `had`: there is a row already. Reserve PUT_RECORD_BYTES(record). */
void object_record_put(struct run *u, struct meta_inode *i, struct text record, bool had);
/* A new record replaces all headers of the object. -CV_DIRTY: the caller cannot have known them. */
int object_record_check(struct run *u, const struct meta_inode *i, struct text record);
/* The record that it needs after a change of an extended attribute. `out` stays empty if there is none to put. */
int object_record_outdate(struct run *u, const struct meta_inode *i, struct buf *out);
#define OBJECT_RECORD_MAX        (META_XATTR_MAX - sizeof(uint64_t))
#define PUT_RECORD_BYTES(record) (PUT_NAME_BYTES + 16ull + (record).n)

/* meta_op_catalog.c. If the caller may open this file without a handle, lease its entry and set *ret to a list of that one
 * catalog_single, in the request's data. Errors: -CV_NOT_PREPARED. */
int catalog_append_single(struct run *u, const struct meta_inode *i, enum catalog_single_use use,
                          struct wire_list *ret);

/* meta_op_publish.c */
int publish(struct run *u, const struct msg_publish *msg, struct rec_attr *ret, struct rec_attr *ret_parent);
