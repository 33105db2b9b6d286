/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rates how well one worker serves its users, since a heartbeat shows only that it runs. The evidence is in the reports
 * (report/outcomes.h). Health, cv top, the map and the metrics all take their verdicts from here:
 *
 *      clients, other workers --> how it responds to them      a *witness* is a client's address, or a worker
 *      the worker itself      --> how its disks and each attachment's store respond
 *
 * A report is bad if most of its requests failed or were slow. Bad reports that continue for some seconds make a
 * *complaint*. Good reports end it, and so does time. The worker is blamed only if at least two witnesses complain, and
 * they outnumber the satisfied ones. Otherwise the link from that witness is blamed. This module sends no request.
 *
 * Owner: the table of workers, under its lock. now_ns is clock_ns().
 */
#pragma once

#include "report/outcomes.h"

#define SERVICE_WITNESSES 16
#define SERVICE_STORES    8
#define WITNESS_NAME_SIZE 64

struct complaint {
    uint64_t key;               /* the reporting client or worker, or the attachment */
    uint64_t first_ns, last_ns; /* the times of the first and the last bad report */
    uint8_t score;              /* rises with bad reports and falls with good ones; 0: the slot is free */
    bool stands;                /* the bad reports have lasted long enough to count */
    bool of_worker;
    int error; /* 0: the requests were slow, but did not fail */
    char name[WITNESS_NAME_SIZE];
};

/* When a client or worker last reported good service, or some worker last got data from a store. */
struct success {
    uint64_t key, at_ns;
};

enum service_verdict { SERVICE_GOOD, SERVICE_BAD_LINK, SERVICE_SLOW, SERVICE_FAILING };

/* The reported service quality of one worker. This struct and the next start zeroed. */
struct master_service {
    struct complaint witnesses[SERVICE_WITNESSES], stores[SERVICE_STORES], disk;
    struct success content[SERVICE_WITNESSES];
    uint64_t disk_wait_ms;
    uint64_t bad_ns; /* the time of the last bad report; 0: no complaint is left */
};

struct store_successes {
    struct success all[64];
};

void master_service_witness(struct master_service *s, struct text name, bool is_worker, const struct outcomes *o,
                            uint64_t now_ns);
void master_service_store(struct master_service *s, struct store_successes *successes, uint64_t attachment,
                          const struct outcomes *o, uint64_t now_ns);
void master_service_disk(struct master_service *s, uint64_t wait_ms, uint64_t now_ns);
/* Expires old complaints. Call it before the queries below. */
void master_service_age(struct master_service *s, uint64_t now_ns);

enum service_verdict master_service_verdict(const struct master_service *s, uint64_t now_ns);
/* Returns whether other workers succeed at the store with which this worker has trouble. */
bool master_service_is_alone(const struct complaint *store, const struct store_successes *successes);
/* Returns the attachment whose store delays this worker's readers, or 0. */
uint64_t master_service_slow_store(const struct master_service *s, uint64_t now_ns);
bool master_service_complains_of(struct master_service *s, uint64_t attachment);
/* Returns whether readers and new data should avoid this worker. */
bool master_service_is_sick(const struct master_service *s, const struct store_successes *successes, uint64_t now_ns);

/* Writes the explanation of a verdict other than SERVICE_GOOD, with the command that an administrator should
 * run next. */
void master_service_explain(const struct master_service *s, enum service_verdict verdict, char *out, size_t size);
