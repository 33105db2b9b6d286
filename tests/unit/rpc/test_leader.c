/* SPDX-License-Identifier: Apache-2.0 */
/* Finding the master that leads: three masters on one loop, of which none or one serves, is silent, refuses or is
 * gone. */
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "rpc/rpc_leader.h"
#include "rpc/rpc_server.h"

#define MASTERS 3

static const struct uuid cluster = {{7}};

struct master {
    struct rpc_server *server;
    char address[160];
    _Atomic bool stopped;
    _Atomic bool serves, silent; /* silent: answers nothing, like a stopped process */
    uint32_t delay_ms;           /* of each answer */
    _Atomic int requested;
    _Atomic uint64_t term;
    const char *names;             /* whom it names as the leader; NULL: nobody */
    uint32_t incarnation, learned; /* in its HELLO; in its answers */
    _Atomic uint32_t received;     /* the latest incarnation that who asked had heard of */
    struct list held;
};

static struct {
    struct loop *loop; /* of the masters */
    struct master masters[MASTERS];
    struct loop *own;
    struct rpc_leader *leader;
    bool tcp, watch;
    struct rpc_incarnation before;
    _Atomic uint32_t received;
    int reported; /* how many of the masters we are told of; 0: all */
    _Atomic(struct rpc_client *) found;
    _Atomic int founds, losts, missed, ended, result;
    struct rpc_call call;
} t;

/* ---- masters ---------------------------------------------------------------------------------------------------- */

static void on_request(struct rpc_request *q, void *user)
{
    struct master *m = user;
    const struct msg_leader_response a = {
        .serving = m->serves, .term = m->term, .address = text_of(m->names ? m->names : ""), .incarnation = m->learned};
    struct msg_leader asked;
    if (q->header.type == MSG_leader)
        m->requested++;
    if (q->header.type == MSG_leader && msg_leader_decode(q->body, q->header.body_len, &asked) == 0 &&
        uuid_equal(uuid_from_bytes(asked.cluster), cluster))
        m->received = asked.incarnation;
    if (m->delay_ms)
        usleep(m->delay_ms * 1000);
    if (m->silent || q->header.type == MSG_session_renew)
        list_push_back(&m->held, &q->link);
    else
        rpc_respond(q, 0, 0, msg_leader_response_desc(), &a);
}

static int start_master(void *arg)
{
    struct master *m = arg;
    struct rpc_server_options o = {.self = {.role = RPC_MASTER, .program = "test", .incarnation = m->incarnation},
                                   .request = on_request,
                                   .user = m};
    memcpy(o.self.cluster, cluster.b, UUID_SIZE);
    int r = rpc_server_new(t.loop, &o, &m->server);
    if (r == 0)
        r = rpc_server_listen(m->server, m->address, 0, 0600);
    if (r == 0 && t.tcp)
        snprintf(m->address, sizeof(m->address), "127.0.0.1:%u", rpc_server_port(m->server));
    return r;
}

static void master_stopped(void *arg)
{
    struct master *m = arg;
    m->server = rpc_server_free(m->server);
    m->stopped = true;
}

static int stop_master(void *arg)
{
    struct master *m = arg;
    for (struct list *e; (e = list_pop_front(&m->held));)
        rpc_respond(list_entry(e, struct rpc_request, link), -CV_CLOSED, 0, NULL, NULL);
    rpc_server_stop(m->server, 0, master_stopped, m);
    return 0;
}

/* ---- who looks -------------------------------------------------------------------------------------------------- */

static void on_found(struct rpc_client *c, void *user)
{
    t.founds++;
    t.found = c;
}

static void on_lost(int error, void *user)
{
    t.found = NULL;
    t.losts++;
}

static void on_missed(const char *address, int error, const char *reason, void *user)
{
    t.missed++;
}

static void on_heard(const struct rpc_incarnation *heard, void *user)
{
    t.received = heard->incarnation;
}

static int begin_here(void *arg)
{
    char *addresses[MASTERS];
    const struct rpc_leader_options o = {.self = {.role = RPC_CLIENT, .program = "test"},
                                         .watch = t.watch,
                                         .meet_ms = 300,
                                         .before = t.before,
                                         .on_incarnation = on_heard,
                                         .found = on_found,
                                         .lost = on_lost,
                                         .missed = on_missed};
    for (int i = 0; i < MASTERS; i++)
        addresses[i] = t.masters[i].address;
    int r = rpc_leader_new(t.own, &o, addresses, t.reported ? (unsigned)t.reported : MASTERS, &t.leader, NULL);
    if (r == 0)
        rpc_leader_find(t.leader);
    return r;
}

static void begin(int serving)
{
    log_set_level(LOG_LEVEL_ERROR);
    ck_assert_int_eq(loop_new(&(struct loop_options){.name = "masters"}, &t.loop), 0);
    ck_assert_int_eq(loop_start(t.loop), 0);
    for (int i = 0; i < MASTERS; i++) {
        struct master *m = &t.masters[i];
        if (t.tcp)
            snprintf(m->address, sizeof(m->address), "127.0.0.1:0");
        else
            snprintf(m->address, sizeof(m->address), "unix:%s/m%d", unit_tempdir(), i);
        m->names = t.reported ? t.masters[MASTERS - 1].address : NULL;
        list_init(&m->held);
        m->serves = i == serving;
        ck_assert_int_eq(loop_call(t.loop, start_master, m), 0);
    }
    ck_assert_int_eq(loop_new(&(struct loop_options){.name = "looks"}, &t.own), 0);
    ck_assert_int_eq(loop_start(t.own), 0);
    ck_assert_int_eq(loop_call(t.own, begin_here, NULL), 0);
}

static void stop_own(void *arg)
{
    loop_stop(t.own);
}

static int end_here(void *arg)
{
    rpc_leader_close(t.leader, stop_own, NULL);
    return 0;
}

static int stop_masters(void *arg)
{
    loop_stop(t.loop);
    return 0;
}

static bool comes_true(bool (*is)(int), int arg)
{
    uint64_t end = unit_deadline_ns(20);
    while (!is(arg) && clock_ns() < end)
        usleep(1000);
    return is(arg);
}

static bool is_stopped(int i)
{
    return t.masters[i].stopped;
}

static void end(void)
{
    loop_call(t.own, end_here, NULL);
    loop_join(t.own);
    loop_free(t.own);
    for (int i = 0; i < MASTERS; i++)
        if (!is_stopped(i)) {
            loop_call(t.loop, stop_master, &t.masters[i]);
            ck_assert(comes_true(is_stopped, i));
        }
    loop_call(t.loop, stop_masters, NULL);
    loop_join(t.loop);
    loop_free(t.loop);
}

static bool is_found(int i)
{
    struct rpc_client *c = t.found;
    return c && strcmp(rpc_client_address(c), t.masters[i].address) == 0;
}

static bool has_missed(int n)
{
    return t.missed >= n;
}

static bool has_ended(int n)
{
    return t.ended >= n;
}

static void lead(int i)
{
    for (int k = 0; k < MASTERS; k++)
        t.masters[k].serves = false;
    if (i >= 0)
        t.masters[i].serves = true;
}

static int lost_here(void *arg)
{
    rpc_leader_lost(t.leader, -CV_NOT_LEADER);
    return 0;
}

/* Something in flight that nobody answers. */
static void on_ended(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    t.result = result;
    t.ended++;
}

static int call_here(void *arg)
{
    const struct msg_session_renew m = {.session = 1};
    t.call.done = on_ended;
    rpc_client_call(t.found, &t.call, MSG_session_renew, msg_session_renew_desc(), &m, UINT64_MAX);
    return 0;
}

/* ---- tests ------------------------------------------------------------------------------------------------------ */

TEST(whoever_serves_is_found)
{
    begin(2);
    ck_assert(comes_true(is_found, 2));
    ck_assert_int_eq(t.founds, 1);
    end();
}

TEST(who_serves_later_is_found_later)
{
    begin(-1);
    ck_assert(comes_true(has_missed, 6));
    ck_assert_int_eq(t.founds, 0);
    lead(0);
    ck_assert(comes_true(is_found, 0));
    end();
}

TEST(a_master_that_leads_no_more_is_left_for_the_one_that_does)
{
    begin(0);
    ck_assert(comes_true(is_found, 0));
    int asked = t.masters[1].requested;
    until(t.masters[1].requested >= asked + 2); /* no question of the first search is under way any more */
    lead(-1);
    loop_call(t.own, lost_here, NULL);
    lead(1);
    ck_assert(comes_true(is_found, 1));
    ck_assert_int_eq(t.losts, 0); /* who said so knows it */
    end();
}

TEST(a_master_that_is_watched_is_left_without_any_request)
{
    t.watch = true;
    begin(0);
    ck_assert(comes_true(is_found, 0));
    lead(1);
    ck_assert(comes_true(is_found, 1));
    ck_assert_int_eq(t.losts, 1);
    end();
}

TEST(a_master_of_an_earlier_term_is_not_believed)
{
    t.masters[0].term = 1;
    t.masters[1].term = 2;
    begin(1);
    ck_assert(comes_true(is_found, 1));
    t.masters[0].serves = true;
    int asked = t.masters[0].requested;
    until(t.masters[0].requested >= asked + 2);
    ck_assert_int_eq(t.losts, 0);
    end();
}

TEST(a_watched_master_that_leads_in_a_new_term_is_found_again)
{
    t.watch = true;
    begin(0);
    ck_assert(comes_true(is_found, 0));
    t.masters[0].term = 3;
    until(t.founds == 2);
    ck_assert_int_eq(t.losts, 1);
    end();
}

TEST(a_master_that_is_gone_is_left_for_another)
{
    begin(0);
    ck_assert(comes_true(is_found, 0));
    lead(1);
    loop_call(t.loop, stop_master, &t.masters[0]);
    ck_assert(comes_true(is_found, 1));
    ck_assert_int_eq(t.losts, 1);
    end();
}

TEST(a_leader_that_we_do_not_know_is_named_by_those_who_follow)
{
    t.tcp = true;
    t.reported = 1;
    begin(2);
    ck_assert(comes_true(is_found, 2));
    lead(0); /* and still knows those it was told of */
    loop_call(t.own, lost_here, NULL);
    ck_assert(comes_true(is_found, 0));
    end();
}

TEST(a_silent_master_is_left_for_one_that_serves_and_its_calls_end)
{
    begin(0);
    ck_assert(comes_true(is_found, 0));
    t.masters[0].silent = true;
    loop_call(t.own, call_here, NULL);
    lead(1);
    ck_assert(comes_true(is_found, 1));
    ck_assert(comes_true(has_ended, 1));
    ck_assert_int_eq(t.result, -CV_CLOSED);
    ck_assert_int_eq(t.losts, 1);
    end();
}

TEST(a_silent_master_is_kept_when_no_other_serves)
{
    begin(0);
    ck_assert(comes_true(is_found, 0));
    loop_call(t.own, call_here, NULL); /* answered by nobody */
    int before = t.masters[1].requested;
    for (int i = 0; i < 2000 && t.masters[1].requested < before + 2; i++)
        usleep(5000);
    ck_assert_int_ge(t.masters[1].requested, before + 2);
    ck_assert_int_eq(t.losts, 0);
    ck_assert_int_eq(t.ended, 0);
    end();
}

TEST(a_master_that_serves_and_refuses_alternately_is_not_polled_in_a_busy_loop)
{
    begin(0);
    ck_assert(comes_true(is_found, 0));
    int before = t.masters[0].requested;
    uint64_t stop = clock_ns() + NS_PER_S;
    for (int n = 0; clock_ns() < stop; n = t.founds) {
        loop_call(t.own, lost_here, NULL);
        while (t.founds == n && clock_ns() < stop)
            usleep(100);
    }
    ck_assert_int_lt(t.masters[0].requested - before, 60);
    end();
}

TEST(without_addresses_there_is_nobody_to_look_for)
{
    char name[] = "host:port:x", *bad[] = {name};
    const char *named = NULL;
    struct rpc_leader *l;
    struct loop *loop;
    ck_assert_int_eq(loop_new(&(struct loop_options){.name = "looks"}, &loop), 0);
    ck_assert_int_eq(rpc_leader_new(loop, &(struct rpc_leader_options){}, bad, 0, &l, NULL), -EINVAL);
    ck_assert_int_eq(rpc_leader_new(loop, &(struct rpc_leader_options){}, bad, RPC_LEADER_MAX + 1, &l, NULL), -E2BIG);
    ck_assert_int_eq(rpc_leader_new(loop, &(struct rpc_leader_options){}, bad, 1, &l, &named), -EINVAL);
    ck_assert_str_eq(named, bad[0]);
    loop_free(loop);
}

/* ---- two clusters, after force-new-cluster ---------------------------------------------------------------------- */

static bool is_told(int i)
{
    return t.masters[i].received == 2;
}

static bool has_asked(int n)
{
    return t.masters[0].requested >= n;
}

static void of_incarnations(uint32_t first, uint32_t second, uint32_t third)
{
    t.masters[0].incarnation = first;
    t.masters[1].incarnation = second;
    t.masters[2].incarnation = third;
}

TEST(of_two_that_serve_the_later_incarnation_is_taken_and_the_other_is_notified)
{
    for (int order = 0; order < 2; order++) {
        memset(&t, 0, sizeof(t));
        of_incarnations(order ? 2 : 1, 1, order ? 1 : 2);
        begin(0);
        t.masters[2].serves = true;
        int later = order ? 0 : 2;
        ck_assert(comes_true(is_found, later));
        ck_assert_uint_eq(t.received, 2);
        ck_assert(comes_true(is_told, 2 - later));
        ck_assert(comes_true(is_told, 1));
        end();
    }
}

TEST(a_master_may_learn_its_incarnation_after_its_hello)
{
    of_incarnations(0, 1, 1);
    t.masters[0].learned = 2;
    begin(0);
    ck_assert(comes_true(is_found, 0));
    ck_assert_uint_eq(t.received, 2);
    end();
}

TEST(a_master_is_left_when_a_later_incarnation_serves_elsewhere)
{
    of_incarnations(1, 1, 2);
    begin(0);
    ck_assert(comes_true(is_found, 0));
    t.masters[2].serves = true; /* and the first goes on, too */
    ck_assert(comes_true(is_found, 2));
    ck_assert_int_eq(t.losts, 1);
    ck_assert(comes_true(is_told, 0));
    ck_assert(is_found(2));
    end();
}

TEST(who_has_learned_of_a_later_incarnation_takes_none_of_an_earlier_one)
{
    t.before = (struct rpc_incarnation){cluster, 2};
    of_incarnations(1, 1, 2);
    begin(0); /* the only one that serves */
    ck_assert(comes_true(has_asked, 5));
    ck_assert(comes_true(is_told, 0));
    ck_assert_int_eq(t.founds, 0);
    ck_assert_int_gt(t.missed, 0);
    t.masters[2].serves = true;
    ck_assert(comes_true(is_found, 2));
    end();
}

TEST(what_was_learned_of_another_cluster_counts_for_nothing)
{
    t.before = (struct rpc_incarnation){{{8}}, 5};
    of_incarnations(1, 1, 1);
    begin(1);
    ck_assert(comes_true(is_found, 1));
    end();
}

TEST(a_number_far_ahead_is_no_later_incarnation)
{
    ck_assert(rpc_incarnation_is_later(2, 1));
    ck_assert(!rpc_incarnation_is_later(1, 1));
    ck_assert(!rpc_incarnation_is_later(1, 2));
    ck_assert(!rpc_incarnation_is_later(2, 0)); /* not known what we are */
    ck_assert(!rpc_incarnation_is_later(UINT32_MAX, 1));
}

TEST(what_was_learned_is_kept_in_a_directory)
{
    const char *dir = unit_tempdir();
    struct rpc_incarnation heard = rpc_incarnation_read(dir);
    ck_assert_uint_eq(heard.incarnation, 0);
    ck_ok(rpc_incarnation_write(dir, &(struct rpc_incarnation){cluster, 3}));
    ck_ok(rpc_incarnation_write(dir, &(struct rpc_incarnation){cluster, 12}));
    heard = rpc_incarnation_read(dir);
    ck_assert_uint_eq(heard.incarnation, 12);
    ck_assert(uuid_equal(heard.cluster, cluster));
    ck_error(rpc_incarnation_write("/nowhere", &heard), -ENOENT);
    char path[300];
    snprintf(path, sizeof(path), "%s/incarnation", dir);
    ck_assert_int_eq(truncate(path, 20), 0);
    ck_assert_uint_eq(rpc_incarnation_read(dir).incarnation, 0);
}

TEST(no_flipped_bit_makes_another_incarnation_and_a_note_without_checksum_counts)
{
    const char *dir = unit_tempdir();
    char path[300], text[100];
    log_set_level(LOG_LEVEL_ERROR);
    ck_ok(rpc_incarnation_write(dir, &(struct rpc_incarnation){cluster, 2}));
    snprintf(path, sizeof(path), "%s/incarnation", dir);
    int fd cleanup(closep) = open(path, O_RDWR);
    const ssize_t n = read(fd, text, sizeof(text));
    for (ssize_t bit = 0; bit < 8 * n; bit++) {
        const char flipped = (char)(text[bit / 8] ^ 1 << bit % 8);
        ck_assert_int_eq(pwrite(fd, &flipped, 1, bit / 8), 1);
        ck_assert_uint_eq(rpc_incarnation_read(dir).incarnation, 0);
        ck_assert_int_eq(pwrite(fd, text, (size_t)n, 0), n);
    }
    ck_ok(ftruncate(fd, UUID_STRING + 2));
    ck_assert_uint_eq(rpc_incarnation_read(dir).incarnation, 2);
}

TEST(an_overloaded_leader_is_found_although_each_response_takes_more_than_a_second)
{
    t.masters[1].delay_ms = 1200;
    begin(1);
    ck_assert(comes_true(is_found, 1));
    end();
}
