/* SPDX-License-Identifier: Apache-2.0 */
/* The worker's map of the other workers and its connections to them. Slow and failed peers are avoided for a while. */
#include "worker/fill/fill_peers.h"

#include "base/data/backoff.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/data/link_table.h"
#include "base/log.h"
#include "io/loop_group.h"
#include "place/place.h"
#include "wire/data_flags.h"
#include "wire/worker_map.h"

#define MAP_MS 2000
/* A peer is avoided only if its call took this long to fail; a quicker failure costs little. */
#define IN_VAIN_MS      900
#define LEFT_OUT_MS     5000ull
#define LEFT_OUT_MAX_MS 320000ull
#define ORDER_MAX       16

/* A read from a peer counts as slow after this time, plus SLOW_COPY_BYTE_NS for each byte. */
#define SLOW_COPY_MS      100
#define SLOW_COPY_BYTE_NS 250
#define SLOW_FOR_MS       5000
#define DOUBT_MS          10000

struct fill_peer {
    struct link link; /* link in the table of peers by id */
    struct list of_all;
    struct fill_peers *all;
    char *address;
    bool sick, leaving;
    bool in, up, is_listed; /* is_listed: the newest map has the peer */
    uint32_t weight;
    struct peer_link *links[LOOP_GROUP_MAX + 1]; /* one connection for each loop */
    uint32_t failures;                           /* consecutive failures */
    uint32_t calls;                              /* calls in flight */
    uint64_t left_out_until_ns, slow_until_ns;
};

struct fill_peers {
    struct loop *loop;
    const struct worker_core *core;
    struct worker_master *master;
    struct link_table by_id;
    struct list peers; /* all peers that were ever in the map */
    struct place_member *members[PEERS_HOLDING + 1];
    unsigned member_count;
    uint64_t doubted_until_ns[64]; /* until when a store counts as failing; attachments may share a slot */
    uint64_t map_version;
    char digests[WORKER_MAP_DIGEST_BYTES];
    bool has_digests;
    struct worker_call map_call;
    struct list waits;
    bool requesting, stopping;
    unsigned closing;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

static struct fill_peer *find(const struct fill_peers *p, uint64_t worker)
{
    struct link *l = link_table_find(&p->by_id, worker);
    return l ? container_of(l, struct fill_peer, link) : NULL;
}

static bool is_responsive(const struct fill_peer *peer)
{
    return peer && peer->up && loop_now(peer->all->loop) >= peer->left_out_until_ns;
}

/* ---- connections ---- */

static void stopped_when_quiet(struct fill_peers *p)
{
    if (!p->stopped || p->closing || p->requesting)
        return;
    void (*stopped)(void *) = take(p->stopped);
    stopped(p->stopped_arg);
}

static void closed(void *arg)
{
    struct fill_peers *p = arg;
    p->closing--;
    stopped_when_quiet(p);
}

static void disconnect(struct fill_peer *peer)
{
    for (size_t i = 0; i < array_size(peer->links); i++)
        if (peer->links[i]) {
            peer->all->closing++;
            peer_link_close(take(peer->links[i]), closed, peer->all);
        }
}

static void leave_out(struct fill_peer *peer, int error)
{
    uint64_t ms = backoff_pause(LEFT_OUT_MS, peer->failures++, LEFT_OUT_MAX_MS);
    peer->left_out_until_ns = clock_ns() + ms * NS_PER_MS;
    log_warn(error, "worker %016llx at %s does not answer: it is not asked for cached data for %llu s",
             (unsigned long long)peer->link.key, peer->address, (unsigned long long)ms / 1000);
}

static void note_outcome(const struct peer_call *call, int result)
{
    struct worker_outcomes *o = call->peer->all->core->outcomes;
    const struct msg_block_read *read = call->type == MSG_block_read ? call->message : NULL;
    if (result == -CV_UNREACHABLE || result == -CV_CLOSED)
        worker_outcomes_no_peer(o, call->peer->link.key, result);
    if (!read || !(read->flags & BLOCK_NO_FILL) || (result != 0 && result != -CV_DEADLINE))
        return;
    const uint64_t now_ns = clock_ns(), took_ns = now_ns - call->sent_ns;
    worker_outcomes_copied(o, call->peer->link.key, read->length, took_ns);
    if (took_ns >= SLOW_COPY_MS * NS_PER_MS + (uint64_t)read->length * SLOW_COPY_BYTE_NS)
        call->peer->slow_until_ns = now_ns + SLOW_FOR_MS * NS_PER_MS;
}

static void call_done(struct peer_call *call, int result, const struct rpc_frame *f)
{
    struct fill_peer *peer = call->peer;
    bool failed = result == -CV_UNREACHABLE || result == -CV_CLOSED || (result == -CV_DEADLINE && call->prompt);
    loop_group_release(peer->all->loop, call->loop_index);
    peer->calls--;
    note_outcome(call, result);
    if (result == 0)
        peer->failures = 0;
    else if (failed && is_responsive(peer) && clock_ns() > call->sent_ns + IN_VAIN_MS * NS_PER_MS)
        leave_out(peer, result);
    call->done(call, result, f);
}

int fill_peers_call(struct fill_peers *p, uint64_t worker, struct peer_call *call, uint16_t type, const void *message,
                    uint64_t deadline_ns)
{
    struct fill_peer *peer = find(p, worker);
    assert_on_loop(p->loop);
    if (!is_responsive(peer))
        return -CV_NO_WORKER;
    const struct loop_choice choice = call->receive ? loop_group_take(p->loop) : (struct loop_choice){p->loop};
    struct peer_link **link = &peer->links[choice.index];
    if (!*link && !(*link = peer_link_new(p->core, choice.loop, worker, peer->address))) {
        loop_group_release(p->loop, choice.index);
        return -CV_NO_WORKER;
    }
    call->ended = call_done;
    call->peer = peer;
    call->message = message;
    call->type = type;
    call->loop_index = choice.index;
    call->sent_ns = clock_ns();
    call->deadline_ns = deadline_ns;
    peer->calls++;
    peer_link_call(*link, call);
    return 0;
}

/* ---- the map ---- */

static int take_worker(struct fill_peers *p, const struct rec_worker *w)
{
    struct fill_peer *peer = find(p, w->worker);
    if (!peer) {
        peer = calloc(1, sizeof(*peer));
        if (!peer)
            return -ENOMEM;
        peer->all = p;
        link_table_add(&p->by_id, &peer->link, w->worker);
        list_push_back(&p->peers, &peer->of_all);
    }
    if (!peer->address || !text_equal(text_of(peer->address), w->address)) {
        char *address = strndup(w->address.n ? w->address.p : "", w->address.n);
        if (!address)
            return -ENOMEM;
        disconnect(peer);
        free(peer->address);
        peer->address = address;
        peer->left_out_until_ns = 0;
    }
    peer->in = w->in;
    peer->is_listed = true;
    peer->up = w->up;
    peer->sick = w->avoid & WORKER_AVOID_SICK;
    peer->leaving = !w->in || w->avoid & WORKER_AVOID_LEAVING;
    peer->weight = w->weight;
    return 0;
}

double fill_peers_own_fraction(const struct fill_peers *p)
{
    uint64_t own = 0, all = 0;
    for (unsigned i = 0; i < p->member_count; i++) {
        const struct place_member *m = &p->members[PEERS_OWNING][i];
        all += m->in ? m->weight : 0;
        own += m->in && m->worker == p->core->worker ? m->weight : 0;
    }
    return own ? (double)own / (double)all : 0;
}

static int take_map(struct fill_peers *p, const struct msg_workers_response *a)
{
    int r = 0;
    for (unsigned kind = 0; kind < array_size(p->members); kind++) {
        struct place_member *members =
            reallocarray(p->members[kind], 1ul + a->workers.count + p->member_count, sizeof(*members));
        if (!members)
            return -ENOMEM;
        p->members[kind] = members;
    }
    const unsigned capacity = a->workers.count + p->member_count;
    p->member_count = 0;
    list_for_each (e, &p->peers) {
        struct fill_peer *peer = list_entry(e, struct fill_peer, of_all);
        peer->is_listed &= a->omitted >> worker_map_part(peer->link.key) & 1;
        peer->up &= peer->is_listed;
    }
    rec_for_each (worker, w, &a->workers)
        r = r ?: take_worker(p, &w);
    list_for_each (e, &p->peers) {
        struct fill_peer *peer = list_entry(e, struct fill_peer, of_all);
        if (peer->up && p->member_count < capacity) {
            p->members[PEERS_OWNING][p->member_count] =
                (struct place_member){peer->link.key, peer->weight, .in = peer->in};
            p->members[PEERS_HOLDING][p->member_count++] =
                (struct place_member){peer->link.key, peer->weight, .in = true};
        } else {
            peer->left_out_until_ns = peer->failures = 0;
            disconnect(peer);
        }
    }
    p->has_digests = r == 0 && a->digests.n == sizeof(p->digests);
    if (p->has_digests)
        memcpy(p->digests, a->digests.p, a->digests.n);
    return r;
}

/* Applies the leader's map of workers. After a failure, the next heartbeat repeats the request. */
static void on_map_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct fill_peers *p = container_of(call, struct fill_peers, map_call);
    struct msg_workers_response a;
    p->requesting = false;
    if (result == 0 && !p->stopping && msg_workers_response_decode(f->body, f->header.body_len, &a) == 0 &&
        take_map(p, &a) == 0)
        p->map_version = a.map_version;
    for (struct list *e; (e = list_pop_front(&p->waits));) {
        struct peers_wait *w = list_entry(e, struct peers_wait, link);
        w->done(w);
    }
    stopped_when_quiet(p);
}

void fill_peers_note_version(struct fill_peers *p, uint64_t map_version)
{
    if (p->requesting || p->stopping || map_version == p->map_version)
        return;
    const struct msg_workers m = {.digests = {p->digests, p->has_digests ? sizeof(p->digests) : 0}};
    p->requesting = true;
    p->map_call = (struct worker_call){.done = on_map_response, .patient = true};
    worker_master_call(p->master, &p->map_call, MSG_workers, msg_workers_desc(), &m, clock_ns() + MAP_MS * NS_PER_MS);
}

bool fill_peers_wait(struct fill_peers *p, struct peers_wait *w)
{
    bool waits = p->requesting && !p->member_count;
    if (waits)
        list_push_back(&p->waits, &w->link);
    return waits;
}

/* Returns whether a block's owner is avoided as slow. An owner that only we have found slow still gets one call at a
 * time. So we learn when it is fast again, and until then our reports tell the leader that it is slow. */
static bool is_shunned(const struct fill_peer *owner)
{
    return owner && !owner->leaving && (owner->sick || (owner->calls && clock_ns() < owner->slow_until_ns));
}

/* With PEERS_HOLDING, no other worker is returned while the block's owner is avoided as slow. Few others have its
 * blocks, so querying them would only delay the fetch. */
unsigned fill_peers_order(const struct fill_peers *p, uint64_t inode, uint32_t index, enum peers_kind kind,
                          unsigned max, uint64_t *ret)
{
    uint64_t order[ORDER_MAX];
    const struct place_member *members = p->members[kind == PEERS_ALL ? PEERS_HOLDING : kind];
    unsigned count = place_order(members, p->member_count, inode, index, ORDER_MAX, order), n = 0;
    const bool may_query =
        kind != PEERS_HOLDING || !count || order[0] == p->core->worker || !is_shunned(find(p, order[0]));
    for (unsigned i = 0; i < count && n < max; i++)
        if (order[i] == p->core->worker ||
            (may_query && is_responsive(find(p, order[i])) && (kind == PEERS_ALL || !find(p, order[i])->sick)))
            ret[n++] = order[i];
    return n;
}

bool fill_peers_are_skipped(const struct fill_peers *p, const struct rec_block *b)
{
    uint64_t order[BLOCK_PEERS_QUERIED + 1];
    if (b->epoch || clock_ns() < p->doubted_until_ns[b->attachment % array_size(p->doubted_until_ns)])
        return false;
    const unsigned n = fill_peers_order(p, b->inode, b->index, PEERS_ALL, array_size(order), order);
    for (unsigned i = 0; i < n; i++)
        if (order[i] != p->core->worker && (find(p, order[i])->sick || (!i && is_shunned(find(p, order[i])))))
            return true;
    return false;
}

void fill_peers_doubt_store(struct fill_peers *p, uint32_t attachment)
{
    p->doubted_until_ns[attachment % array_size(p->doubted_until_ns)] = clock_ns() + DOUBT_MS * NS_PER_MS;
}

uint64_t fill_peers_at(const struct fill_peers *p, unsigned place)
{
    return place < p->member_count ? p->members[PEERS_HOLDING][place].worker : 0;
}

unsigned fill_peers_count(const struct fill_peers *p)
{
    return max(p->member_count, 1u);
}

bool fill_peers_are_up(const struct fill_peers *p)
{
    list_for_each (e, &p->peers) {
        const struct fill_peer *peer = list_entry(e, struct fill_peer, of_all);
        if (peer->is_listed && peer->in && !peer->up)
            return false;
    }
    return true;
}

/* ---- lifetime ---- */

int fill_peers_new(struct loop *loop, const struct worker_core *core, struct worker_master *master,
                   struct fill_peers **ret)
{
    struct fill_peers *p = calloc(1, sizeof(*p));
    if (!p || link_table_init(&p->by_id) < 0) {
        free(p);
        return -ENOMEM;
    }
    p->loop = loop;
    p->core = core;
    p->master = master;
    list_init(&p->peers);
    list_init(&p->waits);
    *ret = p;
    return 0;
}

void fill_peers_stop(struct fill_peers *p, void (*stopped)(void *arg), void *arg)
{
    p->stopping = true;
    list_for_each (e, &p->peers)
        list_entry(e, struct fill_peer, of_all)->up = false;
    list_for_each (e, &p->peers)
        disconnect(list_entry(e, struct fill_peer, of_all));
    p->stopped = stopped;
    p->stopped_arg = arg;
    stopped_when_quiet(p);
}

struct fill_peers *fill_peers_free(struct fill_peers *p)
{
    if (!p)
        return NULL;
    for (struct list *e; (e = list_pop_front(&p->peers));) {
        struct fill_peer *peer = list_entry(e, struct fill_peer, of_all);
        free(peer->address);
        free(peer);
    }
    for (unsigned kind = 0; kind < array_size(p->members); kind++)
        free(p->members[kind]);
    link_table_fini(&p->by_id);
    free(p);
    return NULL;
}
