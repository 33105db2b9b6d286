/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which commits overwrite bytes, and stops writers that may overwrite (meta_overwrite.h). */
#include "meta/lease/meta_overwrite.h"

bool overwrite_by_inline(const struct meta_inode *i, struct text before, struct text after)
{
    for (uint32_t at = 0; at < i->size && at < max(before.n, after.n); at++)
        if ((at < before.n ? before.p[at] : 0) != (at < after.n ? after.p[at] : 0))
            return true;
    return false;
}

/* A writer whose lease has ended is skipped: workers refuse its overwrites, so it has to announce them again. */
bool overwrite_renew(const struct run *u, const struct meta_inode *i, uint64_t but_session)
{
    bool any = false;
    handle_for_each (h, &u->m->sessions, i->id) {
        const uint64_t session = h->session->link.key;
        if (!h->overwrites || h->yielded || session == but_session || notice_reachability(u, session) != REACHABLE_NOW)
            continue;
        notice_write_lease(u, i->id, session, false);
        any = true;
    }
    return any;
}

int overwrite_stop(const struct run *u, const struct meta_inode *i)
{
    if (!(i->flags & INODE_HAS_EXTENTS))
        return 0;
    return notice_inheriting(u) ? -CV_BUSY : overwrite_renew(u, i, 0) ? -CV_FILE_CHANGED : 0;
}
