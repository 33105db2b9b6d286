/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of cv top: one row for each client, worker, master, bucket and job. A row has two halves: the leader's
 * facts about the node, and the figures of the node's last report, as rates.
 *
 *      ok --3 periods without a report--> silent: no figures --10 periods, or known to be down--> LOST, and an event
 *
 * Clients without a row share the row "(others)": those that ended before they were seen, and those beyond the bound.
 */
#pragma once

#include "base/list.h"
#include "master/top/top_events.h"
#include "master/top/top_window.h"

#define TOP_NODE_BUCKETS 4096

/* Rates, in the units of their fields. */
struct top_load {
    uint64_t read, write, fetch, evict, meta;
};

struct top_node {
    struct top_node *next; /* the next node in the hash bucket */
    struct list link;
    enum row_kind kind;
    uint64_t id;

    /* The leader's facts about the node, which the sources (top_sources.c and others) set. */
    char name[TOP_NAME_BYTES];
    char state[16];       /* the node's state while it reports; "": ok */
    enum row_level level; /* the severity of `state` */
    bool down, seen;      /* seen: a source has listed the node since the last top_nodes_sweep() */
    uint32_t open;        /* the files that a client has open */
    uint64_t period_ms;   /* the interval between the node's reports */
    uint64_t started_wall_ns;
    uint64_t version;  /* the version of a job's record */
    struct rows about; /* the leader's further facts about the node, as one row of cells */
    void *past;        /* earlier figures that the node's source keeps; freed with the node */

    /* The following fields come from the node's reports. */
    uint64_t last_contact_ns;
    bool lost, closed, announced;
    struct rows figures;
    struct top_load load;
    /* Decaying sums of the read and fetch rates, for the hit ratio. They are smoothed because read-ahead fetches data
     * before the application reads it. */
    uint64_t recent_read, recent_fetch;
};

struct top_nodes {
    struct top_node *buckets[TOP_NODE_BUCKETS];
    struct list all;
    uint32_t clients;
    uint64_t others[FIELDS_MAX]; /* the summed figures of the clients without a row, since the last tick */
    uint64_t began_ns, tick_ns;
    struct top_window window;
    struct top_events events;
};

void top_nodes_init(struct top_nodes *t, uint64_t now_ns);
void top_nodes_fini(struct top_nodes *t);

struct top_node *top_nodes_find(const struct top_nodes *t, enum row_kind kind, uint64_t id);
/* Finds or creates a node, and marks it as seen. Returns NULL at the limit of nodes. */
struct top_node *top_nodes_get(struct top_nodes *t, enum row_kind kind, uint64_t id, uint64_t now_ns);
/* Clears what the leader has recorded about the node, and returns the row to which the caller adds the new values. */
struct rows *top_node_describe(struct top_node *n, struct text name);
/* Sets the node's state. A change into or out of a bad state adds an event, and so does each change of a job's
 * state. */
void top_nodes_set_state(struct top_nodes *t, struct top_node *n, const char *state, enum row_level level,
                         struct text why, uint64_t now_ns);
/* Drops the nodes of this kind that no source has listed since the last call. Adds events for nodes that joined, left,
 * were lost or are back. */
void top_nodes_sweep(struct top_nodes *t, enum row_kind kind, uint64_t now_ns);

/* Takes a node's report, which may be empty. */
void top_nodes_report(struct top_nodes *t, enum row_kind kind, uint64_t id, struct text report, bool last,
                      uint64_t at_ns);
void top_nodes_tick(struct top_nodes *t, uint64_t now_ns);

struct top_sums {
    uint32_t count, up;
    struct top_load load;
    uint64_t recent_read, recent_hit;
    uint64_t dirty;     /* unsaved bytes, including those of lost workers */
    uint32_t uncounted; /* workers that the sum `dirty` lacks */
};
struct top_sums top_nodes_sum(const struct top_nodes *t, enum row_kind kind, uint64_t now_ns);
void top_nodes_write(const struct top_nodes *t, uint64_t now_ns, uint64_t wall_ns, struct rows *w);

/* Returns the single row of a node's `about` (what the leader knows of it) or `figures` (what it reports). */
static inline struct row top_half(const struct rows *half)
{
    return row_first(rows_bytes(half), ROW_SELF);
}
