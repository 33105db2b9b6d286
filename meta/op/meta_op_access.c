/* SPDX-License-Identifier: Apache-2.0 */
/* Switches an attachment between read-only and writable (meta_op_access.h). */
#include "meta/op/meta_op_access.h"

#include <errno.h>
#include <fcntl.h>

#include "meta/access/meta_access.h"
#include "meta/writeback/writeback.h"

/* Returns `refusal` if the inode is in the attachment. */
static int refuse_within(struct run *u, uint64_t inode, uint32_t attachment, int refusal)
{
    struct meta_inode i;
    int r = read_inode(u, inode, &i);
    return r == -ENOENT ? 0 : r < 0 ? r : i.attachment == attachment ? refusal : 0;
}

/* Open files block the switch. Mounts assume that a file of a read-only attachment never changes, and a writer could no
 * longer commit. */
static int check_handles(struct run *u, uint32_t attachment, bool also_readers)
{
    const struct link_table *handles = &u->m->sessions.handles;
    int r = notice_inheriting(u) ? -CV_BUSY : 0;
    for (uint32_t at = 0; r == 0 && at <= handles->mask; at++)
        for (const struct link *l = handles->buckets[at]; r == 0 && l; l = l->next) {
            const struct handle *h = container_of(l, const struct handle, by_id);
            if (also_readers || (h->flags & O_ACCMODE) != O_RDONLY)
                r = refuse_within(u, h->by_inode.key, attachment, -ETXTBSY);
        }
    return r;
}

/* Quotas block the switch, because they do not count the files of a read-only attachment (quota_within()). */
static int check_quotas(struct run *u, const struct meta_attachment_row *row)
{
    const struct link_table *quotas = &u->m->quotas.all;
    struct meta_inode top;
    int r = read_inode(u, row->inode, &top);
    if (r == 0 && quota_find(u->m, top.quota))
        r = -EDQUOT;
    for (uint32_t at = 0; r == 0 && at <= quotas->mask; at++)
        for (const struct link *l = quotas->buckets[at]; r == 0 && l; l = l->next) {
            const struct quota *q = container_of(l, const struct quota, link);
            r = q->now.directory ? refuse_within(u, q->now.directory, row->attachment, -EDQUOT) : 0;
        }
    return r;
}

/* Does the update set the parameter `attributes`? A switch must, because that parameter's default depends on
 * write-back, and the cached names were listed under the old value. */
static bool names_attributes(const struct msg_attachment_update *msg)
{
    rec_for_each (attachment_param, p, &msg->params)
        if (text_equal(p.name, TEXT("attributes")) && p.value.n)
            return true;
    return false;
}

int access_change(struct run *u, const struct msg_attachment_update *msg, struct meta_attachment_row *row)
{
    const uint32_t flags = meta_access_flags(row, msg->flags);
    const bool to_writable = flags & ATTACHMENT_WRITABLE;
    if (!(msg->flags & ATTACHMENT_WRITEBACK))
        return msg->flags & ATTACHMENT_WRITABLE ? -EINVAL : 0;
    if (row->mode != ATTACHMENT_CACHE || (row->flags & ATTACHMENT_WRITABLE && !(row->flags & ATTACHMENT_WRITEBACK)))
        return -EOPNOTSUPP;
    if (flags == row->flags)
        return 0;
    if (row->freeze_state)
        return -CV_FROZEN;
    if (!names_attributes(msg))
        return -EINVAL;
    int r = check_quotas(u, row) ?: check_handles(u, row->attachment, to_writable);
    if (r == 0 && !to_writable && writeback_has_pending(u, row->attachment))
        r = -CV_DIRTY;
    if (r == 0)
        row->flags = flags;
    return r;
}
