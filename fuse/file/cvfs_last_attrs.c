/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers the last attributes of directories, symlinks and special files, to serve them after their removal: see
 * cvfs_last_attrs.h. */
#include "fuse/file/cvfs_last_attrs.h"

#include <sys/stat.h>

void cvfs_last_attrs_init(struct cvfs_last_attrs *t)
{
    for (uint32_t i = 0; i < CVFS_LAST_ATTRS_LOCKS; i++)
        pthread_mutex_init(&t->locks[i], NULL);
}

void cvfs_last_attrs_fini(struct cvfs_last_attrs *t)
{
    for (uint32_t i = 0; i < CVFS_LAST_ATTRS_LOCKS; i++)
        pthread_mutex_destroy(&t->locks[i]);
}

static _Atomic uint64_t *word_of(struct cvfs_last_attrs *t, uint64_t inode)
{
    return &t->directories[inode / 64 % CVFS_LAST_ATTRS_WORDS];
}

static bool is_directory(struct cvfs_last_attrs *t, uint64_t inode)
{
    return *word_of(t, inode) >> inode % 64 & 1;
}

void cvfs_last_attrs_put(struct cvfs_last_attrs *t, const struct curvine_attr *attr)
{
    const uint64_t row = attr->inode % CVFS_LAST_ATTRS_ROWS, bit = 1ull << attr->inode % 64;
    if (!S_ISDIR(attr->mode) && is_directory(t, attr->inode))
        *word_of(t, attr->inode) &= ~bit;
    if (S_ISREG(attr->mode))
        return;
    if (S_ISDIR(attr->mode) && !is_directory(t, attr->inode))
        *word_of(t, attr->inode) |= bit;
    pthread_mutex_lock(&t->locks[row % CVFS_LAST_ATTRS_LOCKS]);
    t->rows[row] = *attr;
    pthread_mutex_unlock(&t->locks[row % CVFS_LAST_ATTRS_LOCKS]);
}

bool cvfs_last_attrs_get(struct cvfs_last_attrs *t, uint64_t inode, struct curvine_attr *ret)
{
    const uint64_t row = inode % CVFS_LAST_ATTRS_ROWS;
    pthread_mutex_lock(&t->locks[row % CVFS_LAST_ATTRS_LOCKS]);
    const struct curvine_attr attr = t->rows[row];
    pthread_mutex_unlock(&t->locks[row % CVFS_LAST_ATTRS_LOCKS]);
    if (attr.inode != inode && !is_directory(t, inode))
        return false;
    *ret = attr.inode == inode ? attr : (struct curvine_attr){.inode = inode, .mode = S_IFDIR | 0555, .nlink = 1};
    return true;
}
