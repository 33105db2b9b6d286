/* SPDX-License-Identifier: Apache-2.0 */
/* What catalogs get of saved files, in the simulation of writeback_world.h. */
#include "tests/unit/meta/writeback_world.h"
#include "wire/catalog.h"

static uint64_t save_inline(struct world *w, const char *key, uint32_t mode)
{
    struct thing *t = user_open(w, key);
    user_write_inline(w, t, INLINED | mode);
    DO(w, setattr, .inode = t->inode, .valid = SETATTR_MODE | SETATTR_UID, .mode = mode, .uid = 7);
    t->mode = S_IFREG | mode;
    user_close(w, t);
    settle(w);
    return t->inode;
}

static bool gets_content(struct world *w, uint32_t uid, uint64_t inode)
{
    w->rig.head.uid = w->rig.head.gid = uid;
    DO(w, catalog_page, .inode = inode, .inline_bytes = CATALOG_INLINE_BYTES);
    rec_for_each (catalog_entry, e, &ANSWER(w, catalog_page).entries)
        if (e.attr.inode == inode && e.inline_data.n)
            return true;
    return false;
}

STORY(a_page_has_only_inline_content_that_the_caller_may_read)
{
    const uint64_t common = save_inline(w, "common", 0644), secret = save_inline(w, "secret", 0600);
    ck_assert(gets_content(w, 0, secret));
    ck_assert(gets_content(w, 7, secret));
    ck_assert(gets_content(w, 8, common));
    ck_assert(!gets_content(w, 8, secret));
}
