/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keys that requests to a store are signed with. Given ones stay; those of a source are fetched at the first
 * request, again before they expire, and again when the service refuses them. One question serves all who wait for its response.
 * If the source has a transient fault, the waiter gets -CV_UNREACHABLE, and retries as after a fault of the store.
 * Owner: the loop of the ufs.
 */
#pragma once

#include "io/loop.h"
#include "ufs/keys/keys_share.h"

/* A request that is to be signed. */
struct keyring_waiter {
    uint64_t deadline_ns; /* it waits no longer; 0: as long as it takes */
    uint64_t generation;  /* of the keys it was signed with */
    /* Later, on the loop. result 0: build and send it (again); else why says which keys are missing, and why ("": there are no others
     * than those that were refused). */
    void (*done)(struct keyring_waiter *w, int result, const char *why);
    bool waits;
    unsigned refusals; /* in a row: its owner resets it when the store takes the keys */
    bool transient;    /* for done: the failure may pass */
    uint32_t pause_ms; /* for done: an earlier retry would get the same failure */
    unsigned attempts; /* its owner counts the transient failures here */
    bool retries;      /* its owner's timer runs for such a retry */
    /* Private. */
    bool requested; /* the question for newer parameters was put after it began to wait */
    struct keyring *keys;
    struct list link;
    struct loop_timer late;
    struct loop_job refusal;
};

struct keyring {
    struct ufs *u;
    struct keys_share *source; /* NULL: the keys are given */
    struct ufs_keys now;       /* empty: unsigned, or none yet */
    uint64_t generation;       /* of now: counts answers */
    uint64_t requested_ns, early_s;
    uint32_t vain; /* answers in a row that were no news */
    int failed;    /* the last response: 0, or why there was none, with */
    char why[360];
    unsigned faults; /* transient failures in a row */
    bool requesting;
    bool used; /* a request has been signed with now */
    struct loop_timer renewal;
    struct list waiting; /* struct keyring_waiter.link */
    struct io_op work;
    struct keys_fetch fetch; /* these two are the file thread's while asking */
    struct ufs_keys response;
};

void keyring_init(struct keyring *k, struct ufs *u);
/* One of these two may follow. false: a value is too long. */
bool keyring_give(struct keyring *k, const char *access, const char *secret, const char *token);
int keyring_fetch_by(struct keyring *k, keys_fetch_fn *fetch); /* Errors: -ENOMEM. */
void keyring_fini(struct keyring *k);                          /* nothing waits, nothing is asked */

/* Before each request: now has what to sign with, or (true) w waits and is told. */
bool keyring_wait(struct keyring *k, struct keyring_waiter *w);

/* The service did not take the keys that w->generation was signed with. true: there may be others, w waits and is told. */
bool keyring_refused(struct keyring *k, struct keyring_waiter *w);

/* There are newer parameters (u->next), or none: for who waits because given keys were refused. */
void keyring_news(struct keyring *k);

/* w, which waits, is not told any more. */
void keyring_leave(struct keyring_waiter *w);

/* The ufs closes: do not wait for a response that is on its way longer than needed. */
void keyring_stop(struct keyring *k);
