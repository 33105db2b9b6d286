/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes and reads a master's audit log, in the folder "audit" of its data directory: one JSON object a line. Refusals
 * have a separate file, because anybody can cause them and they must not push out the administrators' changes.
 *
 * A thread writes and syncs the lines, so no request waits for the disk. Lines that find the queue full or the disk
 * failing are counted, and a later line says how many. Any thread.
 */
#pragma once

#include "base/text.h"
#include "master/core/master_options.h"

enum audit_file { AUDIT_CHANGES, AUDIT_REFUSED, AUDIT_FILES };

struct master_audit;

/* Starts the audit log's thread. options is borrowed, for dir and audit_bytes. Each file is created with its first
 * line. */
int master_audit_start(const struct master_options *options, struct master_audit **ret);
/* Writes the queued lines, and frees the log. Accepts NULL. */
struct master_audit *master_audit_stop(struct master_audit *a);

/* Queues a line. members is a JSON object without its braces, and the time is prepended. */
void master_audit_add(struct master_audit *a, enum audit_file file, struct text members);

/* Reads the last lines, at most as many as fit into a frame. It blocks. *ret borrows from *texts. */
int master_audit_tail(struct master_audit *a, enum audit_file file, uint32_t count, struct buf *texts,
                      struct text *ret);
