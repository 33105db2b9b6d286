/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sync.db: the leader's view of write-back in SQLite, for administrators (schema: docs/internals/write-back.md).
 * Nothing reads it back, so a damaged file is simply replaced. One thread; every call blocks.
 */
#pragma once

#include "wire/message.h"

struct sync_db;

/* Script n brings the schema from version n to n + 1. Ends with NULL. */
extern const char *const sync_db_migrations[];

/* Creates or migrates the database. A damaged file, or one of a later schema, is renamed to PATH.old first. Errors: as
 * sync_db_commit(). */
int sync_db_open(const char *path, const char *const *migrations, struct sync_db **ret);
struct sync_db *sync_db_free(struct sync_db *db);
/* Returns whether the file has been removed or replaced. */
bool sync_db_is_lost(struct sync_db *db);

/* All changes go between begin and commit, which reports their first error. Errors: -EBUSY if another process writes;
 * -ENOSPC; -CV_BAD_FORMAT if the file is damaged; -EIO. */
void sync_db_begin(struct sync_db *db, bool leading, uint64_t now_ns);
[[nodiscard]] int sync_db_commit(struct sync_db *db);

/* Call this for each attachment in each transaction. The commit removes the attachments that were not given. */
void sync_db_attachment(struct sync_db *db, const struct rec_writeback_attachment *m, uint64_t oldest_ns);
/* Records one pending object. A pass over the objects of an attachment may take several transactions. Its end removes
 * the objects of other passes. */
void sync_db_object(struct sync_db *db, uint32_t attachment, uint64_t pass, const struct rec_writeback_entry *e);
void sync_db_pass_end(struct sync_db *db, uint32_t attachment, uint64_t pass);
/* Records a worker's report. The rows of its uploaded parts stay as long as a pending object refers to their upload. */
void sync_db_step(struct sync_db *db, const struct msg_writeback_report *report);
