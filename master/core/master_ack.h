/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which responses may leave before a majority has their batches (ack modes "local" and "applied"), and tracks
 * the outcome of those operations. Each operation that is acknowledged early gets a note in its batch. A commit deletes
 * the notes. If the batch can no longer commit, its operations are counted and logged as lost. If a broken link to the
 * journal leaves the outcome unknown, the notes stay until the log either has that entry or has passed its place.
 *
 * Owner: the applier. The only I/O is logging.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"
#include "master/core/master_options.h"
#include "meta/meta.h"

/* Returns whether an executed request's response waits for a majority in every mode. That holds for OP_DURABLE, for
 * sessions and attachments, and for requests that change or report who may write where. A lost grant or truncation
 * would be issued again under the same epoch, after workers have acted on it. */
bool master_ack_is_strict(const struct meta_request *q);

/* Returns the ack mode of an executed request. If it touched attachments that have a mode, the strictest one counts. If
 * `attachments` is false, modes that are weaker than the cluster's do not count yet. */
enum ack_mode master_ack_mode(const struct meta_request *q, enum ack_mode cluster, bool attachments);

/* Appends a record of the change q to `notes`, because it is acknowledged although it may still be lost. If memory is
 * short, the record is dropped. */
void master_ack_note(struct buf *notes, const struct meta_request *q);

struct master_ack_batch {
    uint64_t term;
    uint32_t crc, n; /* checksum and length of the batch's payload */
    struct buf notes;
};

struct master_ack_book {
    struct master_ack_batch *pending; /* batches with an unknown outcome */
    uint32_t count, capacity;
    uint64_t lost; /* acknowledged operations that were lost since the start */
};
void master_ack_fini(struct master_ack_book *b);

/* master_ack_lost() and master_ack_unknown() record that the acknowledged changes of a batch are lost, or have an
 * unknown outcome. Both consume the notes. */
void master_ack_lost(struct master_ack_book *b, struct buf *notes);
void master_ack_unknown(struct master_ack_book *b, struct buf *notes, uint64_t term, uint32_t crc, uint32_t n);

/* Resolves batches that were acknowledged early and have an unknown outcome, by comparing them with an entry of the
 * log. A batch that matches the entry has survived, and batches of earlier terms are lost. */
void master_ack_seen(struct master_ack_book *b, uint64_t term, uint32_t crc, uint32_t n);
/* Counts as lost all batches that were acknowledged early and still have an unknown outcome. Call it when the whole log
 * is applied. */
void master_ack_settle(struct master_ack_book *b);
