/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the lists of attachments: without secrets for clients, and with them for workers and the thread ufs. The rows
 * themselves belong to the core.
 */
#pragma once

#include "master/attachments/master_ufs.h"
#include "master/core/master_core.h"
#include "wire/message.h"

/* Returns a version that changes with the attachments, also across leaders. [R], while leading. */
uint64_t master_attachments_version(const struct master_core *c);

/* Lists all attachments for workers: with secrets, but without the parameters that only the namespace uses. Strings are
 * stored in texts. [R] Errors: -ENOMEM. */
int master_attachments_all(const struct master_core *c, struct buf *texts, struct wire_list *ret);

/* Appends a node of the role "bucket" for each attachment whose store does not respond, with its path and the reason. A
 * directory that takes too long to list becomes a node of the role "problem". Returns the number of nodes. */
uint32_t master_attachments_silent(struct master_core *c, struct master_ufs *ufs, struct buf *list);
/* Counts the attachments with a directory that takes too long to list. */
uint32_t master_attachments_slow(struct master_core *c, struct master_ufs *ufs);

/* The callback for master_ufs_set_describe(). Its arg is the core. It takes the lock. Errors: -ENOENT; -ENOMEM. */
int master_attachments_describe(void *arg, uint32_t attachment, struct rec_attachment *ret, struct buf *texts);

/* Copies the list, with "***" for secrets and with each attachment's current error. Errors: -ENOMEM. */
int master_attachments_mask(struct master_ufs *ufs, const struct wire_list *attachments, struct buf *texts,
                            struct wire_list *ret);

/* Returns whether a parameter is secret (ufs_params.def). An unknown parameter counts as secret. */
bool master_attachments_is_secret(struct text param);
