/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts a client's bytes, latencies and busiest inodes for cv top, cv stats and cv profile. The report travels with
 * each renewal of the session, so it costs no message.
 */
#pragma once

#include "client/curvine.h"
#include "report/reporter.h"

struct client_report;
struct rec_block;
struct rpc_frame;

struct client_report *client_report_new(void); /* NULL: no memory; then nothing is counted */
void client_report_free(struct client_report *p);

/* Counts a request that has ended with q->result. type, body: of its message to the master; 0 and NULL for an
 * operation on content. Any thread. */
void client_report_request(struct curvine *cv, const struct curvine_request *q, uint16_t type, const struct buf *body,
                           uint64_t inode, uint64_t began_ns);
/* Counts a read that was served from local data. Any thread. */
void client_report_read(struct curvine *cv, uint64_t inode, uint64_t bytes);
/* Count a worker's response to block_read, or to block_fill, where f may be NULL. Any thread. */
void client_report_received(struct curvine *cv, const struct rec_block *block, uint64_t bytes, uint64_t missed,
                            bool is_local);
void client_report_filled(struct curvine *cv, uint64_t inode, uint32_t attachment, const struct rpc_frame *f);

/* Count for cv cost: the open of a file for reading, and a range that was read from a file that is not light. Any
 * thread. */
void client_report_opened(struct curvine *cv, uint32_t attachment, uint64_t size);
void client_report_served(struct curvine_file *f, uint64_t offset, uint64_t end);

/* Records for client_waited_for() that a call to a worker took `ns`. inode 0: not known. Any thread. */
void client_report_waited(struct curvine *cv, uint64_t inode, uint64_t worker, uint64_t ns, bool queried_store);

/* Returns the next report for the leader, valid until the next call. It is empty if the previous one is too recent,
 * unless `last` is set. first() adds the report's first rows. On the loop. */
struct text client_report_next(struct curvine *cv, bool last, void (*first)(struct curvine *cv, struct rows *rows));

/* What a mount adds to reports: rows before the client's own row, and cells to that row. Any thread calls them. */
struct client_report_mount {
    void (*rows)(const struct client_report_mount *m, struct reporter *r);
    void (*cells)(const struct client_report_mount *m, struct reporter *r);
};
/* Sets the mount's callbacks; NULL removes them. Do not call this on the loop. */
void client_report_set_mount(struct curvine *cv, const struct client_report_mount *m);

/* Any thread: add the operations and the client's own row to a report that has begun. */
void client_report_figures(struct curvine *cv, struct reporter *r);
