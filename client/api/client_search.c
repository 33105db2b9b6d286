/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the right to search a directory. The name caches serve all callers, so each use needs the check that the
 * master would make. */
#include <sys/stat.h>

#include "client/api/client_steps.h"
#include "client/cache/client_listen.h"
#include "wire/access.h"

#define ID_NOT_MAPPED 65534

static bool is_in_group(const struct curvine_caller *c, uint32_t gid)
{
    bool found = c->gid == gid;
    for (uint32_t i = 0; i < c->group_count; i++)
        found |= c->groups[i] == gid;
    return found;
}

/* Applies the key's squashing to a caller, as meta_caller_squash() does. With an id map, attributes have the
 * client's ids, so the caller stays as it is. */
static struct curvine_caller squash_caller(const struct client_key_user *k, enum auth_squash squash,
                                           struct curvine_caller c)
{
    const bool all = squash == SQUASH_ALL;
    if (!all && squash != SQUASH_ROOT)
        return c;
    c.group_count = all || c.uid == 0 || is_in_group(&c, 0) ? 0 : c.group_count;
    c.uid = all || c.uid == 0 ? k->uid : c.uid;
    c.gid = all || c.gid == 0 ? k->gid : c.gid;
    return c;
}

bool client_may_search(const struct curvine *cv, const struct curvine_caller *caller,
                       const struct curvine_attr *directory)
{
    const enum auth_squash squash = cv->key_user.squash;
    const struct curvine_caller c = squash_caller(&cv->key_user, squash, *caller);
    const bool is_mapped = squash == SQUASH_UNMAPPED;
    if (c.uid == 0 && !is_mapped)
        return true;
    if (is_mapped && (c.uid == ID_NOT_MAPPED || is_in_group(&c, ID_NOT_MAPPED)))
        return !(directory->flags & CURVINE_HAS_ACL) && (directory->mode & 0111) == 0111;
    if (c.uid == directory->uid)
        return directory->mode & S_IXUSR;
    return !(directory->flags & CURVINE_HAS_ACL) &&
           directory->mode & (is_in_group(&c, directory->gid) ? S_IXGRP : S_IXOTH);
}

bool client_key_changes_users(const struct curvine *cv)
{
    return cv->key_user.squash != SQUASH_NONE;
}

bool client_is_known_searchable(struct curvine *cv, const struct curvine_caller *caller, uint64_t directory,
                                uint64_t now_ns)
{
    struct curvine_request q = {.op = CURVINE_GETATTR, .inode = directory};
    return client_cached_lookup(cv, &q, now_ns) && q.result == 0 && client_may_search(cv, caller, &q.attr);
}
