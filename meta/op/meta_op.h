/* SPDX-License-Identifier: Apache-2.0 */
/* The functions behind META_OPS_ and META_INNER_OPS_ (meta.h), each described at its definition in meta_op_*.c. */
#pragma once

#include "meta/meta_core.h"

#define OP(name, class, once) int op_##name(struct run *u);
META_OPS_(OP)
#undef OP
#define INNER(name) int inner_##name(struct run *u);
META_INNER_OPS_(INNER)
#undef INNER

/* The tag of its OBJECT_XATTR (wire/objects.h), copied to `tag`. *ret stays as it is if there is none. */
int see_object_tag(struct run *u, const struct meta_inode *i, char tag[META_ETAG_MAX], struct text *ret);
