/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens files by a ticket (curvine_reread.h). Such a file has no handle at the master, so its blocks may be deleted,
 * and a read then fails. A ticket is valid only with the *salt* that it was made with, a hash of the user and of what
 * they requested. On the loop, except for light files.
 */
#pragma once

#include <stdbool.h>

#include "client/curvine.h"
#include "client/curvine_reread.h"
#include "wire/catalog.h"
#include "wire/message.h"

/* Returns a hash of the caller and of the path up to its last slash. A ticket is valid only with the hash (salt) that
 * it was made with. */
uint64_t client_ticket_salt(const struct curvine_caller *c, const char *path);

/* Returns the hash (salt) that binds a ticket to a user and to an object's size and ETag, whatever the object's
 * path. */
uint64_t client_ticket_salt_of_etag(uint32_t uid, uint64_t size, struct text etag);
bool client_ticket_is_empty(const struct curvine_ticket *ticket);

/* Makes a file's ticket. It is empty unless the whole content is that of an object in a store. ctime_ns and
 * directory_state are for the checks below, or 0. */
struct curvine_ticket client_ticket_of(const struct curvine_file *f, uint64_t salt, uint64_t ctime_ns,
                                       uint64_t directory_state);
struct curvine_ticket client_ticket_of_object(struct curvine *cv, const struct rec_catalog_object *o, uint64_t salt,
                                              uint64_t directory_state);

enum ticket_verdict {
    TICKET_VALID,
    TICKET_FILL, /* only the directory's ticket is valid: open by the catalog, and make the ticket with *ret_state */
    TICKET_OLD,  /* the leader has to confirm the attachment's and the directory's state */
};
/* Checks a file's ticket against the ticket of its directory. If the directory's ticket expires soon, this counts a
 * use in it and sets ret_state->renew_ms. */
enum ticket_verdict client_ticket_judge(struct curvine *cv, const struct curvine_ticket *ticket,
                                        struct curvine_ticket *directory, uint64_t salt,
                                        struct catalog_state *ret_state);
/* Returns whether to renew a directory's ticket before it expires, which is true a few times near its end. The renewal
 * tells the leader how often the ticket was used. If the leader has listed the directory again, it also extends the
 * ticket. s: from client_ticket_judge(). */
bool client_ticket_renews_early(struct curvine *cv, const struct catalog_state *s);
/* Return whether a ticket is valid, and whether it is due: not valid, or near the end of the directory's ticket or of
 * the lease. directory may be NULL. */
bool client_ticket_is_valid(struct curvine *cv, const struct curvine_ticket *ticket,
                            const struct curvine_ticket *directory, uint64_t salt);
bool client_ticket_is_due(struct curvine *cv, const struct curvine_ticket *ticket,
                          const struct curvine_ticket *directory, uint64_t salt);
/* Returns how many reads were counted in a directory's ticket since the last call. */
uint32_t client_ticket_take_uses(struct curvine_ticket *directory);
/* Returns a directory's new ticket, from the leased state `s` in the response to a request that was sent at
 * requested_ns. */
struct curvine_ticket client_ticket_of_directory(struct curvine *cv, const struct curvine_ticket *former,
                                                 const struct catalog_state *s, uint64_t requested_ns, uint64_t salt);
/* Renews the ticket of a file that a walk has found. False: the ticket does not match the file's current state. */
bool client_ticket_renew(struct curvine *cv, struct curvine_ticket *ticket, uint64_t salt,
                         const struct curvine_attr *found, uint64_t directory_state);

/* Opens the file of a ticket. NULL: the ticket is not valid. */
struct curvine_file *client_ticket_open(struct curvine *cv, const struct curvine_caller *caller,
                                        const struct curvine_ticket *ticket, uint64_t salt,
                                        struct curvine_attr *ret_attr);

/* Any thread. As client_ticket_open(), for a light file, if client_ticket_judge() would say TICKET_VALID and have
 * nothing to count or renew. directory may be NULL. NULL: the loop has to handle the open. */
struct curvine_file *client_ticket_open_light(struct curvine *cv, const struct curvine_caller *caller,
                                              const struct curvine_ticket *ticket,
                                              const struct curvine_ticket *directory, uint64_t salt,
                                              struct curvine_attr *ret_attr);

/* Returns whether the file still has the ticket's version. Check it after each read: another open, or a renewal, may
 * have brought a newer layout. */
bool client_ticket_holds(const struct curvine_file *f, uint64_t version);
