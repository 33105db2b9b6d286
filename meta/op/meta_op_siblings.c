/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a worker which files it may fetch ahead: the next small ones of a directory, as far as we know them. No store is asked. */
#include <dirent.h>

#include "meta/op/meta_op.h"
#include "wire/attachment_prefetch.h"
#include "wire/tier.h"

#define PAGE_NAMES 128u

/* A local directory answers at once. Within a tier or a share, a guess would evict though the worker has free room. */
static bool allows_prefetch(const struct run *u, uint32_t attachment)
{
    if (!has_ufs(u, attachment))
        return false;
    const struct meta_attachment_row *row = &registry_find(&u->m->attachments, attachment)->attachment;
    const struct text local = TEXT("file:");
    struct attachment_cache cache = {0};
    for (struct text left = row->params, name, value; meta_param_next(&left, &name, &value);) {
        if (attachment_prefetch_is_off(name, value))
            return false;
        (void)attachment_cache_set(&cache, name, value, NULL);
    }
    return read_only(u, attachment) && !cache.tiers && !cache.share_percent &&
           !text_equal((struct text){row->uri.p, min(row->uri.n, local.n)}, local);
}

/* Returns 1 if it was added. */
static int add_file(struct run *u, struct text dentry)
{
    struct meta_dentry d;
    struct meta_inode i;
    int r = meta_dentry_decode(dentry, &d);
    if (r < 0 || d.type != DT_REG)
        return r;
    uint32_t mark = see_mark(u);
    r = see_inode(u, d.child, &i);
    if (r == 0 && i.base_bytes && i.base_bytes <= min(u->q->message.siblings.max_bytes, 1u << block_shift_of(&i))) {
        const struct rec_sibling file = {i.id, i.base_version, (uint32_t)i.base_bytes, 1u << block_shift_of(&i)};
        r = rec_sibling_append(&u->q->data, &file) ?: 1;
    }
    see_release(u, mark);
    return r;
}

int op_siblings(struct run *u)
{
    const struct msg_siblings *m = &u->q->message.siblings;
    struct buf *data = &u->q->data;
    struct meta_inode dir;
    int missing = 0, r = m->after.n > META_NAME_MAX ? -EINVAL : see_inode(u, m->directory, &dir);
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
    u->q->answer.siblings = (struct msg_siblings_answer){
        .files = wire_list_of(&files, count),
        .last = last_n ? key_of(data->p + files.n, last_n) : TEXT(""),
        .entries = listed ? dir.entries : 0,
    };
    return missing;
}
