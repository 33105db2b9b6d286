/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds identical files in other commits of a Hugging Face repository, so that workers copy cached bytes instead of
 * downloading them again. Most commits of a model leave its weights as they are. A *twin* of a file of hf:// has the
 * same path and digest in another commit of its repository, at the same endpoint.
 */
#pragma once

#include "meta/meta_core.h"

/* Append the most recently imported twins (REC twin), and return their number. key: the file's. Errors: of read_*(). */
int twins_find(struct run *u, const struct meta_inode *file, struct text key, struct buf *out);
