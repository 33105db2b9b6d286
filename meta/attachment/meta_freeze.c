/* SPDX-License-Identifier: Apache-2.0 */
/* Moves an attachment through the states of a freeze (meta_freeze.h). */
#include "meta/attachment/meta_freeze.h"
#include "attachment/object_growth.h"

static const struct meta_attachment_row *row_of(const struct run *u, uint32_t attachment)
{
    static const struct meta_attachment_row none;
    const struct registry_row *k = registry_find(&u->m->attachments, attachment);
    return k ? &k->attachment : &none;
}

bool freeze_is_closed(const struct run *u, uint32_t attachment)
{
    return row_of(u, attachment)->freeze_state >= FREEZE_CLOSED;
}

int freeze_admits(const struct run *u, const struct meta_inode *dir, const struct meta_import *what)
{
    if (what->compare_only || !freeze_is_closed(u, dir->attachment))
        return 0;
    return dir->flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN) ? -CV_BUSY : -ECANCELED;
}

struct text freeze_version_of(const struct run *u, const struct meta_inode *i)
{
    const bool is_id = i->ufs_version.n && !object_grows(i->ufs_version);
    const struct meta_attachment_row *row = row_of(u, i->attachment);
    return is_id && (row->freeze_versions || row->freeze_state >= FREEZE_CLOSED) ? i->ufs_version : TEXT("");
}

bool freeze_lacks_version(const struct run *u, const struct meta_inode *i)
{
    return S_ISREG(i->mode) && i->size && row_of(u, i->attachment)->freeze_versions && !freeze_version_of(u, i).n;
}

struct rec_freeze meta_freeze_of(const struct meta_attachment_row *row)
{
    return (struct rec_freeze){.state = row->freeze_state,
                               .versions = row->freeze_versions,
                               .as_of_ns = row->freeze_as_of_ns,
                               .token = row->freeze_token,
                               .files = row->freeze_files,
                               .bytes = row->freeze_bytes,
                               .digest = row->freeze_digest};
}

/* The token ensures that only the command which began a freeze's listing may close and finish it. */
static int check_step(const struct meta_attachment_row *row, const struct rec_freeze *f)
{
    const bool is_own = f->token == row->freeze_token;
    const bool lacks = f->state == FREEZE_FROZEN && f->versions == FREEZE_VERSIONS_LACKING;
    if ((f->versions > FREEZE_HISTORY && !lacks) ||
        f->digest.n != (f->state == FREEZE_FROZEN ? FREEZE_DIGEST_BYTES : 0))
        return -EINVAL;
    switch (f->state) {
    case FREEZE_THAWED: return !f->token || (is_own && row->freeze_state != FREEZE_FROZEN) ? 0 : -CV_CONFLICT;
    case FREEZE_LISTING: return !f->token ? -EINVAL : row->freeze_state == FREEZE_FROZEN ? -CV_FROZEN : 0;
    case FREEZE_CLOSED:
    case FREEZE_FROZEN: return is_own && row->freeze_state + 1 == f->state ? 0 : -CV_CONFLICT;
    default: return -EINVAL;
    }
}

int freeze_step(struct run *u, const struct meta_attachment_row *attachment)
{
    const struct rec_freeze *f = &u->q->message.attachment_update.freeze;
    /* A shallow copy is safe: its strings are read before the row is replaced. */
    struct meta_attachment_row row = *attachment;
    if (!read_only(u, row.attachment))
        return -EOPNOTSUPP;
    int r = u->q->message.attachment_update.params.count ? -EINVAL : check_step(&row, f);
    if (r < 0 || u->dry)
        return r;
    if (f->state <= FREEZE_LISTING) {
        row.freeze_versions = f->state ? f->versions : FREEZE_NO_VERSIONS;
        row.freeze_as_of_ns = f->as_of_ns;
    }
    if (f->versions == FREEZE_VERSIONS_LACKING)
        row.freeze_versions = FREEZE_NO_VERSIONS;
    row.freeze_state = f->state;
    row.freeze_token = f->token;
    row.freeze_files = f->files;
    row.freeze_bytes = f->bytes;
    row.freeze_digest = f->digest;
    r = meta_attachment_bytes(&row) > META_ATTACHMENT_MAX ? -E2BIG : put_reserve(u, 1, META_ATTACHMENT_MAX + 16);
    if (r < 0)
        return r;
    put_op(u, REDO_attachment_set, row.inode, row.attachment, meta_attachment_ack(&row));
    put_attachment(u, &row);
    return 0;
}
