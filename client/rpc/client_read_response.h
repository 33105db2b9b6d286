/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a worker's response to block_read. */
#pragma once

#include "rpc/rpc_conn.h"
#include "wire/message.h"

#define CLIENT_UNIT_BYTES (1u << 16) /* a worker stores one checksum for so many bytes */

/* Checks a response. offset, n: of the request. Errors: -CV_BAD_MESSAGE; -CV_BAD_CHECKSUM the frame's data does not
 * match its checksums. */
int client_read_check_response(const struct rpc_frame *frame, uint32_t offset, uint32_t n,
                               struct msg_block_read_response *ret);
