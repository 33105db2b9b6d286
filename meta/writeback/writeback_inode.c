/* SPDX-License-Identifier: Apache-2.0 */
/* What write-back can tell from the row of an inode. */
#include "meta/writeback/writeback_item.h"

struct rec_writeback_object writeback_object_of(const struct meta_inode *i)
{
    if (!i->ufs_at.n)
        return (struct rec_writeback_object){0};
    return (struct rec_writeback_object){
        {i->ufs_at.p + 1, i->ufs_at.n - 1}, i->ufs_etag, i->ufs_length, i->ufs_mtime_ns};
}

void writeback_forget_object(struct meta_inode *i)
{
    i->ufs_at = i->ufs_etag = (struct text){0};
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

uint64_t writeback_changed_ns(const struct meta_inode *i)
{
    uint64_t written_ns = i->flags & INODE_DIRTY ? (uint64_t)i->ctime_ns : 0;
    return max(max(i->writeback_since_ns, i->writeback_moved_ns), written_ns);
}

int writeback_scope_see(struct run *u, const struct meta_inode *i, uint64_t *ret)
{
    const struct registry_row *k = registry_find(&u->m->attachments, i->attachment);
    const uint32_t mark = see_mark(u);
    char bytes[MARKER_NAMES_MAX * (META_NAME_MAX + 1)], *at = bytes + sizeof(bytes);
    uint64_t parents[MARKER_NAMES_MAX] = {0};
    struct meta_inode n = *i;
    struct text scope;
    uint32_t count = 0;
    for (;;) {
        const struct text name = writeback_name_of(&n);
        *--at = '/';
        if (name.n && name.n <= META_NAME_MAX && name.p[0] != '/')
            memcpy(at -= name.n, name.p, name.n);
        parents[count++] = n.parent;
        see_release(u, mark);
        if (count == MARKER_NAMES_MAX || n.parent == k->attachment.inode)
            break;
        int r = see_inode(u, n.parent, &n);
        if (r == -ENOENT && count > 1)
            break;
        if (r < 0)
            return r;
    }
    const struct text key = {at, (uint32_t)(bytes + sizeof(bytes) - 1 - at)};
    const bool is_marker = !S_ISDIR(i->mode) && attachment_key_is_marker(&k->writeback, key, &scope);
    for (uint32_t c = 0; is_marker && c < scope.n; c++)
        count -= scope.p[c] == '/' && count > 1;
    *ret = is_marker ? parents[count - 1] : 0;
    return 0;
}
