/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects one worker's problems in its heartbeats, for cv health. Each symptom has a health code
 * (cli/cluster/health.def) and a gauge. Owner: the table of workers, under its lock. now_ns is clock_ns().
 */
#pragma once

#include "wire/message.h"

#define SYMPTOM_CLOCK_SAMPLES 3

/* A second process that registers under the worker's id. */
struct master_rival {
    uint64_t started_ns;               /* the start time that the other process reports */
    uint64_t requested_ns, refused_ns; /* the other process's first request, and its last refusal */
    char address[256];
};

/* The symptoms of one worker. The struct is all zero before the first heartbeat. */
struct master_symptoms {
    struct master_rival rival;
    int64_t ahead_ms[SYMPTOM_CLOCK_SAMPLES]; /* the worker's clock minus the cluster's time, at the last heartbeats */
    uint32_t beats;
    uint64_t misplaced_bytes;
    uint64_t errors, error_ns; /* damaged chunks and lost blocks; when that number last grew */
};

/* The number of workers that have each symptom. */
struct master_symptom_counts {
    uint32_t trouble, disk_errors, nearly_full, clock_skewed, other_version, cloned;
    uint64_t unreachable_bytes, misplaced_bytes;
};

/* Updates the symptoms from a heartbeat. wall_ns is the cluster's time. */
void master_symptoms_receive(struct master_symptoms *s, const struct msg_worker_heartbeat *m, uint64_t now_ns,
                             uint64_t wall_ns);

/* Returns whether any recent heartbeat shows a clock that is ahead. One suffices, because a delay cannot cause that. */
bool master_symptoms_clock_is_ahead(const struct master_symptoms *s);

void master_symptoms_count(const struct master_symptoms *s, const struct rec_node_info *worker, bool up,
                           uint64_t now_ns, struct master_symptom_counts *counts);

/* Appends the symptoms as nodes of the role "problem" (MSG cluster_status). Returns how many. */
uint32_t master_symptoms_list(const struct master_symptoms *s, const struct rec_node_info *worker, bool up,
                              uint64_t now_ns, struct buf *list);
