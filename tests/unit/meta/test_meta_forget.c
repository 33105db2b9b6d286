/* SPDX-License-Identifier: Apache-2.0 */
/* Which files the bound on names takes, and which it leaves. test_import_sim.c has the races with listings. */
#include <fcntl.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "meta/step/meta_step.h"
#include "tests/unit/meta/meta_forgetter.h"
#include "wire/catalog.h"
#include "wire/freeze.h"
#include "wire/quota.h"

#define PERIOD_NS (600 * NS_PER_S)

static struct rig g;
static struct leases table;
static uint64_t top, names_max, drops;
static uint32_t attachment;

static struct leases *lock(void *arg, uint64_t *ret_now_ns)
{
    *ret_now_ns = g.as_of_ns;
    return &table;
}

static void unlock(void *arg)
{
}

static void due(struct lease_holder *h, bool urgent)
{
}

static void count_drop(void *arg, const struct meta_effect *e)
{
    drops += e->kind == META_EFFECT_PURGED && e->a;
}

static void pass_periods(unsigned count)
{
    while (count--)
        meta_forget_tick(g.m, g.as_of_ns += PERIOD_NS, names_max, PERIOD_NS);
}

static void begin_with(const char *uri, uint8_t mode, uint32_t flags)
{
    struct buf params cleanup(buf_fini) = {};
    rig_init(&g, &(struct meta_options){.lease_ms = 3000, .session_ms = 60000});
    if (mode == ATTACHMENT_CACHE)
        ck_ok(
            rec_attachment_param_append(&params, &(struct rec_attachment_param){TEXT("max_staleness"), TEXT("never")}));
    ck_ok(SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .path = TEXT("/m"), .uri = text_of(uri),
               .mode = mode, .flags = flags, .params = wire_list_of(&params, mode == ATTACHMENT_CACHE)));
    top = g.q.response.attachment_add.attr.inode;
    attachment = g.q.response.attachment_add.attachment;
    rig_commit(&g);
    names_max = drops = 0;
    ck_ok(leases_init(&table, 3000, due));
    meta_on_leases(g.m, &(struct meta_lease_lock){lock, unlock});
    meta_on_effect(g.m, count_drop, NULL);
    pass_periods(1);
}

static void begin(void)
{
    begin_with("s3://b", ATTACHMENT_CACHE, 0);
}

static void end(void)
{
    rig_fini(&g);
    leases_fini(&table);
}

/* The names are f0000 and so on. Returns the first inode; the others follow it. */
static uint64_t import(uint64_t directory, uint32_t count, bool directories, bool complete)
{
    static char texts[META_IMPORT_NAMES][12];
    static struct meta_import_name names[META_IMPORT_NAMES];
    for (uint32_t i = 0; i < count; i++) {
        snprintf(texts[i], sizeof(texts[i]), "f%04u", i);
        names[i] = (struct meta_import_name){.name = text_of(texts[i]), .size = 1, .directory = directories};
    }
    struct meta_import what = {directory, ++g.as_of_ns, names, count, complete, count};
    const uint64_t first = g.m->next_id;
    meta_request_reset(&g.q);
    meta_request_import(&g.q, &what);
    ck_ok(rig_run(&g, &g.q));
    rig_commit(&g);
    return first;
}

static uint64_t become_mount(void)
{
    ck_ok(SEND(&g, session_open, .mount_point = TEXT("/mnt")));
    g.head.session = g.q.response.session_open.session;
    rig_commit(&g);
    return g.head.session;
}

static uint32_t forget_all(void)
{
    return forgetter_pass(&g, NULL).forgotten;
}

TEST(unused_files_go_without_drops_and_are_requested_from_the_store_again)
{
    begin();
    const uint64_t first = import(top, 3, true, true);
    for (uint64_t directory = first; directory < first + 3; directory++)
        import(directory, 700, false, true);
    ck_ok(SEND(&g, getattr, .inode = first));
    const uint64_t mtime_ns = g.q.response.getattr.attr.mtime_ns;
    rig_flush(&g);
    tree_evict(&g.m->tree, 100000);
    g.evict_chance = 2;
    pass_periods(1);
    ck_assert_uint_eq(forget_all(), 0);
    pass_periods(1);
    ck_assert_uint_eq(forget_all(), 2100); /* the directories were not empty at their turn */
    ck_assert_uint_eq(g.m->now.inodes, 2 + 3);
    ck_assert_uint_eq(drops, 0);
    ck_assert_int_eq(look(&g, first, "f0001"), -CV_NOT_LISTED);
    ck_assert_int_eq(SEND(&g, readdir, .inode = first + 2), -CV_NOT_LISTED);
    ck_ok(SEND(&g, getattr, .inode = first));
    ck_assert_uint_eq(g.q.response.getattr.attr.mtime_ns, mtime_ns);
    ck_assert_uint_eq(forget_all(), 0);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 3);
    ck_assert_uint_eq(g.m->now.directories, 2);
    ck_assert_int_eq(look(&g, top, "f0001"), -CV_NOT_LISTED);
    end();
}

static bool is_never_listed(void *arg, struct text name)
{
    return false;
}

TEST(cv_free_names_sends_no_drops_either)
{
    begin();
    import(top, 10, false, true);
    struct meta_import what = {top, ++g.as_of_ns, .listed = is_never_listed, .forgets = true};
    meta_request_reset(&g.q);
    meta_request_sweep(&g.q, &what);
    ck_ok(rig_run(&g, &g.q));
    rig_commit(&g);
    ck_assert_uint_eq(what.removed, 10);
    ck_assert_uint_eq(drops, 0);
    end();
}

TEST(forgetting_begins_above_the_bound_and_ends_a_tenth_below_it)
{
    begin();
    names_max = 10000;
    pass_periods(1);
    const uint64_t first = import(top, 10, true, true);
    for (uint64_t directory = first; directory < first + 10; directory++)
        import(directory, 998, false, true);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 0);
    for (uint64_t directory = first; directory < first + 5; directory++)
        import(directory, 1000, false, true);
    pass_periods(2);
    meta_set_full(g.m, true);
    forget_all();
    ck_assert_uint_le(g.m->now.inodes, 9000);
    ck_assert_uint_gt(g.m->now.inodes, 9000 - FORGET_NAMES_MAX);
    end();
}

TEST(a_file_stays_while_it_is_open_or_was_used_lately)
{
    begin();
    const uint64_t first = import(top, 100, false, false);
    ck_ok(SEND(&g, open, .inode = first, .flags = O_RDONLY));
    pass_periods(2);
    ck_ok(look(&g, top, "f0001"));
    ck_ok(SEND(&g, getattr, .inode = first + 2));
    ck_ok(SEND(&g, origin, .inode = first + 3));
    pass_periods(1);
    ck_assert_uint_eq(forget_all(), 96);
    pass_periods(1);
    ck_assert_uint_eq(forget_all(), 3);
    ck_ok(look(&g, top, "f0000"));
    end();
}

TEST(a_listed_directory_stays_whole_while_anything_below_it_is_used)
{
    begin();
    const uint64_t below = import(top, 1, true, false);
    const uint64_t deep = import(below, 1, true, true);
    const uint64_t file = import(deep, 5, false, true);
    struct meta_import_name more = {.name = TEXT("z"), .size = 1};
    struct meta_import what = {top, ++g.as_of_ns, &more, 1, true, 2};
    meta_request_reset(&g.q);
    meta_request_import(&g.q, &what);
    ck_ok(rig_run(&g, &g.q));
    pass_periods(2);
    ck_ok(SEND(&g, getattr, .inode = file));
    ck_assert_uint_eq(forget_all(), 0);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 6);
    end();
}

TEST(a_use_after_the_scan_counts_however_late_the_worker_comes_back)
{
    struct buf files cleanup(buf_fini) = {};
    begin();
    const uint64_t first = import(top, 2, false, false);
    pass_periods(2);
    ck_ok(SEND(&g, forget_scan));
    const uint64_t period = g.q.response.forget_scan.period;
    const struct rec_file_name used = {top, TEXT("f0000"), first}, unused = {top, TEXT("f0001"), first + 1};
    ck_ok(rec_file_name_append(&files, &used));
    ck_ok(SEND(&g, origin, .inode = first));
    for (unsigned i = 0; i < 3; i++, pass_periods(1)) {
        ck_assert_int_eq(SEND(&g, forget, .period = period, .files = wire_list_of(&files, 1)), i < 2 ? 0 : -ESTALE);
        ck_assert_uint_eq(g.q.response.forget.forgotten, 0);
    }
    ck_ok(SEND(&g, forget_scan));
    const uint64_t later = g.q.response.forget_scan.period;
    files.n = 0; /* and names that are wrong, or come twice */
    ck_ok(rec_file_name_append(&files, &(struct rec_file_name){top, TEXT("f0000"), first + 1}));
    ck_ok(rec_file_name_append(&files, &(struct rec_file_name){META_ROOT, TEXT("m"), top}));
    ck_ok(rec_file_name_append(&files, &(struct rec_file_name){first, TEXT(""), 0}));
    ck_ok(rec_file_name_append(&files, &unused) ?: rec_file_name_append(&files, &unused));
    ck_ok(SEND(&g, forget, .period = later, .files = wire_list_of(&files, 5)));
    ck_assert_uint_eq(g.q.response.forget.forgotten, 1);
    ck_ok(look(&g, top, "f0000"));
    g.head.uid = 1000;
    ck_assert_int_eq(SEND(&g, forget_scan), -EPERM);
    ck_assert_int_eq(SEND(&g, forget, .period = later), -EPERM);
    end();
}

TEST(a_new_leader_waits_for_a_period_and_for_the_open_files)
{
    begin();
    import(top, 10, false, true);
    pass_periods(2);
    rig_crash(&g, g.log_count);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 0);
    meta_follow(g.m);
    meta_lead(g.m, ++g.epoch);
    meta_allow_purge(g.m);
    pass_periods(1);
    ck_assert_uint_eq(forget_all(), 0);
    pass_periods(1);
    ck_assert_uint_eq(forget_all(), 10);
    end();
}

TEST(a_directory_with_a_quota_stays)
{
    begin_with("s3://b", ATTACHMENT_CACHE, ATTACHMENT_WRITABLE | ATTACHMENT_WRITEBACK);
    const uint64_t first = import(top, 10, true, true);
    ck_ok(SEND(&g, quota_set, .inode = first + 1, .flags = QUOTA_BYTES, .bytes_limit = 1 << 20));
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 9);
    ck_ok(look(&g, top, "f0001"));
    end();
}

static void show(uint64_t first, uint32_t count)
{
    for (uint64_t directory = first; directory < first + count; directory++)
        ck_ok(SEND(&g, getattr, .inode = directory));
}

/* The mount's kernel holds this directory, or none. Returns how many directories the leader has asked about. */
static uint32_t respond_as(uint64_t mount, uint64_t held)
{
    char bytes[sizeof(held)];
    put_le64(bytes, held);
    g.head.session = mount;
    ck_ok(SEND(&g, held_directories));
    const struct msg_held_directories_response a = g.q.response.held_directories;
    ck_ok(SEND(&g, held_directories, .stamp = a.stamp, .held = {bytes, sizeof(bytes)}));
    meta_forget_tick(g.m, g.as_of_ns, names_max, PERIOD_NS);
    return a.directories.n / sizeof(held);
}

TEST(a_directory_goes_when_all_mounts_have_said_that_their_kernels_lack_it)
{
    begin();
    const uint64_t first = import(top, 15, true, true), one = become_mount(), other = become_mount();
    show(first, 10);
    pass_periods(2);
    ck_assert_uint_eq(meta_forget_held_stamp(g.m), 0);
    const struct msg_forget_response a = forgetter_pass(&g, NULL);
    ck_assert_uint_eq(a.forgotten, 5); /* no mount has got these */
    ck_assert_uint_eq(a.recalled, 10);
    ck_assert_uint_ne(meta_forget_held_stamp(g.m), 0);
    ck_assert_uint_eq(respond_as(one, first), 10);
    ck_assert_uint_eq(respond_as(one, 0), 0);
    ck_assert_uint_eq(forget_all(), 0);
    ck_assert_uint_eq(respond_as(other, first + 1), 9);
    ck_assert_uint_eq(meta_forget_held_stamp(g.m), 0);
    ck_ok(SEND(&g, getattr, .inode = first + 2)); /* the kernel gets it after the response */
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 7);
    become_mount(); /* a new one holds nothing */
    ck_assert_uint_eq(respond_as(one, first), 3);
    ck_assert_uint_eq(respond_as(other, 0), 2);
    ck_assert_uint_eq(forget_all(), 2);
    ck_ok(look(&g, top, "f0000"));
    ck_assert_int_eq(SEND(&g, held_directories, .stamp = UINT64_MAX), -EINVAL);
    ck_assert_int_eq(SEND(&g, held_directories, .held = TEXT("odd")), -EINVAL);
    end();
}

TEST(a_file_goes_when_the_mounts_that_know_its_directory_lack_it)
{
    begin();
    const uint64_t directories = import(top, 2, true, false), first = import(directories, 10, false, false);
    import(directories + 1, 5, false, false);
    const uint64_t mount = become_mount();
    show(directories, 1);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 5);
    ck_assert_uint_eq(respond_as(mount, first), 10);
    show(first + 1, 1); /* the kernel gets it after the response */
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 8 + 1);
    ck_ok(look(&g, directories, "f0000"));
    ck_ok(look(&g, directories, "f0001"));
    end();
}

TEST(an_empty_file_stays_until_its_directory_has_lost_another_name)
{
    struct meta_import_name names[] = {{.name = TEXT("__init__.py")}, {.name = TEXT("weights"), .size = 1}};
    begin();
    struct meta_import what = {top, ++g.as_of_ns, names, 2, true, 2};
    meta_request_reset(&g.q);
    meta_request_import(&g.q, &what);
    ck_ok(rig_run(&g, &g.q));
    pass_periods(2);
    ck_ok(SEND(&g, forget_scan));
    ck_assert_uint_eq(g.q.response.forget_scan.files.count, 1);
    ck_assert_uint_eq(forget_all(), 1);
    ck_assert_uint_eq(forget_all(), 1);
    end();
}

TEST(a_writable_directory_stays_if_only_its_row_has_the_time_of_a_deletion)
{
    begin_with("s3://b", ATTACHMENT_CACHE, ATTACHMENT_WRITABLE | ATTACHMENT_WRITEBACK);
    const uint64_t first = import(top, 2, true, false);
    import(first, 1, false, false);
    const struct meta_import_name gone = {.name = TEXT("f0000"), .gone = true};
    struct meta_import what = {first, ++g.as_of_ns, &gone, 1};
    meta_request_reset(&g.q);
    meta_request_import(&g.q, &what);
    ck_ok(rig_run(&g, &g.q));
    ck_assert_uint_eq(what.removed, 1);
    rig_commit(&g);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 1);
    ck_ok(SEND(&g, getattr, .inode = first));
    end();
}

TEST(a_file_with_an_attribute_that_a_user_has_set_stays)
{
    begin();
    const uint64_t first = import(top, 10, false, true);
    ck_ok(SEND(&g, setxattr, .inode = first, .name = TEXT("user.label"), .value = TEXT("rejected")));
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 9);
    ck_ok(look(&g, top, "f0000"));
    end();
}

TEST(a_new_leader_queries_the_mounts_again)
{
    begin();
    const uint64_t first = import(top, 10, true, true), mount = become_mount();
    show(first, 10);
    pass_periods(2);
    forget_all();
    ck_ok(SEND(&g, held_directories));
    const uint64_t old_stamp = g.q.response.held_directories.stamp;
    ck_assert_uint_eq(respond_as(mount, 0), 10);
    meta_follow(g.m);
    meta_lead(g.m, ++g.epoch);
    meta_allow_purge(g.m);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 0);
    ck_ok(SEND(&g, held_directories, .stamp = old_stamp));
    pass_periods(1);
    ck_assert_uint_eq(forget_all(), 0);
    ck_assert_uint_eq(respond_as(mount, 0), 10);
    ck_assert_uint_eq(forget_all(), 10);
    end();
}

TEST(a_silent_mount_keeps_the_shown_directories_but_the_worker_does_not_wait_for_it)
{
    begin();
    const uint64_t first = import(top, 10, true, true);
    import(first, 5, false, true);
    become_mount();
    show(first + 1, 9);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 5);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 1);
    pass_periods(2);
    const struct msg_forget_response a = forgetter_pass(&g, NULL);
    ck_assert_uint_eq(a.forgotten + a.recalled, 0);
    end();
}

TEST(more_mounts_get_fewer_queries_at_a_time)
{
    for (uint32_t mounts = 1000; mounts <= 10000; mounts *= 10) {
        struct mounted t cleanup(mounted_fini) = {.mounts = mounts};
        struct buf list cleanup(buf_fini) = {};
        for (uint64_t directory = 1; directory < 100000; directory++)
            ck_assert(!mounted_query(&t, directory));
        ck_ok(mounted_list(&t, 0, &list));
        ck_assert_uint_eq(list.n * mounts / 1000000, 33);
    }
}

TEST(a_resolved_batch_and_an_open_without_a_handle_count_as_uses)
{
    struct buf paths cleanup(buf_fini) = {};
    begin();
    const uint64_t first = import(top, 200, false, false);
    pass_periods(2);
    leases_renew(&table, g.head.session, LISTENS_LEASES, &table, g.as_of_ns);
    ck_ok(rec_catalog_path_append(&paths, &(struct rec_catalog_path){.path = TEXT("/m"), .name = TEXT("f0000")}));
    ck_ok(SEND(&g, catalog_renew, .paths = wire_list_of(&paths, 1)));
    rec_for_each (catalog_path_state, state, &g.q.response.catalog_renew.states)
        ck_assert_uint_eq(state.object.inode, first);
    ck_ok(SEND(&g, open, .head = g.head, .inode = first + 199, .flags = O_RDONLY, .single = SINGLE_ANY));
    ck_assert_uint_eq(g.q.response.open.single.count, 1);
    pass_periods(1);
    const struct msg_forget_response a = forgetter_pass(&g, NULL);
    ck_assert_uint_eq(a.forgotten, 198);
    ck_assert_uint_eq(a.recalled, 0);
    pass_periods(1);
    ck_assert_uint_eq(forget_all(),
                      1); /* the client may still have the other one open, so that one is recalled first */
    ck_ok(look(&g, top, "f0199"));
    end();
}

TEST(catalogs_give_their_files_back_with_one_notice_for_each_group)
{
    begin();
    const uint64_t first = import(top, 640, false, true);
    leases_renew(&table, g.head.session, LISTENS_LEASES, &table, g.as_of_ns);
    ck_ok(SEND(&g, catalog_page, .inode = first));
    const uint32_t given = g.q.response.catalog_page.entries.count - 1; /* and their directory */
    ck_assert_uint_ge(given, 600);
    pass_periods(2);
    leases_renew(&table, g.head.session, LISTENS_LEASES, &table, g.as_of_ns);
    struct lease_holder *h = leases_holder(&table, g.head.session);
    ck_assert_uint_ge(forgetter_pass(&g, NULL).recalled, given);
    ck_assert_uint_le(h->queued, 640 / CATALOG_GROUP_INODES + 1);
    leases_acknowledge(&table, h, table.stamp);
    ck_assert_uint_ge(forgetter_pass(&g, NULL).recalled, given); /* kernels may still have them */
    g.as_of_ns += table.session_ns;
    forget_all();
    ck_assert_uint_eq(g.m->now.inodes, 2);
    ck_assert_uint_eq(drops, 0);
    end();
}

static uint32_t forgotten_of_ten(void)
{
    import(top, 10, false, true);
    pass_periods(2);
    const uint32_t forgotten = forget_all();
    end();
    return forgotten;
}

TEST(only_what_a_listing_brings_back_goes)
{
    begin_with("file:///d", ATTACHMENT_CACHE, 0);
    ck_assert_uint_eq(forgotten_of_ten(), 10);
    begin_with("s3://b", ATTACHMENT_CACHE, ATTACHMENT_WRITABLE | ATTACHMENT_WRITEBACK);
    ck_assert_uint_eq(forgotten_of_ten(), 10);
    begin_with("s3://b", ATTACHMENT_FS, ATTACHMENT_WRITEBACK);
    ck_assert_uint_eq(forgotten_of_ten(), 0);
    begin_with("https://host/d", ATTACHMENT_CACHE, 0);
    ck_assert_uint_eq(forgotten_of_ten(), 0);
    begin_with("hf://org/name", ATTACHMENT_CACHE, 0);
    ck_assert_uint_eq(forgotten_of_ten(), 0);
    begin();
    ck_ok(SEND(&g, attachment_update, .attachment = attachment, .freezes = 1,
               .freeze = {.state = FREEZE_LISTING, .token = 1}));
    ck_assert_uint_eq(forgotten_of_ten(), 0);
    begin();
    make_file(&g, make_dir(&g, META_ROOT, "d"), "f");
    ck_assert_uint_eq(forgotten_of_ten(), 10);
}

TEST(a_writable_attachment_keeps_its_changes_and_all_its_files_while_it_has_unsaved_ones)
{
    begin_with("s3://b", ATTACHMENT_CACHE, ATTACHMENT_WRITABLE | ATTACHMENT_WRITEBACK);
    const uint64_t first = import(top, 10, false, true);
    ck_ok(SEND(&g, setattr, .inode = first, .valid = SETATTR_FLAGS, .flags = INODE_IMMUTABLE));
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 9);
    import(top, 10, false, true);
    const uint64_t as_of_ns = g.as_of_ns;
    g.as_of_ns = 0; /* or else the create asks the store whether the name is free */
    ck_ok(SEND(&g, create, .parent = top, .name = TEXT("new"), .mode = 0644, .flags = O_WRONLY));
    g.as_of_ns = as_of_ns;
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 0);
    end();
}

TEST(a_directory_that_loses_a_file_loses_the_bookmark_of_its_listing)
{
    struct buf value cleanup(buf_fini) = {};
    struct rec_record record;
    begin();
    const char slot = (char)top;
    import(top, 10, false, false);
    ck_ok(rec_bookmark_encode(&(struct rec_bookmark){.directory = top, .names = 10, .key = TEXT("f0009")}, &value));
    ck_ok(
        SEND(&g, record_put, .kind = RECORD_BOOKMARK, .key = {&slot, 1}, .value = key_of(value.p, (uint32_t)value.n)));
    rig_commit(&g);
    ck_assert(meta_record_find(g.m, RECORD_BOOKMARK, (struct text){&slot, 1}, &record));
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 10);
    ck_assert(!meta_record_find(g.m, RECORD_BOOKMARK, (struct text){&slot, 1}, &record));
    end();
}

TEST(a_response_of_the_store_does_not_count_once_its_name_may_be_forgotten)
{
    struct meta_request q;
    struct buf body cleanup(buf_fini) = {};
    begin();
    meta_request_init(&q);
    ck_ok(msg_lookup_encode(&(struct msg_lookup){.parent = top, .name = TEXT("f0000")}, &body));
    ck_ok(meta_request_decode(&q, MSG_lookup, body.p, body.n));
    ck_assert_int_eq(rig_run(&g, &q), -CV_NOT_LISTED);
    import(top, 1, false, false);
    pass_periods(2);
    ck_assert_uint_eq(forget_all(), 1);
    meta_unlisted_requested(&q);
    ck_assert_int_eq(rig_run(&g, &q), -CV_NOT_LISTED);
    meta_request_fini(&q);
    end();
}
