/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether a directory has a quota or a key's subtree at or below it (meta_reserved.h). */
#include "meta/access/meta_reserved.h"

#include <errno.h>
#include <sys/stat.h>

#include "meta/meta_record.h"

/* The most keys or quotas that are checked for one directory, since that runs under the exclusive lock. */
#define CHECKS_MAX 1024

/* Is `reserved` at or below dir? so_far is the result of the earlier calls. The checks continue after a missing row, so
 * that all rows are fetched at once. */
static int contains_reserved(struct run *u, const struct meta_inode *dir, uint64_t reserved, int so_far)
{
    struct meta_inode i;
    if (so_far != 0 && so_far != -CV_NOT_PREPARED)
        return so_far;
    const uint32_t mark = texts_mark(u);
    int r = read_inode(u, reserved, &i);
    if (r == 0 && i.nlink && i.attachment == dir->attachment)
        r = is_above(u, dir->id, &i);
    texts_release(u, mark);
    return r == 0 || r == -ENOENT || r == -ESTALE ? so_far : r;
}

int reserved_check(struct run *u, const struct meta_inode *dir)
{
    const struct link_table *quotas = &u->m->quotas.all;
    const bool has_directories = dir->nlink > 2;
    struct rec_key key;
    uint32_t checks = 0;
    int r = 0;
    if (!S_ISDIR(dir->mode) || quota_on(u->m, dir) || (has_directories && quotas->count > CHECKS_MAX))
        return S_ISDIR(dir->mode);
    for (struct rec_record k = {}; meta_record_next(u->m, RECORD_KEY, k.key, &k);) {
        if (rec_key_decode(k.value.p, k.value.n, &key) < 0 || !key.subtree)
            continue;
        if (key.subtree == dir->id || (has_directories && ++checks > CHECKS_MAX))
            return 1;
        if (has_directories)
            r = contains_reserved(u, dir, key.subtree, r);
    }
    for (uint32_t k = 0; has_directories && quotas->count && k <= quotas->mask; k++)
        for (struct link *l = quotas->buckets[k]; l; l = l->next) {
            const uint64_t directory = container_of(l, struct quota, link)->now.directory;
            r = directory ? contains_reserved(u, dir, directory, r) : r;
        }
    return r;
}
