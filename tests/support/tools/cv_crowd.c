/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Simulates many mounts, or many workers, with the real protocol. Each finds the leader by itself, over connections of
 * its own.
 *
 *      cv-crowd [-w] [-f FIRST] MASTERS COUNT [idle|mute]
 *
 * A mount opens a session and renews it every second, with the report of a busy mount: 12 operations and 16 hot inodes
 * (idle:
 * without those; mute: without a report). Mount N is the host "crowd-N" and reads N MiB a second; FIRST is the lowest
 * N. It checks in, and tells a new leader its open file. On SIGUSR1 each gets the map of workers, and opens the files
 * /dataset/0 to 9 one after the other; it keeps the last.
 * With -w they are workers, which register and send heartbeats. Each has blocks without end, and checks them at the
 * pace of a real worker. Each also checks the session of one local client, lists the jobs and attachments, and polls
 * for uploads, of which it takes none. With $CURVINE_KEY_FILE, all use that key. tests/stress/growth checks that they
 * send all that real ones send.
 *
 * It prints "ready" when all have been served, "opened" after the dataset, and "back" when a new leader has served all.
 */
#include <err.h>
#include <fcntl.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include "auth/auth_ring.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "report/heat.h"
#include "report/reporter.h"
#include "rpc/rpc_leader_call.h"
#include "wire/lease.h"
#include "wire/meta_flags.h"
#include "wire/sweep.h"
#include "wire/worker_map.h"

#define HOT_INODES     16
#define INODES         100000
#define DATASET_FILES  10
#define BUSY_MS        100
#define LOOK_MS        10
#define SESSIONS_EVERY 4 /* heartbeats */
#define POLLS_MAX      8 /* writable attachments */

struct poll {
    struct rpc_call call;
    uint32_t attachment; /* 0: none */
    uint64_t responded_ns;
    struct member *member;
};

/* Beside its polls, it has one call in flight. next_step() chooses that call. */
struct member {
    struct rpc_leader *leader;
    struct rpc_call call;
    struct loop_timer timer;
    uint16_t requested;
    bool served;  /* by the leader that it knows */
    bool greeted; /* that one has had its renewal or registration */
    bool mapped, map_stale;
    uint64_t session, due_ns, check_in_ns, map_version, dropped;
    uint64_t dataset, next_inode, inode, handle;
    unsigned files_left;
    uint32_t beats, pages, check_us; /* pages: granted, and not checked yet */
    uint64_t sent_ns;
    bool sessions_due, jobs_due, attachments_stale, audited, knows_root;
    uint64_t attachments_version;
    struct poll polls[POLLS_MAX];
    uint8_t digests[WORKER_MAP_DIGEST_BYTES];
};

static struct loop *loop;
static struct member *members;
static unsigned count, first = 1, served, opening;
static bool mute, idle, are_workers;
static volatile sig_atomic_t dataset_wanted;
static struct prng prng;

static unsigned number_of(const struct member *m)
{
    return first + (unsigned)(m - members);
}

static struct text host_of(const struct member *m)
{
    static char host[32];
    snprintf(host, sizeof(host), "crowd-%s%u", are_workers ? "worker-" : "", number_of(m));
    return text_of(host);
}

static void set_served(struct member *m, bool is)
{
    static bool ready;
    if (m->served == is)
        return;
    m->served = is;
    served += is ? 1 : -1u;
    if (served == count)
        dprintf(STDOUT_FILENO, "%s\n", ready ? "back" : "ready");
    ready |= served == count;
}

/* ---- reports ---- */

static void add_op(struct rows *w, const char *layer, const char *name, struct times *all)
{
    struct times t = {};
    uint32_t lowest = histogram_bucket(10 * NS_PER_US) + prng_below(&prng, 8);
    for (uint32_t i = lowest; i < lowest + 12; i++) {
        t.buckets[i] = prng_below(&prng, 200);
        t.count += t.buckets[i];
        t.spent_ns += t.buckets[i] * histogram_bound(i);
    }
    rows_add(w, ROW_OP);
    rows_text(w, F_layer, text_of(layer));
    rows_text(w, F_name, text_of(name));
    times_pack(&t, w);
    times_add(all, &t);
}

static struct text report_of(uint64_t number)
{
    static const char *const ops[] = {"lookup", "getattr", "open", "create", "read", "write", "flush", "release"};
    static const enum field large[] = {F_write, F_fetch, F_network, F_spent, F_memory};
    static struct rows w;
    struct times all = {};
    rows_clear(&w);
    for (size_t i = 0; !idle && i < array_size(ops) * 3 / 2; i++)
        add_op(&w, i < array_size(ops) ? LAYER_MOUNT : LAYER_CALL, ops[i % array_size(ops)], &all);
    for (unsigned i = 0; !idle && i < HOT_INODES; i++)
        heat_pack(&(struct heat){.inode = 1 + (i ? prng_below(&prng, INODES) : 0), .read = number << 16, .meta = 2},
                  &w);
    rows_add(&w, ROW_SELF);
    rows_number(&w, F_span, NS_PER_S);
    rows_text(&w, F_version, TEXT(CV_VERSION));
    rows_number(&w, F_ops, all.count);
    times_describe(&all, &w);
    rows_number(&w, F_read, number << 20);
    for (size_t i = 0; i < array_size(large); i++)
        rows_number(&w, large[i], prng_below(&prng, 1 << 26));
    rows_number(&w, F_meta, all.count / 3);
    rows_number(&w, F_errors, 0);
    rows_number(&w, F_queue, prng_below(&prng, 8));
    rows_text(&w, F_path, TEXT("/data"));
    return rows_bytes(&w);
}

/* ---- asking ---- */

static void on_answer(struct rpc_call *call, int result, const struct rpc_frame *f);

static void ask(struct member *m, uint16_t type, const void *message)
{
    m->requested = type;
    m->sent_ns = clock_ns();
    m->call.done = on_answer;
    rpc_client_call(rpc_leader_client(m->leader), &m->call, type, message_desc(type), message, UINT64_MAX);
}

static uint64_t worker_id_of(const struct member *m)
{
    return hash_u64(number_of(m)) | 1;
}

static void check_blocks(struct member *m)
{
    struct buf blocks cleanup(buf_fini) = {};
    for (unsigned i = 0; i < SWEEP_PAGE_BLOCKS; i++)
        (void)rec_held_block_append(&blocks, &(struct rec_held_block){.inode = 1 + prng_below(&prng, INODES)});
    ask(m, MSG_blocks_check, &(struct msg_blocks_check){worker_id_of(m), wire_list_of(&blocks, SWEEP_PAGE_BLOCKS)});
}

static void poll_uploads(struct poll *p);

/* After an error, the next heartbeat polls again. */
static void on_poll(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct poll *p = container_of(call, struct poll, call);
    struct msg_writeback_take_response a;
    if (result < 0 || msg_writeback_take_response_decode(f->body, f->header.body_len, &a) < 0)
        return;
    p->responded_ns = a.time_ns;
    poll_uploads(p);
}

static void poll_uploads(struct poll *p)
{
    struct rpc_client *leader = p->attachment ? rpc_leader_client(p->member->leader) : NULL;
    if (!leader || rpc_call_busy(&p->call))
        return;
    const struct msg_writeback_take m = {worker_id_of(p->member), p->attachment, .responded_ns = p->responded_ns};
    p->call.done = on_poll;
    rpc_client_call(leader, &p->call, MSG_writeback_take, msg_writeback_take_desc(), &m, UINT64_MAX);
}

static void take_attachments(struct member *m, const struct msg_worker_attachments_response *a)
{
    struct poll *p = m->polls;
    m->attachments_version = a->attachments_version;
    m->attachments_stale = false;
    rec_for_each (attachment, one, &a->attachments)
        if (one.flags & ATTACHMENT_WRITEBACK && p < m->polls + POLLS_MAX) {
            p->member = m;
            p++->attachment = one.attachment;
        }
}

static void worker_step(struct member *m)
{
    static struct buf dirs;
    char address[32];
    const uint64_t id = worker_id_of(m);
    if (!dirs.n)
        (void)rec_worker_dir_append(&dirs, &(struct rec_worker_dir){.path = TEXT("/cache"), .capacity = 1ull << 40});
    if (m->greeted)
        return ask(m, MSG_worker_heartbeat,
                   &(struct msg_worker_heartbeat){.worker = id,
                                                  .dirs = wire_list_of(&dirs, 1),
                                                  .dropped = m->dropped,
                                                  .checked = 1,
                                                  .wall_ns = clock_wall_ns(),
                                                  .report = report_of(number_of(m)),
                                                  .sweep_request = m->pages ? SWEEP_NONE : SWEEP_ROUTINE,
                                                  .check_us = m->check_us});
    snprintf(address, sizeof(address), "127.1.%u.%u:1", number_of(m) / 250 % 250, number_of(m) % 250 + 1);
    ask(m, MSG_worker_register,
        &(struct msg_worker_register){.worker = id,
                                      .address = text_of(address),
                                      .socket = TEXT("/run/curvine/worker.sock"),
                                      .host = host_of(m),
                                      .boot = TEXT("00000000-0000-0000-0000-000000000000"),
                                      .version = TEXT(CV_VERSION),
                                      .started_ns = 1,
                                      .dirs = wire_list_of(&dirs, 1),
                                      .checked = 1,
                                      .counted = 1});
}

static void reassert(struct member *m)
{
    struct buf held cleanup(buf_fini) = {};
    if (m->handle)
        (void)rec_held_handle_append(&held, &(struct rec_held_handle){m->handle, m->inode, O_RDONLY});
    ask(m, MSG_reassert, &(struct msg_reassert){{.session = m->session}, wire_list_of(&held, m->handle != 0), 1});
}

static void dataset_step(struct member *m)
{
    const struct rec_op_head head = {.session = m->session};
    char name[16];
    snprintf(name, sizeof(name), "%u", DATASET_FILES - m->files_left);
    if (!m->dataset)
        ask(m, MSG_lookup, &(struct msg_lookup){head, 1, TEXT("dataset")});
    else if (m->handle)
        ask(m, MSG_close, &(struct msg_close){head, m->inode, m->handle});
    else if (!m->next_inode)
        ask(m, MSG_lookup, &(struct msg_lookup){head, m->dataset, text_of(name)});
    else
        ask(m, MSG_open, &(struct msg_open){head, m->next_inode, O_RDONLY});
}

static void next_step(struct member *m)
{
    const uint64_t now_ns = clock_ns();
    const bool due = !m->greeted || now_ns >= m->due_ns;
    loop_timer_stop(loop, &m->timer);
    if (!rpc_leader_client(m->leader) || rpc_call_busy(&m->call))
        return;
    if (are_workers && due)
        worker_step(m);
    else if (!are_workers && !m->session)
        ask(m, MSG_session_open,
            &(struct msg_session_open){host_of(m), number_of(m), TEXT("cv-fuse"), TEXT("/mnt/data")});
    else if (due)
        ask(m, MSG_session_renew,
            &(struct msg_session_renew){
                .session = m->session, .listens = LISTENS_LEASES, .report = mute ? TEXT("") : report_of(number_of(m))});
    else if (!m->served)
        reassert(m);
    else if (!are_workers && !m->knows_root)
        ask(m, MSG_getattr, &(struct msg_getattr){{.session = m->session}, 1});
    else if (m->map_stale)
        ask(m, MSG_workers, &(struct msg_workers){.digests = {(char *)m->digests, m->mapped ? sizeof(m->digests) : 0}});
    else if (m->attachments_stale)
        ask(m, MSG_worker_attachments, &(struct msg_worker_attachments){});
    else if (are_workers && !m->audited)
        ask(m, MSG_replica_list, &(struct msg_replica_list){worker_id_of(m)});
    else if (m->jobs_due)
        ask(m, MSG_job_list, &(struct msg_job_list){.active = 1});
    else if (m->pages)
        check_blocks(m);
    else if (m->sessions_due)
        ask(m, MSG_sessions_check, &(struct msg_sessions_check){{(const char *)&m->session, sizeof(m->session)}});
    else if (m->files_left)
        dataset_step(m);
    else if (now_ns >= m->check_in_ns)
        ask(m, MSG_check_in,
            &(struct msg_check_in){{.role = are_workers ? RPC_WORKER : RPC_FUSE,
                                    .host = host_of(m),
                                    .pid = number_of(m),
                                    .version = TEXT(CV_VERSION)}});
    else
        loop_timer_start(loop, &m->timer, m->due_ns);
}

/* ---- answers ---- */

union answer {
    struct msg_session_open_response session;
    struct msg_session_renew_response renew;
    struct msg_reassert_response reassert;
    struct msg_workers_response map;
    struct msg_getattr_response root;
    struct msg_lookup_response lookup;
    struct msg_open_response open;
    struct msg_check_in_response check_in;
    struct msg_worker_register_response registered;
    struct msg_worker_heartbeat_response beat;
    struct msg_blocks_check_response blocks;
    struct msg_sessions_check_response sessions;
    struct msg_worker_attachments_response attachments;
    struct msg_replica_list_response replicas;
    struct msg_job_list_response jobs;
};

static void beat_done(struct member *m)
{
    m->greeted = true;
    while (m->due_ns <= clock_ns())
        m->due_ns += NS_PER_S;
}

static void take_answer(struct member *m, const union answer *a)
{
    switch (m->requested) {
    case MSG_session_open: m->session = a->session.session; break;
    case MSG_session_renew:
        beat_done(m);
        m->map_stale |= m->mapped && a->renew.map_version != m->map_version;
        break;
    case MSG_reassert:
        if (m->handle && (a->reassert.results.n != 4 || memcmp(a->reassert.results.p, "\0\0\0", 4) != 0))
            errx(1, "the new leader does not take an open file");
        set_served(m, true);
        break;
    case MSG_workers:
        m->map_version = a->map.map_version;
        m->mapped = a->map.digests.n == sizeof(m->digests);
        m->map_stale = false;
        if (m->mapped)
            memcpy(m->digests, a->map.digests.p, sizeof(m->digests));
        break;
    case MSG_lookup: *(m->dataset ? &m->next_inode : &m->dataset) = a->lookup.attr.inode; break;
    case MSG_getattr: m->knows_root = true; break;
    case MSG_close: m->handle = 0; break;
    case MSG_open:
        m->handle = a->open.handle;
        m->inode = m->next_inode;
        m->next_inode = 0;
        if (--m->files_left == 0 && --opening == 0)
            dprintf(STDOUT_FILENO, "opened\n");
        break;
    case MSG_check_in: m->check_in_ns = clock_ns() + a->check_in.next_ms * NS_PER_MS; break;
    case MSG_worker_register:
        beat_done(m);
        set_served(m, true);
        break;
    case MSG_blocks_check:
        m->pages--;
        m->check_us = (uint32_t)((clock_ns() - m->sent_ns) / NS_PER_US) + 1;
        break;
    case MSG_sessions_check: m->sessions_due = false; break;
    case MSG_worker_attachments: take_attachments(m, &a->attachments); break;
    case MSG_replica_list: m->audited = true; break;
    case MSG_job_list: m->jobs_due = false; break;
    default:
        beat_done(m);
        m->check_us = 0;
        m->pages += a->beat.paces_sweeps ? a->beat.sweep_pages : 1;
        m->sessions_due = m->beats++ % SESSIONS_EVERY == 0;
        m->map_stale |= !m->mapped || a->beat.map_version != m->map_version;
        m->attachments_stale |= a->beat.attachments_version != m->attachments_version;
        m->jobs_due = true;
        m->greeted = !a->beat.register_again;
        for (struct poll *p = m->polls; p < m->polls + POLLS_MAX; p++)
            poll_uploads(p);
        rec_for_each (worker_drop, d, &a->beat.drops)
            m->dropped = d.sequence;
    }
}

static void on_lost(int error, void *user)
{
    struct member *m = user;
    m->greeted = false;
    m->check_in_ns = 0;
    set_served(m, false);
}

static void on_answer(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct member *m = container_of(call, struct member, call);
    union answer a = {};
    if (result == -CV_BUSY)
        return loop_timer_start(loop, &m->timer, clock_ns() + BUSY_MS * NS_PER_MS);
    if (result == 0 && m->requested != MSG_close)
        result = wire_decode(message_desc(f->header.type), f->body, f->header.body_len, &a);
    if (result == 0) {
        take_answer(m, &a);
    } else if (!rpc_leader_call_missed(result)) {
        errx(1, "%s: %s", message_name(m->requested), cv_error_text(result));
    } else if (rpc_call_client(call) == rpc_leader_client(m->leader)) {
        on_lost(result, m);
        rpc_leader_lost(m->leader, result);
    }
    next_step(m);
}

static void on_found(struct rpc_client *c, void *user)
{
    next_step(user);
}

static void on_told(const struct rpc_frame *f, void *user)
{
    const struct member *m = user;
    struct msg_notices told;
    struct msg_notices_seen seen = {};
    if (f->header.type != MSG_notices || msg_notices_decode(f->body, f->header.body_len, &told) < 0)
        return;
    rec_for_each (notice, n, &told.notices)
        seen.stamp = n.stamp;
    (void)rpc_client_notify(rpc_leader_client(m->leader), MSG_notices_seen, msg_notices_seen_desc(), &seen);
}

/* ---- life ---- */

static void on_time(struct loop_timer *timer)
{
    struct member *m = container_of(timer, struct member, timer);
    rpc_leader_find(m->leader);
    next_step(m);
}

static void want_dataset(int signal)
{
    dataset_wanted = true;
}

static void look_for_signal(struct loop_timer *timer)
{
    if (dataset_wanted && !opening) {
        dataset_wanted = false;
        opening = count;
        for (struct member *m = members; m < members + count; m++) {
            m->files_left = DATASET_FILES;
            m->map_stale |= !m->mapped;
            next_step(m);
        }
    }
    loop_timer_start(loop, timer, clock_ns() + LOOK_MS * NS_PER_MS);
}

static void start_members(char *masters)
{
    char *addresses[RPC_LEADER_MAX];
    unsigned n = 0;
    while (n < RPC_LEADER_MAX && (addresses[n] = strsep(&masters, ",")))
        n++;
    for (unsigned i = 0; i < count; i++) { /* a thousand a second at most, spread as on separate hosts */
        const struct rpc_leader_options o = {
            .self = {.role = are_workers ? RPC_WORKER : RPC_CLIENT, .program = "cv-crowd"},
            .watch = are_workers,
            .found = on_found,
            .lost = on_lost,
            .on_notice = on_told,
            .user = &members[i]};
        if (rpc_leader_new(loop, &o, addresses, n, &members[i].leader, NULL) < 0)
            errx(2, "the masters are HOST:PORT or unix:PATH, separated by commas");
        members[i].due_ns = clock_ns() + NS_PER_S * i / min(count, 1000u);
        loop_timer_init(&members[i].timer, on_time);
        loop_timer_start(loop, &members[i].timer, members[i].due_ns);
    }
}

int main(int argc, char **argv)
{
    struct loop_timer signals;
    struct rlimit files;
    for (int c; (c = getopt(argc, argv, "wf:")) != -1;) {
        if (c == '?')
            return 2;
        are_workers |= c == 'w';
        first = c == 'f' ? (unsigned)strtoul(optarg, NULL, 10) : first;
    }
    if (argc - optind < 2 || !(count = (unsigned)strtoul(argv[optind + 1], NULL, 10)))
        errx(2, "usage: cv-crowd [-w] [-f FIRST] MASTERS COUNT [idle|mute]");
    idle = are_workers || argc - optind > 2;
    mute = argc - optind > 2 && strcmp(argv[optind + 2], "mute") == 0;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0)
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    if (!(members = calloc(count, sizeof(*members))) || loop_new(&(struct loop_options){.name = "crowd"}, &loop) < 0)
        errx(1, "out of memory");
    if (getenv("CURVINE_KEY_FILE") && auth_process_open(&(struct auth_ring_options){}) < 0)
        return 1;
    signal(SIGPIPE, SIG_IGN);
    signal(SIGUSR1, want_dataset);
    start_members(argv[optind]);
    loop_timer_init(&signals, look_for_signal);
    look_for_signal(&signals);
    return loop_run(loop) < 0;
}
