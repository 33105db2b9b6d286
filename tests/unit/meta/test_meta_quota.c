/* SPDX-License-Identifier: Apache-2.0 */
/* Quotas in the core: what counts, what is refused, and a seeded simulation of the walk among renames, undone batches
 * and crashes. */
#include "tests/unit/amount.h"
#include "tests/unit/meta/meta_rig.h"

#include <fcntl.h>

#include "base/bound.h"
#include "meta/step/meta_quota.h"

static struct rig g;

static void begin(void)
{
    rig_init(&g, &(struct meta_options){.trash_ms = 60000});
    g.evict_chance = 3;
}

static void set(uint64_t dir, uint64_t bytes, uint64_t files)
{
    ck_ok(SEND(&g, quota_set, .inode = dir, .flags = QUOTA_BYTES | QUOTA_FILES, .bytes_limit = bytes,
               .files_limit = files));
}

static uint64_t limited(uint64_t parent, const char *name, uint64_t bytes, uint64_t files)
{
    uint64_t dir = make_dir(&g, parent, name);
    set(dir, bytes, files);
    return dir;
}

static struct rec_quota get(uint64_t dir)
{
    ck_ok(SEND(&g, quota_get, .inode = dir));
    return g.q.response.quota_get.quota;
}

#define assert_used(dir, bytes, files)                                                                                 \
    do {                                                                                                               \
        ck_assert_uint_eq(get(dir).bytes_used, bytes);                                                                 \
        ck_assert_uint_eq(get(dir).files_used, files);                                                                 \
    } while (0)

static int resize(uint64_t file, uint64_t size)
{
    return SEND(&g, setattr, .inode = file, .valid = SETATTR_SIZE, .size = size);
}

static uint64_t sized(uint64_t dir, const char *name, uint64_t size)
{
    uint64_t file = make_file(&g, dir, name);
    ck_ok(resize(file, size));
    return file;
}

static int move(uint64_t from, const char *name, uint64_t to, const char *new_name)
{
    return SEND(&g, rename, .parent = from, .name = text_of(name), .new_parent = to, .new_name = text_of(new_name));
}

TEST(the_tightest_of_nested_quotas_refuses_and_statfs_shows_it)
{
    begin();
    uint64_t outer = limited(META_ROOT, "outer", 1000, 0), inner = limited(outer, "inner", 600, 2);
    uint64_t sub = make_dir(&g, inner, "sub"), f = sized(inner, "f", 600);
    ck_assert_int_eq(resize(f, 601), -EDQUOT);
    ck_ok(resize(f, 100));
    ck_assert_int_eq(SEND(&g, mkdir, .parent = sub, .name = TEXT("x")), -EDQUOT);
    ck_assert_int_eq(SEND(&g, create, .parent = sub, .flags = O_RDWR | OPEN_UNNAMED), -EDQUOT);
    ck_ok(SEND(&g, create, .parent = inner, .name = TEXT("f"), .flags = O_RDWR)); /* it is there */
    ck_assert_uint_eq(g.q.response.create.layout.size_limit, 100 + 500 / QUOTA_SHARE + 1);
    ck_ok(SEND(&g, statfs, .inode = sub));
    ck_assert(g.q.response.statfs.total_bytes == 600 && g.q.response.statfs.free_bytes == 500);
    ck_assert(g.q.response.statfs.inodes == 2 && g.q.response.statfs.free_inodes == 0);
    sized(outer, "g", 800);
    ck_ok(SEND(&g, statfs, .inode = f));
    ck_assert(g.q.response.statfs.total_bytes == 1000 && g.q.response.statfs.free_bytes == 100);
    ck_ok(SEND(&g, quota_grow, .inode = f, .size = 200));
    ck_assert_int_eq(SEND(&g, quota_grow, .inode = f, .size = 201), -EDQUOT);
    assert_used(outer, 900, 4);
    ck_ok(SEND(&g, statfs, .inode = META_ROOT));
    ck_assert_uint_eq(g.q.response.statfs.total_bytes, 0);
    rig_fini(&g);
}

TEST(a_commit_is_never_refused_and_a_writer_gets_no_block_far_beyond_the_limit)
{
    begin();
    uint64_t dir = limited(META_ROOT, "d", 1000, 0);
    ck_ok(SEND(&g, create, .parent = dir, .name = TEXT("f"), .flags = O_RDWR));
    uint64_t f = g.q.response.create.attr.inode, handle = g.q.response.create.handle;
    ck_ok(SEND(&g, write_grant, .inode = f, .handle = handle, .count = 1));
    ck_ok(SEND(&g, write_grant, .inode = f, .handle = handle, .first_block = 1, .count = 1));
    ck_assert_int_eq(SEND(&g, write_grant, .inode = f, .handle = handle, .first_block = 17, .count = 1), -EDQUOT);
    ck_ok(SEND(&g, write_commit, .inode = f, .handle = handle, .valid = COMMIT_SIZE, .size = 5000));
    ck_assert_uint_eq(g.q.response.write_commit.size_limit, 5001);
    assert_used(dir, 5000, 1);
    ck_assert_int_eq(SEND(&g, create, .parent = dir, .name = TEXT("g"), .flags = O_RDWR), -EDQUOT);
    ck_ok(SEND(&g, write_grant, .inode = f, .handle = handle, .count = 1)); /* it may overwrite */
    rig_fini(&g);
}

TEST(names_cross_quotas_only_where_the_sums_stay_true)
{
    begin();
    uint64_t a = limited(META_ROOT, "a", 1000, 0), b = limited(META_ROOT, "b", 100, 0), tree = make_dir(&g, a, "tree");
    uint64_t f = sized(a, "f", 101), nested = limited(a, "nested", 0, 0);
    sized(tree, "x", 10);
    sized(nested, "y", 20);
    ck_assert_int_eq(move(a, "f", b, "f"), -EDQUOT);
    ck_assert_int_eq(SEND(&g, link, .inode = f, .parent = b, .name = TEXT("f")), -EXDEV);
    ck_assert_int_eq(move(a, "tree", b, "tree"), -EXDEV);
    ck_ok(move(a, "nested", b, "nested"));
    assert_used(b, 20, 2);
    sized(b, "old", 80);
    ck_ok(resize(f, 80));
    ck_ok(move(a, "f", b, "old")); /* what it replaces makes room */
    assert_used(b, 100, 3);
    ck_ok(SEND(&g, link, .inode = f, .parent = b, .name = TEXT("second")));
    assert_used(b, 100, 3);
    ck_assert_int_eq(move(b, "second", a, "second"), -EXDEV);
    ck_ok(move(a, "tree", META_ROOT, "tree"));
    rig_purge_all(&g);
    assert_used(a, 0, 0);
    rig_fini(&g);
}

TEST(a_removal_frees_at_once_also_in_the_trash_but_not_while_the_file_is_written)
{
    begin();
    ck_ok(SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .mode = ATTACHMENT_SCRATCH));
    uint64_t top = g.q.response.attachment_add.attr.inode, removed_ns = 0;
    uint32_t attachment = g.q.response.attachment_add.attachment;
    set(top, 100, 0);
    sized(top, "f", 70);
    ck_ok(SEND(&g, unlink, .parent = top, .name = TEXT("f")));
    assert_used(top, 0, 0);
    ck_ok(SEND(&g, create, .parent = top, .name = TEXT("open"), .flags = O_RDWR));
    uint64_t f = g.q.response.create.attr.inode, handle = g.q.response.create.handle;
    ck_ok(SEND(&g, unlink, .parent = top, .name = TEXT("open")));
    ck_ok(SEND(&g, write_commit, .inode = f, .handle = handle, .valid = COMMIT_SIZE, .size = 40));
    rig_purge_all(&g);
    assert_used(top, 40, 1);
    ck_ok(SEND(&g, trash_list, .attachment = attachment));
    rec_for_each (trash_entry, e, &g.q.response.trash_list.entries)
        removed_ns = removed_ns ?: e.removed_ns;
    struct msg_trash_restore restore = {
        .attachment = attachment, .removed_ns = removed_ns, .parent = top, .name = TEXT("f")};
    ck_assert_int_eq(rig_send(&g, MSG_trash_restore, &restore), -EDQUOT);
    ck_ok(SEND(&g, close, .inode = f, .handle = handle));
    rig_purge_all(&g);
    assert_used(top, 0, 0);
    restore.head.session = 0;
    ck_ok(rig_send(&g, MSG_trash_restore, &restore));
    assert_used(top, 70, 1);
    rig_fini(&g);
}

TEST(the_next_leader_frees_a_file_in_the_trash_whose_writer_is_gone)
{
    begin();
    ck_ok(SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .mode = ATTACHMENT_SCRATCH));
    uint64_t top = g.q.response.attachment_add.attr.inode, f = 0;
    set(top, 100, 0);
    ck_ok(SEND(&g, create, .parent = top, .name = TEXT("open"), .flags = O_RDWR));
    ck_ok(resize(f = g.q.response.create.attr.inode, 40));
    ck_ok(SEND(&g, unlink, .parent = top, .name = TEXT("open")));
    rig_commit(&g);
    assert_used(top, 40, 1);
    rig_crash(&g, g.log_count);
    meta_allow_purge(g.m);
    rig_purge_all(&g);
    assert_used(top, 0, 0);
    ck_ok(SEND(&g, getattr, .inode = f)); /* it is still in the trash */
    rig_fini(&g);
}

static uint64_t attach_and_import(uint64_t parent, const char *name, uint8_t mode)
{
    const struct meta_import_name names[] = {{.name = TEXT("object"), .size = 500},
                                             {.name = TEXT("prefix"), .directory = true}};
    ck_ok(SEND(&g, attachment_add, .parent = parent, .name = text_of(name), .mode = mode, .uri = TEXT("s3://b")));
    struct meta_import what = {
        .directory = g.q.response.attachment_add.attr.inode, .names = names, .count = 2, .complete = true, .total = 2};
    meta_request_reset(&g.q);
    meta_request_import(&g.q, &what);
    ck_ok(rig_run(&g, &g.q));
    return what.directory;
}

TEST(names_of_a_writable_store_count_and_are_never_refused_and_those_of_a_read_only_one_do_not)
{
    begin();
    uint64_t dir = limited(META_ROOT, "d", 100, 0), other = make_dir(&g, META_ROOT, "other");
    ck_assert(get(dir).id && g.q.response.quota_get.whole);
    attach_and_import(dir, "fs", ATTACHMENT_FS);
    assert_used(dir, 500, 3);
    ck_assert(!g.q.response.quota_get.whole);
    uint64_t cached = attach_and_import(other, "cache", ATTACHMENT_CACHE);
    set(other, 0, 0);
    rig_purge_all(&g);
    assert_used(other, 0, 1);
    ck_assert(g.q.response.quota_get.settled && !g.q.response.quota_get.whole);
    ck_assert_int_eq(SEND(&g, quota_set, .inode = cached), -CV_READ_ONLY_MOUNT);
    rig_fini(&g);
}

TEST(quotas_need_root_and_leave_no_trace_elsewhere)
{
    struct meta_inode i;
    begin();
    uint64_t dir = limited(META_ROOT, "d", 100, 0), f = make_file(&g, META_ROOT, "f");
    ck_ok(meta_inode_decode(f, node_row(tree_node(&g.m->tree, f)), &i));
    ck_assert(!i.quota && !i.quota_flags);
    ck_assert_int_eq(SEND(&g, quota_set, .inode = f), -ENOTDIR);
    ck_assert_int_eq(SEND(&g, quota_set, .inode = dir, .flags = QUOTA_BYTES, .bytes_limit = UINT64_MAX), -ERANGE);
    ck_assert_int_eq(SEND(&g, quota_set, .inode = dir, .flags = QUOTA_BYTES | QUOTA_REMOVE), -EINVAL);
    ck_assert_int_eq(SEND(&g, quota_set, .inode = META_ROOT, .flags = QUOTA_REMOVE), -CV_NO_QUOTA);
    g.head.uid = 7;
    ck_assert_int_eq(SEND(&g, quota_set, .inode = dir, .flags = QUOTA_REMOVE), -EPERM);
    g.head.uid = 0;
    ck_ok(SEND(&g, rmdir, .parent = META_ROOT, .name = TEXT("d")));
    rig_commit(&g);
    ck_assert_uint_eq(g.m->quotas.all.count, 0);
    rig_fini(&g);
}

TEST_TIMEOUT(a_change_below_one_of_many_quotas_writes_only_its_own_rows, 60)
{
    enum { MANY = 20000 };
    char name[16];
    uint32_t listed = 0;
    rig_init(&g, NULL);
    uint64_t top = limited(META_ROOT, "top", 0, 0), last = 0;
    for (int k = 0; k < MANY; k++) {
        snprintf(name, sizeof(name), "%d", k);
        last = limited(top, name, 1000, 10);
    }
    rig_commit(&g);
    rig_flush(&g);
    rig_crash(&g, g.log_count);
    make_file(&g, last, "f");
    ck_assert_uint_eq(g.m->overlay_rows_of[META_TABLE_quota], 2);
    assert_used(top, 0, MANY + 1);
    for (uint64_t from = 1; from; from = g.q.response.quota_list.next) {
        ck_ok(SEND(&g, quota_list, .inode = top, .from = from));
        listed += g.q.response.quota_list.quotas.count;
    }
    ck_assert_uint_eq(listed, MANY + 1);
    rig_fini(&g);
}

/* --- the simulation --- */

#define STEPS 1500

static struct sim {
    uint64_t seed;
    struct thing {
        uint64_t id;
        bool directory, linked; /* linked: it has had several names, so its quota may be that of any of them */
    } things[STEPS + 1];
    uint32_t count, refused;
    struct {
        uint64_t inode, handle;
    } held;
} sim;

#define require(condition) ck_assert_msg(condition, "seed %llu: %s", (unsigned long long)sim.seed, #condition)

static uint32_t roll(uint32_t n)
{
    return prng_below(&g.prng, n);
}

static bool row_of(uint64_t id, struct meta_inode *ret)
{
    struct buf value cleanup(buf_fini) = {};
    uint8_t key[META_KEY_MAX];
    const struct text k = key_of(key, meta_key_inode(id, key));
    const struct row *r = layers_find(g.m, META_TABLE_inode, k, row_hash(META_TABLE_inode, k));
    if (r ? r->deleted : store_get(&g.store, META_FAMILY_inode, k, false, &value) < 0)
        return false;
    ck_ok(meta_inode_decode(id, r ? row_value(r) : key_of(value.p, (uint32_t)value.n), ret));
    return true;
}

static struct thing *pick(bool directory)
{
    struct meta_inode i;
    for (int tries = 0; tries < 30; tries++) {
        struct thing *t = &sim.things[roll(sim.count)];
        if (t->directory == directory && row_of(t->id, &i) && i.nlink)
            return t;
    }
    return sim.things;
}

static struct text any_name(void)
{
    return (struct text){&"abcde"[roll(5)], 1};
}

static int made(int r, bool directory)
{
    if (r == 0) /* all these answers begin with attributes */
        sim.things[sim.count++] = (struct thing){g.q.response.getattr.attr.inode, directory};
    return r;
}

static int hold_or_close(void)
{
    const uint64_t handle = sim.held.handle;
    sim.held.handle = 0;
    if (handle)
        return SEND(&g, close, .inode = sim.held.inode, .handle = handle);
    int r = made(SEND(&g, create, .parent = pick(true)->id, .name = any_name(), .flags = O_RDWR | O_EXCL), false);
    sim.held.inode = g.q.response.create.attr.inode;
    sim.held.handle = g.q.response.create.handle;
    return r;
}

static int any_change(void)
{
    static const uint32_t sets[] = {0, 0, QUOTA_BYTES, QUOTA_FILES, QUOTA_REMOVE, QUOTA_REMOVE, QUOTA_RECOUNT};
    const uint64_t dir = pick(true)->id;
    const uint32_t x = roll(100);
    struct thing *file = pick(false);
    if (x < 16)
        return made(SEND(&g, mkdir, .parent = dir, .name = any_name()), true);
    if (x < 28)
        return made(SEND(&g, mknod, .parent = dir, .name = any_name()), false);
    if (x < 40)
        return resize(file->id, roll(1000));
    if (x < 70)
        return SEND(&g, rename, .parent = dir, .name = any_name(), .new_parent = pick(true)->id, .new_name = any_name(),
                    .flags = roll(3));
    if (x < 76)
        return SEND(&g, unlink, .parent = dir, .name = any_name());
    if (x < 80)
        return SEND(&g, rmdir, .parent = dir, .name = any_name());
    if (x < 82) {
        file->linked = !file->directory;
        return SEND(&g, link, .inode = file->id, .parent = dir, .name = any_name());
    }
    if (x < 86)
        return hold_or_close();
    if (x < 89)
        return SEND(&g, write_commit, .inode = sim.held.inode, .handle = sim.held.handle, .valid = COMMIT_SIZE,
                    .size = roll(2000));
    return SEND(&g, quota_set, .inode = dir, .flags = sets[roll(array_size(sets))], .bytes_limit = roll(5000),
                .files_limit = roll(30));
}

static bool lies_in(uint64_t quota, const struct quota *top)
{
    uint32_t depth = 0;
    quota_for_each_up (q, g.m, quota) {
        require(++depth <= STEPS);
        if (q == top)
            return true;
    }
    return false;
}

static uint64_t nearest_quota(const struct meta_inode *rows, uint64_t dir)
{
    while (dir) {
        const struct meta_inode *i = rows;
        while (i->id != dir)
            i++;
        if (quota_on(g.m, i))
            return i->quota;
        dir = dir == META_ROOT ? 0 : i->parent;
    }
    return 0;
}

/* At any time the sums are those of the rows. When the walk has ended, the rows say what the tree says. */
static void check(bool ended)
{
    static struct meta_inode rows[STEPS + 1];
    static bool linked[STEPS + 1];
    uint32_t count = 0, quotas = 0, alive = 0;
    for (uint32_t k = 0; k < sim.count; k++)
        if (row_of(sim.things[k].id, &rows[count]))
            linked[count++] = sim.things[k].linked;
    for (const struct meta_inode *d = rows; d < rows + count; d++) {
        const struct quota *q = quota_on(g.m, d);
        struct meta_quota_row sums = {};
        for (const struct meta_inode *i = rows; q && i < rows + count; i++) {
            bool counts = (i->nlink || !(i->quota_flags & QUOTA_FREED)) && lies_in(i->quota, q);
            sums.inodes += counts;
            sums.directories += counts && S_ISDIR(i->mode);
            sums.bytes += counts ? i->size : 0;
        }
        quotas += q != NULL;
        require(!q ||
                (q->now.inodes == sums.inodes && q->now.directories == sums.directories && q->now.bytes == sums.bytes));
        if (!ended || !d->nlink || linked[d - rows] || d->id == META_ROOT)
            continue;
        require(!q || !q->now.pending);
        require(quota_id(quota_find(g.m, q ? q->now.parent : d->quota)) == nearest_quota(rows, d->parent));
    }
    for (uint32_t k = 0; k <= g.m->quotas.all.mask; k++)
        for (const struct link *l = g.m->quotas.all.buckets[k]; l; l = l->next)
            alive += quota_find(g.m, l->key) != NULL;
    require(quotas == alive);
}

static void undo_some(void)
{
    rig_close(&g);
    uint64_t keep = g.committed + roll((uint32_t)(g.log_count - g.committed) + 1);
    if (roll(2)) {
        rig_crash(&g, keep);
    } else {
        meta_batch_undo(g.m, keep < g.log_count ? g.log[keep]->batch : g.m->open.number);
        while (g.log_count > keep)
            meta_payload_unref(g.log[--g.log_count]);
        check(false);
        rig_commit_to(&g, keep);
        meta_lead(g.m, ++g.epoch);
        ck_ok(rig_inner(&g, META_OP_grant, 0));
        rig_commit(&g);
    }
    meta_allow_purge(g.m);
    sim.held.handle = 0;
}

static void simulate(uint64_t seed)
{
    begin();
    sim = (struct sim){.seed = seed, .things = {{META_ROOT, true}}, .count = 1, .refused = sim.refused};
    g.prng.state = seed;
    g.store.cold = seed & 1;
    for (int step = 0; step < STEPS; step++) {
        const int r = any_change();
        const uint32_t x = roll(100);
        sim.refused += r == -EDQUOT;
        if (x < 10 + seed % 4 * 15) {
            meta_request_reset(&g.q);
            require(!meta_next_inner(g.m, &g.q) || rig_run(&g, &g.q) == 0 || g.q.error == -EBUSY);
        } else if (x < 80) {
            rig_close(&g);
        } else if (x < 90) {
            rig_commit_to(&g, g.committed + roll((uint32_t)(g.log_count - g.committed) + 1));
        } else if (x < 94) {
            rig_flush(&g);
        } else if (x < 95) {
            undo_some();
        } else if (x < 99) {
            check(false);
        } else {
            rig_purge_all(&g);
            check(true);
        }
    }
    rig_purge_all(&g);
    check(true);
    rig_fini(&g);
}

/* QUOTA_SEEDS=n runs more. */
TEST_TIMEOUT(sums_stay_true_among_renames_walks_and_failovers, 600)
{
    ck_ok(bounds_lower("meta_quota_page=2"));
    for (uint64_t seed = 1, seeds = amount_from("QUOTA_SEEDS", 12); seed <= seeds; seed++)
        simulate(seed);
    ck_assert_uint_gt(sim.refused, 0);
}
