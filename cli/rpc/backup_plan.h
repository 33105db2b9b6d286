/* SPDX-License-Identifier: Apache-2.0 */
/* Accesses the backup schedule, which is a record (wire/operate.h). Errors: of cli/rpc/records.h. */
#pragma once

#include "cli/rpc/records.h"

/* Fetches the schedule. *ret borrows from *body. Errors: -ENOENT there is no schedule. */
int backup_plan_get(struct curvine *cv, struct buf *body, struct rec_backup_plan *ret, uint64_t *ret_revision);
/* Stores the schedule. The leader encrypts its secrets first. */
int backup_plan_put(struct curvine *cv, struct rec_backup_plan plan, uint64_t if_revision, uint64_t *ret_revision);
int backup_plan_delete(struct curvine *cv);
/* Encrypts the schedule's secrets again with the newest cluster key. The leader then makes a backup at once, which
 * needs no older key. */
int backup_plan_encrypt(struct curvine *cv);
