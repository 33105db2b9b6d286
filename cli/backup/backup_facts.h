/* SPDX-License-Identifier: Apache-2.0 */
/* The keys and the access mode of a backup or of the running cluster, and the cluster keys that they need. */
#pragma once

#include "cli/rpc/connect.h"
#include "wire/access.h"

/* A zeroed struct means unknown. */
struct backup_facts {
    json_t *said;      /* the JSON that cv-master describe prints */
    json_t *keys;      /* maps each key's name to its id */
    json_t *encrypted; /* maps each issuer to an attachment whose secrets it has encrypted */
    uint64_t entry, inodes;
    enum access_mode access;
};
void backup_facts_fini(struct backup_facts *f);

/* Reads the facts of a backup, which opens its database. Errors: -CV_BAD_FORMAT; those of program_capture(). */
int backup_facts_read(const char *dir, struct backup_facts *ret);
int backup_facts_query(struct curvine *cv, struct backup_facts *ret);

/* Appends the keys and credentials that need a cluster key which key_file lacks. Returns whether there are any. */
bool backup_facts_lack_keys(const struct backup_facts *f, const char *key_file, struct buf *why);

/* Returns whether the later state has revoked or rotated this key of *f. */
bool backup_facts_key_ended(const struct backup_facts *f, const struct backup_facts *later, const char *name);
