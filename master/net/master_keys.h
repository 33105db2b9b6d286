/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A master's part in keys (docs/operating/security.md). Keys and the cluster's mode are records, which cv auth writes. This reads them, gives out
 * secrets, and seals those of stores. On a network loop; each function takes the read lock itself. Answers borrow from *texts.
 */
#pragma once

#include "master/net/master_net.h"

/* rpc_server_options.admit. Only the leader knows that a key is unknown: others answer -CV_NOT_LEADER. */
int master_keys_admit(struct auth_principal *p, void *net);

/* Append the id map of a principal that was admitted, if it has one. Errors: as master_keys_admit(); -ENOMEM. */
int master_keys_id_map(struct master_core *core, const struct auth_principal *p, struct buf *id_map);

/* MSG capability: let it run with the rights of the worker's client, which borrow from *id_map. Errors: those of the message. */
int master_keys_begin_capability(struct master_net *n, struct meta_request *q, struct buf *id_map);
/* And what its response says of that client. */
int master_keys_end_capability(struct master_net *n, struct meta_request *q, struct buf *texts);

int master_keys_secret(struct master_net *n, const struct rpc_request *rpc, struct msg_key_secret_response *ret,
                       struct buf *texts);
int master_keys_status(struct master_net *n, struct msg_auth_status_response *ret, struct buf *texts);

/* What cv auth close or open has last decided. If nothing, the leader's own mode: so a key file that comes later changes nothing. It
 * stores "closed" and "tls", so that backups get them too. */
enum access_mode master_keys_mode(struct master_net *n);

/* In a closed cluster, replace *params by a list in which the secret ones are sealed. With an attachment, add those of its stored secrets
 * that the first cluster key has not sealed yet. Errors: those of auth_ring_encrypt(). */
int master_keys_encrypt(struct master_core *core, uint32_t attachment, struct wire_list *params, struct buf *texts);
