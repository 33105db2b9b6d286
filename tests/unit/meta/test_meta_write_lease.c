/* SPDX-License-Identifier: Apache-2.0 */
/* A truncation beside sessions that take turns to write the file (meta_pause.h). */
#include "tests/unit/meta/meta_rig.h"

#include <fcntl.h>

#include "base/clock.h"
#include "meta/lease/meta_pause.h"

#define LEASE_MS 3000

struct client {
    uint64_t session, handle;
    bool silent;
};

static struct rig g;
static struct leases table;
static uint64_t file;
static struct client clients[3];
static struct client *const holder = &clients[0], *const cutter = &clients[1], *const third = &clients[2];

#define AS(c, ...) (g.head.session = (c)->session, SEND(&g, __VA_ARGS__))

static struct leases *lock(void *arg, uint64_t *ret_now_ns)
{
    *ret_now_ns = g.wall_ns;
    return &table;
}

static void unlock(void *arg)
{
}

static void due(struct lease_holder *h, bool urgent)
{
}

static void pass(uint64_t ns)
{
    g.wall_ns += ns;
    for (size_t i = 0; i < array_size(clients); i++)
        if (!clients[i].silent)
            ck_assert(leases_renew(&table, clients[i].session, LISTENS_FILES, &table, g.wall_ns));
}

static void opens(struct client *c, uint32_t flags)
{
    ck_ok(AS(c, open, .inode = file, .flags = flags));
    c->handle = g.q.response.open.handle;
}

/* Inline bytes have no epoch, so only the turn can refuse them. */
static int commits(const struct client *c, const char *content)
{
    return AS(c, write_commit, .inode = file, .handle = c->handle, .valid = COMMIT_INLINE | COMMIT_SIZE,
              .size = strlen(content), .inline_data = text_of(content));
}

static int truncates(const struct client *c)
{
    return AS(c, setattr, .inode = file, .valid = SETATTR_SIZE, .size = 1);
}

static void yields(const struct client *c)
{
    ck_ok(AS(c, write_turn, .inode = file));
}

static bool gets_turn(const struct client *c)
{
    ck_ok(AS(c, write_turn, .inode = file, .want = 1));
    return g.q.response.write_turn.granted;
}

/* Since the last look. */
static bool was_called(const struct client *c)
{
    struct lease_holder *h = leases_holder(&table, c->session);
    const struct wire_list notices = wire_list_of(&h->queue, h->queued);
    bool called = false;
    rec_for_each (notice, n, &notices)
        called |= n.kind == NOTICE_WRITE_LEASE && n.inode == file;
    h->queue.n = h->queued = 0;
    return called;
}

static uint64_t file_size(void)
{
    ck_ok(AS(cutter, getattr, .inode = file));
    return g.q.response.getattr.attr.size;
}

/* The holder is the sole writer of a file of three bytes. */
static void begin(void)
{
    rig_init(&g, &(struct meta_options){.lease_ms = LEASE_MS, .session_ms = 60000});
    for (size_t i = 0; i < array_size(clients); i++) {
        rig_open_session(&g, 0);
        clients[i] = (struct client){.session = g.head.session};
    }
    ck_ok(leases_init(&table, LEASE_MS, due));
    meta_on_leases(g.m, &(struct meta_lease_lock){lock, unlock});
    pass(0);
    file = make_file(&g, META_ROOT, "log");
    opens(holder, O_WRONLY | O_APPEND);
    ck_ok(commits(holder, "abc"));
}

static void end(void)
{
    rig_fini(&g);
    leases_fini(&table);
}

TEST(each_kind_of_truncation_is_busy_and_calls_the_holder)
{
    begin();
    ck_assert(!was_called(holder));
    ck_assert_int_eq(truncates(cutter), -CV_BUSY);
    ck_assert(was_called(holder));
    ck_assert_int_eq(AS(cutter, open, .inode = file, .flags = O_WRONLY | O_TRUNC), -CV_BUSY);
    ck_assert(was_called(holder));
    ck_assert_int_eq(AS(cutter, create, .parent = META_ROOT, .name = TEXT("log"), .flags = O_RDWR | O_TRUNC), -CV_BUSY);
    ck_assert(was_called(holder));
    ck_assert_uint_eq(file_size(), 3);
    end();
}

TEST(the_same_request_truncates_after_the_holder_has_committed_and_yielded)
{
    begin();
    const uint64_t sequence = g.sequence;
    ck_assert_int_eq(truncates(cutter), -CV_BUSY);
    ck_ok(commits(holder, "abcd"));
    yields(holder);
    g.sequence = sequence;
    ck_ok(truncates(cutter));
    ck_assert_uint_eq(file_size(), 1);
    end();
}

TEST(no_write_lease_is_granted_until_the_truncation_is_done)
{
    begin();
    ck_assert_int_eq(truncates(cutter), -CV_BUSY);
    ck_assert(was_called(holder));
    ck_assert(!gets_turn(holder));
    ck_assert(!was_called(holder));
    ck_ok(truncates(cutter));
    ck_assert(was_called(holder));
    ck_assert(gets_turn(holder));
    end();
}

TEST(a_truncation_that_is_given_up_holds_writers_for_one_pause)
{
    begin();
    ck_assert_int_eq(truncates(cutter), -CV_BUSY);
    ck_assert(!gets_turn(holder));
    pass(PAUSE_NS);
    ck_assert(gets_turn(holder));
    end();
}

/* Every call is a try of the same request. */
static int truncates_by_name(void)
{
    const uint64_t sequence = g.sequence;
    g.head.slot = g.sequence = 1;
    int r = AS(cutter, create, .parent = META_ROOT, .name = TEXT("log"), .flags = O_WRONLY | O_TRUNC);
    g.head.slot = 0;
    g.sequence = sequence;
    return r;
}

TEST(a_truncation_whose_name_has_left_the_file_holds_its_writers_no_longer)
{
    enum { REMOVED, RENAMED, NOW_A_DIRECTORY, NOW_A_BUSY_FILE };
    const int results[] = {0, 0, -EISDIR, -CV_BUSY};
    for (int name = REMOVED; name <= NOW_A_BUSY_FILE; name++) {
        begin();
        ck_assert_int_eq(truncates_by_name(), -CV_BUSY);
        ck_assert(was_called(holder));
        ck_assert(!gets_turn(holder));
        if (name == RENAMED)
            ck_ok(AS(third, rename, .parent = META_ROOT, .name = TEXT("log"), .new_parent = META_ROOT,
                     .new_name = TEXT("old")));
        else
            ck_ok(AS(third, unlink, .parent = META_ROOT, .name = TEXT("log")));
        if (name == NOW_A_DIRECTORY)
            ck_ok(AS(third, mkdir, .parent = META_ROOT, .name = TEXT("log")));
        if (name == NOW_A_BUSY_FILE)
            ck_ok(AS(third, create, .parent = META_ROOT, .name = TEXT("log"), .flags = O_WRONLY));
        ck_assert_int_eq(truncates_by_name(), results[name]);
        ck_assert(was_called(holder));
        ck_assert(gets_turn(holder));
        ck_assert_uint_eq(file_size(), 3);
        ck_ok(commits(holder, "abcd"));
        end();
    }
}

TEST(neither_a_retry_nor_another_request_of_its_session_ends_the_pause_of_a_truncation)
{
    begin();
    ck_assert_int_eq(truncates_by_name(), -CV_BUSY);
    ck_assert_int_eq(truncates_by_name(), -CV_BUSY);
    ck_ok(AS(cutter, mkdir, .parent = META_ROOT, .name = TEXT("other")));
    ck_assert(!gets_turn(holder));
    end();
}

TEST(a_handle_opened_beside_a_writer_delays_no_truncation_until_it_has_the_write_lease)
{
    begin();
    opens(third, O_WRONLY);
    ck_assert(g.q.response.open.layout.flags & LAYOUT_SHARED);
    yields(holder);
    ck_ok(truncates(cutter));
    ck_assert(!was_called(third));
    ck_assert(gets_turn(third));
    ck_assert_int_eq(truncates(cutter), -CV_BUSY);
    ck_assert(was_called(third));
    end();
}

TEST(the_holder_truncates_at_once_and_keeps_its_write_lease)
{
    begin();
    opens(third, O_RDONLY);
    ck_ok(truncates(holder));
    ck_assert(!was_called(holder));
    ck_ok(commits(holder, "ax"));
    end();
}

TEST(a_silent_holder_loses_its_write_lease_to_a_truncation_and_its_commit_is_refused)
{
    begin();
    holder->silent = true;
    ck_assert_int_eq(truncates(cutter), -CV_BUSY);
    ck_assert_uint_lt(table.session_ns, YIELD_NS);
    pass(table.session_ns);
    ck_ok(truncates(cutter));
    holder->silent = false;
    pass(0);
    ck_assert_int_eq(commits(holder, "abcd"), -CV_STALE_EPOCH);
    ck_assert_uint_eq(file_size(), 1);
    end();
}

TEST(a_holder_that_cannot_yield_loses_its_write_lease_too)
{
    begin();
    for (uint64_t waited = 0; waited < YIELD_NS; waited += NS_PER_S) {
        ck_assert_int_eq(truncates(cutter), -CV_BUSY);
        pass(NS_PER_S);
    }
    ck_ok(truncates(cutter));
    ck_assert_int_eq(commits(holder, "abcd"), -CV_STALE_EPOCH);
    end();
}

TEST(a_writer_that_opens_again_does_not_starve_a_truncation)
{
    begin();
    ck_assert_int_eq(truncates(cutter), -CV_BUSY);
    ck_ok(AS(holder, close, .inode = file, .handle = holder->handle));
    opens(holder, O_WRONLY);
    ck_assert(g.q.response.open.layout.flags & LAYOUT_SHARED);
    ck_ok(truncates(cutter));
    end();
}

TEST(a_writer_that_has_lost_its_handle_keeps_its_write_lease_unless_another_has_had_it)
{
    enum { NOTHING, OWN_COMMIT, OTHER_OPENS, OTHER_COMMITS };
    for (int meanwhile = NOTHING; meanwhile <= OTHER_COMMITS; meanwhile++) {
        begin();
        const struct rec_attr *attr = &g.q.response.write_commit.attr;
        struct rec_write_base base = {attr->version + 1, attr->ctime_ns};
        pass(NS_PER_S);
        if (meanwhile == OWN_COMMIT) {
            ck_ok(commits(holder, "abcd"));
            base.last_sent_ns = attr->mtime_ns;
        }
        ck_ok(AS(holder, close, .inode = file, .handle = holder->handle));
        if (meanwhile >= OTHER_OPENS)
            opens(third, O_WRONLY);
        if (meanwhile == OTHER_COMMITS) {
            ck_ok(commits(third, "xyz"));
            yields(third);
        }
        ck_ok(AS(holder, open, .inode = file, .flags = O_WRONLY, .base = base));
        holder->handle = g.q.response.open.handle;
        ck_assert_int_eq(commits(holder, "abcde"), meanwhile >= OTHER_OPENS ? -CV_STALE_EPOCH : 0);
        end();
    }
}

static void new_leader(void)
{
    rig_commit(&g);
    rig_crash(&g, g.log_count);
    leases_reset(&table, g.wall_ns);
    meta_on_leases(g.m, &(struct meta_lease_lock){lock, unlock});
    pass(0);
}

static void reasserts(const struct client *c, struct rec_write_base base)
{
    struct buf list = {};
    ck_ok(rec_held_handle_append(&list, &(struct rec_held_handle){c->handle, file, O_WRONLY, base}));
    ck_ok(AS(c, reassert, .handles = wire_list_of(&list, 1), .done = 1));
    buf_fini(&list);
}

TEST(an_unacknowledged_commit_hides_no_later_write_that_has_restored_its_mtime)
{
    begin();
    const struct rec_attr *attr = &g.q.response.write_commit.attr;
    struct rec_write_base base = {attr->version + 1, attr->ctime_ns};
    pass(NS_PER_S);
    ck_ok(commits(holder, "abcd"));
    base.first_sent_ns = base.last_sent_ns = attr->mtime_ns;
    new_leader();
    opens(third, O_WRONLY);
    ck_ok(commits(third, "XYZd"));
    ck_ok(AS(third, setattr, .inode = file, .valid = SETATTR_MTIME, .mtime_ns = base.last_sent_ns));
    yields(third);
    reasserts(holder, base);
    ck_assert_int_eq(commits(holder, "abcde"), -CV_STALE_EPOCH);
    end();
}

TEST(a_session_that_has_lost_its_write_lease_cannot_commit_through_a_new_handle_until_it_requests_one)
{
    begin();
    opens(third, O_WRONLY);
    holder->silent = true;
    pass(table.session_ns);
    ck_assert(gets_turn(third));
    ck_ok(commits(third, "abcT"));
    ck_ok(AS(third, close, .inode = file, .handle = third->handle));
    holder->silent = false;
    pass(0);
    opens(holder, O_WRONLY);
    ck_assert_int_eq(commits(holder, "abcH"), -CV_STALE_EPOCH);
    ck_assert(gets_turn(holder));
    ck_ok(commits(holder, "abcTH"));
    end();
}

TEST(of_two_writers_that_bring_uncommitted_writes_to_a_new_leader_only_one_keeps_the_write_lease)
{
    begin();
    const struct rec_attr attr = g.q.response.write_commit.attr;
    const struct rec_write_base base = {attr.version + 1, attr.ctime_ns};
    opens(third, O_WRONLY);
    holder->silent = true;
    pass(table.session_ns);
    ck_assert(gets_turn(third));
    holder->silent = false;
    new_leader();
    reasserts(third, base);
    reasserts(holder, base);
    ck_ok(commits(third, "abcT"));
    ck_assert_int_eq(commits(holder, "abcH"), -CV_STALE_EPOCH);
    end();
}
