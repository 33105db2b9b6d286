/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader refuses of own directories. test_delegation_sim.c has the clients that keep the rules. */
#include "tests/unit/meta/meta_rig.h"
#include "wire/replica.h"

#define USER 7

static struct rig rig, *g = &rig;
static const struct msg_changes_response *answer = &rig.q.response.changes;
static uint64_t subtree; /* of the key that sends the log */

/* As a process without privileges on the unix socket, whose connection has opened that session. */
static int tell_as(uint32_t uid, uint64_t opened, struct msg_changes m)
{
    m.head.uid = uid;
    m.session = g->head.session;
    g->body.n = 0;
    ck_ok(msg_changes_encode(&m, &g->body));
    meta_request_reset(&g->q);
    ck_ok(meta_request_decode(&g->q, MSG_changes, g->body.p, g->body.n));
    g->q.one_user = true;
    g->q.opened_session = opened;
    g->q.rights.subtree = subtree;
    return rig_run(g, &g->q);
}

static bool claims(uint64_t directory)
{
    ck_ok(tell_as(USER, g->head.session, (struct msg_changes){.claim = directory}));
    return answer->claimed.inode == directory;
}

static uint64_t users_dir(const char *name)
{
    uint64_t d = make_dir(g, META_ROOT, name);
    ck_ok(SEND(g, setattr, .inode = d, .valid = SETATTR_UID, .uid = USER));
    return d;
}

/* Returns why the session has ended, or 0. */
static uint32_t log_mkdir(uint32_t uid, uint64_t parent, uint64_t id)
{
    struct buf body cleanup(buf_fini) = {}, list cleanup(buf_fini) = {};
    ck_ok(msg_mkdir_encode(&(struct msg_mkdir){{.uid = uid}, parent, TEXT("x")}, &body));
    ck_ok(rec_change_append(
        &list, &(struct rec_change){1, MSG_mkdir, key_of(body.p, (uint32_t)body.n), 1, id, META_BLOCK_SHIFT}));
    ck_ok(tell_as(USER, 0, (struct msg_changes){.changes = wire_list_of(&list, 1)}));
    return answer->ended;
}

TEST(only_an_empty_and_plain_directory_of_the_user_can_be_claimed)
{
    rig_init(g, NULL);
    uint64_t filled = users_dir("filled"), marked = users_dir("marked"), plain = users_dir("plain");
    ck_ok(SEND(g, setxattr, .inode = marked, .name = TEXT("user.a")));
    ck_assert(!claims(make_file(g, filled, "f")) && !claims(filled) && !claims(marked));
    ck_assert(!claims(make_dir(g, META_ROOT, "roots")) && !claims(1u << 30));
    ck_assert_int_eq(meta_session_delegations(g->m, g->head.session), META_DELEGATIONS_NONE);
    ck_assert(claims(plain));
    uint64_t owner = g->head.session;
    ck_assert_int_eq(meta_session_delegations(g->m, owner), META_DELEGATIONS_HELD);
    rig_open_session(g, 0);
    ck_assert(!claims(plain));
    ck_ok(SEND(g, readdir, .inode = META_ROOT, .flags = 1));
    ck_error(look(g, META_ROOT, "plain"), -CV_OWNED);
    ck_assert_int_eq(meta_session_delegations(g->m, owner), META_DELEGATIONS_RECALLED);
    ck_ok(rig_inner(g, META_OP_end_session, owner));
    ck_ok(look(g, META_ROOT, "plain"));
    rig_fini(g);
}

static void add_change(struct buf *list, struct rec_change change, const void *message)
{
    struct buf body cleanup(buf_fini) = {};
    ck_ok(wire_encode(message_desc(change.type), message, &body));
    change.body = key_of(body.p, (uint32_t)body.n);
    change.time_ns = 1;
    change.block_shift = META_BLOCK_SHIFT;
    ck_ok(rec_change_append(list, &change));
}

static void log_change(struct rec_change change, const void *message)
{
    struct buf list cleanup(buf_fini) = {};
    add_change(&list, change, message);
    ck_ok(tell_as(USER, 0, (struct msg_changes){.changes = wire_list_of(&list, 1)}));
    ck_assert_uint_eq(answer->ended, 0);
}

TEST(one_message_commits_many_files_whose_extents_are_only_in_the_database)
{
    enum { FILES = 100 };
    struct buf list cleanup(buf_fini) = {}, lengths cleanup(buf_fini) = {};
    uint8_t worker[8];
    rig_init(g, NULL);
    const uint64_t own = users_dir("own");
    ck_assert(claims(own));
    const uint64_t first = answer->terms.ids_from, epoch = answer->terms.epoch;
    put_le64(worker, 901);
    ck_ok(rec_written_length_append(&lengths,
                                    &(struct rec_written_length){.version = epoch, .epoch = epoch, .valid_length = 9}));
    for (uint64_t n = 0; n < FILES; n++) {
        char name[8];
        snprintf(name, sizeof(name), "%u", (unsigned)n);
        log_change((struct rec_change){2 * n + 1, MSG_mknod, .inode = first + n},
                   &(struct msg_mknod){.head.uid = USER, .parent = own, .name = text_of(name), .mode = S_IFREG | 0644});
        log_change((struct rec_change){2 * n + 2, MSG_write_grant, .replicas = key_of(worker, 8)},
                   &(struct msg_write_grant){.head.uid = USER, .inode = first + n, .count = 1});
        add_change(&list, (struct rec_change){n + 2ull * FILES + 1, MSG_write_commit},
                   &(struct msg_write_commit){.head.uid = USER,
                                              .inode = first + n,
                                              .valid = COMMIT_SIZE | COMMIT_LENGTHS,
                                              .size = 9,
                                              .lengths = wire_list_of(&lengths, 1)});
    }
    rig_commit(g);
    rig_flush(g);
    ck_ok(tell_as(USER, 0, (struct msg_changes){.changes = wire_list_of(&list, FILES)}));
    ck_assert_uint_eq(answer->ended, 0);
    ck_assert_uint_eq(answer->done, 3ull * FILES);
    rig_fini(g);
}

static uint32_t two_replicas(void *arg)
{
    return 2;
}

static void spread_further(void *arg, struct meta_spread *s)
{
    for (; s->count < s->wanted; s->count++)
        s->workers[s->count] = 901 + s->count;
}

TEST(a_repair_waits_until_the_directory_is_given_back)
{
    struct buf blocks cleanup(buf_fini) = {};
    uint8_t worker[8];
    rig_init(g, NULL);
    const uint64_t own = users_dir("own"), owner = g->head.session;
    ck_assert(claims(own));
    const uint64_t file = answer->terms.ids_from;
    put_le64(worker, 901);
    log_change((struct rec_change){1, MSG_mknod, .inode = file},
               &(struct msg_mknod){.head.uid = USER, .parent = own, .name = TEXT("f"), .mode = S_IFREG | 0644});
    log_change((struct rec_change){2, MSG_write_grant, .replicas = key_of(worker, 8)},
               &(struct msg_write_grant){.head.uid = USER, .inode = file, .count = 1});
    meta_on_replicas(g->m, &(struct meta_replicas){.wanted = two_replicas, .spread = spread_further});
    ck_ok(rec_block_id_append(&blocks, &(struct rec_block_id){file, 0}));
    ck_ok(SEND(g, copy_begin, wire_list_of(&blocks, 1)));
    ck_assert(g->q.response.copy_begin.waiting == 1 && !g->q.response.copy_begin.plans.count);
    ck_assert_int_eq(meta_session_delegations(g->m, owner), META_DELEGATIONS_RECALLED);
    ck_ok(rig_inner(g, META_OP_end_session, owner));
    ck_ok(SEND(g, copy_begin, wire_list_of(&blocks, 1)));
    ck_assert_uint_eq(g->q.response.copy_begin.plans.count, 1);
    rig_fini(g);
}

static unsigned all_serve(void *arg, uint64_t worker)
{
    return META_WORKER_IN | META_WORKER_UP | META_WORKER_REPAIRS;
}

static void count_note(void *arg, uint64_t inode)
{
    ++*(unsigned *)arg;
}

static void report(uint64_t worker, enum replica_cause cause, struct rec_lost_block block)
{
    struct buf list cleanup(buf_fini) = {};
    ck_ok(rec_lost_block_append(&list, &block));
    ck_ok(SEND(g, replica_report, worker, cause, wire_list_of(&list, 1)));
}

/* What its audit is told to look for. */
static uint32_t blocks_expected_at(uint64_t worker)
{
    ck_ok(SEND(g, replica_list, worker));
    rec_for_each (block, b, &g->q.response.replica_list.blocks)
        ck_assert(b.valid_length && !b.unsettled);
    return g->q.response.replica_list.blocks.count;
}

/* Returns the first block of the first file, which the leader does not know yet. */
static struct rec_lost_block claim_with_replicas(uint64_t own, unsigned *notes)
{
    ck_assert(claims(own));
    meta_on_replicas(g->m,
                     &(struct meta_replicas){two_replicas, two_replicas, all_serve, spread_further, count_note, notes});
    return (struct rec_lost_block){answer->terms.ids_from, 0, answer->terms.epoch};
}

/* The workers 901 and 902 have got it. */
static void log_written(uint64_t own, struct rec_lost_block b)
{
    struct buf lengths cleanup(buf_fini) = {};
    uint8_t workers[16];
    put_le64(workers, 901);
    put_le64(workers + 8, 902);
    ck_ok(rec_written_length_append(&lengths, &(struct rec_written_length){0, b.version, b.version, 5000}));
    log_change((struct rec_change){1, MSG_mknod, .inode = b.inode},
               &(struct msg_mknod){.head.uid = USER, .parent = own, .name = TEXT("f"), .mode = S_IFREG | 0644});
    log_change((struct rec_change){2, MSG_write_grant, .replicas = key_of(workers, sizeof(workers))},
               &(struct msg_write_grant){.head.uid = USER, .inode = b.inode, .count = 1});
    log_change((struct rec_change){3, MSG_write_commit},
               &(struct msg_write_commit){.head.uid = USER,
                                          .inode = b.inode,
                                          .valid = COMMIT_SIZE | COMMIT_MTIME | COMMIT_LENGTHS,
                                          .size = 5000,
                                          .lengths = wire_list_of(&lengths, 1)});
}

/* The owner reads by a layout of its own, so a replica must not become stale without it. */
TEST(a_report_about_a_delegated_directory_recalls_it_for_the_repair_and_marks_nothing_stale)
{
    for (enum replica_cause cause = REPLICA_INTERRUPTED; cause <= REPLICA_MISSING; cause++) {
        struct buf blocks cleanup(buf_fini) = {};
        unsigned notes = 0;
        rig_init(g, NULL);
        const uint64_t own = users_dir("own"), owner = g->head.session;
        const struct rec_lost_block b = claim_with_replicas(own, &notes);
        log_written(own, b);
        ck_ok(rec_block_id_append(&blocks, &(struct rec_block_id){b.inode, 0}));
        ck_ok(SEND(g, copy_begin, wire_list_of(&blocks, 1)));
        ck_assert(!notes && meta_session_delegations(g->m, owner) == META_DELEGATIONS_HELD);

        report(902, cause, b);
        ck_assert(notes == 1 && blocks_expected_at(902) == 1);
        ck_ok(SEND(g, copy_begin, wire_list_of(&blocks, 1)));
        ck_assert(g->q.response.copy_begin.waiting == 1 && !g->q.response.copy_begin.plans.count);
        ck_assert_int_eq(meta_session_delegations(g->m, owner), META_DELEGATIONS_RECALLED);
        ck_ok(rig_inner(g, META_OP_end_session, owner));
        ck_ok(SEND(g, copy_begin, wire_list_of(&blocks, 1)));
        ck_assert_uint_eq(g->q.response.copy_begin.plans.count, 1);
        report(902, cause, b);
        ck_assert_uint_eq(blocks_expected_at(902), cause != REPLICA_MISSING);
        rig_fini(g);
    }
}

TEST(a_report_that_comes_before_the_log_is_left_to_the_next_audit)
{
    unsigned notes = 0;
    rig_init(g, NULL);
    const uint64_t own = users_dir("own");
    const struct rec_lost_block b = claim_with_replicas(own, &notes);
    report(902, REPLICA_INTERRUPTED, b);
    ck_assert(!notes && !blocks_expected_at(902));
    log_written(own, b);
    ck_assert_uint_eq(blocks_expected_at(902), 1);
    report(902, REPLICA_MISSING, b);
    ck_assert_uint_eq(notes, 1);
    rig_fini(g);
}

TEST(a_change_outside_its_directories_ids_or_user_ends_the_session)
{
    for (int fault = 0; fault < 3; fault++) {
        rig_init(g, NULL);
        uint64_t other = users_dir("other"), own = users_dir("own"), parent = fault == 0 ? other : own;
        ck_assert(claims(own));
        uint32_t why = log_mkdir(fault == 1 ? 0 : USER, parent, fault == 2 ? other : answer->terms.ids_from);
        ck_assert_uint_eq(why, fault == 2 ? CV_BAD_MESSAGE : EPERM);
        rig_open_session(g, 0);
        ck_error(look(g, parent, "x"), -ENOENT);
        rig_fini(g);
    }
}

static void log_next(uint16_t type, const void *message, uint64_t id)
{
    struct buf body cleanup(buf_fini) = {}, list cleanup(buf_fini) = {};
    uint64_t number = answer->done + 1;
    ck_ok(wire_encode(message_desc(type), message, &body));
    ck_ok(rec_change_append(
        &list, &(struct rec_change){number, type, key_of(body.p, (uint32_t)body.n), 1, id, META_BLOCK_SHIFT}));
    ck_ok(tell_as(USER, 0, (struct msg_changes){.changes = wire_list_of(&list, 1)}));
    ck_assert_uint_eq(answer->ended, 0);
    ck_assert_uint_eq(answer->done, number);
}

TEST(a_key_for_a_subtree_changes_a_linked_file_whose_first_directory_is_gone)
{
    const struct rec_op_head head = {.uid = USER};
    rig_init(g, NULL);
    uint64_t own = subtree = users_dir("own");
    ck_assert(claims(own));
    uint64_t first = answer->terms.ids_from, file = first + 1;
    log_next(MSG_mkdir, &(struct msg_mkdir){head, own, TEXT("first"), .mode = 0755}, first);
    log_next(MSG_mknod, &(struct msg_mknod){head, first, TEXT("f"), .mode = S_IFREG | 0644}, file);
    log_next(MSG_link, &(struct msg_link){head, file, own, TEXT("second")}, 0);
    log_next(MSG_unlink, &(struct msg_unlink){head, first, TEXT("f")}, 0);
    log_next(MSG_rmdir, &(struct msg_rmdir){head, own, TEXT("first")}, 0);
    log_next(MSG_setattr, &(struct msg_setattr){head, .inode = file, .valid = SETATTR_MODE, .mode = 0600}, 0);
    subtree = 0;
    ck_ok(look(g, own, "second"));
    ck_assert_uint_eq(g->q.response.lookup.attr.mode, S_IFREG | 0600);
    rig_fini(g);
}

static bool may_get_lease(uint64_t top, uint16_t type, const void *message)
{
    g->body.n = 0;
    ck_ok(wire_encode(message_desc(type), message, &g->body));
    meta_request_reset(&g->q);
    ck_ok(meta_request_decode(&g->q, type, g->body.p, g->body.n));
    g->q.rights.subtree = top;
    ck_ok(rig_run(g, &g->q));
    return !g->q.barrier.refused;
}

TEST(a_key_for_a_subtree_gets_no_lease_on_the_names_above)
{
    rig_init(g, NULL);
    uint64_t top = make_dir(g, META_ROOT, "top"), below = make_dir(g, top, "below");
    ck_assert(!may_get_lease(top, MSG_getattr, &(struct msg_getattr){g->head, META_ROOT}));
    ck_assert(!may_get_lease(top, MSG_lookup, &(struct msg_lookup){g->head, META_ROOT, TEXT("top")}));
    ck_assert(!may_get_lease(top, MSG_parent, &(struct msg_parent){g->head, top}));
    ck_assert(may_get_lease(top, MSG_getattr, &(struct msg_getattr){g->head, top}));
    ck_assert(may_get_lease(top, MSG_parent, &(struct msg_parent){g->head, below}));
    rig_fini(g);
}

TEST(no_user_sends_the_log_of_another)
{
    const struct msg_changes end = {.last = 1};
    rig_init(g, NULL);
    ck_error(tell_as(USER + 1, 0, end), -EPERM);
    ck_assert(claims(users_dir("d")));
    ck_error(tell_as(USER + 1, 0, end), -EPERM);
    ck_ok(tell_as(USER, 0, end));
    ck_error(look(g, META_ROOT, "d"), -CV_SESSION_ENDED);
    rig_fini(g);
}

TEST(a_full_disk_takes_what_was_acknowledged_and_no_claim)
{
    rig_init(g, NULL);
    uint64_t own = users_dir("own"), later = users_dir("later");
    ck_assert(claims(own));
    meta_set_full(g->m, true);
    ck_assert_uint_eq(log_mkdir(USER, own, answer->terms.ids_from), 0);
    ck_assert(answer->done == 1 && answer->terms.full && !claims(later));
    ck_ok(look(g, own, "x"));
    rig_fini(g);
}
