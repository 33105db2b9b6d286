/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Most commits of a model leave its weights as they are. A twin of a file of hf:// has the same path and digest in
 * another commit of its repository, at the same endpoint. Workers copy what they have cached of it, and spare the Hub.
 */
#pragma once

#include "meta/meta_core.h"

/* Append the most recently imported twins (REC twin), and return their number. key: the file's. Errors: of read_*(). */
int twins_find(struct run *u, const struct meta_inode *file, struct text key, struct buf *out);
