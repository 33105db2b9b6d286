/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files that the leader has found readable, for each reader. It judges a file of a data set once, and then gives
 * workers the bits of a whole span. A reader is a text with all that its rights depend on, so equal keys share bits.
 * A missing bit refuses nothing. It is part of the table of leases, and has its lock.
 */
#pragma once

#include "base/link_table.h"
#include "base/text.h"
#include "wire/access.h"

#define READABLE_SPAN_BYTES (CAPABILITY_SPAN / 8)
/* The bits of this reader are directories. Each lies between a readable file and the top of its reader's subtree. */
#define READABLE_WAYS TEXT("ways")

struct readable {
    struct link_table spans;
    uint64_t clears; /* counts them */
    uint64_t made_space_ns;
    bool warned;
};

int readable_init(struct readable *t); /* Errors: -ENOMEM. */
void readable_fini(struct readable *t);
void readable_clear(struct readable *t);

/* The bits around an inode, lowest first. NULL: its own is not set. */
const uint8_t *readable_span(const struct readable *t, struct text reader, uint64_t inode);
/* False: no room. */
bool readable_add(struct readable *t, struct text reader, uint64_t inode, uint64_t spans_max);
/* For all readers. */
void readable_forget(struct readable *t, uint64_t file);
/* Readers come and go, so a full table starts again. If it is soon full once more, it stays so and warns. */
void readable_make_space(struct readable *t, uint64_t spans_max, uint64_t now_ns);
