/* SPDX-License-Identifier: Apache-2.0 */
/* MSG siblings: lists the next clean files of a directory, which a worker may prefetch. It never queries a store. */
#include <dirent.h>

#include "meta/op/meta_op.h"
#include "meta/step/meta_content.h"

#define PAGE_NAMES 128u

/* Add a file to the response if it is clean and small enough. Returns 1 if so. */
static int add_file(struct run *u, struct text dentry)
{
    struct meta_dentry d;
    struct meta_inode i;
    int r = meta_dentry_decode(dentry, &d);
    if (r < 0 || d.type != DT_REG)
        return r;
    uint32_t mark = texts_mark(u);
    r = read_inode(u, d.child, &i);
    const bool clean = r == 0 && i.base_bytes && !(i.flags & (INODE_DIRTY | INODE_HAS_EXTENTS | INODE_HAS_INLINE));
    if (clean && min(i.base_bytes, (uint64_t)UINT32_MAX) <= u->q->message.siblings.max_bytes) {
        const struct rec_sibling file = {i.id, i.base_version, base_length_of(&i, 0), 1u << block_shift_of(&i),
                                         i.base_bytes};
        r = rec_sibling_append(&u->q->data, &file) ?: 1;
    }
    texts_release(u, mark);
    return r;
}

/* Scan the names of a directory that follow `after`. */
static int scan_after(struct scan *s, struct run *u, uint64_t directory, struct text after, uint32_t names)
{
    uint8_t key[META_KEY_MAX];
    uint32_t n = meta_key_dentry(directory, after, key);
    if (after.n)
        key[n++] = 0;
    return scan_init(s, u, META_TABLE_dentry, key_of(key, n), 8, names, false);
}

/* Finds the directory that follows dir in its parent. Errors: -ENODATA the next name is no directory of the same
 * attachment. */
static int find_next_directory(struct run *u, const struct meta_inode *dir, uint64_t *ret)
{
    struct scan s;
    struct text key, value;
    struct meta_dentry d;
    struct meta_inode next;
    if (!dir->ufs_at.n || dir->ufs_at.n > META_NAME_MAX) /* an imported directory has its name in ufs_at */
        return -ENODATA;
    int r = scan_after(&s, u, dir->parent, dir->ufs_at, 1) ?: scan_next(&s, &key, &value) ?: meta_dentry_decode(value, &d);
    scan_fini(&s);
    if (r == 0)
        r = d.type == DT_DIR ? read_inode(u, d.child, &next) : -ENODATA;
    if (r < 0)
        return r;
    if (next.attachment != dir->attachment)
        return -ENODATA;
    *ret = next.id;
    return 0;
}

int op_siblings(struct run *u)
{
    const struct msg_siblings *m = &u->q->message.siblings;
    struct buf *data = &u->q->data;
    struct meta_inode dir;
    int missing = 0, r = m->after.n > META_NAME_MAX ? -EINVAL : read_inode(u, m->directory, &dir);
    if (r < 0)
        return r;
    if (!S_ISDIR(dir.mode) || !allows_prefetch(u, dir.attachment))
        return -ENODATA;

    struct scan s;
    struct text k, value;
    uint32_t count = 0, last_n = 0;
    uint64_t next_directory = 0;
    data->n = 0;
    r = scan_after(&s, u, dir.id, m->after, PAGE_NAMES);
    for (uint32_t seen = 1; r == 0 && seen <= PAGE_NAMES && (r = scan_next(&s, &k, &value)) == 0; seen++) {
        r = add_file(u, value);
        count += r == 1;
        /* Go on after a missing row, so that all inodes are fetched together. */
        missing = r == -CV_NOT_PREPARED ? r : missing;
        r = r == -CV_NOT_PREPARED ? 0 : min(r, 0);
        if (r == 0 && seen == PAGE_NAMES) {
            last_n = k.n - 8;
            r = buf_append(data, k.p + 8, last_n);
        }
    }
    scan_fini(&s);
    if (r == -ENODATA)
        r = find_next_directory(u, &dir, &next_directory);
    if (r < 0 && r != -ENODATA)
        return r;
    const struct buf files = {data->p, data->n - last_n};
    const bool listed = !(dir.flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN));
    u->q->response.siblings = (struct msg_siblings_response){
        .files = wire_list_of(&files, count),
        .last = last_n ? key_of(data->p + files.n, last_n) : TEXT(""),
        .entries = listed ? dir.entries : 0,
        .next_directory = next_directory,
    };
    return missing;
}
