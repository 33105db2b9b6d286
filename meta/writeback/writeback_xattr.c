/* SPDX-License-Identifier: Apache-2.0 */
#include "meta/writeback/writeback_xattr.h"

#include <sys/stat.h>

#include "base/xattr_changes.h"
#include "meta/writeback/writeback_item.h"

#define SET_BYTES 8192u /* of names; further attributes that are set share the empty name */

static int see_names(struct run *u, const struct meta_inode *i, struct text *ret)
{
    uint8_t key[META_KEY_MAX];
    struct text row;
    *ret = TEXT("");
    if (!i->xattr_count)
        return 0;
    int r = see_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, TEXT(XATTR_CHANGES), key)), &row);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    if (row.n < 2 || (uint8_t)row.p[0] != META_ROW_VERSION)
        return row.n && (uint8_t)row.p[0] > META_ROW_VERSION ? -CV_FORMAT_TOO_NEW : -CV_BAD_FORMAT;
    *ret = (struct text){row.p + 1, row.n - 1};
    return 0;
}

static bool has_unsaved_xattrs(const struct meta_inode *i)
{
    return i->writeback_flags & (MARK_CHANGES | MARK_ATTRIBUTES | MARK_BUSY) &&
           writeback_changes(i) & WRITEBACK_SET_XATTR;
}

int writeback_xattr_changes_see(struct run *u, const struct meta_inode *i, struct text *ret)
{
    *ret = TEXT("");
    return i->writeback_flags & MARK_CHANGES && has_unsaved_xattrs(i) ? see_names(u, i, ret) : 0;
}

int writeback_xattr_change_see(struct run *u, const struct meta_inode *i, struct text name,
                               struct writeback_xattr_change *c)
{
    struct text names;
    if (u->m->level < META_LEVEL_PUBLISH || !i->nlink || !writeback_has_place(u, i))
        return 0;
    int r = see_names(u, i, &names);
    c->had_row = names.n > 0;
    const bool is_new_file = S_ISREG(i->mode) && i->writeback_due_ns && !i->ufs_at.n;
    if (r < 0 || (is_new_file && !c->had_row && !c->removes))
        return r;
    if (!has_unsaved_xattrs(i))
        names = TEXT("");
    else if (!c->had_row || !(i->writeback_flags & MARK_CHANGES)) /* nothing says which were set */
        names = (struct text){"", 1};
    if (!c->removes && names.n > SET_BYTES)
        name = TEXT("");
    if (xattr_changes_have(names, name))
        return 0;
    if (c->removes && names.n + name.n >= META_XATTR_MAX)
        return -ENOSPC;
    r = buf_reserve(&c->row, names.n + name.n + 2);
    if (r < 0)
        return r;
    buf_append(&c->row, &(uint8_t){META_ROW_VERSION}, 1);
    buf_append(&c->row, names.p, names.n);
    buf_append(&c->row, name.p, name.n);
    return buf_append(&c->row, "", 1);
}

void writeback_xattr_change_put(struct run *u, struct meta_inode *i, const struct writeback_xattr_change *c)
{
    uint8_t key[META_KEY_MAX];
    if (c->row.n) {
        put_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, TEXT(XATTR_CHANGES), key)),
                key_of(c->row.p, (uint32_t)c->row.n));
        i->xattr_count += !c->had_row;
    }
    writeback_attributes(u, i, WRITEBACK_SET_XATTR | (c->removes ? WRITEBACK_REMOVED_XATTR : 0));
}

void writeback_xattr_change_fini(struct writeback_xattr_change *c)
{
    buf_fini(&c->row);
}
