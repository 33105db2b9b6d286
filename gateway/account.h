/* SPDX-License-Identifier: Apache-2.0 */
/* An account is a client's key together with a libcurvine handle that has authenticated with this key. The masters
 * therefore enforce role, subtree and squashing, and they end the session when the key is revoked. The gateway's key is
 * used only to fetch secrets. Any thread may call these functions, unless a function says otherwise. */
#pragma once

#include "auth/auth_key.h"
#include "gateway/files.h"
#include "gateway/gateway.h"
#include "gateway/helpers.h"
#include "gateway/record_cache.h"

struct account {
    struct gateway *gateway;
    struct auth_key key;
    struct curvine *_Atomic cv; /* the key's handle; NULL before account_connect() */
    /* The memory that this key's requests use for XML or JSON bodies and listings: exchange_hold(). */
    _Atomic uint64_t held_bytes;

    struct list link; /* the mutex of struct accounts guards this field and the next four */
    unsigned refs;
    uint64_t used_ms, tidied_ms;
    bool refused, tidying;
    struct helper_job tidy;
    pthread_mutex_t connecting;
    struct record_cache *records; /* the cache of objects' ETags and headers; NULL before account_connect() */
};

struct accounts *accounts_new(struct gateway *g);
void accounts_free(struct accounts *all); /* no account may be referenced any more */

/* Connects with the gateway's key, and checks that the masters respond. Runs on the housekeeping thread. */
int accounts_reach(struct accounts *all);
/* Closes refused and unused accounts, and schedules the cleanup of the others. Runs on the housekeeping thread. */
void accounts_tick(struct accounts *all);
uint32_t accounts_count(struct accounts *all);

/* Finds an account, and fetches its secret if necessary. Blocks. Errors: -CV_KEY_REVOKED there is no such key;
 * -CV_KEY_EXPIRED; -CV_KEY_TOO_WEAK the key gives no access to files; -CV_UNREACHABLE and others: the gateway cannot
 * query the masters. */
int account_find(struct accounts *all, const char *id, struct account **ret);
/* Opens the account's handle. Call this only after the client has proved that it has the key. Blocks. Errors: -CV_BUSY
 * too many keys are in use; those of curvine_open(). */
int account_connect(struct account *a);
struct account *account_ref(struct account *a);
void account_unref(struct account *a); /* never blocks; NULL is fine */

/* Returns whether the error `r` of a call means that the key is no longer valid. If so, account_find() stops returning
 * the account. */
bool account_has_ended(struct account *a, int r);

/* Returns whether the date is older than gateway.upload_expiry_ms, by both the local clock and the cluster's clock.
 * Blocks. */
bool account_upload_is_old(struct account *a, uint64_t date_ns);

/* A process that dies while it replaces a file leaves a name FILES_TEMPORARY*. Removes the listing's current entry if
 * it is such a file and has expired. Blocks. */
void account_remove_leftover(struct account *a, const struct client_listing *d);

/* Returns the value of OBJECT_XATTR (wire/objects.h), or "" if there is none. The value is cached while attr stays the
 * same. Blocks. */
int account_record(struct account *a, const struct curvine_attr *attr, struct arena *arena, char **ret);
void account_forget_record(struct account *a, uint64_t inode);

/* Returns the subtree to which the key is confined, or "" if there is none or the query fails. Blocks. */
const char *account_subtree(struct account *a, struct arena *arena);
