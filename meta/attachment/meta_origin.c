/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the key of a file or directory in its under file system, by following its parents. ufs_at is its name within
 * its parent's key, or "/" if that name is empty ("a//b", "a/"). After a move to another directory, ufs_at is '/' and
 * the whole key within the attachment, since the object has not moved.
 */
#include "meta/meta_core.h"
#include "wire/objects.h"

#define KEY_BYTES_MAX 4096u

#define KEY_DEPTH_MAX 1024u

/* Write the part before key[*at], and move *at back. False: it does not fit. */
static bool prepend(char *key, uint32_t *at, struct text part, bool slash)
{
    if (*at < part.n + slash)
        return false;
    if (slash)
        key[--*at] = '/';
    *at -= part.n;
    memcpy(key + *at, part.p, part.n);
    return true;
}

static bool is_whole(struct text at)
{
    return at.n > 1 && at.p[0] == '/';
}

int origin_key(struct run *u, const struct meta_inode *i, char key[META_ORIGIN_KEY_MAX], struct text *ret)
{
    const struct registry_row *attachment = registry_find(&u->m->attachments, i->attachment);
    uint32_t at = KEY_BYTES_MAX, mark = texts_mark(u);
    struct meta_inode n = *i;
    if (!has_ufs(u, i->attachment))
        return -ENOENT;
    for (uint32_t depth = 0; n.id != attachment->attachment.inode; depth++) {
        struct text part = n.ufs_at;
        bool whole = is_whole(part);
        if (!part.n)
            return -ENODATA; /* the inode was created here, and has no object */
        if (part.p[0] == '/')
            part = (struct text){part.p + 1, part.n - 1};
        if (depth > KEY_DEPTH_MAX || !prepend(key, &at, part, depth > 0))
            return -ENAMETOOLONG;
        if (whole)
            break;
        int r = read_inode(u, n.parent, &n);
        texts_release(u, mark);
        if (r < 0)
            return r == -ENOENT ? -ENODATA : r;
    }
    *ret = (struct text){key + at, KEY_BYTES_MAX - at};
    return 0;
}

int origin_pin(struct run *u, struct meta_inode *i, char key[META_ORIGIN_KEY_MAX])
{
    struct text at;
    if (!i->ufs_at.n || is_whole(i->ufs_at) || !has_ufs(u, i->attachment))
        return 0;
    int r = origin_key(u, i, key, &at);
    if (r < 0)
        return r == -ENODATA ? 0 : r;
    if (at.n + 1 > META_UFS_AT_MAX)
        return -ENAMETOOLONG;
    memmove(key + 1, at.p, at.n);
    key[0] = '/';
    i->ufs_at = (struct text){key, at.n + 1};
    return 0;
}

bool origin_is_bucket(const struct run *u, uint32_t attachment)
{
    return has_ufs(u, attachment) &&
           attachment_is_bucket(registry_find(&u->m->attachments, attachment)->attachment.uri);
}

bool origin_is_plain(const struct run *u, uint32_t attachment)
{
    return read_only(u, attachment) && origin_is_bucket(u, attachment) &&
           !registry_find(&u->m->attachments, attachment)->shows_metadata;
}

/* The record's row begins with a version byte, and the inode's `change` at the time of writing. */
int origin_record_read(struct run *u, const struct meta_inode *i, struct text *ret)
{
    const uint32_t head = 1 + sizeof(uint64_t);
    uint8_t key[META_KEY_MAX];
    struct text value;
    *ret = TEXT("");
    int r = i->xattr_count
                ? read_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, TEXT(OBJECT_XATTR), key)), &value)
                : -ENOENT;
    if (r < 0 || value.n < head || value.p[0] != META_ROW_VERSION)
        return r == -ENOENT ? 0 : r < 0 ? r : -CV_BAD_FORMAT;
    if (S_ISDIR(i->mode) || get_le64(value.p + 1) == i->change)
        *ret = (struct text){value.p + head, value.n - head};
    return 0;
}
