/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the rows that tie the copies of a linked file together (meta_link_copies.h). */
#include "meta/step/meta_link_copies.h"

#include <errno.h>

#include "attachment/special_name.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback_item.h"

/* The row's value: META_ROW_VERSION, then each inode of the group as u64, little-endian. The name is in no namespace of
 * xattr(7), so no client sees the row. */
#define LINKS_XATTR "curvine.links"

static struct text links_key(uint64_t inode, uint8_t key[META_KEY_MAX])
{
    return key_of(key, meta_key_xattr(inode, TEXT(LINKS_XATTR), key));
}

/* Reads the inode numbers in a file's row. Errors: -ENOENT it has none. */
static int read_group(struct run *u, const struct meta_inode *i, uint64_t group[LINK_COPIES_MAX], uint32_t *ret_count)
{
    uint8_t key[META_KEY_MAX];
    struct text row;
    const int r =
        i->xattr_count && S_ISREG(i->mode) ? read_row(u, META_TABLE_xattr, links_key(i->id, key), &row) : -ENOENT;
    if (r < 0)
        return r;
    if (row.n && (uint8_t)row.p[0] > META_ROW_VERSION)
        return -CV_FORMAT_TOO_NEW;
    if (row.n % sizeof(uint64_t) != 1 || row.n / sizeof(uint64_t) > LINK_COPIES_MAX)
        return -CV_BAD_FORMAT;
    *ret_count = row.n / sizeof(uint64_t);
    for (uint32_t k = 0; k < *ret_count; k++)
        group[k] = get_le64(row.p + 1 + k * sizeof(uint64_t));
    return 0;
}

/* Checks that a listed inode still has a name and its row. Errors: -ENOENT it has not. */
static int check_member(struct run *u, uint64_t inode)
{
    struct meta_inode i;
    uint64_t group[LINK_COPIES_MAX];
    const uint32_t mark = texts_mark(u);
    int r = read_inode(u, inode, &i);
    if (r == 0)
        r = i.nlink ? read_group(u, &i, group, &(uint32_t){0}) : -ENOENT;
    texts_release(u, mark);
    return r;
}

int link_copies_read(struct run *u, const struct meta_inode *i, struct link_copies *ret)
{
    uint64_t group[LINK_COPIES_MAX];
    uint32_t count = 0;
    int missing = 0, r = read_group(u, i, group, &count);
    if (r < 0 && r != -ENOENT)
        return r;
    *ret = (struct link_copies){.has_row = r == 0};
    for (uint32_t k = 0; k < count; k++) {
        r = group[k] == i->id ? -ENOENT : check_member(u, group[k]);
        if (r == 0)
            ret->inodes[ret->count++] = group[k];
        else if (r == -CV_NOT_PREPARED) /* go on, so that all rows are fetched at once */
            missing = r;
        else if (r != -ENOENT)
            return r;
    }
    return missing;
}

int link_copies_check_change(struct run *u, const struct meta_inode *i)
{
    struct link_copies others;
    const int r = link_copies_read(u, i, &others);
    return r == 0 && others.count ? -EMLINK : r;
}

static bool is_log(struct text path)
{
    return special_name_is(SPECIAL_LOG, path) && !special_name_is(SPECIAL_TEMPORARY, path);
}

/* The caller's own session may have the source open, as in a commit by link. Its client then refuses further writes.
 * That would end the job that writes a log, so there the link fails instead. It also fails for a log that is closed for
 * the moment, if the new name is one like latest.log beside it. */
int link_copies_check_source(struct run *u, const struct meta_inode *source, const struct meta_inode *dir,
                             struct text name)
{
    const struct session_table *sessions = &u->m->sessions;
    struct writeback_item item;
    if (!S_ISREG(source->mode))
        return 0;
    if (handle_shared(sessions, source->id, u->q->caller.session))
        return -ETXTBSY;
    const int r = writeback_item_read_any(&item, u, source->id);
    if (r < 0 || !is_log(item.path))
        return r;
    if (source->parent == dir->id && is_log(name))
        return -EMLINK;
    return handle_of(sessions, source->id, u->q->caller.session, true) ? -ETXTBSY : 0;
}

void link_copies_put(struct run *u, struct meta_inode *source, const struct link_copies *others,
                     struct meta_inode *copy)
{
    uint64_t group[LINK_COPIES_MAX] = {copy->id, source->id};
    uint8_t key[META_KEY_MAX], row[1 + sizeof(group)] = {META_ROW_VERSION};
    uint32_t count = 2;
    for (uint32_t k = 0; k < others->count && count < LINK_COPIES_MAX; k++)
        group[count++] = others->inodes[k];
    for (uint32_t k = 0; k < count; k++)
        put_le64(row + 1 + k * sizeof(uint64_t), group[k]);
    for (uint32_t k = 0; k < count; k++)
        put_row(u, META_TABLE_xattr, links_key(group[k], key), key_of(row, 1 + count * (uint32_t)sizeof(uint64_t)));
    copy->xattr_count++;
    if (others->has_row)
        return;
    source->xattr_count++;
    put_inode(u, source);
}
