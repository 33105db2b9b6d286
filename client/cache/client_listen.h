/* SPDX-License-Identifier: Apache-2.0 */
/* Receiving notices of what other sessions change. For cv-fuse and cv; not part of the public library. See
 * docs/reference/semantics.md. */
#pragma once

#include "client/cache/client_view.h"

/* The work for a NOTICE_NAME is numbered separately from the work for other notices. */
enum { LISTEN_NAMES, LISTEN_PAGES, LISTEN_QUEUES };

struct client_listener {
    /* Another session has changed something that a response showed us. NOTICE_ALL: notices were missed. Runs on the library's thread
     * and must not block. Returns 0, or the number of the work that it has left to another thread. */
    uint64_t (*changed)(struct client_listener *l, const struct rec_notice *n);
    /* Called when `changed` has left work for this NOTICE_NAME. Returns when the kernel's old name expires even without
     * that work. For a NOTICE_ALL it notes that notices were missed, and returns when all earlier names expire. NULL if
     * no kernel caches our names. */
    uint64_t (*names_outdated)(struct client_listener *l, const struct rec_notice *n);
    /* The leader has queries for MSG held_directories, up to this stamp. It must not block. NULL if no kernel holds our directories. */
    void (*queried)(struct client_listener *l, uint64_t stamp);
    _Atomic uint64_t finished[LISTEN_QUEUES]; /* the work is done up to this number; the change's author waits for it */
};

/* Takes leases from now on, if the cluster gives any. l NULL: stops; nothing uses the former listener afterwards. */
void client_listen(struct curvine *cv, struct client_listener *l);

/* Serves a LOOKUP or a GETATTR from delegations or the name cache: result, attr and lease_ms. The caller has checked
 * permissions. False: submit it. Any thread. */
bool client_cached_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns);

/* Does the key squash or map users? Then the kernel's check of a caller says nothing. Any thread. */
bool client_key_changes_users(const struct curvine *cv);
/* Do the caches show that the master would let this caller look up names there? Any thread. */
bool client_is_known_searchable(struct curvine *cv, const struct curvine_caller *caller, uint64_t directory,
                                uint64_t now_ns);
