/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves lookups and opens from the catalog, and sends the requests that fill it. A handle with the name cache creates
 * a catalog at its first open. A miss goes to the leader as usual, and the response brings the entry of that file. Many
 * misses start the fetch of a page.
 *
 * Only the leader checks permissions. When it has let a caller open a file, that caller may open all files with the
 * same mode, owner, group and ACL, for one lease. On the loop, unless noted.
 */
#pragma once

#include "client/cache/client_catalog.h"
#include "client/core/client_internal.h"

/* Call init before the loop runs, and fini after it has ended. Errors: -ENOMEM; -EINVAL $CURVINE_CATALOG_BYTES is no
 * size. */
int client_local_open_init(struct curvine *cv);
void client_local_open_fini(struct curvine *cv);

/* Serves a LOOKUP or a GETATTR from the catalog, as client_cached_lookup() does. Any thread. */
bool client_local_open_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns);
/* Returns whether the cache lets the caller pass through this name, on the path to its key's subtree. Only the inode
 * and permissions in *ret are valid. Any thread. */
bool client_local_open_pass(struct curvine *cv, const struct curvine_caller *caller, uint64_t parent, struct text name,
                            struct curvine_attr *ret);
/* Opening a light file takes two calls, so that only the second needs the encoded message. This struct carries the
 * first call's result. If either returns false, the loop has to handle the OPEN. Any thread. */
struct client_local_find {
    uint64_t stamp, now_ns, until_ns;
    struct catalog_file file;
};
bool client_local_open_find(struct curvine *cv, const struct curvine_request *q, struct client_local_find *ret);
bool client_local_open_light(struct client_call *call, const struct client_local_find *found);
/* Tries to serve a call from the catalog, before it is sent. True: it was served. */
bool client_local_open_take(struct client_call *call);
/* Call when no cache has served a call. It makes a lookup or an open request the catalog entry of its file. True: the
 * call waits for a catalog page. */
bool client_local_open_miss(struct client_call *call);
/* Call when a call has succeeded at the leader. True: it is an OPEN that got no handle, so client_local_open_finish()
 * opens its file. */
bool client_local_open_learn(const struct client_call *call, const struct rpc_frame *f);
/* Opens the file from the catalog entry in the response. Returns 0, or CLIENT_CALL_AGAIN to request a handle.
 * Errors: -ENOMEM. */
int client_local_open_finish(struct client_call *call);

/* Applies a notice to the handle's catalog, as client_catalog_notice() does. */
bool client_local_open_notice(struct curvine *cv, const struct rec_notice *n, struct catalog_file *ret);
/* Applies a NOTICE_CATALOG_RECALL or NOTICE_CATALOG_ATIMES. */
void client_local_open_recall(struct curvine *cv, const struct rec_notice *n);
void client_local_open_atimes(struct curvine *cv, const struct rec_notice *n);
/* Forgets the entries of an attachment in which anything may have changed; 0: of all attachments. */
void client_local_open_forget(struct curvine *cv, uint32_t attachment);
