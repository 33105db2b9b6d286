/* SPDX-License-Identifier: Apache-2.0 */
/* The trash in the core: what enters it, who may use it, and each way out. */
#include "tests/unit/meta/meta_rig.h"

#include <fcntl.h>

#include "meta/step/meta_trash.h"

#define KEEP_MS 16000
#define KEEP_NS (KEEP_MS * NS_PER_MS)
#define MANY    (2 * TRASH_PAGE + 7)

static struct rig g;
static uint32_t attachment;
static uint64_t top;
static struct rec_trash_entry oldest;

static void attach(const char *name)
{
    ck_ok(SEND(&g, attachment_add, .parent = META_ROOT, .name = text_of(name), .mode = ATTACHMENT_SCRATCH));
    attachment = g.q.response.attachment_add.attachment;
    top = g.q.response.attachment_add.attr.inode;
}

static void begin(void)
{
    rig_init(&g, &(struct meta_options){.trash_ms = KEEP_MS});
    g.evict_chance = 3;
    attach("m");
}

static uint32_t listed(void)
{
    uint32_t count = 0;
    for (uint64_t from = 1; from; from = g.q.response.trash_list.next_ns) {
        ck_ok(SEND(&g, trash_list, .attachment = attachment, .from_ns = from));
        rec_for_each (trash_entry, e, &g.q.response.trash_list.entries)
            oldest = count++ ? oldest : e;
    }
    return count;
}

/* A file with so many bytes in a block, made and removed. */
static uint64_t discard(uint32_t bytes)
{
    struct buf lengths cleanup(buf_fini) = {};
    ck_ok(SEND(&g, create, .parent = top, .name = TEXT("f"), .flags = O_RDWR));
    uint64_t f = g.q.response.create.attr.inode, handle = g.q.response.create.handle;
    if (bytes) {
        ck_ok(SEND(&g, write_grant, .inode = f, .handle = handle, .count = 1));
        rec_for_each (extent, e, &g.q.response.write_grant.layout.extents)
            ck_ok(rec_written_length_append(&lengths, &(struct rec_written_length){0, e.version, e.epoch, bytes}));
        ck_ok(SEND(&g, write_commit, .inode = f, .handle = handle, .valid = COMMIT_SIZE | COMMIT_LENGTHS, .size = bytes,
                   .lengths = wire_list_of(&lengths, 1)));
    }
    ck_ok(SEND(&g, close, .inode = f, .handle = handle));
    ck_ok(SEND(&g, unlink, .parent = top, .name = TEXT("f")));
    return f;
}

static void pass(uint64_t ns, uint64_t wanted_bytes)
{
    rig_commit(&g);
    g.wall_ns += ns;
    meta_trash_tick(g.m, g.wall_ns, wanted_bytes);
    rig_purge_all(&g);
    rig_commit(&g);
}

TEST(the_leader_sums_the_trash_and_a_new_one_counts_it_again)
{
    begin();
    for (unsigned i = 0; i < MANY; i++)
        discard(8192);
    discard(0);
    pass(1, 0);
    ck_assert_uint_eq(meta_trash_bytes(g.m).scratch, UINT64_C(8192) * MANY);
    pass(1, 8192);
    ck_assert_uint_eq(meta_trash_bytes(g.m).scratch, UINT64_C(8192) * (MANY - 1));
    g.m->trash = (struct trash_state){};
    pass(1, 0);
    ck_assert_uint_eq(meta_trash_bytes(g.m).scratch, UINT64_C(8192) * (MANY - 1));
    pass(2 * KEEP_NS, 0);
    ck_assert_uint_eq(meta_trash_bytes(g.m).scratch, 0);
    rig_fini(&g);
}

static void nothing_is_left(uint64_t inodes)
{
    rig_flush(&g);
    ck_assert_uint_eq(g.m->now.inodes, inodes);
    ck_assert(g.m->now.orphans == 0 && g.m->now.bytes == 0);
    for (size_t i = 0; i < g.store.count; i++)
        ck_assert(g.store.cells[i].key[0] != META_FAMILY_queue && g.store.cells[i].key[0] != META_FAMILY_extent);
    rig_fini(&g);
}

TEST(meta_trash_entries_of_all_attachments_expire_by_age_under_a_new_leader)
{
    begin();
    discard(5000);
    attach("n");
    for (uint32_t i = 0; i < MANY; i++)
        discard(0);
    pass(KEEP_NS / 2, 0);
    uint64_t young = discard(5000);
    ck_error(SEND(&g, getattr, .inode = young), -ESTALE);
    rig_commit(&g);
    rig_flush(&g);
    rig_crash(&g, g.log_count);
    meta_allow_purge(g.m);
    pass(0, 0);
    ck_assert_uint_eq(listed(), MANY + 1);
    pass(KEEP_NS * 3 / 4, 0);
    ck_assert(listed() == 1 && oldest.attr.inode == young);
    pass(KEEP_NS / 2, 0);
    nothing_is_left(3);
}

TEST(meta_trash_a_full_cache_takes_the_oldest_with_blocks_and_no_more)
{
    begin();
    uint64_t small = discard(0);
    for (int i = 1; i <= 3; i++)
        discard(i * 10000u);
    pass(0, 10001);
    ck_assert_uint_eq(g.m->now.bytes, 30000);
    pass(NS_PER_S, 10001); /* the workers have not reported yet */
    ck_assert_uint_eq(listed(), 2);
    ck_ok(SEND(&g, trash_room, .bytes = 1 << 20));
    ck_assert(g.q.response.trash_room.comes);
    pass(0, 0);
    pass(5 * NS_PER_S, 0);
    ck_ok(SEND(&g, trash_room, .bytes = 1 << 20));
    ck_assert(!g.q.response.trash_room.comes);
    ck_assert(listed() == 1 && oldest.attr.inode == small);
    rig_fini(&g);
}

TEST(meta_trash_is_emptied_by_turning_it_off_by_detaching_and_by_a_full_disk)
{
    for (int how = 0; how < 3; how++) {
        begin();
        discard(5000);
        pass(0, 0);
        if (how == 0)
            ck_ok(SEND(&g, trash_keep, .attachment = attachment));
        else if (how == 1)
            ck_ok(SEND(&g, attachment_remove, .attachment = attachment, .flags = ATTACHMENT_FORCE));
        else
            meta_set_full(g.m, true);
        pass(0, 0);
        nothing_is_left(how == 1 ? 1 : 2);
    }
}

TEST(meta_trash_is_closed_to_strangers_and_restores_once)
{
    uint8_t packed[8];
    begin();
    uint64_t f = discard(5000);
    listed();
    put_le64(packed, oldest.removed_ns);
#define RESTORE(to)                                                                                                    \
    SEND(&g, trash_restore, .attachment = attachment, .removed_ns = oldest.removed_ns, .parent = (to),                 \
         .name = TEXT("g"))
    g.head.uid = 7;
    ck_assert_uint_eq(listed(), 0);
    ck_error(RESTORE(top), -EPERM);
    ck_error(SEND(&g, trash_purge, .attachment = attachment, .removed = key_of(packed, 8)), -EPERM);
    ck_error(SEND(&g, trash_keep, .attachment = attachment), -EPERM);
    g.head.uid = 0;
    ck_error(RESTORE(META_ROOT), -EXDEV);
    ck_ok(RESTORE(top));
    ck_error(RESTORE(top), -ENOENT);
    ck_ok(SEND(&g, trash_purge, .attachment = attachment, .removed = key_of(packed, 8)));
    pass(2 * KEEP_NS, UINT64_MAX);
    ck_ok(SEND(&g, layout, .inode = f));
    ck_assert(g.q.response.layout.attr.nlink == 1 && g.q.response.layout.layout.extents.count == 1);
    rig_fini(&g);
}

TEST(meta_trash_an_open_file_outlives_it_and_an_old_level_has_none)
{
    begin();
    ck_ok(SEND(&g, create, .parent = top, .name = TEXT("f"), .flags = O_RDWR));
    const struct msg_create_response f = g.q.response.create;
    ck_ok(SEND(&g, unlink, .parent = top, .name = TEXT("f")));
    pass(2 * KEEP_NS, 0);
    ck_ok(SEND(&g, getattr, .inode = f.attr.inode));
    ck_ok(SEND(&g, close, .inode = f.attr.inode, .handle = f.handle));
    pass(0, 0);
    nothing_is_left(2);
}

TEST(meta_trash_an_entry_without_its_inode_stops_nothing)
{
    uint8_t key[TRASH_KEY_BYTES], value[META_TRASH_MAX];
    const struct meta_trash_row row = {.inode = 999, .name = TEXT("x")};
    begin();
    store_put(&g.store, META_TABLE_trash, trash_key(attachment, 1, key), key_of(value, meta_trash_encode(&row, value)));
    discard(0);
    ck_assert_uint_eq(listed(), 1);
    pass(2 * KEEP_NS, 0);
    nothing_is_left(2);
}

TEST(meta_trash_waits_again_for_time_that_is_in_doubt)
{
    begin();
    discard(0);
    meta_set_clock(g.m, (struct meta_clock){.doubt_ns = 99 * KEEP_NS, .before_ns = meta_time_ns(g.m) + 10 * KEEP_NS});
    pass(10 * KEEP_NS, 0);
    discard(0);
    pass(KEEP_NS / 2, 0);
    ck_assert_uint_eq(listed(), 2);
    pass(KEEP_NS, 0);
    nothing_is_left(2);
}

TEST(meta_trash_keeps_its_time_after_a_clock_was_ahead)
{
    begin();
    discard(0);
    const uint64_t date_ns = meta_time_ns(g.m);
    meta_set_clock(g.m, (struct meta_clock){.ahead_ns = 10 * KEEP_NS});
    pass(10 * KEEP_NS, 0);
    discard(0);
    ck_ok(SEND(&g, getattr, .inode = top));
    ck_assert_uint_lt(g.q.response.getattr.attr.mtime_ns, date_ns + KEEP_NS);
    pass(KEEP_NS / 2, 0);
    ck_assert_uint_eq(listed(), 2);
    pass(KEEP_NS, 0);
    nothing_is_left(2);
}
