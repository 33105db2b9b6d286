/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keys under which the masters store maintenance, gateways, backups and traffic in the table of records
 * (wire/record.h). The values are in wire/messages_operate.def.
 *
 *      kind      key                             value
 *      NODE      MAINTENANCE_KEY                 REC maintenance: one record, so that two administrators cannot pass the same check
 *      NODE      a gateway's id, big-endian      its address
 *      NODE      WORKER_KEY_TEMPORARY, an id     empty: that worker has registered with worker.temporary
 *      NODE      WORKER_KEY_FORMER, an id        REC worker: a restore under a new id has removed it. cv node remove ends the record
 *      BACKUP    BACKUP_PLAN_KEY                 REC backup_plan
 *      BACKUP    BACKUP_MADE_KEY                 REC backup_made
 *      BACKUP    BACKUP_DRILL_KEY                REC backup_made: of the last drill that succeeded, without a stamp
 *      TRAFFIC   a subtree's inode, big-endian   REC traffic
 */
#pragma once

#include "base/bytes.h"
#include "base/text.h"

#define MAINTENANCE_KEY  "maintenance"
#define BACKUP_PLAN_KEY  "plan"
#define BACKUP_MADE_KEY  "made"
#define BACKUP_DRILL_KEY "drill"

static inline struct text record_key_of_id(uint64_t id, uint8_t key[sizeof(uint64_t)])
{
    put_be64(key, id);
    return (struct text){(const char *)key, sizeof(uint64_t)};
}

enum worker_key_mark { WORKER_KEY_TEMPORARY = 't', WORKER_KEY_FORMER = 'f' };
#define WORKER_KEY_BYTES (1 + sizeof(uint64_t))

static inline struct text record_key_of_worker(enum worker_key_mark mark, uint64_t worker,
                                               uint8_t key[WORKER_KEY_BYTES])
{
    key[0] = (uint8_t)mark;
    put_be64(key + 1, worker);
    return (struct text){(const char *)key, WORKER_KEY_BYTES};
}
