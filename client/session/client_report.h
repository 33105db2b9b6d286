/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a client counts for cv top, cv stats and cv profile: bytes, latencies, and its busiest inodes. The report travels
 * with each renewal of the session, so it costs no message.
 */
#pragma once

#include "client/curvine.h"
#include "report/reporter.h"

struct client_report;
struct rec_block;
struct rpc_frame;

struct client_report *client_report_new(void); /* NULL: no memory; then nothing is counted */
void client_report_free(struct client_report *p);

/* Any thread: a request ends with q->result. type, body: of its message to the master; 0, NULL: it was about content. */
void client_report_request(struct curvine *cv, const struct curvine_request *q, uint16_t type, const struct buf *body,
                           uint64_t inode, uint64_t began_ns);
/* Any thread: a read was served from local data. */
void client_report_read(struct curvine *cv, uint64_t inode, uint64_t bytes);
/* Any thread: a worker has responded to block_read; or to block_fill, where f may be NULL. */
void client_report_received(struct curvine *cv, const struct rec_block *block, uint64_t bytes, uint64_t missed,
                            bool is_local);
void client_report_filled(struct curvine *cv, uint64_t inode, uint32_t attachment, const struct rpc_frame *f);

/* Any thread, for cv cost: a file of this size was opened to be read; these bytes of a file that is not light were read. */
void client_report_opened(struct curvine *cv, uint32_t attachment, uint64_t size);
void client_report_served(struct curvine_file *f, uint64_t offset, uint64_t end);

/* Any thread, for client_waited_for(): a call to a worker has ended after `ns`. inode 0: not known. */
void client_report_waited(struct curvine *cv, uint64_t inode, uint64_t worker, uint64_t ns, bool queried_store);

/* On the loop: the next report for the leader; valid until the next call. Empty if it is too early and not the last.
 * first() adds the rows that it begins with. */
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
