/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An account is a client's key with a handle of libcurvine that has proved this key. So the masters enforce role, subtree and squashing,
 * and end the session when the key is revoked. The gateway's own key only fetches secrets. Any thread, unless a function says otherwise.
 */
#pragma once

#include "auth/auth_key.h"
#include "gateway/files.h"
#include "gateway/gateway.h"
#include "gateway/helpers.h"
#include "gateway/record_cache.h"

struct account {
    struct gateway *gateway;
    struct auth_key key;
    struct curvine *_Atomic cv;  /* NULL before account_connect() */
    _Atomic uint64_t held_bytes; /* exchange_hold() */

    struct list link; /* this and the next four: under the lock of all accounts */
    unsigned refs;
    uint64_t used_ms, tidied_ms;
    bool refused, tidying;
    struct helper_job tidy;
    pthread_mutex_t connecting;
    struct record_cache *records; /* NULL before account_connect() */
};

struct accounts *accounts_new(struct gateway *g);
void accounts_free(struct accounts *all); /* nobody holds one any more */

/* On the housekeeping thread: connect with the gateway's own key, and see whether the masters answer. */
int accounts_reach(struct accounts *all);
/* On that thread: close what is refused or unused, and have the rest tidied. */
void accounts_tick(struct accounts *all);
uint32_t accounts_count(struct accounts *all);

/* With its secret. Waits. Errors: -CV_KEY_REVOKED there is no such key; -CV_KEY_EXPIRED; -CV_KEY_TOO_WEAK it is not for files;
 * -CV_UNREACHABLE and others: the gateway cannot ask. */
int account_find(struct accounts *all, const char *id, struct account **ret);
/* Only after the client has proved the key. Waits. Errors: -CV_BUSY too many keys are in use; those of curvine_open(). */
int account_connect(struct account *a);
struct account *account_ref(struct account *a);
void account_unref(struct account *a); /* never waits; NULL is fine */

/* Does this error of one of its calls say that the key has ended? Then the account is not found again. */
bool account_has_ended(struct account *a, int r);

/* Is this date older than gateway.upload_expiry_ms? Our clock and the cluster's must both say so. Waits. */
bool account_upload_is_old(struct account *a, uint64_t date_ns);

/* A process that dies while it replaces a file leaves a name FILES_TEMPORARY*. Remove the current entry if it is an expired one. Waits. */
void account_remove_leftover(struct account *a, const struct client_listing *d);

/* The value of OBJECT_XATTR (wire/objects.h), "" if there is none. It is cached for as long as attr stays the same. Waits. */
int account_record(struct account *a, const struct curvine_attr *attr, struct arena *arena, char **ret);
void account_forget_record(struct account *a, uint64_t inode);

/* The path that its key was confined to; "" if there is none, or nobody tells. Waits. */
const char *account_subtree(struct account *a, struct arena *arena);
