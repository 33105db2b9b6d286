/* SPDX-License-Identifier: Apache-2.0 */
/* Finds which client keys and access mode a backup or the running cluster has, and which cluster keys it needs. cv
 * restore uses this to decide which keys stay valid. */
#pragma once

#include "cli/rpc/connect.h"
#include "wire/access.h"

/* What cv knows of one backup, or of the running cluster. A zeroed struct means that nothing is known. */
struct backup_facts {
    json_t *said;      /* the JSON that cv-master describe prints */
    json_t *keys;      /* maps each key's name to its id */
    json_t *encrypted; /* maps each cluster key's issuer id to an attachment whose secrets it encrypts */
    uint64_t entry, inodes;
    enum access_mode access;
};
void backup_facts_fini(struct backup_facts *f);

/* Reads the facts of a backup, which opens its database. Errors: -CV_BAD_FORMAT; those of program_capture(). */
int backup_facts_read(const char *dir, struct backup_facts *ret);
int backup_facts_query(struct curvine *cv, struct backup_facts *ret);

/* Returns whether any client keys or stored credentials need a cluster key that key_file lacks, and lists them in
 * `why`. */
bool backup_facts_lack_keys(const struct backup_facts *f, const char *key_file, struct buf *why);

/* Returns whether the key `name` of *f has been revoked or rotated in the later state. */
bool backup_facts_key_ended(const struct backup_facts *f, const struct backup_facts *later, const char *name);
