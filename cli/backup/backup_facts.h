/* SPDX-License-Identifier: Apache-2.0 */
/* Who may use a state of the namespace, and which cluster keys it needs: of a backup, or of the running cluster. */
#pragma once

#include "cli/rpc/connect.h"
#include "wire/access.h"

/* All zero: not known. */
struct backup_facts {
    json_t *said;      /* as cv-master describe prints it */
    json_t *keys;      /* name: id */
    json_t *encrypted; /* issuer: an attachment whose secrets it has sealed */
    uint64_t entry, inodes;
    enum access_mode access;
};
void backup_facts_fini(struct backup_facts *f);

/* This opens the backup's database. Errors: -CV_BAD_FORMAT; of program_capture(). */
int backup_facts_read(const char *dir, struct backup_facts *ret);
int backup_facts_query(struct curvine *cv, struct backup_facts *ret);

/* Append what will not work with the cluster keys in this file. Returns whether there is any such thing. */
bool backup_facts_lack_keys(const struct backup_facts *f, const char *key_file, struct buf *why);

/* Has this key of *f been revoked or rotated by the later state? */
bool backup_facts_key_ended(const struct backup_facts *f, const struct backup_facts *later, const char *name);
