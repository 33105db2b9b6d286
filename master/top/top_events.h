/* SPDX-License-Identifier: Apache-2.0 */
/* The most recent events of cv top. A repeated event takes one slot and is counted. Log lines that differ only in their
 * numbers count as repeats. */
#pragma once

#include "report/rows.h"

#define TOP_NAME_BYTES 96

struct top_event {
    uint64_t at_ns;
    enum row_level level;
    struct text name; /* the event's subject */
    struct text code, text;
    bool from_log; /* the event comes from a log and may name files, so only administrators see it */
};

/* A zeroed struct is empty. */
struct top_events {
    struct stored_event *stored;
    uint32_t count;
    uint64_t serial;
    /* Called for each event, including repeats; may be NULL. */
    void (*on_event)(void *arg, const struct top_event *event);
    void *arg;
};

void top_events_fini(struct top_events *e);
void top_events_add(struct top_events *e, const struct top_event *event);
void top_events_write(const struct top_events *e, bool administrator, uint64_t now_ns, uint64_t wall_ns,
                      struct rows *w);
