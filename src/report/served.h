/* SPDX-License-Identifier: Apache-2.0 */
/* Counts a client's reads of each attachment, for cv cost (attachment/store_savings.h). Any thread may count, without a
 * lock. */
#pragma once

#include "conf/metrics.h"
#include "report/rows.h"

#define SERVED_SLOTS       509 /* the most attachments whose reads a client counts */
#define SERVED_RUNS        8
#define SERVED_WHOLE_BYTES (1u << 20) /* a file up to this size counts as fully read when it is opened */

enum served_count {
    SERVED_OPENS,
    SERVED_OPENED_BYTES,
    SERVED_READ_BYTES,
    SERVED_JUMPS,
    SERVED_FETCHED_BYTES,
    SERVED_COUNTS
};

/* The read counters of all attachments. A zeroed struct is empty. */
struct served {
    struct served_attachment *_Atomic slots[SERVED_SLOTS];
};

void served_fini(struct served *s);

/* Returns this thread's SERVED_COUNTS counters, which other threads may share. Returns NULL if the attachment is 0 or
 * no slot is free. */
struct counter *served_counters(struct served *s, uint32_t attachment);

/* The sequential streams ("runs") of reads in one open file. Several threads may each have a stream. Zeroed at
 * first. */
struct served_runs {
    _Atomic uint64_t ends[SERVED_RUNS];
    _Atomic uint32_t uncounted[SERVED_RUNS];
    _Atomic uint32_t begun;
};

/* Records a read in the file's sequential streams, and returns how many bytes to count as served. may_be_ahead: the
 * read may be only the kernel's read-ahead. Unless it begins a stream, such a read counts only once the next read
 * continues the stream. */
uint64_t served_runs_add(struct served_runs *r, uint64_t offset, uint64_t end, bool may_be_ahead, bool *ret_jumped);

/* Adds a ROW_SERVED for each attachment that was read since the last call. Only one thread may call this. */
void served_pack(struct served *s, struct rows *w);
uint64_t served_count_of(struct row row, enum served_count count);
