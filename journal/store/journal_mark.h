/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes durable.mark, one sector beside the log that says how far the log had reached on disk. It reveals a
 * log that has lost its end (an old copy was restored, a file system lied, a file is missing) before this node votes or
 * acknowledges again. The mark is raised at most once a second, so the last second is not covered, and lowered before
 * every truncation. Owner: one thread.
 */
#pragma once

#include "journal/store/journal_format.h"

#define JOURNAL_MARK_FILE "durable.mark"

struct journal_mark_file {
    int fd;
    struct journal_mark mark; /* the mark as it is on disk */
};

#define JOURNAL_MARK_FILE_NONE ((struct journal_mark_file){.fd = -1})

/* Create durable.mark for a new log. Errors: errno. */
int journal_mark_create(int dir_fd, uint64_t node);

/* Open and read durable.mark. Errors: -CV_LOG_DAMAGED it is missing, partly written, or another node's;
 * -CV_FORMAT_TOO_NEW; errno. */
int journal_mark_open(int dir_fd, uint64_t node, bool read_only, struct journal_mark_file *ret);
void journal_mark_close(struct journal_mark_file *f);

/* Rewrite and sync durable.mark. Errors: errno; the log must not be written any more then. */
int journal_mark_write(struct journal_mark_file *f, uint64_t index, uint64_t index_term, uint64_t term, uint64_t vote);
