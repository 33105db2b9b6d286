/* SPDX-License-Identifier: Apache-2.0 */
/* Lets cv-fuse and cv receive the leader's notices about what other sessions change, so that they can invalidate
 * their caches. It is not part of the public library. docs/reference/semantics.md says what is promised. */
#pragma once

#include "client/cache/client_view.h"

/* The listener's queues of pending invalidations: one for NOTICE_NAME, one for other notices. Each numbers its work
 * separately. */
enum { LISTEN_NAMES, LISTEN_PAGES, LISTEN_QUEUES };

struct client_listener {
    /* Called when another session has changed something that a response showed us. NOTICE_ALL: notices were missed.
     * Runs on the library's thread and must not block. Returns 0, or the number of an invalidation that it has
     * queued for another thread. */
    uint64_t (*changed)(struct client_listener *l, const struct rec_notice *n);
    /* Called when `changed` has queued an invalidation for this NOTICE_NAME. Returns the time at which the kernel's
     * old name expires even without it. For a NOTICE_ALL it notes that notices were missed, and returns the time at
     * which all earlier names expire. NULL if no kernel caches our names. */
    uint64_t (*names_outdated)(struct client_listener *l, const struct rec_notice *n);
    /* Called when the leader wants to know which directories our kernel still uses (MSG held_directories). Its
     * queries are numbered up to `stamp`. Must not block. NULL if no kernel holds our directories. */
    void (*queried)(struct client_listener *l, uint64_t stamp);
    /* For each queue, the number of the last finished invalidation. The client that made a change waits until our
     * invalidation for it has finished. */
    _Atomic uint64_t finished[LISTEN_QUEUES];
};

/* Takes leases from now on, if the cluster gives any. l NULL: stops; nothing uses the former listener afterwards. */
void client_listen(struct curvine *cv, struct client_listener *l);

/* Serves a LOOKUP or a GETATTR from delegations or the name cache: result, attr and lease_ms. The caller has checked
 * permissions. False: submit it. Any thread. */
bool client_cached_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns);

/* Returns whether our key squashes or maps users. If it does, the kernel's permission check of a caller proves
 * nothing. Any thread. */
bool client_key_changes_users(const struct curvine *cv);
/* Do the caches show that the master would let this caller look up names there? Any thread. */
bool client_is_known_searchable(struct curvine *cv, const struct curvine_caller *caller, uint64_t directory,
                                uint64_t now_ns);
