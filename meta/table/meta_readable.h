/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Caches the results of permission checks for workers, as a bitmap of the files that each *reader* may read. The leader
 * checks a file of a data set once, and then gives workers the bits of a whole span of ids. A reader is a text that
 * encodes all inputs of that check, so callers with equal rights share bits. A missing bit refuses nothing. The bitmap
 * is part of the table of leases, and shares its lock.
 */
#pragma once

#include "base/data/link_table.h"
#include "base/text.h"
#include "wire/access.h"

#define READABLE_SPAN_BYTES (CAPABILITY_SPAN / 8)
/* The name of a pseudo-reader. Its bits grant nothing: they mark the directories between a file that is cached as
 * readable and the top of its reader's subtree, so that moving one of them clears the cache. */
#define READABLE_WAYS TEXT("ways")

struct readable {
    struct link_table spans;
    uint64_t clears; /* counts the calls of readable_clear() */
    uint64_t made_space_ns;
    bool warned;
};

int readable_init(struct readable *t); /* Errors: -ENOMEM. */
void readable_fini(struct readable *t);
void readable_clear(struct readable *t);

/* The bits of the inode's span, lowest first. NULL: the inode's own bit is not set. */
const uint8_t *readable_span(const struct readable *t, struct text reader, uint64_t inode);
/* Set the inode's bit. False: the table is full. */
bool readable_add(struct readable *t, struct text reader, uint64_t inode, uint64_t spans_max);
/* Clear the file's bit for all readers. */
void readable_forget(struct readable *t, uint64_t file);
/* Clears a full table, since readers come and go. If the table fills up again soon, it stays full, and this logs a
 * warning. */
void readable_make_space(struct readable *t, uint64_t spans_max, uint64_t now_ns);
