/* SPDX-License-Identifier: Apache-2.0 */
/* The newest events. One that repeats, also with other numbers in its text, takes one place and is counted. */
#pragma once

#include "report/rows.h"

#define TOP_NAME_BYTES 96

struct top_event {
    uint64_t at_ns;
    enum row_level level;
    struct text name; /* whom it is about */
    struct text code, text;
    bool from_log; /* it may name files, so only administrators see it */
};

/* All zero is empty. */
struct top_events {
    struct stored_event *stored;
    uint32_t count;
    uint64_t serial;
    void (*on_event)(void *arg, const struct top_event *event); /* of each, also a repeated one. May be NULL */
    void *arg;
};

void top_events_fini(struct top_events *e);
void top_events_add(struct top_events *e, const struct top_event *event);
void top_events_write(const struct top_events *e, bool administrator, uint64_t now_ns, uint64_t wall_ns,
                      struct rows *w);
