/* SPDX-License-Identifier: Apache-2.0 */
/* Requests of cv-fuse that wait: their slots and memory, interrupts, and stopping. */
#include "tests/unit/unit.h"

#include <grp.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include "tests/unit/fuse/cvfs_rig.h"

TEST(callers_are_held_back_when_all_slots_are_taken)
{
    fake.response = NULL;
    start_rig();
    enum { ASKED = 20 };
    for (int i = 0; i < ASKED; i++)
        ask(FUSE_STATFS, 1, NULL, 0, NULL, 0);
    for (int i = 0; i < ASKED; i++) {
        struct curvine_request *q = fake_next();
        ck_assert_uint_le(fake.count, options.requests_max);
        fake_end(q, -EIO);
        next_reply();
        ck_assert_int_eq(reply.head.error, -EIO);
    }
    stop_rig();
}

static bool grants_locks_of_a_changed_file(struct curvine_request *q)
{
    if (q->op != CURVINE_LOCK)
        return knows_file(q);
    q->result = 0;
    q->created = 1;
    return true;
}

/* The relay does not answer, as when the kernel waits for a page that an unread READ holds. */
TEST(locks_that_wait_for_dropped_pages_leave_their_slots)
{
    const unsigned locks = 2 * options.requests_max;
    int relay[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, relay), 0);
    fake.response = grants_locks_of_a_changed_file;
    start_rig();
    rig.fs->config.relay_fds[rig.fs->notify.queues[LISTEN_PAGES].threads - rig.fs->notify.threads] = relay[0];
    const struct fuse_lk_in in = {.fh = open_file(O_RDWR), .lk = {.type = F_RDLCK}};
    for (unsigned i = 0; i < locks; i++)
        ask(FUSE_SETLK, 1234, &in, sizeof(in), NULL, 0);
    ask(FUSE_LOOKUP, 1, "f", 2, NULL, 0);
    ck_assert_uint_eq(next_reply(), sizeof(struct fuse_entry_out));
    ck_assert(quiet());
    close(relay[1]);
    for (unsigned i = 0; i < locks; i++) {
        ck_assert_uint_eq(next_reply(), 0);
        ck_assert_int_eq(reply.head.error, 0);
    }
    stop_rig();
    close(relay[0]);
}

static bool keeps_writes_waiting(struct curvine_request *q)
{
    return q->op != CURVINE_WRITE && knows_file(q);
}

static bool reads_beside_waiting_writes(struct curvine_request *q)
{
    q->result = q->op == CURVINE_READ ? (int)q->length : 0;
    return q->op == CURVINE_READ || keeps_writes_waiting(q);
}

TEST(a_read_of_pages_waits_for_a_write_to_them)
{
    fake.response = reads_beside_waiting_writes;
    start_rig();
    const struct fuse_write_in w = {.fh = open_file(O_RDWR), .offset = 10, .size = 3};
    ask(FUSE_WRITE, 1234, &w, sizeof(w), "new", 3);
    struct curvine_request *write = fake_next();
    const struct fuse_read_in same = {.fh = w.fh, .size = 4096}, other = {.fh = w.fh, .offset = 4096, .size = 8192};
    ask(FUSE_READ, 1234, &same, sizeof(same), NULL, 0);
    ask(FUSE_READ, 1234, &other, sizeof(other), NULL, 0);
    ck_assert_uint_eq(next_reply(), other.size);
    ck_assert(quiet());
    fake_end(write, 3);
    size_t bytes = next_reply();
    ck_assert_uint_eq(bytes + next_reply(), same.size + sizeof(struct fuse_write_out));
    stop_rig();
}

static uint64_t slots_memory(void)
{
    const struct cvfs_channel *c = &rig.fs->channel;
    uint64_t page = (uint64_t)getpagesize(), bytes = 0;
    for (uint32_t i = 0; i < c->request_count; i++)
        for (size_t at = c->head_bytes; at < c->slot_bytes; at += page) {
            unsigned char there;
            ck_assert_int_eq(mincore(c->requests[i].slot + at, page, &there), 0);
            bytes += there & 1 ? page : 0;
        }
    return bytes;
}

TEST(stuck_writes_take_no_more_than_their_budget_and_hold_up_others_only_then)
{
    static uint8_t data[65536];
    options.requests_max = 64;
    options.memory_bytes = 2 << 20;
    fake.response = keeps_writes_waiting;
    start_rig();
    const struct cvfs_channel *c = &rig.fs->channel;
    const uint64_t budget = cvfs_budget(&options).request_bytes, fit = budget / (c->slot_bytes - c->head_bytes);
    const struct fuse_write_in in = {.fh = open_file(O_RDWR), .size = sizeof(data)};
    for (unsigned sent = 0; sent < fit; sent++) {
        ask(FUSE_LOOKUP, 1, "f", 2, NULL, 0);
        ck_assert_uint_eq(next_reply(), sizeof(struct fuse_entry_out));
        ask(FUSE_WRITE, 1234, &in, sizeof(in), data, sizeof(data));
        for (uint64_t until = unit_deadline_ns(10); fake.count <= sent; usleep(1000))
            ck_assert_uint_lt(clock_ns(), until);
    }
    ask(FUSE_WRITE, 1234, &in, sizeof(in), data, sizeof(data));
    ck_assert(quiet());
    ck_assert_uint_eq(fake.count, fit);
    ck_assert_uint_le(slots_memory(), budget);
    for (unsigned ended = 0; ended <= fit; ended++) {
        fake_end(fake_next(), sizeof(data));
        ck_assert_uint_eq(next_reply(), sizeof(struct fuse_write_out));
    }
    cvfs_channel_stop(rig.fs);
    ck_assert_uint_le(slots_memory(), budget / 6);
    stop_rig();
}

/* Two threads read: the interrupt may be dispatched before the request that it is about. The kernel does not ask
 * again. */
TEST(an_interrupt_that_overtakes_its_request_ends_it)
{
    start_rig();
    caller_is_unseen = true;
    struct fuse_interrupt_in in = {.unique = last_unique + 4};
    ask(FUSE_INTERRUPT, 0, &in, sizeof(in), NULL, 0);
    ck_assert(quiet());
    ck_assert_uint_eq(ask(FUSE_STATFS, 1, NULL, 0, NULL, 0), in.unique);
    next_reply();
    ck_assert_uint_eq(reply.head.unique, in.unique);
    ck_assert_int_eq(reply.head.error, -EINTR);
    ask(FUSE_STATFS, 1, NULL, 0, NULL, 0); /* others are not meant */
    fake_end(fake_next(), -EIO);
    next_reply();
    ck_assert_int_eq(reply.head.error, -EIO);
    stop_rig();
}

TEST(an_interrupted_request_is_cancelled_when_it_does_not_end_soon)
{
    start_rig();
    const struct fuse_interrupt_in harmless = {.unique =
                                                   ask(FUSE_STATFS, 1, NULL, 0, NULL, 0)}; /* no signal is pending */
    struct curvine_request *goes_on = fake_next();
    ask(FUSE_INTERRUPT, 0, &harmless, sizeof(harmless), NULL, 0);
    caller_is_unseen = true;
    struct fuse_interrupt_in in = {.unique = ask(FUSE_STATFS, 1, NULL, 0, NULL, 0)};
    fake_next();
    uint64_t since = clock_ms();
    ask(FUSE_INTERRUPT, 0, &in, sizeof(in), NULL, 0);
    next_reply();
    ck_assert_uint_eq(reply.head.unique, in.unique);
    ck_assert_int_eq(reply.head.error, -EINTR);
    ck_assert_uint_ge(clock_ms() - since, 900); /* a signal that changes nothing has not ended it */
    ck_assert_uint_eq(fake.cancelled, 1);
    fake_end(goes_on, -EIO);
    next_reply();
    ck_assert_uint_eq(reply.head.unique, harmless.unique);
    ck_assert_int_eq(reply.head.error, -EIO);
    stop_rig();
}

TEST(a_cancellation_that_comes_between_two_steps_is_repeated)
{
    start_rig();
    caller_is_unseen = true;
    fake.misses_cancel = true;
    const struct fuse_interrupt_in in = {.unique = ask(FUSE_STATFS, 1, NULL, 0, NULL, 0)};
    fake_next();
    ask(FUSE_INTERRUPT, 0, &in, sizeof(in), NULL, 0);
    next_reply();
    ck_assert_int_eq(reply.head.error, -EINTR);
    stop_rig();
}

/* Interrupts a request of a process that lives, and later one of this process. Is the later one ended first? */
static bool overtakes(pid_t pid)
{
    static uint64_t unique = 424242;
    caller_is_unseen = true;
    struct fuse_interrupt_in living = {.unique = ask(FUSE_STATFS, 1, NULL, 0, NULL, 0)}, gone = {.unique = unique += 2};
    fake_next();
    struct fuse_in_header head = {
        .len = sizeof(head), .opcode = FUSE_STATFS, .unique = gone.unique, .nodeid = 1, .pid = (uint32_t)pid};
    send_raw(&head, sizeof(head));
    fake_next();
    ask(FUSE_INTERRUPT, 0, &living, sizeof(living), NULL, 0);
    usleep(200000); /* a head start of several looks of the thread that cancels */
    ask(FUSE_INTERRUPT, 0, &gone, sizeof(gone), NULL, 0);
    next_reply();
    bool first = reply.head.unique == gone.unique;
    ck_assert_int_eq(reply.head.error, -EINTR);
    next_reply();
    ck_assert_uint_eq(reply.head.unique, first ? living.unique : gone.unique);
    ck_assert_int_eq(reply.head.error, -EINTR);
    return first;
}

/* SIGKILL stays pending until the process is reaped. In its status, the groups come before the signals. Only root gets
 * them. */
TEST(a_request_of_a_killed_process_with_many_groups_ends_at_once)
{
    static gid_t groups[4000];
    for (gid_t i = 0; i < array_size(groups); i++)
        groups[i] = 10000 + i;
    start_rig();
    pid_t pid = fork();
    if (pid == 0) {
        (void)setgroups(array_size(groups), groups);
        kill(getpid(), SIGKILL);
    }
    ck_assert_int_eq(waitid(P_PID, (id_t)pid, &(siginfo_t){}, WEXITED | WNOWAIT), 0);
    until(overtakes(pid));
    waitpid(pid, NULL, 0);
    stop_rig();
}

TEST(a_request_of_a_process_that_is_gone_ends_at_once)
{
    start_rig();
    pid_t pid = fork();
    if (pid == 0)
        _exit(0);
    waitpid(pid, NULL, 0);
    until(overtakes(pid));
    stop_rig();
}

static _Atomic int releases;

static bool counts_releases(struct curvine_request *q)
{
    if (q->op == CURVINE_RELEASE)
        atomic_fetch_add(&releases, 1);
    return knows_file(q);
}

TEST(stopping_cancels_what_hangs_and_releases_what_is_open)
{
    fake.response = counts_releases;
    start_rig();
    open_file(O_RDWR);
    open_file(O_RDONLY);
    fake.response = NULL;
    ask(FUSE_STATFS, 1, NULL, 0, NULL, 0);
    fake_next();
    fake.response = counts_releases;
    stop_rig();
    ck_assert_uint_eq(fake.cancelled, 1);
    ck_assert_int_eq(releases, 2);
    ck_assert_int_eq(rig.ended, 1);
}
