/* SPDX-License-Identifier: Apache-2.0 */
/* Caches and renews the credentials (*keys*) that sign the requests to a store. Keys from parameters never change. Keys
 * from a provider are fetched at the first request, before they expire, and when the service refuses them. One fetch
 * serves all waiting requests. If the provider has a transient fault, a request gets -CV_UNREACHABLE, and retries as
 * after a fault of the store. Owner: the loop of the ufs. */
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
    struct keys_share *source; /* the credential provider; NULL: fixed keys from parameters */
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
    struct keys_fetch fetch; /* during a fetch, only the file thread may use this field and the next */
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

/* Reports that the service has refused the keys that signed w's request. Returns true if other keys may exist. Then w
 * waits, and w->done() runs later. */
bool keyring_refused(struct keyring *k, struct keyring_waiter *w);

/* Wakes the requests whose fixed keys were refused, once the owner of the ufs has replaced the parameters (u->next) or
 * has found no newer ones. */
void keyring_news(struct keyring *k);

/* Cancels the wait of w without a notification. */
void keyring_leave(struct keyring_waiter *w);

/* Aborts a running fetch, because the ufs closes. */
void keyring_stop(struct keyring *k);
