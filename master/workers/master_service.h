/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What one worker is worth to those who use it. A heartbeat shows only that it runs. The evidence is in the reports
 * (report/outcomes.h), and health, cv top, the map and the metrics all take their verdicts from here:
 *
 *      clients, other workers --> how it answers them          a *witness* is a client's address, or a worker
 *      the worker itself      --> how its disks answer, and the store of each attachment
 *
 * A report is bad if most of its requests failed or were slow. Bad reports that go on for some seconds make a *complaint*. Good reports
 * end it, and so does time. The worker is blamed only if two witnesses complain, and more than are content. Otherwise the complaint is
 * about the link from that witness. Nothing here sends a request.
 *
 * Owner: the table of workers, under its lock. now_ns is clock_ns().
 */
#pragma once

#include "report/outcomes.h"

#define SERVICE_WITNESSES 16
#define SERVICE_STORES    8
#define WITNESS_NAME_SIZE 64

struct complaint {
    uint64_t key;               /* the witness, or the attachment */
    uint64_t first_ns, last_ns; /* of its bad reports */
    uint8_t score;              /* 0: the slot is free */
    bool stands;                /* it has gone on for long enough */
    bool of_worker;
    int error; /* 0: slow */
    char name[WITNESS_NAME_SIZE];
};

/* When a witness was last content, or some worker last got data from a store. */
struct success {
    uint64_t key, at_ns;
};

enum service_verdict { SERVICE_GOOD, SERVICE_BAD_LINK, SERVICE_SLOW, SERVICE_FAILING };

/* All zero at first, like the next. */
struct master_service {
    struct complaint witnesses[SERVICE_WITNESSES], stores[SERVICE_STORES], disk;
    struct success content[SERVICE_WITNESSES];
    uint64_t disk_wait_ms;
    uint64_t bad_ns; /* of the last bad report; 0: no complaint is left */
};

struct store_successes {
    struct success all[64];
};

void master_service_witness(struct master_service *s, struct text name, bool is_worker, const struct outcomes *o,
                            uint64_t now_ns);
void master_service_store(struct master_service *s, struct store_successes *successes, uint64_t attachment,
                          const struct outcomes *o, uint64_t now_ns);
void master_service_disk(struct master_service *s, uint64_t wait_ms, uint64_t now_ns);
/* Call it before the questions below. */
void master_service_age(struct master_service *s, uint64_t now_ns);

enum service_verdict master_service_verdict(const struct master_service *s, uint64_t now_ns);
/* Others get from that store what this worker does not. */
bool master_service_is_alone(const struct complaint *store, const struct store_successes *successes);
/* The attachment whose store keeps this worker's readers waiting; 0: none does. */
uint64_t master_service_slow_store(const struct master_service *s, uint64_t now_ns);
bool master_service_complains_of(struct master_service *s, uint64_t attachment);
/* Readers and new data should go elsewhere. */
bool master_service_is_sick(const struct master_service *s, const struct store_successes *successes, uint64_t now_ns);

/* In words, with the next command, for a verdict that is not SERVICE_GOOD. */
void master_service_explain(const struct master_service *s, enum service_verdict verdict, char *out, size_t size);
