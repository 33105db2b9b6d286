/* SPDX-License-Identifier: Apache-2.0 */
/* Accessors that give write-back the object, the name and other properties of an inode, from the inode's row alone. */
#include "meta/writeback/writeback_item.h"

struct rec_writeback_object writeback_object_of(const struct meta_inode *i)
{
    if (!i->ufs_at.n)
        return (struct rec_writeback_object){};
    return (struct rec_writeback_object){
        {i->ufs_at.p + 1, i->ufs_at.n - 1}, i->ufs_etag, i->ufs_length, i->ufs_mtime_ns};
}

void writeback_forget_object(struct meta_inode *i)
{
    i->ufs_at = i->ufs_etag = (struct text){};
    i->ufs_length = i->ufs_mtime_ns = 0;
}

struct text writeback_name_of(const struct meta_inode *i)
{
    if (i->writeback_name.n || !i->ufs_at.n)
        return i->writeback_name;
    const char *slash = memrchr(i->ufs_at.p, '/', i->ufs_at.n), *end = i->ufs_at.p + i->ufs_at.n;
    if (!slash)
        return i->ufs_at;
    return slash + 1 == end ? TEXT("/") : (struct text){slash + 1, (uint32_t)(end - slash - 1)};
}

bool writeback_is_private(const struct meta_inode *i)
{
    const uint32_t open = S_IRGRP | S_IXGRP | S_IROTH | S_IXOTH;
    return S_ISDIR(i->mode) && (i->mode & open) != open;
}

bool writeback_has_new_rights(const struct run *u, const struct meta_inode *i)
{
    return writeback_is_private(i) && i->writeback_flags & (MARK_ATTRIBUTES | MARK_BUSY) &&
           writeback_changes(i) & (WRITEBACK_SET_MODE | WRITEBACK_SET_UID | WRITEBACK_SET_GID) &&
           origin_is_bucket(u, i->attachment);
}

uint64_t writeback_changed_ns(const struct meta_inode *i)
{
    uint64_t written_ns = i->flags & INODE_DIRTY ? (uint64_t)i->ctime_ns : 0;
    return max(max(i->writeback_since_ns, i->writeback_moved_ns), written_ns);
}
