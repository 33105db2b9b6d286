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

static struct leases table;

static struct leases *lock(void *arg, uint64_t *ret_now_ns)
{
    *ret_now_ns = ((struct world *)arg)->rig.wall_ns;
    return &table;
}

static void unlock(void *arg)
{
}

static void due(struct lease_holder *h, bool urgent)
{
}

STORY(an_open_without_a_handle_has_the_inline_content_only_in_its_single)
{
    const uint64_t file = save_inline(w, "tiny", 0644);
    ck_assert_int_eq(leases_init(&table, 3000, due), 0);
    meta_on_leases(w->rig.m, &(struct meta_lease_lock){lock, unlock, w});
    leases_renew(&table, w->rig.head.session, LISTENS_LEASES, &table, w->rig.wall_ns);
    DO(w, open, .head = w->rig.head, .inode = file, .single = SINGLE_ANY);
    ck_assert_uint_eq(ANSWER(w, open).single.count, 1);
    rec_for_each (catalog_single, single, &ANSWER(w, open).single) {
        ck_assert_uint_eq(single.entry.inline_data.n, 4);
        ck_assert_uint_eq(get_le32(single.entry.inline_data.p), INLINED | 0644);
    }
    ck_assert_uint_eq(ANSWER(w, open).layout.inline_data.n, 0);
    meta_on_leases(w->rig.m, &(struct meta_lease_lock){});
    leases_fini(&table);
}
