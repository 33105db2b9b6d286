/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the name cache (the *view*). It has what a handle knows under leases: attributes, names, and directories of
 * which it knows all names. Callers' threads read it without the master and without the library's loop. Responses fill
 * it and notices invalidate it.
 *
 * The leader gives responses and notices a sequence number, the *stamp*. A response may arrive after the notice that
 * outdates it, so the view remembers the stamps of notices, by hash, and accepts nothing older. Its tables have a fixed
 * size; an evicted entry is requested again. Any thread may call it. It reads no clock.
 */
#pragma once

#include "base/text.h"
#include "client/curvine.h"
#include "wire/lease.h"
#include "wire/message.h"

struct client_view;

struct client_view *client_view_new(void); /* NULL: no memory */
struct client_view *client_view_free(struct client_view *v);

/* Forgets everything, and serves nothing until the session's next renewal. Call it after missed notices or a change
 * of leader. */
void client_view_reset(struct client_view *v, uint64_t now_ns);
void client_view_renewed(struct client_view *v, uint64_t until_ns);
void client_view_notice(struct client_view *v, const struct rec_notice *n, uint64_t now_ns);

/* Drops a directory's attributes and one of its names, which we have changed without the leader. `name` is empty if
 * only the directory has changed. */
void client_view_forget(struct client_view *v, uint64_t directory, struct text name);

/* The response that a cached item comes from: the leader's sequence number, when it was requested, and the current
 * time. */
struct view_source {
    uint64_t stamp, requested_ns, now_ns;
};

/* Caches an inode's attributes. This function and the next return false when a notice has overtaken the response.
 * written: we have uncommitted writes to the inode. */
bool client_view_put_attr(struct client_view *v, const struct view_source *from, const struct curvine_attr *attr,
                          bool written);
/* Caches a name. child 0: there is no such name. */
bool client_view_put_name(struct client_view *v, const struct view_source *from, uint64_t directory, struct text name,
                          uint64_t child, uint32_t good_ms);
/* Marks a directory as empty, after client_view_put_attr() has accepted it. */
void client_view_put_empty(struct client_view *v, uint64_t directory);
/* Notes that we begin to write to the inode. */
void client_view_written(struct client_view *v, uint64_t inode);

/* Serves a LOOKUP or a GETATTR: result, attr and lease_ms. The caller has checked permissions. False: submit it. */
bool client_view_serve(struct client_view *v, struct curvine_request *q, uint64_t now_ns);
/* Returns the cached attributes as the master has them, even if we have uncommitted writes to the inode. */
bool client_view_attr(struct client_view *v, uint64_t inode, uint64_t now_ns, struct curvine_attr *ret,
                      uint32_t *ret_lease_ms);
