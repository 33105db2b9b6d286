/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds identical files in other commits of a Hugging Face repository, so that workers copy cached bytes instead of
 * downloading them again. Most commits of a model leave its weights as they are. A *twin* of a file of hf:// has the
 * same path and digest in another commit of its repository, at the same endpoint.
 */
#pragma once

#include "meta/meta_core.h"

/* Appends the file's most recently imported *twins* (REC twin): identical files in other commits of its Hugging Face
 * repository. Returns their number. `key` is the file's key. Errors: of read_*(). */
int twins_find(struct run *u, const struct meta_inode *file, struct text key, struct buf *out);
