/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lease protocol on a simulated network and clock: the leader's real table and the clients' real views. Hosts look
 * names up, change them, are suspended and lose connections; leaders change; answers overtake each other. The rule: no
 * view shows anything older than a change whose answer has left. Each mutant breaks one duty of the code around table
 * and view, and must be caught.
 */
#include <errno.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "client/cache/client_view.h"
#include "meta/table/meta_leases.h"
#include "tests/unit/unit.h"

enum { HOSTS = 4, DIRECTORIES = 6, NAMES = 3, LEASE_MS = 3000, STEPS = 20000, SEEDS = 12, QUEUE = 256, REQUESTS = 16 };
#define FIRST_FILE 100

enum mutant {
    SOUND,
    ANSWER_WITHOUT_WAITING,
    ANSWER_WITHOUT_STAMP,
    RENEWAL_BEFORE_NOTICES,
    NEW_LEADER_AT_ONCE,
    VIEW_RETAINED_BY_NEW_HOLDER,
    MUTANTS
};

struct name {
    uint64_t child, responded; /* ids grow; the child whose change was answered last */
};

struct frame {
    enum { NOTICE, ANSWER, RENEWED } kind;
    struct rec_notice notice;
    uint64_t holder, requested_ns, stamp, directory, child;
    unsigned name;
};

struct host {
    struct client_view *view;
    uint64_t holder, asleep_until_ns;
    uintptr_t line;
    struct frame queue[QUEUE]; /* its connection, from the leader */
    unsigned head, tail;
};

/* Executed, and not answered yet. */
struct request {
    struct host *host;
    uintptr_t line;
    bool changes;
    struct lease_barrier ticket;
    struct frame response;
};

static struct world {
    enum mutant mutant;
    struct prng random;
    uint64_t now_ns, last_id, hits, stale;
    struct leases table;
    struct name names[DIRECTORIES + 1][NAMES];
    struct host hosts[HOSTS];
    struct request requests[REQUESTS];
} w;

static struct text text_of_name(unsigned name)
{
    return (struct text){&"abc"[name], 1};
}

static uint64_t session_of(const struct host *h)
{
    return (uint64_t)(h - w.hosts) + 1;
}

static struct lease_holder *holder_of(const struct host *h)
{
    struct lease_holder *holder = leases_holder(&w.table, session_of(h));
    return holder && holder->line == (void *)h->line ? holder : NULL;
}

static void on_due(struct lease_holder *h, bool urgent)
{
}

/* ---- the network ---- */

static void reconnect(struct host *h)
{
    client_view_reset(h->view, w.now_ns);
    h->holder = 0;
    h->head = h->tail;
    h->line++;
}

static void send_frame(struct host *h, uintptr_t line, const struct frame *f)
{
    if (h->tail - h->head == QUEUE)
        reconnect(h);
    if (line == h->line)
        h->queue[h->tail++ % QUEUE] = *f;
}

static void send_notices(struct host *h)
{
    struct lease_holder *holder = holder_of(h);
    if (!holder)
        return;
    const struct wire_list list = wire_list_of(&holder->queue, holder->queued);
    rec_for_each (notice, n, &list) {
        struct frame f = {.kind = NOTICE, .notice = n, .holder = holder->number};
        if (n.name.n)
            f.notice.name = text_of_name((unsigned)(n.name.p[0] - 'a'));
        send_frame(h, (uintptr_t)holder->line, &f);
    }
    holder->queue.n = holder->queued = 0;
}

static void receive(struct host *h)
{
    if (h->head == h->tail)
        return;
    const struct frame *f = &h->queue[h->head++ % QUEUE];
    if (f->kind != ANSWER && f->holder != h->holder && w.mutant != VIEW_RETAINED_BY_NEW_HOLDER)
        client_view_reset(h->view, w.now_ns);
    if (f->kind != ANSWER && f->holder != h->holder && holder_of(h))
        leases_acknowledge(&w.table, holder_of(h), f->holder);
    if (f->kind != ANSWER)
        h->holder = f->holder;
    if (f->kind == RENEWED) {
        client_view_renewed(h->view, f->requested_ns + LEASE_MS * NS_PER_MS);
    } else if (f->kind == NOTICE) {
        client_view_notice(h->view, &f->notice, w.now_ns);
        if (holder_of(h))
            leases_acknowledge(&w.table, holder_of(h), f->notice.stamp);
    } else {
        const struct view_source from = {w.mutant == ANSWER_WITHOUT_STAMP ? UINT64_MAX : f->stamp, f->requested_ns,
                                         w.now_ns};
        client_view_put_attr(h->view, &from, &(struct curvine_attr){.inode = f->child}, false);
        client_view_put_name(h->view, &from, f->directory, text_of_name(f->name), f->child, LEASE_TERM_MS);
    }
}

/* ---- the leader ---- */

static void renew(struct host *h)
{
    if (!holder_of(h))
        reconnect(h);
    uintptr_t line = h->line;
    uint64_t holder = leases_renew(&w.table, session_of(h), LISTENS_LEASES, (void *)line, w.now_ns);
    leases_came_back(&w.table, session_of(h));
    if (w.mutant != RENEWAL_BEFORE_NOTICES)
        send_notices(h);
    send_frame(h, line, &(struct frame){.kind = RENEWED, .holder = holder, .requested_ns = w.now_ns});
}

static void execute(struct host *h, uint64_t directory, unsigned name, bool changes)
{
    struct request *q = &w.requests[prng_below(&w.random, REQUESTS)];
    if (q->host || !holder_of(h))
        return;
    *q = (struct request){.host = h, .line = h->line, .changes = changes};
    if (changes) { /* by a session without a view, so that the rule holds for every host */
        struct lease_change c = {.notice = {.kind = NOTICE_NAME, .inode = directory, .name = text_of_name(name)},
                                 .barrier = &q->ticket,
                                 .now_ns = w.now_ns};
        w.names[directory][name].child = ++w.last_id;
        leases_changed(&w.table, &c, lease_on_names(directory));
    } else {
        leases_grant(&w.table, &q->ticket, session_of(h), lease_on_names(directory), w.now_ns);
        leases_grant(&w.table, &q->ticket, session_of(h), lease_on_files(directory), w.now_ns);
    }
    q->response = (struct frame){.kind = ANSWER,
                                 .requested_ns = w.now_ns,
                                 .stamp = q->ticket.mark.stamp,
                                 .directory = directory,
                                 .name = name,
                                 .child = w.names[directory][name].child};
}

static void forget(struct request *q)
{
    buf_fini(&q->ticket.called);
    *q = (struct request){};
}

static void answer(struct request *q)
{
    if (!q->host || (w.mutant != ANSWER_WITHOUT_WAITING && !leases_settled(&w.table, &q->ticket, w.now_ns)))
        return;
    struct name *n = &w.names[q->response.directory][q->response.name];
    if (q->changes)
        n->responded = max(n->responded, q->response.child);
    else if (!q->ticket.refused)
        send_frame(q->host, q->line, &q->response);
    forget(q);
}

static void change_leader(void)
{
    for (unsigned i = 0; i < REQUESTS; i++)
        forget(&w.requests[i]);
    leases_reset(&w.table, w.now_ns);
    for (unsigned i = 0; i < HOSTS && w.mutant != NEW_LEADER_AT_ONCE; i++)
        leases_inherit(&w.table, session_of(&w.hosts[i]), 0);
}

/* ---- the run ---- */

/* Also of a host whose library sleeps: the kernel's threads may still run. */
static bool look(const struct host *h, uint64_t directory, unsigned name)
{
    struct curvine_request q = {.op = CURVINE_LOOKUP, .inode = directory, .name = {text_of_name(name).p, 1}};
    bool hit = client_view_serve(h->view, &q, w.now_ns);
    w.hits += hit;
    w.stale += hit && q.attr.inode < w.names[directory][name].responded;
    return hit;
}

static void step(void)
{
    struct host *h = &w.hosts[prng_below(&w.random, HOSTS)];
    unsigned directory = 1 + prng_below(&w.random, DIRECTORIES), name = prng_below(&w.random, NAMES);
    unsigned what = prng_below(&w.random, 2000);
    w.now_ns += (1 + prng_below(&w.random, 10)) * NS_PER_MS;
    bool hit = look(h, directory, name);
    answer(&w.requests[prng_below(&w.random, REQUESTS)]);
    if (w.now_ns < h->asleep_until_ns)
        return;
    if (what == 0)
        change_leader();
    else if (what < 3)
        h->asleep_until_ns = w.now_ns + prng_below(&w.random, 2 * LEASE_MS) * NS_PER_MS;
    else if (what < 4)
        reconnect(h);
    else if (what < 50)
        renew(h);
    else if (what < 120)
        execute(h, directory, name, true);
    else if (what < 400 && h != w.hosts) /* the loop of the first host's connection is slow */
        send_notices(h);
    else if (what < 900 && !hit)
        execute(h, directory, name, false);
    else
        receive(h);
}

/* Returns how often a view broke the rule. */
static uint64_t run(uint64_t seed, enum mutant mutant)
{
    w = (struct world){.mutant = mutant, .random = {seed}, .now_ns = NS_PER_S, .last_id = FIRST_FILE};
    ck_ok(leases_init(&w.table, LEASE_MS, on_due));
    for (unsigned i = 0; i < HOSTS; i++) {
        w.hosts[i].view = client_view_new();
        w.hosts[i].line = 1;
    }
    for (unsigned i = 0; i < STEPS; i++)
        step();
    ck_assert_uint_le(w.table.directories.bytes, bound(meta_lease_bytes));
    change_leader();
    ck_assert_uint_eq(w.table.directories.bytes + w.table.names.bytes, 0);
    leases_fini(&w.table);
    for (unsigned i = 0; i < HOSTS; i++)
        client_view_free(w.hosts[i].view);
    return w.stale;
}

static void holds_with(const char *bounds)
{
    uint64_t hits = 0;
    ck_ok(bounds_lower("client_view_inodes=64,client_view_names=64"));
    ck_ok(bounds_lower(bounds));
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        ck_assert_msg(run(seed, SOUND) == 0, "seed %llu", (unsigned long long)seed);
        hits += w.hits;
    }
    ck_assert_uint_gt(hits, 100);
}

TEST(no_view_shows_what_an_acknowledged_change_has_outdated)
{
    holds_with("meta_lease_holders=64");
}

TEST(no_view_shows_outdated_metadata_in_shared_hot_directories)
{
    holds_with("meta_lease_holders=2");
}

TEST(no_view_shows_outdated_metadata_when_tables_and_queues_are_full)
{
    holds_with("meta_lease_bytes=1024,meta_notice_bytes=512,client_view_inodes=3,client_view_names=4");
}

TEST(each_mutant_is_caught)
{
    ck_ok(bounds_lower("client_view_inodes=64,client_view_names=64"));
    for (enum mutant m = SOUND + 1; m < MUTANTS; m++)
        for (uint64_t seed = 1; run(seed, m) == 0; seed++)
            ck_assert_msg(seed < SEEDS, "mutant %d lives", m);
}

static void send_nothing(struct lease_holder *h, bool urgent)
{
}

TEST(a_change_waits_until_a_mount_that_missed_its_notice_has_checked_its_open_files)
{
    for (int new_leader = 0; new_leader < 2; new_leader++) {
        struct leases t;
        struct lease_barrier ticket = {};
        struct lease_change c = {.notice = {.kind = NOTICE_INODE, .inode = 7}, .barrier = &ticket, .now_ns = 1};
        char lines[2];
        ck_ok(leases_init(&t, LEASE_MS, send_nothing));
        leases_reset(&t, 1);
        if (new_leader)
            leases_inherit(&t, 1, 0);
        else
            leases_renew(&t, 1, LISTENS_LEASES, &lines[0], 1);
        leases_changed(&t, &c, 0);
        leases_notify(&t, &c, 1);
        uint64_t number = leases_renew(&t, 1, LISTENS_LEASES, &lines[1], 2);
        leases_came_back(&t, 1);
        ck_assert(!leases_settled(&t, &ticket, 2));
        leases_acknowledge(&t, leases_holder(&t, 1), number);
        ck_assert(leases_settled(&t, &ticket, 2));
        buf_fini(&ticket.called);
        leases_fini(&t);
    }
}

TEST(a_directory_is_complete_until_one_of_its_names_loses_its_place)
{
    ck_ok(bounds_lower("client_view_names=4"));
    struct client_view *v = client_view_new();
    const struct view_source from = {1, 1, 1};
    struct curvine_request q = {.op = CURVINE_LOOKUP, .inode = 7, .name = {"z", 1}};
    client_view_renewed(v, NS_PER_S);
    client_view_put_attr(v, &from, &(struct curvine_attr){.inode = 7}, false);
    client_view_put_empty(v, 7);
    for (unsigned i = 0; i < 5; i++) {
        ck_assert(client_view_serve(v, &q, 2) && q.result == -ENOENT);
        client_view_put_name(v, &from, 7, (struct text){&"abcde"[i], 1}, FIRST_FILE + i, LEASE_TERM_MS);
    }
    ck_assert(!client_view_serve(v, &q, 2));
    client_view_free(v);
}

/* ---- the names in kernels ---- */

enum { MOUNTS = 100, JOB = 7, MAKER = MOUNTS + 1 };

static void renew_all(void)
{
    for (uint64_t s = 1; s <= MOUNTS; s++)
        leases_renew(&w.table, s, LISTENS_LEASES, &w, w.now_ns);
}

static void begin_job(void)
{
    w = (struct world){.now_ns = NS_PER_S};
    ck_ok(leases_init(&w.table, LEASE_MS, send_nothing));
    renew_all();
}

static void end_job(void)
{
    forget(w.requests);
    leases_fini(&w.table);
}

static void pass_seconds(unsigned seconds)
{
    while (seconds--) {
        w.now_ns += NS_PER_S;
        renew_all();
    }
}

static bool show(uint64_t session, const char *name, enum name_use use)
{
    return leases_grant_name(&w.table, session, JOB, text_of(name), use, w.now_ns);
}

static void change(uint64_t session, const char *name, struct lease_barrier ticket)
{
    struct lease_change c = {.notice = {.kind = NOTICE_NAME, .inode = JOB, .name = text_of(name)},
                             .barrier = &w.requests->ticket,
                             .session = session,
                             .now_ns = w.now_ns};
    forget(w.requests);
    *c.barrier = ticket;
    leases_changed(&w.table, &c, lease_on_names(JOB));
    if (ticket.removes)
        leases_name_removed(&w.table, &c);
}

static void create_name(const char *name)
{
    change(MAKER, name, (struct lease_barrier){});
}

static void remove_name(const char *name)
{
    change(MAKER, name, (struct lease_barrier){.removes = true});
}

static bool has_returned(void)
{
    return leases_settled(&w.table, &w.requests->ticket, w.now_ns);
}

/* Returns the number of notices. */
static unsigned acknowledge_all(void)
{
    unsigned count = 0;
    for (uint64_t s = 1; s <= MOUNTS; s++) {
        struct lease_holder *h = leases_holder(&w.table, s);
        count += h->queued;
        h->queue.n = h->queued = 0;
        leases_acknowledge(&w.table, h, h->notified);
    }
    return count;
}

TEST(a_name_lease_costs_one_notice_and_discloses_no_other_name)
{
    begin_job();
    show(1, "log", NAME_FOUND);
    remove_name("secret");
    ck_assert(has_returned());
    for (int i = 0; i < 3; i++) {
        remove_name("log");
        ck_assert(!has_returned());
    }
    ck_assert_uint_eq(acknowledge_all(), 1);
    ck_assert(has_returned());
    remove_name("log");
    ck_assert(has_returned());
    end_job();
}

TEST(removals_in_a_shared_hot_directory_cost_few_notices_and_wait_once)
{
    ck_ok(bounds_lower("meta_hot_notices=100"));
    begin_job();
    for (uint64_t s = 1; s <= MOUNTS; s++)
        leases_grant(&w.table, &(struct lease_barrier){}, s, lease_on_names(JOB), w.now_ns);
    create_name("first");
    acknowledge_all();
    for (uint64_t s = 1; s <= MOUNTS; s++) {
        create_name("temporary");
        show(s, "temporary", NAME_CREATED);
        remove_name("temporary");
        ck_assert_uint_eq(acknowledge_all(), 1);
        ck_assert(has_returned());
    }
    remove_name("a");
    ck_assert_uint_eq(acknowledge_all(), MOUNTS);
    ck_assert(has_returned());
    remove_name("b");
    ck_assert_uint_eq(acknowledge_all(), 0);
    pass_seconds(3);
    ck_assert(!has_returned());
    pass_seconds(1);
    ck_assert(has_returned());
    remove_name("c");
    ck_assert(has_returned());
    end_job();
}

TEST(a_removal_waits_for_read_only_names_without_a_lease_if_their_attachment_has_changed)
{
    ck_ok(bounds_lower("meta_name_lease_bytes=1024"));
    begin_job();
    char name[] = "a";
    while (show(1, name, NAME_IN_BULK))
        name[0]++;
    remove_name("other");
    ck_assert(has_returned());
    struct lease_change update = {
        .notice = {.kind = NOTICE_ALL, .attachment = 1}, .barrier = &w.requests->ticket, .now_ns = w.now_ns};
    leases_changed(&w.table, &update, 0);
    remove_name(name);
    acknowledge_all();
    ck_assert(!has_returned());
    pass_seconds(4);
    ck_assert(has_returned());
    end_job();
}

TEST(listings_leave_space_for_the_names_of_paths)
{
    ck_ok(bounds_lower("meta_name_lease_bytes=1024"));
    begin_job();
    char name[] = "a";
    for (enum name_use use = NAME_IN_BULK; use <= NAME_FOUND; use++) {
        ck_assert(show(1, name, use));
        while (show(1, name, use))
            name[0]++;
    }
    ck_assert_uint_le(w.table.names.bytes, 1024);
    ck_assert(show(1, name, NAME_MOVED));
    pass_seconds(4);
    ck_assert(show(1, "later", NAME_FOUND));
    end_job();
}

TEST(after_a_failover_only_removals_of_older_names_wait_for_other_kernels)
{
    const struct lease_barrier older = {.removes = true, .removes_inherited = true};
    begin_job();
    leases_reset(&w.table, w.now_ns);
    leases_inherit(&w.table, 1, 0);
    renew_all();
    leases_came_back(&w.table, 1);
    leases_untracked(&w.table, leases_holder(&w.table, 1), 900, w.now_ns);
    acknowledge_all();
    create_name("new");
    ck_assert(has_returned());
    show(1, "new", NAME_FOUND);
    remove_name("new");
    acknowledge_all();
    ck_assert(has_returned());
    change(1, "own", older);
    ck_assert(has_returned());
    change(MAKER, "old", older);
    ck_assert(!has_returned());
    pass_seconds(1);
    ck_assert(has_returned());
    end_job();
}

TEST(after_a_reconnection_a_removal_waits_only_if_a_notice_was_lost)
{
    for (int is_lost = 0; is_lost < 2; is_lost++) {
        begin_job();
        show(1, "log", NAME_FOUND);
        if (is_lost)
            remove_name("log");
        leases_holder(&w.table, 1)->line = NULL;
        renew_all();
        leases_untracked(&w.table, leases_holder(&w.table, 1), 900, w.now_ns);
        if (!is_lost)
            remove_name("log");
        acknowledge_all();
        ck_assert(has_returned() == !is_lost);
        pass_seconds(1);
        ck_assert(has_returned());
        end_job();
    }
}
