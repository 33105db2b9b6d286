/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answers about attachments: to clients without secrets, to workers with them, and to the thread ufs. The rows themselves
 * are the core's.
 */
#pragma once

#include "master/attachments/master_ufs.h"
#include "master/core/master_core.h"
#include "wire/message.h"

/* Counts changes of the attachments, over leaders too. [R], while leading. */
uint64_t master_attachments_version(const struct master_core *c);

/* All of them, with secrets, for workers: without parameters of the namespace alone. Texts go into texts. [R] Errors: -ENOMEM. */
int master_attachments_all(const struct master_core *c, struct buf *texts, struct wire_list *ret);

/* What to open, for master_ufs_set_describe(); arg: the core. Takes the lock. Errors: -ENOENT; -ENOMEM. */
/* Append the attachments whose store does not answer, as nodes of the role "bucket": path and reason. Directories that take too
 * long to list become nodes of the role "problem". Returns how many. */
uint32_t master_attachments_silent(struct master_core *c, struct master_ufs *ufs, struct buf *list);
/* How many have such a directory. */
uint32_t master_attachments_slow(struct master_core *c, struct master_ufs *ufs);

int master_attachments_describe(void *arg, uint32_t attachment, struct rec_attachment *ret, struct buf *texts);

/* The same list with "***" for secrets, and with why an attachment fails now. Errors: -ENOMEM. */
int master_attachments_mask(struct master_ufs *ufs, const struct wire_list *attachments, struct buf *texts,
                            struct wire_list *ret);

/* Is a parameter of this name secret? (ufs_params.def; unknown ones are.) */
bool master_attachments_is_secret(struct text param);
