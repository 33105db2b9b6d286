/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests block_open and block_release, which give descriptors of data files to clients on this host. An
 * open first exports the file and then checks which chunks are present, so those stay in that file. A checksummed chunk
 * is reported as readable only while its verification is valid (block_trust.c); block_fill verifies the others. Blocks
 * of a few MiB are verified right away.
 */
#include <errno.h>

#include "base/bytes.h"
#include "base/error.h"
#include "worker/fill/fill_prefetch.h"
#include "worker/core/worker_exports.h"
#include "worker/request/worker_request.h"

#define VERIFY_NOW_MAX (4u << 20)

static void describe(const struct worker_request *q, uint64_t file, uint64_t fd_offset, bool segment,
                     struct msg_block_open_response *ret)
{
    const struct block_presence *p = &q->presence;
    uint32_t length = min(p->length, q->content);
    uint64_t readable = worker_block_readable(q, p);
    *ret = (struct msg_block_open_response){.file = file,
                                            .fd_offset = fd_offset,
                                            .length = length,
                                            .readable = readable,
                                            .order = q->order,
                                            .watch = p->watch,
                                            .slot = p->slot,
                                            .generation = p->generation,
                                            .flags = segment ? BLOCK_SEGMENT : 0};
    uint64_t all = worker_chunks(0, q->content);
    if (p->length >= q->content && (readable & all) == all)
        ret->flags |= BLOCK_WHOLE;
}

static uint64_t natural_offset(const struct worker_request *q)
{
    return (uint64_t)q->block.index * q->block.block_bytes;
}

/* Set q->presence for this version. Errors: -ENODATA; -CV_NOT_PREPARED. */
static int check_presence(struct worker_request *q)
{
    int r = block_presence(q->store, q->block.inode, q->block.index, &q->presence);
    if (r == 0 && q->presence.version != q->block.version)
        return -ENODATA;
    return r == 0 && !q->presence.readable ? -ENODATA : r;
}

/* Begin a read of any byte, so that the file stays while its descriptor is made. */
static int hold_file(struct worker_request *q)
{
    struct block_key key = worker_block_key(&q->block);
    int r;
    for (int tries = 0; tries < 8; tries++) {
        while ((r = check_presence(q)) == -CV_NOT_PREPARED &&
               (r = block_prepare(q->store, q->block.inode, q->block.index)) == 0)
            ;
        if (r < 0)
            return r;
        uint32_t at = (uint32_t)__builtin_ctzll(q->presence.readable) * BLOCK_CHUNK_BYTES;
        r = block_read_begin(q->store, &key, at, 1, BLOCK_READ_UNCHECKED | BLOCK_READ_UNCOUNTED, &q->read);
        if (r == 0 && q->read.block)
            return 0;
        if (r == 0)
            return -ENODATA; /* the block has only zeros after the end */
        if (r == -CV_NOT_PREPARED)
            r = block_read_prepare(q->store, &key, at, 1, BLOCK_READ_UNCHECKED);
        if (r < 0 && r != -ENODATA)
            return r;
    }
    return -CV_BUSY;
}

/* Export the block's file to the session. If the block has got another file meanwhile, the export is undone, and the
 * client gets no descriptor. */
static int export_file(struct worker_request *q)
{
    struct worker_core *c = q->net->core;
    struct worker_exporter who = {q->route};
    worker_exports_begin(c->exports, &who);
    int r = block_export(q->store, &q->read, &q->export);
    uint64_t file = r == 0 ? q->export.file_id : 0;
    if (r == 0)
        r = check_presence(q);
    if (r == 0 && q->presence.file_id != file)
        r = -CV_BUSY; /* the file was replaced during the export: retry */
    int e = worker_exports_end(c->exports, &who, q->session, q->order, file, r == 0);
    return r < 0 ? r : e;
}

/* Returns the verified chunks that the worker must check in the page cache, because this client cannot check them
 * itself. */
static uint64_t unwatched(const struct worker_request *q)
{
    return q->flags & BLOCK_WATCHES ? 0 : q->presence.watch;
}

static int hold_verified_file(struct worker_request *q)
{
    struct block_store *store = q->store;
    struct block_key key = worker_block_key(&q->block);
    int r = hold_file(q);
    if (r < 0)
        return r;
    block_read_doubt(store, &q->read, q->gone, unwatched(q));
    if (q->content > VERIFY_NOW_MAX || (check_presence(q) == 0 && q->presence.checked == q->presence.checksummed))
        return 0;
    block_read_end(store, &q->read); /* end the read first: a damaged chunk is not dropped while it is read */
    r = block_read_prepare(store, &key, 0, max(q->content, 1u), 0);
    return r < 0 && r != -ENODATA ? r : hold_file(q);
}

/* Reads by descriptor bypass the worker, so the open counts as the use. */
static void count_use(const struct worker_request *q)
{
    block_store_opened(q->store, q->block.inode, q->block.index, q->flags & BLOCK_OPEN_AGAIN);
}

/* Returns whether this client may get the block's descriptor. A client of an earlier release would keep reading the old
 * place of a written block that has moved. */
static bool may_give(const struct worker_request *q)
{
    return !q->block.epoch || q->flags & BLOCK_FOLLOWS_MOVES || !worker_route_may_move(q->route);
}

static enum block_export_advice advice_for(const struct worker_request *q)
{
    if (q->block.epoch || q->block.file_bytes <= BLOCK_CHUNK_BYTES)
        return BLOCK_EXPORT_GIVE;
    return block_export_advise(q->store, q->block.inode, q->block.file_bytes, worker_route_free_space(q->route));
}

/* Refuse to give a descriptor if the open file would make eviction take frequently read data. Making the client close
 * its idle descriptors (a recall) takes two steps, which clients of all versions follow. -ENODATA makes the client send
 * block_fill, and -CV_NO_SPACE for that fill makes it close them. */
static int follow_advice(struct worker_request *q)
{
    const enum block_export_advice advice = advice_for(q);
    q->recalls = advice == BLOCK_EXPORT_RECALL;
    return q->recalls ? -ENODATA : advice == BLOCK_EXPORT_WITHHOLD ? -EOPNOTSUPP : 0;
}

static int open_work(struct worker_request *q)
{
    q->export.fd = close_fd(q->export.fd);
    int r = may_give(q) ? worker_block_resolve(q, 0) : -EOPNOTSUPP;
    /* Give no descriptor for a block that was granted to a writer but never written: the first write may put the block
     * into another file. */
    if (r == 0 && q->requested.epoch && !q->block.epoch)
        r = -EOPNOTSUPP;
    if (r == 0)
        r = follow_advice(q);
    if (r == 0)
        r = hold_verified_file(q);
    if (r < 0)
        return r;
    if (fill_prefetch_has_charge(worker_fill_prefetch(q->net->core->fill), &q->block)) {
        block_read_end(q->store, &q->read);
        return -ENODATA; /* the client then sends block_fill, whose response says what was fetched */
    }
    uint64_t fd_offset = q->read.fd_offset; /* in a segment the block is one chunk, and the read begins with it */
    /* A segment also holds other files, so a client that may not read every file gets no descriptor of it. */
    r = q->confined && q->presence.packed ? -EOPNOTSUPP : export_file(q);
    block_read_end(q->store, &q->read);
    if (r == 0 && q->confined && q->export.segment)
        r = -EOPNOTSUPP;
    if (r < 0)
        return r;
    count_use(q);
    struct msg_block_open_response a;
    describe(q, q->export.file_id, q->export.segment ? fd_offset : natural_offset(q), q->export.segment, &a);
    q->out.n = 0;
    return buf_append(&q->out, &a, sizeof(a));
}

int worker_open_export(struct worker_request *q)
{
    q->export.fd = close_fd(q->export.fd);
    int r = hold_file(q);
    if (r < 0)
        return r;
    r = export_file(q);
    block_read_end(q->store, &q->read);
    return r;
}

void worker_open_sent(struct rpc_release *release)
{
    struct worker_request *q = container_of(release, struct worker_request, release);
    q->export.fd = close_fd(q->export.fd);
    worker_request_done(q, 0);
}

static void opened(struct worker_request *q, int r)
{
    struct worker_peer *peer = q->recalls ? rpc_peer_user(q->rpc->peer) : NULL;
    if (peer)
        peer->recalled = (struct block_key){.inode = q->block.inode, .index = q->block.index};
    if (r < 0) {
        q->export.fd = close_fd(q->export.fd);
        return worker_request_end(q, r, NULL, NULL);
    }
    struct msg_block_open_response a;
    memcpy(&a, q->out.p, sizeof(a));
    const int fds[] = {q->export.fd, block_store_generations(q->store)};
    bool both = q->flags & BLOCK_GENERATIONS_WANTED;
    if (q->have && q->have == a.file && !both) { /* the client has the descriptor already */
        q->export.fd = close_fd(q->export.fd);
        return worker_request_end(q, 0, msg_block_open_response_desc(), &a);
    }
    WORKER_COUNT(q->net->metrics, opens, 1);
    q->release.run = worker_open_sent;
    rpc_respond_fds(q->rpc, 0, msg_block_open_response_desc(), &a, fds, both ? 2 : 1, &q->release);
}

static bool is_open_already(struct worker_request *q)
{
    const struct block_presence *p = &q->presence;
    return q->have && !q->gone && !(q->flags & BLOCK_GENERATIONS_WANTED) && worker_request_route(q, false) == 0 &&
           may_give(q) && check_presence(q) == 0 && !unwatched(q) && p->file_id == q->have && !p->packed &&
           worker_exports_has(q->net->core->exports, q->session, q->have) && advice_for(q) == BLOCK_EXPORT_GIVE;
}

int worker_open_allowed(const struct worker_request *q)
{
    struct net_credentials who;
    int r = rpc_peer_credentials(q->rpc->peer, &who);
    if (r < 0)
        return r;
    if (!q->session)
        return -CV_SESSION_UNKNOWN; /* without a session, the export would never end */
    return q->net->core->options->verify == VERIFY_ALWAYS ? -EOPNOTSUPP : 0;
}

void worker_open_begin(struct worker_request *q)
{
    struct msg_block_open m;
    int r = msg_block_open_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0) {
        q->block = m.block;
        q->have = m.have;
        q->gone = m.gone;
        q->flags = m.flags;
        q->order = m.order ? m.order : worker_exports_number(q->net->core->exports);
        r = worker_block_check(q);
    }
    if (r == 0)
        r = worker_open_allowed(q);
    if (r < 0)
        return worker_request_end(q, r, NULL, NULL);
    if (is_open_already(q)) { /* nothing is to be sent or recorded, so respond on the loop */
        struct msg_block_open_response a;
        count_use(q);
        describe(q, q->have, natural_offset(q), false, &a);
        return worker_request_end(q, 0, msg_block_open_response_desc(), &a);
    }
    worker_request_work(q, open_work, opened);
}

/* ---- closing ---------------------------------------------------------------------------------------------------- */

static int release_work(struct worker_request *q)
{
    struct msg_block_release m;
    int r = msg_block_release_decode(q->rpc->body, q->rpc->header.body_len, &m);
    struct worker_release what = {
        .order = q->order, .files = m.files, .others = m.flags & BLOCK_RELEASE_OTHERS, .held = m.held};
    return r < 0 ? r : worker_exports_release(q->net->core->exports, q->session, &what);
}

static void released(struct worker_request *q, int r)
{
    worker_request_end(q, r, NULL, NULL);
}

void worker_release_begin(struct worker_request *q)
{
    struct msg_block_release m;
    int r = msg_block_release_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0 && !q->session)
        r = -CV_SESSION_UNKNOWN;
    if (r < 0)
        return worker_request_end(q, r, NULL, NULL);
    q->order = m.order ? m.order : worker_exports_number(q->net->core->exports);
    worker_request_work(q, release_work, released);
}
