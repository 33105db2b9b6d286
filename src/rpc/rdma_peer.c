/* SPDX-License-Identifier: Apache-2.0 */
/* Runs RDMA on the server's end of one connection: a test write to the client, and then the transfers of requests
 * (rdma_peer.h). */
#include "rpc/rdma_peer.h"

#include "base/bytes.h"
#include "base/error.h"
#include "base/log.h"

#define ADDRESS_MAX 128

struct rdma_peer {
    struct loop *loop;
    struct rpc_conn *conn; /* NULL: the connection is gone, and the end of the test write frees this struct */
    struct rdma_path *path;
    struct rdma_slot *trial;
    bool is_judged, is_joined;
    struct msg_rdma_offer offer;
    char address[ADDRESS_MAX];
};

uint64_t rdma_features(const struct rdma_service *service, const struct rpc_conn *conn)
{
    if (!service || !service->provider || rpc_conn_address(conn, false).any.sa_family == AF_UNIX)
        return 0;
    if (!rpc_conn_has_tls(conn) || service->beside_tls)
        return service->provider;
    rdma_note_failure(conn, RDMA_WITHHELD_REASON);
    return service->provider | RDMA_FEATURE_WITHHELD;
}

/* ---- joining ---- */

static void send_verdict(struct rdma_peer *p, const char *failure)
{
    p->is_judged = true;
    p->is_joined = !*failure;
    (void)rpc_conn_send(p->conn, &(struct frame_header){MSG_rdma_verdict, FRAME_ONE_WAY}, msg_rdma_verdict_desc(),
                        &(struct msg_rdma_verdict){text_of(failure)});
}

static void on_tried(void *arg, int result)
{
    struct rdma_peer *p = arg;
    rdma_slot_give_back(result == 0 ? p->trial : NULL);
    p->trial = NULL;
    if (p->conn)
        send_verdict(p, result == 0 ? "" : "a trial write does not reach the client");
    else
        rdma_peer_free(p);
}

/* Starts a test write into the client's buffer, because RDMA can be broken where TCP works. */
static void on_opened(void *arg, const char *failure)
{
    struct rdma_peer *p = arg;
    if (failure)
        return send_verdict(p, failure);
    if (rdma_path_connect(p->path, p->offer.address) < 0)
        return send_verdict(p, "the client's address does not fit this fabric");
    int r = rdma_slot_take(p->path, RDMA_BYTES_MIN, &p->trial);
    if (r < 0)
        return send_verdict(p, rdma_slot_failure(r));
    for (uint32_t at = 0; at < RDMA_BYTES_MIN; at += 8)
        put_le64(p->trial->bytes + at, p->offer.token);
    p->trial->window = (struct rec_rdma_window){p->offer.trial.address, p->offer.trial.key, RDMA_BYTES_MIN, true};
    rdma_slot_transfer(p->trial, on_tried, p);
}

static void note_failure(const struct rpc_conn *conn, struct text peer_reason)
{
    char reason[RDMA_REASON_MAX] = "";
    for (uint32_t i = 0; i < peer_reason.n && i + 1 < sizeof(reason); i++)
        reason[i] = (char)(peer_reason.p[i] >= ' ' && peer_reason.p[i] <= '~' ? peer_reason.p[i] : '?');
    log_warn(0, "no RDMA with %s, using TCP: %s", rpc_conn_peer(conn), reason);
    rdma_note_failure(conn, reason);
}

int rdma_peer_take_offer(struct rdma_peer **peer, struct loop *loop, struct rpc_conn *conn,
                         struct rdma_service *service, const struct rpc_frame *f)
{
    const uint64_t features = rdma_features(service, conn);
    struct msg_rdma_offer m;
    if (!features || features & RDMA_FEATURE_WITHHELD || (*peer && !(*peer)->is_judged) ||
        msg_rdma_offer_decode(f->body, f->header.body_len, &m) < 0 || m.address.n > ADDRESS_MAX)
        return -CV_BAD_MESSAGE;
    *peer = rdma_peer_free(*peer);
    if (!m.address.n) {
        note_failure(conn, m.failure);
        return 0;
    }
    struct rdma_peer *p = *peer = malloc(sizeof(*p));
    if (!p)
        return -ENOMEM;
    *p = (struct rdma_peer){loop, conn, .offer = {{p->address, m.address.n}, m.trial, m.token}};
    memcpy(p->address, m.address.p, m.address.n);
    const struct rdma_path_options o = {loop, conn, service->provider, &service->budget, false, on_opened, p};
    return rdma_path_new(&o, &p->path);
}

struct rdma_peer *rdma_peer_free(struct rdma_peer *p)
{
    if (p && p->trial) {
        p->conn = NULL;
    } else if (p) {
        rdma_path_unref(p->path);
        free(p);
    }
    return NULL;
}

/* ---- transfers ---- */

int rdma_transfer_new(struct rdma_peer *p, const struct rpc_frame *f, struct rdma_transfer **ret)
{
    struct rec_rdma_window w;
    if (!p || !p->is_joined || wire_decode(rec_rdma_window_desc(), f->data, f->header.data_len, &w) < 0 ||
        w.length < RDMA_BYTES_MIN || w.length > RDMA_BYTES_MAX)
        return -CV_BAD_MESSAGE;
    struct rdma_transfer *t = malloc(sizeof(*t));
    if (!t)
        return -ENOMEM;
    *t = (struct rdma_transfer){w, .loop = p->loop, .path = rdma_path_ref(p->path)};
    *ret = t;
    return 0;
}

struct rdma_transfer *rdma_transfer_free(struct rdma_transfer *t)
{
    if (!t)
        return NULL;
    rdma_slot_give_back(t->slot);
    rdma_path_unref(t->path);
    buf_fini(&t->response);
    free(t);
    return NULL;
}

bool rdma_transfer_reserve(struct rdma_transfer *t, uint32_t bytes)
{
    if (bytes < RDMA_BYTES_MIN || bytes > t->window.length || rdma_slot_take(t->path, bytes, &t->slot) < 0)
        return false;
    t->window.length = bytes;
    t->slot->window = t->window;
    return true;
}

static void on_moved(void *arg, int result)
{
    struct rdma_transfer *t = arg;
    if (result < 0)
        t->slot = NULL;
    t->done(t->arg, result);
}

void rdma_transfer_start(struct rdma_transfer *t)
{
    rdma_slot_transfer(t->slot, on_moved, t);
}

/* Starts the transfer once the file was read into the RDMA buffer. If the read has failed, makes the client repeat the
 * call by TCP, whose code handles unreadable files. */
static void on_read(struct io_op *op, int result)
{
    struct rdma_transfer *t = container_of(op, struct rdma_transfer, read);
    t->release->run(t->release);
    if (result == (int)t->window.length)
        rdma_transfer_start(t);
    else
        t->done(t->arg, -EAGAIN);
}

void rdma_transfer_start_from(struct rdma_transfer *t, int fd, uint64_t offset, struct rpc_release *release)
{
    t->release = release;
    io_read(t->loop, &t->read, fd, t->slot->bytes, t->window.length, offset, on_read);
}
