/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files of a master's audit log, in the folder "audit" of its data directory: one JSON object a line. Refusals
 * have a file of their own, because anybody can cause them and must not push out what administrators did.
 *
 * A thread writes and syncs the lines, so no request waits for the disk. Lines that find the queue full or the disk
 * failing are counted, and a later line says how many. Any thread.
 */
#pragma once

#include "base/text.h"
#include "master/core/master_options.h"

enum audit_file { AUDIT_CHANGES, AUDIT_REFUSED, AUDIT_FILES };

struct master_audit; /* opaque */

/* options: dir and audit_bytes; borrowed. The files are made with their first line. */
int master_audit_start(const struct master_options *options, struct master_audit **ret);
/* Write what waits, and free. NULL is fine. */
struct master_audit *master_audit_stop(struct master_audit *a);

/* members: those of a JSON object, without its braces. The time is put before them. */
void master_audit_add(struct master_audit *a, enum audit_file file, struct text members);

/* The last lines, as many as fit a frame. Waits for the disk. *ret borrows from *texts. */
int master_audit_tail(struct master_audit *a, enum audit_file file, uint32_t count, struct buf *texts,
                      struct text *ret);
