/* SPDX-License-Identifier: Apache-2.0 */
/* A whole master: real loops, sockets, apply thread and database, over a journal in memory (not for the thread
 * sanitizer). */
#include "tests/unit/amount.h"
#include "tests/unit/master/master_test.h"

#include "master/core/master_clock.h"
#include "wire/check.h"

#include <grp.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "auth/auth_rights.h"
#include "meta/meta.h"
#include "wire/meta_flags.h"

TEST(master_serves_a_name_space)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    ck_assert_int_eq(lookup(k.c, "a"), -ENOENT);
    ck_assert_int_eq(create(k.c, "a"), 0);
    ck_assert_int_eq(create(k.c, "b"), 0);
    struct asked *a = ask_lookup(k.c, "a");
    ck_assert_int_eq(asked_wait(a), 0);
    struct msg_lookup_response answer;
    ck_assert_int_eq(msg_lookup_response_decode(a->body, a->n, &answer), 0);
    ck_assert(S_ISREG(answer.attr.mode));
    ck_assert_uint_ge(a->index, 3); /* no-op, root, session, the two */
    asked_free(a);
    ck_assert_int_eq(unlink_name(k.c, "a"), 0);
    ck_assert_int_eq(lookup(k.c, "a"), -ENOENT);
    ck_assert_int_eq(unlink_name(k.c, "a"), -ENOENT);
    until(k.journal->health > 2);
    cluster_fini(&k);
}

TEST(master_keeps_its_state_over_a_restart)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    for (int i = 0; i < 300; i++) {
        char name[16];
        snprintf(name, sizeof(name), "f%d", i);
        ck_assert_int_eq(create(k.c, name), 0);
    }
    k.master = master_free(k.master);
    until(k.journal->flushed == k.journal->last); /* a clean stop leaves nothing to replay */
    until(!k.journal->can_lead);
    cluster_start_master(&k);
    until(lookup(k.c, "f299") == 0);
    ck_assert_int_eq(lookup(k.c, "f300"), -ENOENT);
    ck_assert_int_eq(unlink_name(k.c, "f0"), 0); /* the session lives on */
    cluster_fini(&k);
}

/* Also errors and "no such name" wait for what they rest on. */
TEST(master_acknowledges_nothing_that_may_still_vanish)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    ck_assert_int_eq(create(k.c, "old"), 0);
    fake_journal_hold(k.journal, true);
    struct asked *a[5];
    a[0] = ask_create(k.c, "new", 0);
    until(k.journal->last > k.journal->commit);
    uint64_t ops = k.journal->ops;
    struct msg_unlink m = {.head = head_of(k.c, 1), .parent = META_ROOT, .name = TEXT("old")};
    a[1] = ask(k.c, MSG_unlink, &m);
    until(k.journal->ops > ops);      /* the master has executed it */
    a[2] = ask_create(k.c, "new", 2); /* opens what the first made */
    a[3] = ask_lookup(k.c, "new");
    a[4] = ask_lookup(k.c, "old");
    usleep(50000);
    for (int i = 0; i < 5; i++)
        ck_assert_msg(!is_answered(a[i]), "%d was answered", i);
    fake_journal_hold(k.journal, false);
    const int expected[5] = {0, 0, 0, 0, -ENOENT};
    for (int i = 0; i < 5; i++)
        ck_assert_int_eq(finish(a[i]), expected[i]);
    cluster_fini(&k);
}

TEST(master_takes_back_what_a_lost_link_leaves_unknown)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    fake_journal_hold(k.journal, true);
    struct rec_op_head head = head_of(k.c, 0);
    struct asked *a = ask_create_with(k.c, "x", head), *b = NULL;
    until(k.journal->last > k.journal->commit);
    b = ask_lookup(k.c, "x");
    usleep(20000);
    ck_assert(!is_answered(a) && !is_answered(b));
    fake_journal_disconnect(k.journal, true); /* and the journal has lost it */
    ck_assert_int_eq(finish(a), -CV_UNKNOWN_OUTCOME);
    fake_journal_hold(k.journal, false);
    int r = finish(b);
    ck_assert_msg(r == -CV_NOT_LEADER || r == -ENOENT, "%d", r);
    until((r = lookup(k.c, "x")) != -CV_NOT_LEADER);
    ck_assert_int_eq(r, -ENOENT);
    ck_assert_int_eq(finish(ask_create_with(k.c, "x", head)), 0); /* the same slot and sequence */
    ck_assert_int_eq(lookup(k.c, "x"), 0);
    cluster_fini(&k);
}

static uint64_t inodes(struct caller *c)
{
    struct msg_cluster_status m = {};
    struct msg_cluster_status_response s;
    struct asked *a = ask(c, MSG_cluster_status, &m);
    ck_assert_int_eq(asked_wait(a), 0);
    ck_assert_int_eq(msg_cluster_status_response_decode(a->body, a->n, &s), 0);
    asked_free(a);
    return s.inodes;
}

TEST(master_executes_once_what_a_lost_link_held_back)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    fake_journal_hold(k.journal, true);
    struct rec_op_head head = head_of(k.c, 0);
    struct asked *a = ask_create_with(k.c, "x", head);
    until(k.journal->last > k.journal->commit);
    fake_journal_disconnect(k.journal, false); /* the journal has it, and commits it */
    ck_assert_int_eq(finish(a), -CV_UNKNOWN_OUTCOME);
    fake_journal_hold(k.journal, false);
    int r;
    until((r = lookup(k.c, "x")) != -CV_NOT_LEADER);
    ck_assert_int_eq(r, 0);
    a = ask_create_with(k.c, "x", head);
    ck_assert_int_eq(asked_wait(a), 0);
    struct msg_create_response answer;
    ck_assert_int_eq(msg_create_response_decode(a->body, a->n, &answer), 0);
    ck_assert_uint_eq(answer.created, 1);
    asked_free(a);
    until(inodes(k.c) == 2); /* nothing was executed again */
    cluster_fini(&k);
}

TEST(master_that_loses_the_lead_refuses_until_it_leads_again)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    fake_journal_hold(k.journal, true);
    struct asked *a = ask_create(k.c, "kept", 0);
    until(k.journal->last > k.journal->commit);
    fake_journal_follow(k.journal);
    ck_assert_int_eq(finish(a), -CV_UNKNOWN_OUTCOME);
    ck_assert_int_eq(lookup(k.c, "kept"), -CV_NOT_LEADER);
    ck_assert_int_eq(create(k.c, "no"), -CV_NOT_LEADER);
    fake_journal_hold(k.journal, false); /* it was committed after all */
    fake_journal_lead(k.journal);
    int r;
    until((r = lookup(k.c, "kept")) != -CV_NOT_LEADER);
    ck_assert_int_eq(r, 0);
    ck_assert_int_eq(lookup(k.c, "no"), -ENOENT);

    until((r = create(k.c, "next")) != -CV_BUSY); /* until the new leader has its ids */
    ck_assert_int_eq(r, 0);
    fake_journal_hold(k.journal, true); /* and now one that is cut */
    a = ask_create(k.c, "cut", 3);
    until(k.journal->last > k.journal->commit);
    fake_journal_follow(k.journal);
    ck_assert_int_eq(finish(a), -CV_UNKNOWN_OUTCOME);
    fake_journal_truncate(k.journal);
    fake_journal_hold(k.journal, false);
    fake_journal_lead(k.journal);
    until((r = lookup(k.c, "cut")) != -CV_NOT_LEADER);
    ck_assert_int_eq(r, -ENOENT);
    until((r = create(k.c, "after")) != -CV_BUSY);
    ck_assert_int_eq(r, 0);
    ck_assert_int_eq(k.failed, 0);
    cluster_fini(&k);
}

/* The head of 0.6, which ends before the field `program`. */
static const struct wire_desc *old_head_desc(void)
{
    static struct wire_desc head;
    head = *rec_op_head_desc();
    for (head.field_count = 0; strcmp(head.fields[head.field_count].name, "program") != 0;)
        head.field_count++;
    return &head;
}

static int ask_with_old_head(void *arg)
{
    struct asked *a = arg;
    struct wire_desc message = *message_desc(a->type);
    struct wire_field head = message.fields[0];
    head.nest = old_head_desc;
    message.fields = &head;
    message.field_count = 1;
    rpc_client_call(a->c->client, &a->call, a->type, &message, a->message, clock_ns() + 300 * NS_PER_S);
    return 0;
}

TEST(master_refuses_a_client_before_0_7_and_lets_its_session_expire)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    struct caller *old = caller_new(k.socket);
    open_session(old);
    const struct msg_session_renew renewal = {.session = old->session};
    ck_ok(finish(ask(old, MSG_session_renew, &renewal)));
    struct asked a = {.c = old,
                      .type = MSG_getattr,
                      .message = &(struct msg_getattr){.head.session = old->session},
                      .call.done = asked_done,
                      .lock = PTHREAD_MUTEX_INITIALIZER,
                      .done = PTHREAD_COND_INITIALIZER};
    loop_call(old->loop, ask_with_old_head, &a);
    ck_assert_int_eq(asked_wait(&a), -CV_FORMAT_TOO_NEW);
    ck_assert_int_eq(finish(ask(old, MSG_session_renew, &renewal)), -CV_FORMAT_TOO_NEW);
    ck_ok(create(k.c, "a")); /* with an empty `program` */
    caller_free(old);
    cluster_fini(&k);
}

TEST(master_whose_proposal_is_refused_takes_it_back)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    fake_journal_refuse(k.journal, CV_BUSY);
    struct rec_op_head head = head_of(k.c, 0);
    ck_assert_int_eq(finish(ask_create_with(k.c, "x", head)), -CV_BUSY);
    ck_assert_int_eq(lookup(k.c, "x"), -ENOENT);
    ck_assert_int_eq(finish(ask_create_with(k.c, "x", head)), 0);
    cluster_fini(&k);
}

TEST(master_stores_a_refused_record_of_its_time_before_the_next_change)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    fake_journal_follow(k.journal);
    until(lookup(k.c, "x") == -CV_NOT_LEADER);
    const uint64_t ended_ms = clock_ms();
    until(clock_ms() > ended_ms + CLOCK_SKEW_MAX_MS); /* such a pause counts as a jump */
    fake_journal_refuse(k.journal, CV_BUSY);
    fake_journal_lead(k.journal);
    until(create(k.c, "x") == 0);
    ck_ok(finish(ask(k.c, MSG_record_get, &(struct msg_record_get){.kind = RECORD_CLOCK, .key = CLOCK_RECORD_KEY})));
    cluster_fini(&k);
}

TEST(master_batches_within_its_limits_and_pushes_back)
{
    struct cluster k;
    cluster_init(&k);
    k.options.batches_in_flight_max = 4;
    k.options.batch_ops = 10;
    cluster_start(&k);
    fake_journal_hold(k.journal, true);
    uint64_t before = k.journal->last;
    struct caller *others[4];
    struct asked *a[256];
    int n = 0;
    for (int i = 0; i < 4; i++) {
        others[i] = caller_new(k.socket);
        fake_journal_hold(k.journal, false);
        open_session(others[i]);
        fake_journal_hold(k.journal, true);
    }
    before = k.journal->last;
    for (int i = 0; i < 4; i++)
        for (uint32_t slot = 0; slot < 64; slot++) {
            char name[32];
            snprintf(name, sizeof(name), "n%d-%u", i, slot);
            a[n++] = ask_create(others[i], name, slot);
        }
    until(k.journal->last - before == 4);
    usleep(50000);
    ck_assert_uint_eq(k.journal->last - before, 4);
    fake_journal_hold(k.journal, false);
    for (int i = 0; i < n; i++)
        ck_assert_int_eq(finish(a[i]), 0);
    ck_assert_uint_ge(k.journal->last - before, 256 / 10);
    ck_assert_uint_le(k.journal->largest, 11); /* a grant of ids may come with the last */
    for (int i = 0; i < 4; i++)
        caller_free(others[i]);
    cluster_fini(&k);
}

TEST(master_sends_a_lone_request_at_once)
{
    struct cluster k;
    cluster_init(&k);
    k.options.batch_window_ms = 3600000; /* a request that waited for it would hang */
    cluster_start(&k);
    for (int i = 0; i < 20; i++) {
        char name[16];
        snprintf(name, sizeof(name), "f%d", i);
        ck_assert_int_eq(create(k.c, name), 0);
    }
    cluster_fini(&k);
}

TEST(master_ends_sessions_that_do_not_renew)
{
    struct cluster k;
    cluster_init(&k);
    k.options.session_timeout_ms = 5000;
    cluster_start(&k);
    struct caller *silent = caller_new(k.socket);
    uint64_t began = clock_ns(), deadline = unit_deadline_ns(20);
    open_session(silent);
    int r = 0;
    while (r != -CV_SESSION_ENDED) {
        ck_assert_uint_lt(clock_ns(), deadline);
        struct msg_session_renew m = {.session = k.c->session, .lease_epoch = 5};
        struct asked *a = ask(k.c, MSG_session_renew, &m);
        ck_assert_int_eq(asked_wait(a), 0);
        struct msg_session_renew_response answer;
        ck_assert_int_eq(msg_session_renew_response_decode(a->body, a->n, &answer), 0);
        ck_assert_uint_eq(answer.lease_epoch, 5);
        ck_assert_uint_ne(answer.lease_ms, 0);
        asked_free(a);
        usleep(200000);
        r = lookup(silent, "x");
    }
    ck_assert_uint_gt(clock_ns() - began, 4500 * NS_PER_MS);
    ck_assert_int_eq(create(silent, "x"), -CV_SESSION_ENDED);
    ck_assert_int_eq(create(k.c, "x"), 0);
    caller_free(silent);
    cluster_fini(&k);
}

static void as_nobody(const char *socket, uint64_t session)
{
    if (setgroups(0, NULL) < 0 || setgid(65534) < 0 || setuid(65534) < 0)
        _exit(3);
    struct caller *c = caller_new(socket);
    struct msg_getattr m = {.head = {.session = session, .uid = 0, .gid = 0}, .inode = META_ROOT};
    if (finish(ask(c, MSG_getattr, &m)) != -EPERM)
        _exit(1);
    m.head.uid = 65534;
    if (finish(ask(c, MSG_getattr, &m)) != -EPERM) /* the group is not his */
        _exit(2);
    m.head.gid = 65534;
    if (finish(ask(c, MSG_getattr, &m)) != -CV_SESSION_ENDED) /* all true, but the session is root's */
        _exit(4);
    m.head.groups = (struct text){"\0\0\0\0", 4}; /* root's group */
    if (finish(ask(c, MSG_getattr, &m)) != -EPERM)
        _exit(5);
    caller_free(c);
    _exit(0);
}

TEST(master_lets_local_users_speak_for_themselves_only)
{
    if (geteuid() != 0)
        return; /* there is nobody else to be */
    char socket[120];
    snprintf(socket, sizeof(socket), "%s/master.sock", unit_tempdir());
    ck_assert_int_eq(chmod(unit_tempdir(), 0755), 0);
    int go[2];
    ck_assert_int_eq(pipe(go), 0);
    pid_t pid = fork(); /* before there are threads */
    if (pid == 0) {
        uint64_t session;
        if (read(go[0], &session, sizeof(session)) != sizeof(session))
            _exit(9);
        as_nobody(socket, session);
    }
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    ck_assert_int_eq(write(go[1], &k.c->session, 8), 8);
    int status;
    waitpid(pid, &status, 0);
    ck_assert_int_eq(status, 0);
    cluster_fini(&k);
}

/* Send a request that has nothing but its head. */
static int ask_empty_as(struct caller *c, uint16_t type, uint32_t uid)
{
    union meta_message m;
    memset(&m, 0, sizeof(m));
    m.head = head_of(c, 0);
    m.head.uid = uid;
    return finish(ask(c, type, &m));
}

TEST(master_lets_its_own_user_administer_like_root)
{
#define OP(name, class, once) MSG_##name,
    static const uint16_t types[] = {META_OPS_(OP)};
#undef OP
    const struct auth_principal admin = {.role = AUTH_ADMIN}, writer = {.role = AUTH_READ_WRITE};
    const uid_t before = geteuid(), owner = before ?: 65534, stranger = owner - 1;
    ck_assert_int_eq(chown(unit_tempdir(), owner, (gid_t)-1), 0);
    ck_assert_int_eq(seteuid(owner), 0);
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    for (size_t i = 0; i < array_size(types); i++) {
        if (auth_permits(&admin, types[i]) < 0 || auth_permits(&writer, types[i]) == 0)
            continue;
        int of_root = ask_empty_as(k.c, types[i], 0), of_owner = ask_empty_as(k.c, types[i], owner);
        int of_stranger = ask_empty_as(k.c, types[i], stranger);
        ck_assert_msg(of_root != -EPERM && of_owner == of_root && of_stranger == -EPERM,
                      "%s: root got %d, the master's user %d, another user %d", message_name(types[i]), of_root,
                      of_owner, of_stranger);
    }
    const struct msg_setattr m = {.head = {.session = k.c->session, .slot = 1, .sequence = 1, .uid = owner},
                                  .inode = META_ROOT,
                                  .valid = SETATTR_UID,
                                  .uid = stranger};
    ck_assert_int_eq(finish(ask(k.c, MSG_setattr, &m)), -EPERM); /* for files it stays an ordinary user */
    cluster_fini(&k);
    ck_assert_int_eq(seteuid(before), 0);
    ck_assert_int_eq(prctl(PR_SET_DUMPABLE, 1), 0); /* seteuid() has cleared it, and the leak sanitizer needs it */
}

TEST(master_stops_although_nothing_is_committed_any_more)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    ck_assert_int_eq(create(k.c, "safe"), 0);
    fake_journal_hold(k.journal, true);
    struct asked *a = ask_create(k.c, "x", 0);
    until(k.journal->last > k.journal->commit);
    k.master = master_free(k.master); /* waiting for the commit would hang */
    int r = finish(a);
    ck_assert_msg(r == -CV_UNKNOWN_OUTCOME || r == -CV_CLOSED, "%d", r);
    fake_journal_hold(k.journal, false);
    cluster_start_master(&k);
    until((r = lookup(k.c, "safe")) != -CV_NOT_LEADER && r != -CV_CLOSED && r != -CV_UNREACHABLE);
    ck_assert_int_eq(r, 0);
    cluster_fini(&k);
}

static uint64_t metric_of(struct cluster *k, const char *name)
{
    char line[100];
    snprintf(line, sizeof(line), "\ncurvine_master_%s ", name);
    struct buf page = {};
    ck_assert_int_eq(metrics_write_text(k->metrics, &page), 0);
    ck_assert_int_eq(buf_append(&page, "", 1), 0);
    const char *at = strstr((char *)page.p, line);
    ck_assert_msg(at != NULL, "no %s", name);
    uint64_t value = strtoull(at + strlen(line), NULL, 10);
    buf_fini(&page);
    return value;
}

/* 64 requests in flight over names 0..count-1. */
static void each_name(struct cluster *k, int count, struct asked *(*ask_one)(struct caller *c, int i, uint32_t slot),
                      int expected)
{
    struct asked *a[64] = {};
    for (int i = 0; i < count + 64; i++) {
        if (i % 1000 == 0) /* on a busy machine this takes longer than a session lasts */
            ck_ok(finish(ask(k->c, MSG_session_renew, &(struct msg_session_renew){.session = k->c->session})));
        if (a[i % 64])
            ck_assert_int_eq(finish(a[i % 64]), expected);
        a[i % 64] = i < count ? ask_one(k->c, i, (uint32_t)i % 64) : NULL;
    }
}

static char *file_name(int i)
{
    static char name[32];
    snprintf(name, sizeof(name), "a-name-of-some-length-%06d", i);
    return name;
}

static struct asked *create_one(struct caller *c, int i, uint32_t slot)
{
    struct msg_mknod m = {
        .head = head_of(c, slot), .parent = META_ROOT, .name = text_of(file_name(i)), .mode = S_IFREG | 0644};
    return ask(c, MSG_mknod, &m);
}

static struct asked *lookup_one(struct caller *c, int i, uint32_t slot)
{
    return ask_lookup(c, file_name(i));
}

static struct asked *unlink_one(struct caller *c, int i, uint32_t slot)
{
    struct msg_unlink m = {.head = head_of(c, slot), .parent = META_ROOT, .name = text_of(file_name(i))};
    return ask(c, MSG_unlink, &m);
}

/* A tree and a block cache too small for the rows, deltas written all the time: every way a row can take. */
TEST_TIMEOUT(master_serves_rows_that_are_not_in_memory, 120)
{
    const int files = (int)amount(20000);
    struct cluster k;
    cluster_init(&k);
    k.options.memory_bytes = amount(1 << 20);
    k.options.cache_bytes = amount(64 << 10);
    k.options.flush_interval_ms = 20;
    k.options.session_timeout_ms = 600000;
    cluster_start(&k);
    each_name(&k, files, create_one, 0);
    each_name(&k, files, create_one, -EEXIST);
    master_free(k.master);
    cluster_start_master(&k);
    int r;
    until((r = lookup(k.c, file_name(0))) != -CV_NOT_LEADER && r != -CV_CLOSED && r != -CV_UNREACHABLE);
    uint64_t blocking = metric_of(&k, "fetches_blocking_total");
    each_name(&k, files, lookup_one, 0);
    ck_assert_uint_gt(metric_of(&k, "fetches_blocking_total"), blocking);
    ck_assert_uint_gt(metric_of(&k, "fetches_total"), metric_of(&k, "fetches_blocking_total"));
    each_name(&k, files, unlink_one, 0);
    each_name(&k, files, lookup_one, -ENOENT);
    struct msg_reassert nothing_open = {.head.session = k.c->session, .done = 1};
    ck_ok(finish(ask(k.c, MSG_reassert, &nothing_open))); /* until then a new leader keeps what lost its name */
    for (uint64_t left; (left = inodes(k.c)) != 1; usleep(20000))
        until_within(40, inodes(k.c) < left);
    printf("%llu fetched, %llu from disk, %llu executed before they were prepared\n",
           (unsigned long long)metric_of(&k, "fetches_total"),
           (unsigned long long)metric_of(&k, "fetches_blocking_total"),
           (unsigned long long)metric_of(&k, "not_prepared_total"));
    cluster_fini(&k);
}

TEST(master_refuses_the_journal_of_another_cluster)
{
    struct cluster k;
    cluster_init(&k);
    k.journal->cluster.b[0] ^= 1;
    cluster_start_master(&k);
    until(k.failed == -CV_WRONG_CLUSTER);
    cluster_fini(&k);
}

TEST(master_refuses_bad_requests_and_lives_on)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    struct msg_link_health no = {};
    ck_assert_int_eq(finish(ask(k.c, MSG_link_health, &no)), -CV_UNKNOWN_MESSAGE);
    struct msg_create m = {.parent = META_ROOT, .name = TEXT("a")};
    ck_assert_int_eq(finish(ask(k.c, MSG_create, &m)), -CV_SESSION_UNKNOWN);
    m.head.session = k.c->session;
    m.head.slot = 1000;
    m.head.sequence = 1;
    ck_assert_int_eq(finish(ask(k.c, MSG_create, &m)), -CV_SLOT_BAD);
    ck_assert_int_eq(create(k.c, "fine"), 0);
    cluster_fini(&k);
}

TEST(master_says_how_it_is)
{
    struct cluster k;
    cluster_init(&k);
    cluster_start(&k);
    ck_assert_int_eq(create(k.c, "a"), 0);
    until(inodes(k.c) == 2); /* answered when committed, counted a little later */
    struct msg_cluster_status m = {};
    struct asked *a = ask(k.c, MSG_cluster_status, &m);
    ck_assert_int_eq(asked_wait(a), 0);
    struct msg_cluster_status_response s;
    ck_assert_int_eq(msg_cluster_status_response_decode(a->body, a->n, &s), 0);
    ck_assert(uuid_equal(uuid_from_bytes(s.cluster), CLUSTER));
    ck_assert_uint_eq(s.inodes, 2);
    ck_assert_uint_eq(s.sessions, 1);
    ck_assert_uint_eq(s.leader, 1);
    ck_assert(text_equal(s.ack_mode, TEXT("quorum")));
    rec_for_each (node_info, node, &s.nodes) {
        bool self = text_equal(node.role, TEXT("master"));
        ck_assert(text_equal(node.state, self ? TEXT("leading") : TEXT("leader")));
    }
    asked_free(a);
    struct buf page = {};
    ck_assert_int_eq(master_status_page(k.master, &page), 0);
    ck_assert_int_eq(buf_append(&page, "", 1), 0);
    ck_assert_ptr_nonnull(strstr((char *)page.p, "\"state\": \"leading\""));
    page.n = 0;
    ck_assert_int_eq(metrics_write_text(k.metrics, &page), 0);
    ck_assert_int_eq(buf_append(&page, "", 1), 0);
    ck_assert_ptr_nonnull(strstr((char *)page.p, "curvine_master_leading 1"));
    ck_assert_ptr_nonnull(strstr((char *)page.p, "curvine_master_op_seconds"));
    buf_fini(&page);
    cluster_fini(&k);
}
