/* SPDX-License-Identifier: Apache-2.0 */
/* Turns an early change into an ordinary request (meta_early.h). */
#include "meta/op/meta_early.h"

#include <errno.h>

#include "base/bytes.h"
#include "base/error.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"

#define SHIFT_MIN 12
#define SHIFT_MAX 30

static const struct early_kind kinds[] = {
    {MSG_create, EARLY_DELEGATED | EARLY_PROVISIONAL, EARLY_MAKES_INODE, op_create},
    {MSG_setattr, EARLY_DELEGATED | EARLY_PROVISIONAL, EARLY_BY_INODE, op_setattr},
    {MSG_write_grant, EARLY_DELEGATED | EARLY_PROVISIONAL, EARLY_BY_INODE, op_write_grant},
    {MSG_write_commit, EARLY_DELEGATED | EARLY_PROVISIONAL, EARLY_BY_INODE, op_write_commit},
    {MSG_unlink, EARLY_DELEGATED | EARLY_PROVISIONAL, EARLY_PLAIN, op_unlink},
    {MSG_setxattr, EARLY_PROVISIONAL, EARLY_BY_INODE, op_setxattr},
    {MSG_close, EARLY_DELEGATED, EARLY_PLAIN, op_close},
    {MSG_rename, EARLY_DELEGATED, EARLY_PLAIN, op_rename},
    {MSG_mkdir, EARLY_DELEGATED, EARLY_MAKES_INODE, op_mkdir},
    {MSG_rmdir, EARLY_DELEGATED, EARLY_PLAIN, op_rmdir},
    {MSG_symlink, EARLY_DELEGATED, EARLY_MAKES_INODE, op_symlink},
    {MSG_mknod, EARLY_DELEGATED, EARLY_MAKES_INODE, op_mknod},
    {MSG_link, EARLY_DELEGATED, EARLY_PLAIN, op_link},
    {MSG_reassert, EARLY_DELEGATED, EARLY_PLAIN, op_reassert},
};

const struct early_kind *early_kind_of(enum early_log log, uint16_t type)
{
    for (const struct early_kind *k = kinds; k < kinds + array_size(kinds); k++)
        if (k->type == type && k->logs & log)
            return k;
    return NULL;
}

bool early_block_shift_fits(uint8_t shift)
{
    return shift >= SHIFT_MIN && shift <= SHIFT_MAX;
}

bool early_is_passing(int r)
{
    return r == -CV_NOT_PREPARED || r == -CV_BUSY || r == -ENOMEM;
}

static struct meta_caller caller_of(const struct rec_op_head *h, uint64_t session)
{
    return (struct meta_caller){.session = session,
                                .uid = h->uid,
                                .gid = h->gid,
                                .groups = (const uint8_t *)h->groups.p,
                                .group_count = h->groups.n / 4,
                                .pid = h->pid,
                                .program = h->program};
}

/* Does the change's caller c have only the sender's user and groups? */
static bool speaks_for(const struct rec_op_head *head, const struct meta_caller *c)
{
    const struct meta_caller sender = caller_of(head, 0);
    bool same = c->uid == sender.uid && in_group(&sender, c->gid);
    for (uint32_t k = 0; same && k < c->group_count; k++)
        same = in_group(&sender, get_le32(c->groups + 4ul * k));
    return same;
}

int early_admit(struct run *u, const struct early_sender *sender, const struct early_kind *kind, struct text body)
{
    struct meta_request *q = u->q;
    int r = wire_decode(message_desc(kind->type), body.p, body.n, &q->message);
    if (r < 0)
        return r;
    q->caller = caller_of(&q->message.head, sender->session);
    if (sender->log == EARLY_DELEGATED) /* a mount acknowledges no change that depends on supplementary groups */
        q->caller.group_count = 0;
    if (q->one_user && !speaks_for(sender->head, &q->caller))
        return -EPERM;
    q->data.n = 0;
    return meta_request_squash(q, kind->type) ?: subtree_check_message(u, kind->type);
}
