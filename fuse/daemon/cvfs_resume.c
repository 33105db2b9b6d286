/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hands a mount from one daemon to its successor, after a crash or for an upgrade. A planned restart is a crash with
 * nothing uncommitted, so there is one way to continue. Each step here may be repeated by a further successor.
 *
 * These rules make that safe:
 *
 * - The supervisor writes the notifications that can block. Otherwise a killed daemon that waits for a page never
 *   exits.
 * - A third process aborts the connection if a killed supervisor cannot end (`cvfs_sentry.h`). Otherwise such a
 *   notification keeps the device open, and programs hang.
 * - A successor starts only when its predecessor's link has ended. Otherwise two processes write the state.
 * - A request counts as waiting if the kernel does not return ENOENT for a refused interrupt. Otherwise finished or
 *   half-copied requests would run again.
 * - A change records its slot and sequence before it is sent, and its result before the slot is free. In a delegated
 *   directory it records its number in the log. Otherwise a repeated `mkdir` gives EEXIST.
 * - A file's record is marked dirty before a write is acknowledged, and until all is committed. Otherwise a program
 *   continues behind a hole.
 * - An append is repeated only if that mark has not changed since it began. Otherwise it lands twice.
 * - A lock is journaled after its grant, and removed before its release. Otherwise the successor drops a held lock, or
 *   revives a released one.
 * - A listing saves the names of its last response. Otherwise `readdir` skips names during deletion.
 * - Sequences, lock rounds and `block_open` orders start at 2^40 times the number of restarts. Otherwise new requests
 *   pass for old ones.
 * - The leader refuses connections of earlier daemons, and ends their grants. Otherwise late commits and writes land.
 * - Changes whose notices nobody took wait until the kernel's names have expired. Otherwise the mount shows old names
 *   after another host's call has returned.
 * - A request that was in two crashes gets EIO. A kill from outside does not count. Otherwise it crashes every
 *   successor.
 */
#include <errno.h>
#include <fcntl.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/session/client_resume.h"
#include "fuse/daemon/cvfs_daemon.h"
#include "fuse/directory/cvfs_dir.h"

/* ---- requests ---- */

/*
 * Returns whether the kernel still waits for a response to this request. We find out by refusing an interrupt of it,
 * whose number is unique + 1. ENOENT means that the request is over: it has its response, or the daemon died while it
 * was being copied. If the request really was interrupted, the kernel sends that interrupt again.
 */
static bool is_pending(const struct cvfs *fs, uint64_t unique)
{
    const struct fuse_out_header probe = {.len = sizeof(probe), .error = -EAGAIN, .unique = unique | 1};
    return unique && !(unique & 1) && (write(fs->config.fd, &probe, sizeof(probe)) >= 0 || errno == EINVAL);
}

static const struct fuse_in_header *header_of(const struct cvfs_request *r)
{
    return (const void *)(r->slot + CVFS_WRITE_AT);
}

static bool has_moved_to_a_row(const struct cvfs_state *s, const struct fuse_in_header *in)
{
    bool may_move = in->opcode == FUSE_SETLK || in->opcode == FUSE_SETLKW || in->opcode == FUSE_WRITE;
    for (uint32_t i = 0; may_move && i < s->waiters_used; i++)
        if (s->waiters[i].unique == in->unique)
            return true;
    return false;
}

/* Restores a predecessor's request. A handle that it has opened is closed, since the kernel has not seen it. */
static void restore_record(struct cvfs_request *r, bool fault)
{
    struct cvfs_record *record = r->record;
    uint32_t opcode = header_of(r)->opcode, index = (uint32_t)record->handle;
    if (record->handle && index < CVFS_HANDLES_MAX)
        r->fs->state->handles[index].generation = (uint32_t)(record->handle >> 32) + 1;
    record->handle = 0;
    record->faults += fault;
    if (record->faults < CVFS_FAULTS_MAX)
        client_restore_change(r->fs->client, &record->change,
                              opcode == FUSE_OPEN || opcode == FUSE_CREATE || opcode == FUSE_TMPFILE);
}

static void restore_requests(struct cvfs *fs, bool fault, struct list *pending)
{
    struct cvfs_channel *c = &fs->channel;
    for (uint32_t i = 0; i < fs->state->slots_used; i++) {
        struct cvfs_request *r = &c->requests[i];
        const struct fuse_in_header *in = header_of(r);
        if (in->len > c->slot_bytes - CVFS_WRITE_AT || has_moved_to_a_row(fs->state, in) ||
            !is_pending(fs, in->unique)) {
            cvfs_request_cool(r);
            continue;
        }
        cvfs_request_take_this(r);
        if (r->record->unique == in->unique)
            restore_record(r, fault);
        list_push_back(pending, &r->link);
    }
    for (uint32_t i = 0; i < fs->state->waiters_used; i++)
        if (!is_pending(fs, fs->state->waiters[i].unique))
            cvfs_waiter_free_row(fs, i);
}

/* ---- handles ---- */

static int restore_directory(struct cvfs *fs, const struct cvfs_handle_row *row, struct cvfs_handle *h)
{
    uint32_t place = row->place;
    int r = cvfs_dir_new(&h->dir);
    if (r < 0 || !place || place > 2 * CVFS_PLACES_MAX)
        return r;
    h->place = (place - 1) / 2 + 1;
    return cvfs_dir_restore(h->dir, &fs->state->places[place - 1]);
}

static int restore_file(struct cvfs *fs, struct cvfs_handle_row *row, struct cvfs_handle *h)
{
    bool keep;
    struct curvine_file *file;
    int r = client_restore_file(fs->client, &row->file, &file);
    if (r < 0)
        return r;
    h->file = file;
    if (row->file.writes_lost)
        log_warn(-CV_DAEMON_CRASHED, "inode %llu", (unsigned long long)row->inode);
    h->around_pages = row->around_pages;
    h->read_only = row->file.attr_flags & CURVINE_READ_ONLY;
    h->backing = row->backing;
    if (!h->read_only)
        cvfs_node_doubt_size(&fs->nodes, row->inode);
    r = cvfs_node_open(
        &fs->nodes,
        &(struct curvine_attr){
            .inode = row->inode, .size = CVFS_EOF_UNKNOWN, .mode = row->mode, .flags = row->file.attr_flags},
        row->flags & O_ACCMODE, &keep);
    if (r == 0)
        (void)cvfs_node_choose(&fs->nodes, row->inode, row->backing, row->backing != 0);
    return r;
}

static struct curvine_file *file_of(void *fs, uint64_t number)
{
    const struct cvfs_handle *h = cvfs_handle_get(&((struct cvfs *)fs)->handles, number);
    return h ? h->file : NULL;
}

int cvfs_restore(struct cvfs *fs, bool fault, struct list *pending)
{
    int r = 0;
    restore_requests(fs, fault, pending);
    for (uint32_t i = 0; r == 0 && i < fs->state->handles_used; i++) {
        struct cvfs_handle_row *row = &fs->state->handles[i];
        struct cvfs_handle *h = NULL;
        r = cvfs_handle_restore(&fs->handles, row->generation, &h);
        if (!h)
            continue;
        h->inode = row->inode;
        h->flags = row->flags;
        r = S_ISDIR(row->mode) ? restore_directory(fs, row, h) : restore_file(fs, row, h);
    }
    if (r == 0)
        r = cvfs_places_restore(fs);
    return r < 0 ? r : client_restore_locks(fs->client, file_of, fs);
}

/* Invalidates the kernel's pages of all open files. Objects of read-only attachments need none: they get another inode
 * when they change. */
static void forget_open_files(struct cvfs *fs)
{
    for (uint32_t i = 0; i < fs->state->handles_used; i++) {
        const struct cvfs_handle_row *row = &fs->state->handles[i];
        if (row->generation & 1 && !S_ISDIR(row->mode) && !(row->file.attr_flags & CURVINE_READ_ONLY))
            cvfs_forget_content(fs, row->inode, CVFS_EOF_NONE);
    }
}

static void wait_again(struct cvfs *fs, uint32_t index)
{
    const struct cvfs_waiter_row *row = &fs->state->waiters[index];
    bool writes = row->in.opcode == FUSE_WRITE;
    const struct fuse_out_header refusal = {sizeof(refusal), writes ? -EIO : -ENOLCK, row->unique};
    struct cvfs_request *w = cvfs_waiter_of_row(fs, index);
    if (w)
        (writes ? cvfs_write_drop_pages : cvfs_locks_wait)(w);
    else if (write(fs->config.fd, &refusal, sizeof(refusal)) > 0)
        cvfs_waiter_free_row(fs, index);
}

void cvfs_repeat(struct cvfs *fs, struct list *pending)
{
    uint32_t requests = 0, waiters_used = fs->state->waiters_used, open = cvfs_handles_open(&fs->handles);
    forget_open_files(fs);
    for (uint32_t i = 0; i < waiters_used; i++)
        if (fs->state->waiters[i].unique)
            wait_again(fs, i);
    for (struct list *e; (e = list_pop_front(pending)); requests++) {
        struct cvfs_request *r = list_entry(e, struct cvfs_request, link);
        cvfs_channel_serve(r, header_of(r)->len);
    }
    log_info("continuing as daemon %u of the mount: %u open files and directories, %u unanswered requests",
             fs->state->session.restarts + 1, open, requests);
}

/* ---- leaving ---- */

static bool has_writes_under_way(struct cvfs *fs)
{
    bool found = false;
    for (uint32_t i = 0; !found && i < fs->state->slots_used; i++) {
        struct cvfs_request *r = &fs->channel.requests[i];
        uint64_t unique = r->unique;
        if (!unique || !cvfs_request_ref_unique(r, unique))
            continue;
        found = cvfs_writes_content(r->in) && !r->held;
        cvfs_request_unref(r);
    }
    return found || fs->waiters.writes;
}

static void release_held_writes(struct cvfs *fs)
{
    struct cvfs_channel *c = &fs->channel;
    struct list held = LIST_INIT(held);
    pthread_mutex_lock(&c->lock);
    c->holding = false;
    list_append_all(&held, &c->held);
    pthread_mutex_unlock(&c->lock);
    for (struct list *e; (e = list_pop_front(&held));) {
        struct cvfs_request *r = list_entry(e, struct cvfs_request, link);
        r->held = false;
        atomic_fetch_add(&r->refs, 1); /* hold r while this thread runs it, since its response drops a reference */
        cvfs_run(r);
        cvfs_request_unref(r);
    }
}

/* Holds new writes back, and commits all others. Other requests are still served, since a running write may need a
 * page that one of them keeps locked. The successor repeats those that have no response in the end. */
static bool commit_all(struct cvfs *fs, uint64_t until_ms)
{
    fs->channel.holding = true;
    while (has_writes_under_way(fs) || client_commit_all(fs->client)) {
        if (clock_ms() >= until_ms) {
            release_held_writes(fs);
            return false;
        }
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
    }
    return true;
}

/* Prepares for a successor. A write that we hold back may keep a page locked that an earlier write waits for. So the
 * first attempt is short, and releases such writes when it fails. */
int cvfs_leave(struct cvfs *fs, uint32_t timeout_ms)
{
    uint64_t until_ms = clock_ms() + timeout_ms;
    cvfs_sizes_pause(fs, CVFS_PROBE_FOR_READS);
    if (!commit_all(fs, until_ms - timeout_ms * 3 / 4) && !commit_all(fs, until_ms)) {
        cvfs_sizes_pause(fs, CVFS_PROBE_ALL);
        return -CV_DEADLINE;
    }
    fs->sizes.is_leaving = true;
    cvfs_sizes_pause(fs, CVFS_PROBE_NONE);
    cvfs_channel_halt(fs);
    cvfs_atimes_flush(&fs->atimes);
    /* Send the logged changes now. The successor would do that, but it may never come. */
    client_provisional_settle(fs->client, (uint32_t)(until_ms - min(until_ms, clock_ms())));
    for (uint64_t logged = client_delegation_state(fs->client).logged;
         client_delegation_state(fs->client).committed < logged && clock_ms() < until_ms;)
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
    return 0;
}
