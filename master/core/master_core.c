/* SPDX-License-Identifier: Apache-2.0 */
/* The state that all threads of a master share: the namespace, its database, and the current leader. */
#include "master/core/master_core.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "auth/auth_ring.h"
#include "base/clock.h"
#include "base/error.h"
#include "rocks/rocks_error.h"
#include "rpc/rpc_server.h"
#include "base/log.h"
#include "meta/meta_record.h"
#include "rpc/rpc_incarnation.h"

/* How long clients wait for another master to take over: somewhat longer than the journal takes to find a successor
 * (its LINK_HAND_OVER_MS). */
#define HAND_OVER_NS (5 * NS_PER_S)
#define DOUBT_NS     (500 * NS_PER_MS)

/* Converts a database error for the core. A read that needs the disk becomes "not prepared". A file that cannot be
 * opened because of a limit or a permission does not count as damaged. */
static int base_error(int r)
{
    return r == -EAGAIN ? -CV_NOT_PREPARED : rocks_error_is_refusal(r) ? -CV_BUSY : r;
}

static int base_get(void *context, enum meta_family family, struct text key, bool memory, struct buf *value)
{
    struct master_value v = {};
    int r = memory ? master_store_try(context, family, key, &v) : master_store_get(context, family, key, &v);
    if (r == 0)
        r = buf_append(value, v.text.p, v.text.n);
    master_value_release(&v);
    return base_error(r);
}

static int base_scan(void *context, enum meta_family family, struct text prefix, struct text from, bool memory,
                     bool (*each)(void *arg, struct text key, struct text value), void *arg)
{
    struct master_iter *it cleanup(master_iter_free_p) = NULL;
    int r = master_iter_new(context, family, prefix, memory, &it);
    if (r < 0)
        return r;
    for (bool more = master_iter_seek(it, from); more; more = master_iter_next(it))
        if (!each(arg, master_iter_key(it), master_iter_value(it)))
            break;
    return base_error(master_iter_error(it));
}

int master_core_init(struct master_core *c, const struct meta_options *options, struct master_store *store)
{
    *c = (struct master_core){
        .store = store,
        .base = {.context = store, .get = base_get, .scan = base_scan},
        .clock.lock = PTHREAD_MUTEX_INITIALIZER,
    };
    int r = meta_new(options, &c->base, &c->meta);
    if (r < 0)
        return r;
    pthread_rwlockattr_t a;
    pthread_rwlockattr_init(&a);
    pthread_rwlockattr_setkind_np(&a, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&c->lock, &a);
    pthread_rwlockattr_destroy(&a);
    return master_leases_init(&c->leases, c->meta, options->lease_ms);
}

void master_core_set_leader(struct master_core *c, uint64_t leader, uint64_t term, struct text address)
{
    bool same = c->leader == leader && c->leader_term == term && text_equal(address, text_of(c->leader_address));
    if (same)
        return;
    master_core_write_lock(c);
    c->leader = leader;
    c->leader_term = term;
    snprintf(c->leader_address, sizeof(c->leader_address), TEXT_FMT, TEXT_ARG(address));
    master_core_unlock(c);
}

/* Returns whether the leader lease has expired and the journal does not confirm us. A frozen journal cannot report that
 * another master leads. */
static bool is_in_doubt(const struct master_core *c)
{
    uint64_t requested_ns = c->requested_ns, now = clock_ns();
    return now >= c->lease_until_ns && requested_ns > c->confirmed_ns && now - requested_ns >= DOUBT_NS;
}

void master_core_leader(struct master_core *c, char address[MASTER_ADDRESS_SIZE], struct msg_leader_response *ret)
{
    master_core_read_lock(c);
    memcpy(address, c->leader_address, MASTER_ADDRESS_SIZE);
    *ret = (struct msg_leader_response){.node = c->leader, .term = c->leader_term, .address = text_of(address)};
    master_core_unlock(c);
    ret->serving = master_core_leads(c) && !is_in_doubt(c);
    ret->incarnation = c->incarnation; /* read the incarnation last: it is set before any master leads */
}

bool master_core_note_incarnation(struct master_core *c, uint32_t incarnation)
{
    uint32_t known = c->later;
    if (!rpc_incarnation_is_later(incarnation, c->incarnation))
        return false;
    while (incarnation > known)
        if (atomic_compare_exchange_weak(&c->later, &known, incarnation))
            return true;
    return false;
}

void master_core_note_disk(struct master_core *c, enum master_disk disk, bool low)
{
    const char *whose = disk == MASTER_DISK_OWN ? "this master" : "its journal";
    uint32_t before = c->disks_low, now = low ? before | disk : before & ~(uint32_t)disk;
    if (now == before)
        return;
    c->disks_low = now;
    if (low)
        log_warn(-ENOSPC,
                 "the file system of %s is nearly full: another master leads, if one can; free space on it, or lower "
                 "disk_reserve_bytes",
                 whose);
    else
        log_info("the file system of %s has room again", whose);
}

void master_core_refuse_new(struct master_core *c, bool refuse)
{
    if (c->refuses_new == refuse)
        return;
    master_core_write_lock(c);
    c->refuses_new = refuse;
    meta_set_full(c->meta, refuse);
    master_core_unlock(c);
    if (refuse)
        log_warn(-ENOSPC, "refusing new data, accepting removals: a disk is nearly full, and no other master can lead");
    else
        log_info("accepting new data again");
}

enum access_mode master_core_access(const struct master_core *c)
{
    struct rec_record record;
    bool found = meta_record_find(c->meta, RECORD_ACCESS, TEXT(ACCESS_KEY), &record) && record.value.n;
    return found ? (uint8_t)record.value.p[0] : ACCESS_UNSET;
}

void master_core_adopt_access(const struct master_core *c)
{
    auth_ring_adopt(auth_process_ring(), master_core_access(c));
}

bool master_core_is_open_undeclared(struct master_core *c)
{
    master_core_read_lock(c);
    const bool is_decided = master_core_access(c) || auth_ring_began_open(auth_process_ring());
    master_core_unlock(c);
    return !is_decided && auth_ring_mode(auth_process_ring()) == ACCESS_OPEN;
}

int master_core_damaged(struct master_core *c, int error)
{
    uint64_t now = clock_ns(), none = 0;
    if (atomic_compare_exchange_strong(&c->damaged_ns, &none, now))
        log_error(error, "read the metadata database: another master leads, if one can; look at the disk (dmesg), then "
                         "bring this node back "
                         "as one that lost its disk: cv raft replace");
    bool alone = atomic_load(&c->lease_until_ns) == UINT64_MAX;
    return !alone && now - min((uint64_t)c->damaged_ns, now) < HAND_OVER_NS ? -CV_BUSY : error;
}

void master_core_fini(struct master_core *c)
{
    if (!c->meta)
        return;
    c->meta = meta_free(c->meta);
    master_leases_fini(&c->leases);
    pthread_rwlock_destroy(&c->lock);
}

int master_core_read(struct master_core *c, struct meta_request *q, uint16_t type, const void *message)
{
    struct buf body cleanup(buf_fini) = {};
    meta_request_reset(q);
    int r = wire_encode(message_desc(type), message, &body);
    if (r == 0)
        r = meta_request_decode(q, type, body.p, body.n);
    while (r == 0) {
        master_core_read_lock(c);
        r = meta_read(c->meta, q);
        master_core_unlock(c);
        if (r != -CV_NOT_PREPARED)
            return r < 0 ? r : q->error;
        r = meta_fetch(&c->base, q, false);
    }
    return r;
}

void master_core_refuse(struct master_core *c, struct rpc_request *rpc, int error)
{
    char address[MASTER_ADDRESS_SIZE];
    struct msg_leader_response leader;
    uint64_t index = c->released_index;
    if (error != -CV_NOT_LEADER && error != -CV_UNKNOWN_OUTCOME && error != -CV_STOPPING)
        return rpc_respond(rpc, error, index, NULL, NULL);
    master_core_leader(c, address, &leader);
    rpc_respond(rpc, error, index, msg_leader_response_desc(), &leader);
}
