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
    uint8_t key[META_KEY_MAX];
    uint32_t n = meta_key_dentry(dir.id, m->after, key), count = 0, last_n = 0;
    if (m->after.n)
        key[n++] = 0;
    data->n = 0;
    r = scan_init(&s, u, META_TABLE_dentry, key_of(key, n), 8, PAGE_NAMES, false);
    for (uint32_t seen = 1; r == 0 && seen <= PAGE_NAMES && (r = scan_next(&s, &k, &value)) == 0; seen++) {
        r = add_file(u, value);
        count += r == 1;
        missing = r == -CV_NOT_PREPARED ? r : missing; /* all inodes are fetched together */
        r = r == -CV_NOT_PREPARED ? 0 : min(r, 0);
        if (r == 0 && seen == PAGE_NAMES) {
            last_n = k.n - 8;
            r = buf_append(data, k.p + 8, last_n);
        }
    }
    scan_fini(&s);
    if (r < 0 && r != -ENODATA)
        return r;
    const struct buf files = {data->p, data->n - last_n};
    const bool listed = !(dir.flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN));
    u->q->response.siblings = (struct msg_siblings_response){
        .files = wire_list_of(&files, count),
        .last = last_n ? key_of(data->p + files.n, last_n) : TEXT(""),
        .entries = listed ? dir.entries : 0,
    };
    return missing;
}
