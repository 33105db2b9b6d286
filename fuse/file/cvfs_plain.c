/* SPDX-License-Identifier: Apache-2.0 */
/* Caches which inodes have no extended attributes or ACLs, so that getxattr needs no request: see cvfs_plain.h. */
#include "fuse/file/cvfs_plain.h"

#include <errno.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/hash.h"
#include "client/curvine.h"

int cvfs_plain_init(struct cvfs_plain *p)
{
    *p = (struct cvfs_plain){.count = (uint32_t)bound(cvfs_plain)};
    for (uint32_t i = 0; i < CVFS_PLAIN_LOCKS; i++)
        pthread_mutex_init(&p->locks[i], NULL);
    p->rows = calloc(p->count, sizeof(*p->rows));
    return p->rows ? 0 : -ENOMEM;
}

void cvfs_plain_fini(struct cvfs_plain *p)
{
    for (uint32_t i = 0; i < CVFS_PLAIN_LOCKS && p->count; i++)
        pthread_mutex_destroy(&p->locks[i]);
    free(p->rows);
}

static struct cvfs_plain_row *lock(struct cvfs_plain *p, uint64_t inode, pthread_mutex_t **ret)
{
    uint64_t i = hash_u64(inode) % p->count;
    *ret = &p->locks[i % CVFS_PLAIN_LOCKS];
    pthread_mutex_lock(*ret);
    return &p->rows[i];
}

void cvfs_plain_note(struct cvfs_plain *p, uint64_t inode, uint32_t flags, uint64_t until_ns)
{
    pthread_mutex_t *locked;
    struct cvfs_plain_row *row = lock(p, inode, &locked);
    if (until_ns || row->inode == inode)
        *row = (struct cvfs_plain_row){inode, until_ns, flags};
    pthread_mutex_unlock(locked);
}

void cvfs_plain_set(struct cvfs_plain *p, uint64_t inode, uint64_t until_ns)
{
    cvfs_plain_note(p, inode, 0, until_ns);
}

static bool lacks(struct cvfs_plain *p, uint64_t inode, uint32_t flags, uint64_t now_ns)
{
    pthread_mutex_t *locked;
    const struct cvfs_plain_row *row = lock(p, inode, &locked);
    bool plain = row->inode == inode && now_ns < row->until_ns && !(row->flags & flags);
    pthread_mutex_unlock(locked);
    return plain;
}

bool cvfs_plain_is(struct cvfs_plain *p, uint64_t inode, uint64_t now_ns)
{
    return lacks(p, inode, CURVINE_HAS_XATTR, now_ns);
}

bool cvfs_plain_lacks_acl(struct cvfs_plain *p, uint64_t inode, uint64_t now_ns)
{
    return lacks(p, inode, CURVINE_HAS_ACL | CURVINE_HAS_DEFAULT_ACL, now_ns);
}
