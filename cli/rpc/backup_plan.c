/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the record with the backup schedule (backup_plan.h). */
#include "cli/rpc/backup_plan.h"

#include <errno.h>

#include "auth/auth_key.h"
#include "wire/operate.h"

int backup_plan_get(struct curvine *cv, struct buf *body, struct rec_backup_plan *ret, uint64_t *ret_revision)
{
    struct rec_record record = {};
    int r = cli_record_get(cv, RECORD_BACKUP, TEXT(BACKUP_PLAN_KEY), body, &record);
    if (r == 0 && ret_revision)
        *ret_revision = record.revision;
    return r ?: rec_backup_plan_decode(record.value.p, record.value.n, ret);
}

int backup_plan_put(struct curvine *cv, struct rec_backup_plan plan, uint64_t if_revision, uint64_t *ret_revision)
{
    struct buf body cleanup(auth_buf_wipe) = {}, value cleanup(auth_buf_wipe) = {};
    struct msg_seal_params_response encrypted = {};
    int r = cli_query(cv, MSG_seal_params, &(struct msg_seal_params){plan.params}, &body, &encrypted);
    plan.params = encrypted.params;
    r = r ?: rec_backup_plan_encode(&plan, &value);
    return r
               ?: cli_record_put(cv,
                                 (struct msg_record_put){.kind = RECORD_BACKUP,
                                                         .key = TEXT(BACKUP_PLAN_KEY),
                                                         .value = {(char *)value.p, (uint32_t)value.n},
                                                         .if_revision = if_revision},
                                 ret_revision);
}

int backup_plan_delete(struct curvine *cv)
{
    int r = cli_record_delete(cv, (struct msg_record_delete){.kind = RECORD_BACKUP, .key = TEXT(BACKUP_PLAN_KEY)});
    return r == -ENOENT ? 0 : r;
}

int backup_plan_encrypt(struct curvine *cv)
{
    struct buf body cleanup(auth_buf_wipe) = {};
    struct rec_backup_plan plan = {};
    uint64_t revision = 0;
    int r = backup_plan_get(cv, &body, &plan, &revision);
    return r == -ENOENT ? 0 : r ?: backup_plan_put(cv, plan, revision, NULL);
}
