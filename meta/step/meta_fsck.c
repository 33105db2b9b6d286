/* SPDX-License-Identifier: Apache-2.0 */
/* Checks single rows for damage (meta_fsck.h). */
#include "meta/step/meta_fsck.h"

#include <dirent.h>

#include "meta/format/meta_job.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_trash.h"
#include "meta/writeback/writeback.h"
#include "meta/writeback/writeback_fsck.h"

#define RECORD_PREFIX 2 /* bytes before the key of a record: its table and its kind */

static uint64_t stamp_of(const struct meta_inode *i)
{
    const uint64_t parts[] = {(uint64_t)i->ctime_ns, i->change, i->nlink, i->entries, i->parent, i->epoch,
                              i->base_version};
    return hash_bytes(i->id, parts, sizeof(parts));
}

/* Does the tree's copy of an inode differ from its row? value is empty if there is no row. */
static bool tree_differs(const struct run *u, uint64_t id, struct text value)
{
    const struct node *n = id < META_ID_LIMIT ? tree_node(&u->m->tree, id) : NULL;
    return n && (n->flags & NODE_ABSENT ? value.n > 0 : !text_equal(node_row(n), value));
}

/* Check that the rows exist which the inode's flags promise. */
static int check_promised_rows(struct run *u, const struct meta_inode *i, uint8_t *ret)
{
    uint8_t key[META_KEY_MAX];
    struct text value;
    int forgotten = writeback_fsck_is_forgotten(u, i);
    if (forgotten) {
        *ret = DAMAGE_SYNC_FORGOTTEN;
        return min(forgotten, 0);
    }
    if (i->flags & INODE_ORPHAN) {
        int r = i->trashed_ns
                    ? read_row(u, META_TABLE_trash, trash_key(i->attachment, i->trashed_ns, key), &value)
                    : read_row(u, META_TABLE_orphan, key_of(key, meta_key_id(META_TABLE_orphan, i->id, key)), &value);
        *ret = r == -ENOENT ? DAMAGE_ORPHAN_FORGOTTEN : DAMAGE_NONE;
        return r == -ENOENT ? 0 : r;
    }
    int r = inline_read(u, i, &value);
    *ret = r == -CV_BAD_FORMAT || r == -CV_FORMAT_TOO_NEW ? DAMAGE_DATA_MISSING : DAMAGE_NONE;
    return *ret ? 0 : r;
}

int fsck_judge_inode(struct run *u, uint64_t id, struct text value, struct rec_fsck_row *ret)
{
    struct meta_inode i;
    ret->inode = (struct rec_fsck_inode){.inode = id};
    if (meta_inode_decode(id, value, &i) < 0 || !(i.mode & S_IFMT)) {
        ret->damage = DAMAGE_INODE_UNREADABLE;
        return 0;
    }
    ret->inode = (struct rec_fsck_inode){
        .inode = id,
        .stamp = stamp_of(&i),
        .mode = i.mode,
        .nlink = i.nlink,
        .parent = i.parent,
        .entries = i.entries,
        .flags = (i.flags & INODE_HAS_EXTENTS ? FSCK_WRITTEN : 0) | (i.base_bytes ? FSCK_FETCHED : 0) |
                 (i.flags & INODE_ORPHAN ? FSCK_DELETED : 0) | (has_ufs(u, i.attachment) ? FSCK_IN_STORE : 0),
    };
    ret->damage = tree_differs(u, id, value) ? DAMAGE_MEMORY_DIFFERS : DAMAGE_NONE;
    if (ret->damage)
        return 0;
    const int saved = writeback_has_obsolete_blocks(u, &i);
    ret->inode.flags |= saved > 0 ? FSCK_SAVED : 0;
    return saved < 0 ? saved : check_promised_rows(u, &i, &ret->damage);
}

int fsck_read_inode(struct run *u, uint64_t id, struct rec_fsck_row *ret)
{
    uint8_t key[META_KEY_MAX];
    struct text value;
    int r = read_row(u, META_TABLE_inode, key_of(key, meta_key_inode(id, key)), &value);
    if (r == 0)
        return fsck_judge_inode(u, id, value, ret);
    ret->inode = (struct rec_fsck_inode){.inode = id};
    ret->damage = r == -ENOENT && tree_differs(u, id, TEXT("")) ? DAMAGE_MEMORY_DIFFERS : DAMAGE_NONE;
    return r == -ENOENT ? 0 : r;
}

int fsck_judge_name(struct run *u, struct text value, struct rec_fsck_row *ret)
{
    struct meta_dentry d;
    if (meta_dentry_decode(value, &d) < 0 || !d.child || d.child >= META_ID_LIMIT) {
        ret->inode = (struct rec_fsck_inode){};
        ret->damage = DAMAGE_NAME_DANGLING;
        return 0;
    }
    int r = fsck_read_inode(u, d.child, ret);
    if (r < 0 || ret->damage)
        return r;
    /* A directory whose id was never given out cannot be restored, since another inode will get that id. */
    if (!ret->inode.mode)
        ret->damage = d.type == DT_DIR && d.child < u->m->next_id ? DAMAGE_DIRECTORY_MISSING : DAMAGE_NAME_DANGLING;
    else if (d.type != IFTODT(ret->inode.mode))
        ret->damage = DAMAGE_NAME_TYPE;
    return 0;
}

bool fsck_is_leftover(enum meta_table table, const struct rec_fsck_row *owner)
{
    return !owner->damage &&
           (!owner->inode.mode || (table == META_TABLE_orphan && !(owner->inode.flags & FSCK_DELETED)));
}

/* --- rows that are checked by their keys ------------------------------------------------------------------------- */

static int trash_is_leftover(struct run *u, struct text key, struct text value, uint64_t *ret_inode)
{
    uint8_t inode_key[META_KEY_MAX];
    struct meta_trash_row row;
    struct meta_inode i;
    if (meta_trash_decode(value, &row) < 0 || row.inode >= META_ID_LIMIT)
        return 1;
    *ret_inode = row.inode;
    int r = read_row(u, META_TABLE_inode, key_of(inode_key, meta_key_inode(row.inode, inode_key)), &value);
    if (r < 0)
        return r == -ENOENT ? 1 : r;
    return meta_inode_decode(row.inode, value, &i) == 0 && i.trashed_ns != get_be64(key.p + TRASH_ATTACHMENT_BYTES);
}

/* A job's record and its pages are leftovers unless that record can be decoded. */
static int job_is_leftover(struct run *u, struct text key, struct text value, uint64_t *ret_inode)
{
    uint8_t own[META_KEY_MAX];
    struct meta_record_row row;
    struct rec_job job;
    if (key.p[1] != RECORD_JOB || key.n < RECORD_PREFIX + JOB_KEY_BYTES)
        return 0;
    const uint64_t id = get_be64(key.p + RECORD_PREFIX + 1);
    const uint32_t n = meta_key_record(RECORD_JOB, job_key((uint8_t[JOB_KEY_BYTES]){}, id), own);
    int r = read_row(u, META_TABLE_record, key_of(own, n), &value);
    if (r < 0)
        return r == -ENOENT ? 1 : r;
    return meta_record_decode(value, &row) < 0 || rec_job_decode(row.content.p, row.content.n, &job) < 0 ||
           job.id != id;
}

static const struct fsck_keyed keyed[] = {
    {META_TABLE_trash, DAMAGE_TRASH_STRAY, trash_is_leftover},
    {META_TABLE_record, DAMAGE_JOB_STRAY, job_is_leftover},
    {META_TABLE_writeback, DAMAGE_SYNC_STRAY, writeback_fsck_is_leftover},
    {META_TABLE_counters, DAMAGE_SYNC_COUNT, writeback_fsck_is_miscounted},
};

const struct fsck_keyed *fsck_keyed_by_table(enum meta_table table)
{
    for (size_t i = 0; i < array_size(keyed); i++)
        if (keyed[i].table == table)
            return &keyed[i];
    return NULL;
}

const struct fsck_keyed *fsck_keyed_by_damage(enum fsck_damage damage)
{
    for (size_t i = 0; i < array_size(keyed); i++)
        if (keyed[i].damage == damage)
            return &keyed[i];
    return NULL;
}
