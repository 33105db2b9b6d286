/* SPDX-License-Identifier: Apache-2.0 */
/* The namespace's part in scratch space that evicts, and the feature level of that and of hf://. */
#include "tests/unit/meta/meta_rig.h"

#include <fcntl.h>

#include "wire/objects.h"

#define SECOND_NS 1000000000ull
#define LIMIT     (1u << 20)

static struct rig g;

static int attach(const char *name, const char *uri, const char *limit)
{
    struct buf params cleanup(buf_fini) = {};
    if (limit)
        ck_ok(rec_attachment_param_append(&params, &(struct rec_attachment_param){TEXT("evict"), text_of(limit)}));
    return SEND(&g, attachment_add, .parent = META_ROOT, .name = text_of(name), .path = TEXT("/m"), .uri = text_of(uri),
                .mode = *uri ? ATTACHMENT_CACHE : ATTACHMENT_SCRATCH, .params = wire_list_of(&params, limit != NULL));
}

static uint64_t begin(void)
{
    rig_init(&g, NULL);
    ck_ok(attach("kv", "", "1MiB"));
    return g.q.response.attachment_add.attr.inode;
}

static int make(uint64_t dir, const char *name)
{
    return SEND(&g, mknod, .parent = dir, .name = text_of(name), .mode = S_IFREG | 0644);
}

TEST(only_new_scratch_space_evicts)
{
    struct buf params cleanup(buf_fini) = {};
    const uint64_t top = begin();
    ck_assert_int_eq(SEND(&g, quota_set, .inode = top, .flags = QUOTA_REMOVE), -EBUSY);
    ck_assert_int_eq(attach("a", "hf://", "1MiB"), -EINVAL);
    ck_ok(attach("a", "", NULL));
    const uint32_t kept = g.q.response.attachment_add.attachment;
    ck_ok(rec_attachment_param_append(&params, &(struct rec_attachment_param){TEXT("evict"), TEXT("1MiB")}));
    ck_assert_int_eq(SEND(&g, attachment_update, .attachment = kept, .params = wire_list_of(&params, 1)), -EINVAL);
    rig_fini(&g);
}

TEST(new_names_wait_at_the_limit_while_the_deleter_makes_progress)
{
    const uint64_t top = begin(), dir = make_dir(&g, top, "d");
    make_file(&g, dir, "empty");
    ck_ok(SEND(&g, setattr, .inode = make_file(&g, dir, "full"), .valid = SETATTR_SIZE, .size = LIMIT));
    rig_commit(&g);
    rig_crash(&g, g.log_count);
    ck_assert_int_eq(make(dir, "new"), -CV_BUSY);
    g.wall_ns += 3 * SECOND_NS;
    ck_assert_int_eq(make(dir, "new"), -CV_BUSY);
    g.head.flags |= OP_IF_UNUSED;
    ck_ok(SEND(&g, unlink, .parent = dir, .name = TEXT("empty")));
    g.wall_ns += 3 * SECOND_NS;
    ck_assert_int_eq(make(dir, "new"), -CV_BUSY);
    g.wall_ns += 3 * SECOND_NS;
    ck_ok(make(dir, "new"));
    rig_fini(&g);
}

static uint64_t counted(uint64_t top)
{
    g.head.flags |= OP_IF_UNUSED;
    ck_ok(SEND(&g, quota_get, .inode = top));
    g.head.flags &= ~(uint32_t)OP_IF_UNUSED;
    return g.q.response.quota_get.quota.bytes_used;
}

TEST(a_large_file_counts_little_while_it_is_written_and_fully_when_it_is_closed)
{
    static const uint64_t sizes[][2] = {
        {LIMIT / 8, LIMIT / 8}, {LIMIT, LIMIT / 4}, {2ull * LIMIT, 0}, {1, 1}, {3ull * LIMIT, 0}};
    const uint64_t top = begin(), file = make_file(&g, top, "large");
    ck_ok(SEND(&g, open, .inode = file, .flags = O_WRONLY));
    const uint64_t handle = g.q.response.open.handle;
    for (size_t i = 0; i < array_size(sizes); i++) {
        ck_ok(SEND(&g, setattr, .inode = file, .valid = SETATTR_SIZE, .size = sizes[i][0]));
        ck_assert_uint_eq(counted(top), sizes[i][1]);
        ck_ok(SEND(&g, quota_get, .inode = top));
        ck_assert_uint_eq(g.q.response.quota_get.quota.bytes_used, sizes[i][0]);
    }
    ck_ok(make(top, "meanwhile"));
    ck_ok(SEND(&g, close, .inode = file, .handle = handle));
    ck_assert_uint_eq(counted(top), 3ull * LIMIT);
    ck_assert_int_eq(make(top, "later"), -CV_BUSY);
    rig_fini(&g);
}

TEST(an_open_moves_atime_only_where_files_are_evicted)
{
    const uint64_t top = begin(), files[] = {make_file(&g, top, "f"), make_file(&g, META_ROOT, "f")};
    g.wall_ns += SECOND_NS;
    for (int i = 0; i < 2; i++) {
        ck_ok(SEND(&g, open, .inode = files[i], .flags = O_RDONLY));
        ck_assert_int_eq(g.q.changed, i == 0);
        ck_assert_int_eq(g.q.response.open.attr.atime_ns >= g.q.response.open.attr.btime_ns + SECOND_NS, i == 0);
        ck_ok(SEND(&g, open, .inode = files[i], .flags = O_RDONLY));
        ck_assert(!g.q.changed);
    }
    rig_fini(&g);
}

TEST(a_refused_writer_waits_for_space_and_the_deleter_is_notified)
{
    const uint64_t top = begin();
    for (int i = 0; i < 3; i++, g.wall_ns += 3 * SECOND_NS) {
        ck_ok(SEND(&g, trash_room, .bytes = 100));
        ck_assert_int_eq(g.q.response.trash_room.comes, i < 2);
    }
    ck_ok(SEND(&g, quota_get, .inode = top));
    ck_assert_uint_eq(g.q.response.quota_get.wanted, 300);
    rig_fini(&g);
}

TEST(a_new_leader_keeps_no_evicted_file_for_a_silent_session)
{
    const uint64_t dirs[] = {begin(), META_ROOT};
    for (int i = 0; i < 2; i++) /* with a second row, it takes a purge */
        ck_ok(SEND(&g, setxattr, .inode = make_file(&g, dirs[i], "f"), .name = TEXT("user.a")));
    rig_commit(&g);
    rig_crash(&g, g.log_count);
    ck_assert(!meta_all_reported(g.m));
    for (int i = 0; i < 2; i++) {
        g.head.flags |= OP_NO_TRASH;
        ck_ok(SEND(&g, unlink, .parent = dirs[i], .name = TEXT("f")));
        rig_purge_all(&g);
        ck_assert_uint_eq(g.m->now.orphans, i);
    }
    rig_fini(&g);
}
