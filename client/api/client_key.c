/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the secret and the subtree of another key from the leader: see rpc/client_key.h. */
#include "client/rpc/client_key.h"

#include "auth/auth_ring.h"
#include "base/error.h"
#include "client/api/client_api.h"
#include "client/rpc/client_query.h"

int client_key_fetch(struct curvine *cv, struct text id, uint64_t holder, struct auth_key *ret)
{
    struct buf body cleanup(auth_buf_wipe) = {}, clear cleanup(auth_buf_wipe) = {};
    struct auth_key ours cleanup(auth_key_wipe);
    struct msg_key_secret_response a;
    int r = client_query(cv, MSG_key_secret, msg_key_secret_desc(), &(struct msg_key_secret){id, holder}, 0, &body);
    if (r < 0 || (r = msg_key_secret_response_decode(body.p, body.n, &a)) < 0)
        return r;
    if (!a.encrypted_for.n)
        r = buf_append(&clear, a.secret.p, a.secret.n);
    else
        r = auth_ring_find(cv->ring, a.encrypted_for, &ours) ? auth_key_decrypt(&ours, a.id, a.secret, &clear)
                                                             : -CV_KEY_WRONG;
    if (r < 0 || clear.n != AUTH_SECRET_SIZE || !auth_id_is_valid(a.id))
        return r < 0 ? r : -CV_BAD_MESSAGE;
    snprintf(ret->id, sizeof(ret->id), TEXT_FMT, TEXT_ARG(a.id));
    memcpy(ret->secret, clear.p, AUTH_SECRET_SIZE);
    return 0;
}

int client_key_subtree(struct curvine *cv, struct text id, struct buf *path)
{
    struct buf body cleanup(auth_buf_wipe) = {};
    struct msg_key_secret_response a;
    int r = client_query(cv, MSG_key_secret, msg_key_secret_desc(), &(struct msg_key_secret){id}, 0, &body);
    if (r < 0 || (r = msg_key_secret_response_decode(body.p, body.n, &a)) < 0)
        return r;
    return a.subtree_path.n ? buf_append(path, a.subtree_path.p, a.subtree_path.n) : 0;
}
