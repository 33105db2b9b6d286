/* SPDX-License-Identifier: Apache-2.0 */
/* cv fsck: updates the cluster's list of lost files. It adds those that a pass has found, and removes those that the
 * pass has read without damage. */
#include "base/bytes.h"
#include "cli/fsck/fsck.h"
#include "cli/rpc/lost.h"

struct listed {
    uint64_t inode, revision;
    bool whole; /* the pass has checked the file, and found no damage */
};

static int compare_listed(const void *inode, const void *entry)
{
    uint64_t a = *(const uint64_t *)inode, b = ((const struct listed *)entry)->inode;
    return (a > b) - (a < b);
}

static struct listed *find(const struct fsck *k, uint64_t inode)
{
    const struct buf *all = &k->pass.listed;
    return all->n ? bsearch(&inode, all->p, all->n / sizeof(struct listed), sizeof(struct listed), compare_listed)
                  : NULL;
}

int fsck_lost_read(struct fsck *k)
{
    struct buf body cleanup(buf_fini) = {};
    struct wire_list records = {};
    int r = cli_record_list(k->cv, RECORD_LOST, &body, &records);
    rec_for_each (record, record, &records)
        if (r == 0 && record.key.n == sizeof(uint64_t))
            r = buf_append(&k->pass.listed, &(struct listed){get_be64(record.key.p), record.revision},
                           sizeof(struct listed));
    return r;
}

void fsck_lost_meet(struct fsck *k, uint64_t inode)
{
    struct listed *l = find(k, inode);
    if (l)
        l->whole = true;
}

static bool is_loss(const struct fsck_finding *f)
{
    return f->row.damage == DAMAGE_DATA_MISSING || f->row.damage == DAMAGE_DATA_CORRUPT;
}

int fsck_lost_update(struct fsck *k)
{
    const struct fsck_pass *p = &k->pass;
    uint64_t added = 0;
    int r = 0;
    for (size_t i = 0; r == 0 && i < p->found.count; i++) {
        const struct fsck_finding *f = &p->found.list[i];
        struct listed *l = find(k, f->row.inode.inode);
        if (l && (is_loss(f) || f->row.damage == DAMAGE_NONE))
            l->whole = false;
        if (!l && is_loss(f) && !(f->row.inode.flags & FSCK_SAVED) && f->row.inode.inode != added)
            r = cli_lost_add(k->cv, added = f->row.inode.inode, f->block.index);
    }
    if (!(k->inspect & INSPECT_CHECKSUMS) || p->left_out)
        return r;
    for (size_t at = 0; r == 0 && at < p->listed.n; at += sizeof(struct listed)) {
        const struct listed *l = (const void *)(p->listed.p + at);
        r = l->whole ? cli_lost_remove(k->cv, l->inode, l->revision) : 0;
    }
    return r;
}
