/* SPDX-License-Identifier: Apache-2.0 */
/* The credentials that sign the requests to a store. Given keys stay. Keys from a source are fetched at the first
 * request, before they expire, and when the service refuses them. One fetch serves all waiters. If the source has a
 * transient fault, the waiter gets -CV_UNREACHABLE, and retries as after a fault of the store. Owner: the loop of the
 * ufs. */
#pragma once

#include "io/loop.h"
#include "ufs/keys/keys_share.h"

/* A request that waits for keys. */
struct keyring_waiter {
    uint64_t deadline_ns; /* the end of the wait; 0: none */
    uint64_t generation;  /* the generation of the keys that signed the request */
    /* Runs later, on the loop. With result 0, the owner builds and sends the request, or repeats it. Otherwise `why`
     * explains which keys are missing. It is "" if there are no keys besides the refused ones. */
    void (*done)(struct keyring_waiter *w, int result, const char *why);
    bool waits;
    unsigned refusals; /* refusals in a row; the owner resets the count when the store accepts the keys */
    bool transient;    /* a result for done(): the failure is transient */
    uint32_t pause_ms; /* a result for done(): a retry within this time would get the same failure */
    unsigned attempts; /* the waiter's owner counts the transient failures here */
    bool retries;      /* the owner's timer runs for a retry after a transient failure */
    /* The fields below are private. */
    bool requested; /* newer parameters were requested after this wait began */
    struct keyring *keys;
    struct list link;
    struct loop_timer late;
    struct loop_job refusal;
};

struct keyring {
    struct ufs *u;
    struct keys_share *source; /* NULL: the keys are given */
    struct ufs_keys now;       /* the current keys; empty: requests are unsigned, or no keys were fetched yet */
    uint64_t generation;       /* the version of `now`, which counts the successful fetches */
    uint64_t requested_ns, early_s;
    uint32_t vain; /* fetches in a row that returned the same keys */
    int failed;    /* the result of the last fetch; `why` explains an error */
    char why[360];
    unsigned faults; /* transient failures in a row */
    bool requesting;
    bool used; /* `now` has signed a request */
    struct loop_timer renewal;
    struct list waiting; /* the waiting requests, linked by keyring_waiter.link */
    struct io_op work;
    struct keys_fetch fetch; /* the file thread owns this field and the next during a fetch */
    struct ufs_keys response;
};

void keyring_init(struct keyring *k, struct ufs *u);
/* After keyring_init(), keyring_give() may set fixed keys, or keyring_fetch_by() a provider. keyring_give() returns
 * false if a value is too long. */
bool keyring_give(struct keyring *k, const char *access, const char *secret, const char *token);
int keyring_fetch_by(struct keyring *k, keys_fetch_fn *fetch); /* Errors: -ENOMEM. */
void keyring_fini(struct keyring *k);                          /* no waiter and no fetch may be pending */

/* Checks for usable keys before each request. Returns false if k->now is ready, or true if w waits and will be
 * notified. */
bool keyring_wait(struct keyring *k, struct keyring_waiter *w);

/* Reports that the service has refused the keys of w->generation. Returns true if other keys may exist. Then w is
 * notified. */
bool keyring_refused(struct keyring *k, struct keyring_waiter *w);

/* Notifies the waiters whose given keys were refused that newer parameters (u->next) exist, or that none do. */
void keyring_news(struct keyring *k);

/* Cancels the wait of w without a notification. */
void keyring_leave(struct keyring_waiter *w);

/* Aborts a running fetch, because the ufs closes. */
void keyring_stop(struct keyring *k);
