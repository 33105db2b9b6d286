/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a journal's Raft state as JSON, for cv raft status and the page /status. */
#pragma once

#include "base/text.h"
#include "raft/raft.h"

/* Returns "leader" and so on, or "unknown". Static storage. */
const char *journal_role_name(uint8_t role);

/* Returns "batch" and so on, or "unknown". Static storage. */
const char *journal_entry_type_name(uint8_t type);

/* Write the node's id as 16 hex digits, the form in which nodes are shown everywhere. Returns out. */
char *journal_node_text(uint64_t node, char out[17]);

/* Append the Raft state as a JSON object without its final brace, so that others can add to it. Errors: -ENOMEM. */
int journal_status_write(const struct raft *raft, uint64_t now_ms, struct buf *out);

/* Append a configuration as a JSON array of members. */
int journal_conf_write(const struct raft_conf *conf, struct buf *out);
