/* SPDX-License-Identifier: Apache-2.0 */
/* Provisional changes at the leader: which ones it gives, and what a replay may do. tests/system/mount/provisional.bats
 * has real clients. */
#include <fcntl.h>

#include "tests/unit/meta/meta_rig.h"

#define ASKS   (OP_KEEPS | OP_PROVISIONAL)
#define NOW_NS 5000000000ull
#define USER   7

static struct rig rig, *g = &rig;
static const struct msg_replay_response *answer = &rig.q.response.replay;

/* What a client keeps. */
static struct buf kept;
static uint32_t kept_count;

/* Returns whether the last answer was provisional. */
static bool keep(void)
{
    const struct rec_provision *p = &g->q.provision;
    if (p->number)
        ck_ok(rec_provisional_append(
            &kept, &(struct rec_provisional){p->number, g->q.type, key_of(g->body.p, (uint32_t)g->body.n), *p}));
    kept_count += p->number != 0;
    return p->number != 0;
}

static void forget(void)
{
    kept.n = kept_count = 0;
}

static int replay_as(struct msg_replay m, bool one_user, uint64_t subtree)
{
    m.session = g->head.session;
    m.changes = wire_list_of(&kept, kept_count);
    g->body.n = 0;
    ck_ok(msg_replay_encode(&m, &g->body));
    meta_request_reset(&g->q);
    ck_ok(meta_request_decode(&g->q, MSG_replay, g->body.p, g->body.n));
    g->q.one_user = one_user;
    g->q.rights.subtree = subtree;
    return rig_run(g, &g->q);
}

/* Returns the number of the last change that is lost. */
static uint64_t replay(void)
{
    uint64_t done;
    do {
        done = answer->done;
        ck_ok(replay_as((struct msg_replay){}, false, 0));
    } while (answer->done != done);
    uint64_t lost = answer->lost;
    forget();
    ck_ok(replay_as((struct msg_replay){}, false, 0));
    rig_commit(g);
    return lost;
}

static int create(uint64_t parent, const char *name)
{
    return SEND(g, create, .parent = parent, .name = text_of(name), .mode = 0600, .flags = O_WRONLY | O_EXCL);
}

/* The first change of a session waits: it brings the ids. */
static void begin_session(void)
{
    rig_open_session(g, 0);
    g->head.flags = ASKS;
    ck_ok(SEND(g, setattr, .inode = META_ROOT, .valid = SETATTR_MTIME, .mtime_ns = 1));
    ck_assert(!keep());
    rig_commit(g);
}

static void begin(const struct meta_options *o)
{
    rig_init(g, o);
    ck_ok(SEND(g, setattr, .inode = META_ROOT, .valid = SETATTR_MODE, .mode = 0777));
    make_file(g, META_ROOT, "old");
    begin_session();
    g->as_of_ns = NOW_NS;
}

static void end(void)
{
    forget();
    buf_fini(&kept);
    kept = (struct buf){};
    rig_fini(g);
}

/* The leader dies with all that is not committed. */
static void fail_over(void)
{
    rig_crash(g, g->committed);
    meta_await_replays(g->m, g->as_of_ns);
}

struct file {
    uint64_t inode, handle, epoch;
};

/* As tar replaces a file, up to its close. */
static struct file replace_old(void)
{
    ck_ok(SEND(g, unlink, .parent = META_ROOT, .name = TEXT("old")));
    ck_assert(keep());
    ck_ok(create(META_ROOT, "old"));
    ck_assert(keep());
    struct file f = {g->q.response.create.attr.inode, g->q.response.create.handle};
    ck_ok(SEND(g, write_grant, .inode = f.inode, .handle = f.handle, .count = 1));
    ck_assert(keep());
    rec_for_each (extent, e, &g->q.response.write_grant.layout.extents)
        f.epoch = e.epoch;
    ck_ok(SEND(g, setattr, .inode = f.inode, .valid = SETATTR_MODE | SETATTR_UID, .mode = 0644, .uid = USER));
    ck_assert(keep());
    return f;
}

static int commit(struct file f)
{
    struct buf list cleanup(buf_fini) = {};
    ck_ok(rec_written_length_append(&list, &(struct rec_written_length){0, f.epoch, f.epoch, 9000}));
    return SEND(g, write_commit, .inode = f.inode, .handle = f.handle, .valid = COMMIT_SIZE | COMMIT_LENGTHS,
                .size = 9000, .lengths = wire_list_of(&list, 1));
}

TEST(a_replay_makes_the_same_file_whatever_part_of_it_the_log_has)
{
    for (int logged = 0; logged < 2; logged++) {
        begin(NULL);
        struct file f = replace_old();
        ck_ok(commit(f));
        ck_assert(keep());
        const struct rec_attr before = g->q.response.write_commit.attr;
        if (logged)
            rig_commit(g);
        fail_over();
        ck_error(look(g, META_ROOT, "old"), -CV_REPLAY_FIRST);
        ck_assert_uint_eq(replay(), 0);
        ck_ok(look(g, META_ROOT, "old"));
        const struct rec_attr *after = &g->q.response.lookup.attr;
        ck_assert(after->inode == before.inode && after->mode == before.mode && after->uid == USER);
        ck_assert(after->size == 9000 && after->version == before.version && after->blocks == before.blocks);
        ck_assert(after->ctime_ns == before.ctime_ns && after->btime_ns == before.btime_ns);
        end();
    }
}

TEST(a_change_that_waits_confirms_those_before_it)
{
    begin(NULL);
    struct file f = replace_old();
    ck_assert_uint_eq(g->q.provision.done, 0);
    g->head.flags = OP_KEEPS;
    ck_ok(commit(f));
    ck_assert(!keep());
    ck_assert_uint_eq(g->q.provision.done, 4);
    ck_ok(SEND(g, sync, .inode = 0));
    ck_assert(g->q.provision.done == 4 && g->q.depends);
    end();
}

TEST(a_request_that_was_replayed_is_not_executed_again_under_its_slot)
{
    begin(NULL);
    struct msg_create m = {.parent = META_ROOT, .name = TEXT("f"), .flags = O_WRONLY | O_EXCL};
    ck_ok(rig_send(g, MSG_create, &m));
    ck_assert(keep());
    const struct msg_create_response first = g->q.response.create;
    fail_over();
    replay();
    ck_ok(rig_send(g, MSG_create, &m));
    ck_assert(g->q.replayed && !keep());
    ck_assert(g->q.response.create.attr.inode == first.attr.inode && g->q.response.create.handle == first.handle);
    end();
}

TEST(others_wait_for_a_replay_but_not_for_long_and_a_late_one_takes_nothing_from_them)
{
    begin(NULL);
    const struct rec_op_head ours = g->head;
    replace_old();
    fail_over();
    rig_open_session(g, 0);
    ck_error(look(g, META_ROOT, "old"), -CV_BUSY);
    g->as_of_ns += 600000000;
    ck_ok(look(g, META_ROOT, "old"));
    ck_error(SEND(g, unlink, .parent = META_ROOT, .name = TEXT("old")), -CV_BUSY);
    g->as_of_ns += 600000000;
    ck_ok(SEND(g, unlink, .parent = META_ROOT, .name = TEXT("old")));
    uint64_t theirs = make_file(g, META_ROOT, "old");
    g->head = ours;
    g->sequence = 100;
    for (int twice = 0; twice < 2; twice++) { /* the answer may be lost */
        ck_ok(replay_as((struct msg_replay){}, false, 0));
        ck_assert_uint_ne(answer->lost, 0);
        ck_error(look(g, META_ROOT, "old"), -CV_REPLAY_FIRST);
    }
    ck_assert_uint_eq(replay(), 4);
    ck_ok(look(g, META_ROOT, "old"));
    ck_assert_uint_eq(g->q.response.lookup.attr.inode, theirs);
    end();
}

TEST(writers_of_other_sessions_wait_for_a_replay)
{
    begin(NULL);
    ck_ok(look(g, META_ROOT, "old"));
    uint64_t old = g->q.response.lookup.attr.inode;
    replace_old();
    fail_over();
    rig_open_session(g, 0);
    g->as_of_ns += 600000000;
    ck_ok(SEND(g, open, .inode = old, .flags = O_RDONLY));
    ck_error(SEND(g, open, .inode = old, .flags = O_WRONLY | O_APPEND), -CV_BUSY);
    ck_error(SEND(g, write_grant, .inode = old, .count = 1), -CV_BUSY);
    ck_error(SEND(g, write_commit, .inode = old, .valid = COMMIT_SIZE, .size = 1), -CV_BUSY);
    end();
}

TEST(a_late_replay_leaves_a_file_that_another_host_has_rewritten)
{
    for (int removes = 0; removes < 2; removes++) {
        begin(NULL);
        const struct rec_op_head ours = g->head;
        ck_ok(look(g, META_ROOT, "old"));
        uint64_t old = g->q.response.lookup.attr.inode;
        if (removes)
            ck_ok(SEND(g, unlink, .parent = META_ROOT, .name = TEXT("old")));
        else
            ck_ok(SEND(g, setattr, .inode = old, .valid = SETATTR_MTIME, .mtime_ns = 1));
        ck_assert(keep());
        fail_over();
        rig_open_session(g, 0);
        g->as_of_ns += NOW_NS;
        ck_ok(SEND(g, open, .inode = old, .flags = O_WRONLY | O_TRUNC));
        uint64_t handle = g->q.response.open.handle;
        ck_ok(SEND(g, write_commit, .inode = old, .handle = handle, .valid = COMMIT_INLINE | COMMIT_CLOSE,
                   .inline_data = TEXT("new")));
        rig_commit(g);
        g->head = ours;
        ck_assert_uint_eq(replay(), 1);
        ck_ok(look(g, META_ROOT, "old"));
        ck_assert_uint_eq(g->q.response.lookup.attr.size, 3);
        ck_assert_uint_ne(g->q.response.lookup.attr.mtime_ns, 1);
        end();
    }
}

TEST(changes_of_the_same_replay_do_not_count_as_those_of_another_host)
{
    begin(NULL);
    struct file f = replace_old();
    ck_ok(SEND(g, setxattr, .inode = f.inode, .name = TEXT("user.a")));
    ck_assert(keep());
    ck_ok(SEND(g, setattr, .inode = f.inode, .valid = SETATTR_MODE, .mode = 0600));
    ck_assert(keep());
    ck_ok(SEND(g, unlink, .parent = META_ROOT, .name = TEXT("old")));
    ck_assert(keep());
    ck_ok(SEND(g, setattr, .inode = META_ROOT, .valid = SETATTR_MTIME, .mtime_ns = 2));
    ck_assert(keep());
    fail_over();
    ck_assert_uint_eq(replay(), 0);
    end();
}

TEST(neither_an_id_nor_an_epoch_is_given_twice_when_nobody_replays)
{
    begin(NULL);
    ck_ok(create(META_ROOT, "kept"));
    struct file f = {g->q.response.create.attr.inode, g->q.response.create.handle};
    rig_commit(g);
    ck_ok(SEND(g, write_grant, .inode = f.inode, .handle = f.handle, .count = 1));
    ck_assert(keep());
    rec_for_each (extent, e, &g->q.response.write_grant.layout.extents)
        f.epoch = e.epoch;
    ck_ok(create(META_ROOT, "lost"));
    uint64_t lost = g->q.response.create.attr.inode;
    fail_over();
    forget();
    replay();
    for (int i = 0; i < 3; i++) {
        ck_ok(create(META_ROOT, (char[]){(char)('a' + i), 0}));
        ck_assert_uint_gt(g->q.response.create.attr.inode, lost);
        rig_commit(g);
    }
    ck_ok(SEND(g, open, .inode = f.inode, .flags = O_WRONLY));
    ck_ok(SEND(g, write_grant, .inode = f.inode, .handle = g->q.response.open.handle, .count = 1));
    ck_assert(!keep());
    rec_for_each (extent, e, &g->q.response.write_grant.layout.extents)
        ck_assert_uint_gt(e.epoch, f.epoch);
    end();
}

TEST(workers_keep_the_blocks_of_a_file_until_it_is_replayed)
{
    struct buf list cleanup(buf_fini) = {};
    begin(NULL);
    struct file f = replace_old();
    ck_ok(
        rec_held_block_append(&list, &(struct rec_held_block){.inode = f.inode, .version = f.epoch, .epoch = f.epoch}));
    fail_over();
    ck_ok(SEND(g, blocks_check, .worker = 901, .blocks = wire_list_of(&list, 1)));
    ck_assert_int_eq(g->q.response.blocks_check.verdicts.p[0], BLOCK_KEEP);
    forget();
    replay();
    ck_ok(SEND(g, blocks_check, .worker = 901, .blocks = wire_list_of(&list, 1)));
    ck_assert_int_eq(g->q.response.blocks_check.verdicts.p[0], BLOCK_DROP);
    end();
}

TEST(what_rests_on_an_uncommitted_change_of_another_session_waits)
{
    begin(NULL);
    const struct rec_op_head first = g->head;
    begin_session();
    ck_ok(SEND(g, unlink, .parent = META_ROOT, .name = TEXT("old")));
    ck_assert(keep());
    ck_error(look(g, META_ROOT, "old"), -ENOENT);
    ck_assert_uint_eq(g->q.depends, 0);
    g->head = first;
    g->sequence = 100;
    ck_error(look(g, META_ROOT, "old"), -ENOENT);
    ck_assert_uint_ne(g->q.depends, 0);
    ck_ok(create(META_ROOT, "beside"));
    ck_assert(keep());
    ck_ok(create(META_ROOT, "old"));
    ck_assert(!keep());
    ck_ok(SEND(g, setattr, .inode = META_ROOT, .valid = SETATTR_MODE, .mode = 0700));
    ck_assert(!keep());
    ck_ok(create(META_ROOT, "after"));
    ck_assert(!keep());
    end();
}

TEST(rights_sizes_directories_and_lower_levels_wait)
{
    begin(NULL);
    ck_ok(look(g, META_ROOT, "old"));
    uint64_t old = g->q.response.lookup.attr.inode;
    const struct msg_setattr waiting[] = {{.inode = old, .valid = SETATTR_MODE, .mode = 0600},
                                          {.inode = old, .valid = SETATTR_UID, .uid = USER},
                                          {.inode = old, .valid = SETATTR_SIZE, .size = 5}};
    for (size_t i = 0; i < array_size(waiting); i++) {
        struct msg_setattr m = waiting[i];
        ck_ok(rig_send(g, MSG_setattr, &m));
        ck_assert(!keep());
        rig_commit(g);
    }
    ck_ok(SEND(g, setxattr, .inode = old, .name = TEXT("user.a")));
    ck_assert(!keep());
    make_dir(g, META_ROOT, "d");
    ck_assert(!keep());
    end();
}

TEST(a_replay_stays_within_its_ids_its_user_and_its_subtree)
{
    enum { SOUND, TAKEN_ID, OTHER_USER, OUTSIDE, OTHER_KIND, FAULTS };
    for (int fault = SOUND; fault < FAULTS; fault++) {
        begin(NULL);
        uint64_t inside = make_dir(g, META_ROOT, "inside");
        rig_commit(g);
        g->head.uid = fault == OTHER_USER ? USER : 0;
        ck_ok(create(META_ROOT, "f"));
        g->q.provision.inode = fault == TAKEN_ID ? inside : g->q.provision.inode;
        g->q.type = fault == OTHER_KIND ? MSG_mknod : MSG_create;
        ck_assert(keep());
        fail_over();
        ck_error(replay_as((struct msg_replay){.head.uid = USER}, true, 0), -EPERM);
        ck_ok(replay_as((struct msg_replay){}, true, fault == OUTSIDE ? inside : 0));
        ck_assert_uint_eq(answer->lost, fault != SOUND);
        replay();
        ck_assert_int_eq(look(g, META_ROOT, "f"), fault == SOUND ? 0 : -ENOENT);
        end();
    }
}

TEST(a_replay_that_is_undone_is_awaited_again)
{
    begin(NULL);
    ck_ok(create(META_ROOT, "f"));
    ck_assert(keep());
    fail_over();
    uint64_t batch = meta_batch_now(g->m).number;
    ck_assert(!meta_undoes_provisional(g->m, batch));
    ck_ok(replay_as((struct msg_replay){}, false, 0));
    ck_assert(meta_undoes_provisional(g->m, batch));
    end();
}

TEST(a_leader_that_undoes_provisional_changes_awaits_their_replay)
{
    begin(NULL);
    struct file f = replace_old();
    uint64_t batch = meta_batch_now(g->m).number;
    ck_assert(meta_undoes_provisional(g->m, batch));
    meta_batch_undo(g->m, batch);
    meta_await_replays(g->m, g->as_of_ns);
    ck_error(commit(f), -CV_REPLAY_FIRST);
    ck_assert_uint_eq(replay(), 0);
    ck_ok(commit(f));
    end();
}
