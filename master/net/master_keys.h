/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The master's handling of keys (docs/operating/security.md). Keys and the cluster's access mode are records, which cv
 * auth writes. This module reads them, hands out secrets, and encrypts the secrets of stores. It runs on a network
 * loop, and each function takes the read lock itself. Responses borrow from *texts.
 */
#pragma once

#include "master/net/master_net.h"

/* Decides whether a client's key or an outsider is admitted; it is the callback rpc_server_options.admit. Only the
 * leader can know that a key is unknown, so followers return -CV_NOT_LEADER. */
int master_keys_admit(struct auth_principal *p, void *net);

/* Appends the id map of a principal that was admitted, if it has one. Errors: as master_keys_admit(); -ENOMEM. */
int master_keys_id_map(struct master_core *core, const struct auth_principal *p, struct buf *id_map);

/* With MSG capability, a worker asks which files one of its clients may use. This gives the request that client's
 * rights, which borrow from *id_map. Errors: those of the message. */
int master_keys_begin_capability(struct master_net *n, struct meta_request *q, struct buf *id_map);
/* Adds the details of the worker's client to the response to MSG capability. */
int master_keys_end_capability(struct master_net *n, struct meta_request *q, struct buf *texts);

int master_keys_secret(struct master_net *n, const struct rpc_request *rpc, struct msg_key_secret_response *ret,
                       struct buf *texts);
int master_keys_status(struct master_net *n, struct msg_auth_status_response *ret, struct buf *texts);

/* Returns the access mode that cv auth close or open last stored. If none is stored, it returns the mode that the
 * leader runs in, so a key file that is added later changes nothing. It stores that mode if it is "closed" or "tls", so
 * that backups have them too. */
enum access_mode master_keys_mode(struct master_net *n);

/* In a closed cluster, replaces *params with a list whose secrets are encrypted. For an existing attachment, it adds
 * the stored secrets that are not yet encrypted with the first cluster key. Errors: those of auth_ring_encrypt(). */
int master_keys_encrypt(struct master_core *core, uint32_t attachment, struct wire_list *params, struct buf *texts);
