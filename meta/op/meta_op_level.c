/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Raises the feature level: on cv upgrade finish, and when a leader finds a namespace below META_LEVEL_MIN.
 *
 * That *migration* has two parts. Before the leader serves, it raises the level and gives each attachment in mode fs an
 * empty ledger. So no other operation runs at a lower level. While the leader serves, it converts the old queues of
 * write-back (ledger_convert.c). Rows record the progress of both parts, so the next leader continues them.
 */
#include "meta/meta_handlers.h"
#include "meta/writeback/ledger/ledger.h"

/* Raises the feature level. The batch with this operation already has the new level, so a master that does not know
 * that level stops there. */
static int raise_level(struct run *u, uint32_t level)
{
    if (u->dry || level <= u->m->level)
        return 0;
    int r = put_reserve(u, 1, 64);
    if (r < 0)
        return r;
    u->m->level = level;
    put_grant(u); /* write the id grant again, only because a batch must have a row */
    put_op(u, REDO_level, 0, 0, level);
    return 0;
}

int op_upgrade(struct run *u)
{
    const struct msg_upgrade *msg = &u->q->message.upgrade;
    if (!is_root(&u->q->caller))
        return -EPERM;
    u->q->response.upgrade.level = max(u->m->level, msg->level);
    return msg->level > u->m->options.level_max ? -CV_FORMAT_TOO_NEW : raise_level(u, msg->level);
}

/* Returns an attachment in mode fs that has no ledger yet, or 0. Versions 0.5 and 0.6 leave those at any level. */
static uint32_t find_without_ledger(const struct run *u)
{
    for (uint32_t n = 0; n < u->m->attachments.count; n++) {
        const uint32_t attachment = (uint32_t)u->m->attachments.rows[n]->id;
        if (writeback_has_ledger(u, attachment) && !writeback_counters(u, attachment).generation)
            return attachment;
    }
    return 0;
}

bool meta_needs_migration(struct meta *m)
{
    return m->level < META_LEVEL_MIN || find_without_ledger(&(struct run){.m = m});
}

bool meta_is_migrated(struct meta *m)
{
    return !meta_needs_migration(m) && m->batch_committed >= m->migration.batch;
}

int inner_migrate(struct run *u)
{
    const uint32_t attachment = find_without_ledger(u);
    int r = u->m->level < META_LEVEL_MIN ? raise_level(u, META_LEVEL_MIN)
            : attachment                 ? ledger_begin_conversion(u, attachment)
                                         : 0;
    if (u->q->changed)
        u->m->migration = (struct migration){.batch = u->m->open.number};
    return r;
}

/* No attachment is returned until the last leader's clients have reported, since the conversion has to know which files
 * are open. */
uint32_t migration_next_attachment(struct meta *m)
{
    const struct run u = {.m = m};
    uint32_t next = 0;
    for (uint32_t n = 0; n < m->attachments.count && m->migration.converted != UINT32_MAX; n++) {
        const uint32_t attachment = (uint32_t)m->attachments.rows[n]->id;
        if (attachment > m->migration.converted && (!next || attachment < next) &&
            writeback_counters(&u, attachment).converting)
            next = attachment;
    }
    if (!next)
        m->migration.converted = UINT32_MAX;
    return next && !notice_inheriting(&u) ? next : 0;
}

/*
 * Converts a page of an old write-back queue. After a step that changes nothing, the rest is left to the workers'
 * polls, which continue the conversion too.
 */
int inner_convert(struct run *u)
{
    const uint32_t attachment = (uint32_t)u->q->arg;
    const bool converts = writeback_has_ledger(u, attachment) && writeback_counters(u, attachment).converting;
    const int r = converts ? ledger_continue_conversion(u, attachment) : 0;
    if (u->dry || u->q->changed)
        return u->dry ? r : 0;
    if (r != -CV_NOT_PREPARED && r != -CV_BUSY && r != -ENOMEM)
        u->m->migration.converted = attachment;
    return r;
}
